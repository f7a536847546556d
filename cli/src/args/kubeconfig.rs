//! `hatrack kubeconfig`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

/// Write the kubeconfig of the operator, or renew it.
///
/// Makes a key on this machine, and has the cluster sign a certificate for it that lasts 90 days. That needs the rights of a cluster
/// administrator. The file is saved only after the API server has accepted it.
///
/// Run it once a day: it leaves the file alone until the last third of the certificate's lifetime, unless the address or the CA of the
/// cluster has changed. For the kubeconfig of a person, use `hatrack person add --write-kubeconfig`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack kubeconfig operator /var/lib/hatrack-operator/kubeconfig
  hatrack kubeconfig lender /var/lib/hatrack-lender/kubeconfig")]
pub struct Kubeconfig {
    /// The program that will use it
    pub program: Program,

    /// The file to write; a folder that is missing is created
    pub file: PathBuf,

    /// Context of your own kubeconfig
    #[arg(long, value_name = "NAME")]
    pub context: Option<String>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Program {
    /// `hatrack-operator`
    Operator,
    /// `hatrack peer serve`
    Lender,
}

impl Program {
    /// The user in its certificate.
    pub fn user(self) -> &'static str {
        match self {
            Self::Operator => "society:operator",
            Self::Lender => "society:lender",
        }
    }
}
