//! Snapshots of the output and exit code of every command. `INSTA_UPDATE=always cargo test --workspace --test golden` updates them.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]
#![expect(clippy::needless_pass_by_value, reason = "callers pass the result of `json!`")]

mod golden {
    mod agents;
    mod build;
    mod clock;
    mod companions;
    mod demo;
    mod device_counts;
    mod devices;
    mod doctor;
    mod errors;
    mod examples;
    mod federation;
    mod hats;
    mod health;
    mod help;
    mod history;
    mod init;
    mod json_rpc;
    mod machines;
    mod manifests;
    pub mod mcp;
    mod mesh;
    mod named_node;
    mod nodes;
    mod person;
    mod phones;
    mod probe;
    mod released;
    mod runs;
    pub mod samples;
    mod scheduling;
    mod sharing;
    pub mod society;
    mod tokens;
    mod top;
    pub mod transcript;
    mod untrusted;
    mod upkeep;
    mod wearing;
}
