//! The one image that a lender keeps.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use nix::sys::statvfs::statvfs;
use tokio::time::timeout;

use super::child;
use super::podman::{self, Podman};
use crate::config::{Terms, create_private_folder};
use crate::protocol::{Image, PULL_TIME};

/// No pull leaves less than this on the owner's disk.
const RESERVE: u64 = 1 << 30;

/// The file with the name of the image, if that is whole.
const PULLED: &str = "image";

/// Before 4.6, podman hands the annotations of an image to the runtime. These can replace the seccomp filter, or keep the owner's groups.
const FOR_THE_RUNTIME: [&str; 6] =
    ["run.oci.", "io.podman.", "io.kubernetes.cri", "org.systemd.", "org.criu.", "module.wasm."];

/// Gets the image, or returns why the owner's terms do not allow it.
pub async fn provide(podman: &Podman<'_>, image: &Image, terms: &Terms) -> Result<Option<String>> {
    if !terms.registries.iter().any(|registry| registry == image.registry()) {
        return Ok(Some(format!("its owner allows only the registries {:?}", terms.registries)));
    }
    let marker = podman.store.join(PULLED);
    if fs::read_to_string(&marker).is_ok_and(|name| name == image.as_str()) {
        return Ok(None);
    }
    delete(podman.store).await?;
    create_private_folder(podman.store)?;
    if let Some(why) = pull(podman, image, terms.disk_mib).await? {
        return Ok(Some(why));
    }
    let mut inspect = podman.command("image")?;
    inspect.args(["inspect", "--format={{json .Annotations}}", image.as_str()]);
    let annotations: Option<BTreeMap<String, String>> =
        serde_json::from_str(&child::output_of(&mut inspect, child::TIME).await?)?;
    let is_for_runtime = |key: &String| FOR_THE_RUNTIME.iter().any(|prefix| key.starts_with(prefix));
    if let Some(key) = annotations.unwrap_or_default().into_keys().find(is_for_runtime) {
        return Ok(Some(format!("the image has the annotation {key}, which could weaken the container")));
    }
    fs::write(marker, image.as_str()).map(|()| None).context("failed to keep the image")
}

/// A user cannot set a quota, so the free space of the disk is watched.
async fn pull(podman: &Podman<'_>, image: &Image, mebibytes: u32) -> Result<Option<String>> {
    let (before, mut command) = (free_space(podman.store)?, podman.command("pull")?);
    let mut pulling = Box::pin(child::output_of(command.args(["--quiet", image.as_str()]), PULL_TIME));
    let mut pulled: Option<Result<String>> = None;
    loop {
        let free = free_space(podman.store)?;
        if free < RESERVE {
            return Ok(Some(format!("less than {} MiB of its disk would stay free", RESERVE >> 20)));
        }
        if before.saturating_sub(free) >> 20 >= mebibytes.into() {
            return Ok(Some(format!("the image needs more than {mebibytes} MiB of its disk")));
        }
        if let Some(pulled) = pulled {
            return pulled.map(|_| None).map_err(|error| for_sender(&error.to_string()));
        }
        pulled = timeout(Duration::from_millis(100), &mut pulling).await.ok();
    }
}

/// A manifest can name any URL for a layer, so podman's words could tell a sender what answers in the owner's network.
fn for_sender(error: &str) -> anyhow::Error {
    tracing::warn!(error, "failed to pull the image");
    if error.contains("reading manifest") {
        anyhow!("the registry refuses the image: is it public, and is the digest right?")
    } else {
        anyhow!("the image could not be pulled; the owner's journal says why")
    }
}

fn free_space(folder: &Path) -> Result<u64> {
    let disk = statvfs(folder).context("failed to read the free space of the disk")?;
    Ok((u128::from(disk.blocks_available()) * u128::from(disk.fragment_size())).try_into()?)
}

/// The image no longer counts as whole.
pub fn distrust(store: &Path) {
    _ = fs::remove_file(store.join(PULLED));
}

pub async fn delete_unless_whole(store: &Path) -> Result<()> {
    if store.join(PULLED).exists() { Ok(()) } else { delete(store).await }
}

pub async fn delete(store: &Path) -> Result<()> {
    distrust(store);
    match store.parent().zip(store.file_name()) {
        Some((folder, name)) if store.exists() => podman::unshare(folder, &["rm", "-rf", &name.to_string_lossy()])
            .await
            .context("failed to delete the last image"),
        _ => Ok(()),
    }
}
