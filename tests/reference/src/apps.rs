//! `apps.md`: the apps of the flake that are scripts.

use std::path::Path;
use std::process::Command;

use crate::markdown::{blocks, code_block, contents};
use crate::page::Page;
use crate::source::in_repository;

/// Scripts of `packages/`, in the order in which a cluster needs them.
const SCRIPTS: [&str; 8] = ["new", "add", "init", "install", "backup", "restore", "close-streams", "sandbox"];

const NO_APPS: [&str; 3] = ["image-alias", "look", "operator-access"];

const INTRODUCTION: &str = "`nix run .#NAME` starts these scripts. The apps `check`, `update`, `netboot` and `power` are the commands of \
                            [hatrack-fleet](hatrack-fleet.md).";

pub fn check() {
    check_listed(&in_repository("packages"));
    let section = |name| format!("## {name}\n\n{}", usage(&in_repository(&format!("packages/{name}.sh"))));
    let body = blocks([contents(SCRIPTS)].into_iter().chain(SCRIPTS.map(section)));
    Page::new("apps.md", "`--help` of the scripts in `packages/`", "Apps of the flake", INTRODUCTION).check(&body);
}

/// Fails if the folder has a script that the page would leave out.
pub fn check_listed(folder: &Path) {
    for file in folder.read_dir().unwrap().map(|entry| entry.unwrap().file_name()) {
        let Some(name) = file.to_str().and_then(|file| file.strip_suffix(".sh")) else { continue };
        assert!(
            SCRIPTS.contains(&name) || NO_APPS.contains(&name),
            "add `{name}` to SCRIPTS or NO_APPS in {}",
            file!()
        );
    }
}

pub fn usage(script: &Path) -> String {
    let output = Command::new("bash").arg(script).arg("--help").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("Usage: "), "{} has no --help: {output:?}", script.display());
    code_block(&text)
}
