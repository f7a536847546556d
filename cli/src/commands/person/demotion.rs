//! The end of an administrator's grant.
//!
//! That of another person goes first, because with it the person could undo the other steps. The caller's own goes last, because the other
//! steps need it, and so does a repetition after a failure.

use crate::cluster::kubernetes::Kubernetes;
use crate::output::Printer;
use crate::people::Grant;

pub struct Demotion<'a> {
    kubernetes: &'a Kubernetes,
    grant: Grant,
    is_own: bool,
}

impl<'a> Demotion<'a> {
    /// `None` without a grant.
    pub async fn of(kubernetes: &'a Kubernetes, grant: Option<&Grant>) -> anyhow::Result<Option<Self>> {
        let Some(grant) = grant.cloned() else { return Ok(None) };
        let is_own = kubernetes.user().await? == grant.user;
        Ok(Some(Self { kubernetes, grant, is_own }))
    }

    /// The step before all others.
    pub async fn begin(&self, printer: &Printer) -> anyhow::Result<()> {
        if self.is_own {
            return Ok(());
        }

        self.kubernetes.delete_grant(&self.grant).await?;
        if !self.kubernetes.has_forgotten_admin(&self.grant).await? {
            printer.note(&format!("the API server still uses the deleted {}", self.grant));
        }
        Ok(())
    }

    /// The step after all others.
    pub async fn finish(&self, printer: &Printer) -> anyhow::Result<()> {
        if !self.is_own {
            return Ok(());
        }

        self.kubernetes.delete_own_grant(&self.grant).await?;
        printer.note("you have deleted your own grant as an administrator");
        printer.hint(&format!(
            "to get back in, run `hatrack person add {} --admin --same-person` as another administrator, \
            or on a server of k3s with KUBECONFIG=/etc/rancher/k3s/k3s.yaml",
            self.grant.user
        ));
        Ok(())
    }
}
