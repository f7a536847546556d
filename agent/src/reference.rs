//! The agent's parts of `docs/reference`. `metrics` has the test of its own.

use hatrack_reference::configuration::{self, File};
use serde_json::{Value, json};

use crate::arguments::Arguments;
use crate::config::{Config, Enrollment, Tunnel};

#[test]
fn commands_page_is_current() {
    hatrack_reference::commands::check::<Arguments>();
}

#[test]
fn configuration_page_is_current() {
    let classes = "crates/api/src/cluster_node.rs";
    configuration::check(&[
        File {
            name: "agent.toml",
            introduction: "The agent reads `/etc/hatrack/agent.toml` when it starts. `hatrack-agent check FILE` prints the settings that result.",
            root: "Config",
            sources: &[
                "agent/src/config.rs",
                "crates/discover/src/phone/battery.rs",
                "crates/api/src/cluster_node/status.rs",
                classes,
            ],
            defaults: json!(Config {
                enrollment: Some(Enrollment::default()),
                tunnel: Some(Tunnel::default()),
                ..Config::default()
            }),
        },
        File {
            name: "token.toml",
            introduction: "`hatrack token create` writes this file, and `enrollment.token-file` of the agent names it. It is a secret: anybody \
                           who has it can enroll as this machine until the token expires.",
            root: "TokenFile",
            sources: &["crates/api/src/enrollment.rs", classes],
            defaults: Value::Null,
        },
    ]);
}
