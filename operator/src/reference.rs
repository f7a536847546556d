//! The operator's parts of `docs/reference`. `metrics` has the test of its own.

use hatrack_reference::configuration::{self, File};
use serde_json::json;

use crate::arguments::Arguments;
use crate::config::Config;

#[test]
fn commands_page_is_current() {
    hatrack_reference::commands::check::<Arguments>();
}

#[test]
fn configuration_page_is_current() {
    configuration::check(&[File {
        name: "operator.toml",
        introduction: "The operator reads `/etc/hatrack/operator.toml` when it starts. `hatrack-operator check FILE` prints the settings that \
                       result.",
        root: "Config",
        sources: &["operator/src/config.rs"],
        defaults: json!(Config::default()),
    }]);
}
