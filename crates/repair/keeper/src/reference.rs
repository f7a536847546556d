//! The keeper's parts of `docs/reference`. `apply::metrics` has the test of its own.

use hatrack_ops::config::{Agent, Apply, Keeper, Ledger};
use hatrack_reference::configuration::{self, File};
use serde_json::{Value, json};

use crate::arguments::Arguments;

#[test]
fn commands_page_is_current() {
    hatrack_reference::commands::check::<Arguments>();
}

#[test]
fn configuration_page_is_current() {
    configuration::check(&[
        File {
            name: "ops.toml",
            introduction: "`hatrack-keeper` and `hatrack op` read `/etc/hatrack/ops.toml`, or the file that `HATRACK_OPS_CONFIG` names. It \
                           contains no secret.",
            root: "Config",
            sources: &["crates/repair/ops/src/config.rs"],
            defaults: json!({
                "agent": Agent::default(),
                "apply": Apply::default(),
                "keeper": Keeper::default(),
                "ledger": Ledger::default(),
            }),
        },
        File {
            name: "keeper.toml",
            introduction: "The policy of the keeper, `/etc/hatrack/keeper.toml`. A request that no rule signs is held for a person. \
                           `hatrack-keeper check policy` finds rules that cannot work.",
            root: "Policy",
            sources: &["crates/repair/ops/src/policy.rs"],
            defaults: Value::Null,
        },
    ]);
}
