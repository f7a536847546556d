//! The images of `packages/image.nix`, made without Nix from the programs of this workspace.
//!
//! They have the same name, configuration and layout: each package in a folder of `/nix/store`, and links to its files from the root.
//! They differ in three ways: the shared libraries are the host's, at the host's paths; BusyBox and ssh are Debian's; and there are no
//! manual pages or completions.

pub mod builds;
pub mod doctor;
pub mod runs;
pub mod trials;

use std::path::{Path, PathBuf};
use std::process::Command;

use hatrack_testbed::{Downloads, Error, Image, Result, program};
use serde_json::json;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The links of `dockerTools.caCertificates`.
const CA_BUNDLES: [&str; 3] =
    ["/etc/ssl/certs/ca-bundle.crt", "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];

/// The package `hatrack-operator-image`.
pub fn operator_image(downloads: &Downloads) -> Result<Image> {
    image("hatrack-operator", &program("hatrack-operator")?, downloads)
}

/// The package `hatrack-image`.
pub fn hatrack_image(downloads: &Downloads) -> Result<Image> {
    hatrack_image_of(&program("hatrack")?, &script("crates/entrypoint/build-static", &["dev"])?, downloads)
}

/// Runs a script of the repository, and returns the path that it prints.
pub fn script(path: &str, arguments: &[&str]) -> Result<PathBuf> {
    let program = format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"));
    let output = Command::new(&program).args(arguments).output();
    let output = output.map_err(|source| Error::Start { program: program.clone(), source })?;

    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        return Err(Error::Failed { program, status: output.status.to_string(), output: said });
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().into())
}

/// `hatrack-image` with these builds of the command line and of `hatrack-entrypoint`.
fn hatrack_image_of(built: &Path, entrypoint: &Path, downloads: &Downloads) -> Result<Image> {
    let stored_entrypoint = stored(&format!("hatrack-entrypoint-{VERSION}"), "bin/hatrack-entrypoint");
    let busybox = stored("busybox", "bin/busybox");
    let image = image("hatrack", built, downloads)?.copy(&busybox, downloads.busybox()).link("/bin/busybox", &busybox);
    let image = image.copy(&stored_entrypoint, entrypoint).link("/bin/hatrack-entrypoint", &stored_entrypoint);
    let ssh = stored("openssh", "bin/ssh");
    let image = image.program(&ssh, Path::new("/usr/bin/ssh"))?.link("/bin/ssh", &ssh);

    Ok(downloads.applets()?.iter().fold(image, |image, applet| image.link(format!("/bin/{applet}"), &busybox)))
}

fn image(name: &str, built: &Path, downloads: &Downloads) -> Result<Image> {
    let executable = stored(&format!("{name}-{VERSION}"), &format!("bin/{name}"));
    let bundle = stored("nss-cacert", "etc/ssl/certs/ca-bundle.crt");
    let config = json!({"Entrypoint": [executable], "Env": ["PATH=/bin"], "User": "65532:65532"});
    let image = Image::new(&format!("localhost/{name}:{VERSION}"), config)
        .program(&executable, built)?
        .link(format!("/bin/{name}"), &executable)
        .copy(&bundle, downloads.path("conda/ssl/cacert.pem"));
    Ok(CA_BUNDLES.iter().fold(image, |image, link| image.link(link, &bundle)))
}

fn stored(package: &str, file: &str) -> String {
    format!("/nix/store/{}-{package}/{file}", "0".repeat(32))
}

#[cfg(test)]
mod drift;
