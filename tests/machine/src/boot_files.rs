//! What a firmware needs to start the machine by itself: from a boot partition, or from the network.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use hatrack_testbed::{cached, fingerprint};

use crate::debian;
use crate::image::Image;
use crate::qemu::KERNEL;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/loaders/build");

const MAKE_PARTITION: &str = r#"
truncate --size 64M "$1" && mformat -F -i "$1" && mmd -i "$1" EFI EFI/BOOT loader loader/entries
mcopy -i "$1" kernel initrd cmdline :: && mcopy -i "$1" systemd-bootx64.efi ::EFI/BOOT/BOOTX64.EFI
printf 'linux /kernel\ninitrd /initrd\noptions %s init=/nix/store/first/init\n' "$(cat cmdline)" | mcopy -i "$1" - ::loader/entries/first.conf"#;

/// A cached folder with `kernel`, `initrd`, `cmdline`, `ipxe.efi`, `systemd-bootx64.efi` and `bootctl`.
pub fn boot_files() -> Result<PathBuf> {
    let image = Image::get()?;
    let key = fingerprint([image.key.as_bytes(), KERNEL.as_bytes(), include_bytes!("../loaders/build")]);
    cached("machine-loaders", &key, |folder| {
        fs::copy(image.packed_kernel(), folder.join("kernel"))?;
        fs::copy(image.initrd(), folder.join("initrd"))?;
        fs::write(folder.join("cmdline"), KERNEL)?;
        debian::build("the boot loaders", Path::new(SCRIPT), folder, &[])
    })
}

/// Writes a boot partition with systemd-boot and one entry.
pub(crate) fn make_partition(file: &Path) -> Result<()> {
    let output = Command::new("sh").args(["-ec", MAKE_PARTITION, "sh"]).arg(file).current_dir(boot_files()?).output();
    let output = output.context("cannot start sh")?;
    ensure!(output.status.success(), "cannot make the boot partition: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
