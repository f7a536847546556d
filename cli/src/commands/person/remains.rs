//! The access of a person that `hatrack person remove` cannot end. `docs/off-boarding.md` has the same list.

use crate::clock;
use crate::cluster::kubernetes::Kubernetes;
use crate::output::Printer;
use crate::people::Origin;

/// What the cluster cannot attribute to a person, each with the step that ends it. In another order, the person could learn the new secrets.
const OUTSIDE: [(&str, &str); 12] = [
    ("workloads, and hats of their service accounts", "see `kubectl get all -n NAMESPACE` and `hatrack bindings`"),
    ("people and tokens that an administrator has added", "see `hatrack person list` and `hatrack token list`"),
    ("ssh key", "delete it from hatrack.base.sshKeys and hatrack.updates.signers, then `nix run .#update`"),
    ("tailnet", "delete the name from hatrack.tailnet.people, then `nix run .#update`"),
    ("keys for lending", "delete them from hatrack.lending.lenders and senders, then `nix run .#update`"),
    ("key for repair", "delete it from hatrack.ops.signers, then `nix run .#update`"),
    ("key of a peer", "`hatrack peer remove NAME`"),
    (
        "age key",
        "delete it from hosts/owners.pub, replace any `update-key`, then `nix run .#init` and `nix run .#update`",
    ),
    ("access to the repository", "end it, because an old clone has the keys of the hosts"),
    ("copy of k3s.yaml", "replace the client CA with `k3s certificate rotate-ca`"),
    ("open watches, exec and port-forward", "`nix run .#close-streams`, or restart each API server"),
    ("secrets that the person knew", "change them last"),
];

pub fn list_outside(user: &str, printer: &Printer) {
    printer.note(&format!("hatrack cannot end these, if {user} has them; docs/off-boarding.md explains each step:"));

    for (access, step) in OUTSIDE {
        printer.message(&format!("  {access}: {step}"));
    }
}

/// Names the grants that the user still has, and the certificate with which it can use them.
pub async fn report(kubernetes: &Kubernetes, user: &str, printer: &Printer) -> anyhow::Result<()> {
    let (access, certificates) = tokio::try_join!(kubernetes.access(), kubernetes.certificates())?;

    let remaining: Vec<_> = access.grants_to(user, Origin::Other).map(ToString::to_string).collect();
    if !remaining.is_empty() {
        printer.note(&format!("{user} keeps the grants that hatrack has not made: {}", remaining.join(", ")));
        printer.hint(&format!("delete them with kubectl, or take {user} out of their subjects"));
    }

    if let Some(expires) = certificates.get(user).filter(|expires| **expires > clock::now()) {
        printer.note(&format!(
            "the certificate of {user} is valid until {expires}: give this name to nobody else until then"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_each_command_and_option() {
        let read = |page| std::fs::read_to_string(format!("{}/../docs/{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let page = read("off-boarding.md");
        let options = read("reference/options.md");

        for (_, step) in OUTSIDE {
            for command in step.split('`').skip(1).step_by(2) {
                assert!(page.contains(command), "{command}");
            }
            for option in step.split([' ', ',']).filter(|word| word.starts_with("hatrack.")) {
                assert!(page.contains(option) && options.contains(&format!("`{option}`")), "{option}");
            }
        }
    }
}
