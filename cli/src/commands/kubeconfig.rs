//! `hatrack kubeconfig`: the kubeconfig of the operator, or of the server for peers.

use std::fs::{DirBuilder, Metadata};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, fchown};
use std::path::Path;
use std::time::Duration;

use anyhow::Context;

use crate::args::Kubeconfig;
use crate::clock;
use crate::cluster::kubernetes::Kubernetes;
use crate::errors::CommandError;
use crate::exit::Exit;
use crate::kubeconfig::{Access, folder_of, write_beside};
use crate::output::Printer;

const LIFETIME: Duration = Duration::from_hours(90 * 24);

pub async fn run(options: &Kubeconfig, printer: &Printer) -> anyhow::Result<Exit> {
    let cluster = Kubernetes::connect(options.context.as_deref()).await?;
    let access = Access { cluster: &cluster, server: &cluster.address.server, user: options.program.user() };
    access.must_have_ca()?;

    let path = options.file.as_path();
    let file = path.display();
    let old = existing(path)?;
    if old.is_some() {
        let stored = access.stored(path).ok_or_else(|| {
            let message = format!("`{file}` exists, and is not a kubeconfig of {}", access.user);
            CommandError::refused(message, "delete it, or name another file; nothing was changed")
        })?;
        if stored.is_for_this_cluster && !stored.certificate.is_due_for_renewal(clock::now()) {
            printer.ok(&format!("`{file}` is kept, valid until {}", stored.certificate.expires));
            return Ok(Exit::Success);
        }
    }

    let created = DirBuilder::new().recursive(true).mode(0o700).create(folder_of(path));
    created.with_context(|| format!("failed to create the folder of `{file}`"))?;
    write_beside(path, "")?;

    let (certificate, text) = access.issue(LIFETIME, None).await?;
    let new = write_beside(path, &text)?;
    let tried = Kubernetes::try_kubeconfig(new.path()).await;
    tried.context("the new kubeconfig does not work, and was not saved")?;

    // Root may renew the file of a program that runs as another user.
    if let Some(old) = old {
        let same = fchown(new.as_file(), Some(old.uid()), Some(old.gid()));
        same.and_then(|()| new.as_file().set_permissions(old.permissions()))
            .with_context(|| format!("failed to keep the owner and the mode of `{file}`"))?;
    }
    new.persist(path).map_err(|failure| failure.error).with_context(|| format!("failed to write `{file}`"))?;

    printer.ok(&format!("wrote `{file}` for {}, valid until {}", access.user, certificate.expires));
    Ok(Exit::Success)
}

/// A link is refused, because the new file would replace the link, and not the file to which it leads.
fn existing(path: &Path) -> anyhow::Result<Option<Metadata>> {
    match path.symlink_metadata() {
        Ok(found) if found.is_file() => Ok(Some(found)),
        Ok(_) => {
            let message = format!("`{}` is not a regular file", path.display());
            Err(CommandError::refused(message, "name the file itself, such as `DIR/kubeconfig`").into())
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("failed to read `{}`", path.display())),
    }
}
