//! Warns the user before the certificate of the kubeconfig expires. Afterwards, the API server only says `Unauthorized`.

use std::sync::Once;

use anstream::ColorChoice;
use hatrack_api::NODE_USER_PREFIX;
use hatrack_client::ClientCertificate;
use kube::Config;

use crate::clock;
use crate::output::{Printer, style};
use crate::view::people::{expiry, renewal};

pub fn warn(config: &Config) {
    static WARNED: Once = Once::new();

    let now = clock::now();
    let Some(certificate) = ClientCertificate::of(config).filter(|certificate| certificate.ends_soon(now)) else {
        return;
    };
    let hint = match certificate.user.as_str() {
        // The agent renews it, and it never lasts longer.
        user if user.starts_with(NODE_USER_PREFIX) => return,
        "society:operator" => "an administrator renews it with `hatrack kubeconfig operator FILE`".to_owned(),
        "society:lender" => "an administrator renews it with `hatrack kubeconfig lender FILE`".to_owned(),
        "system:admin" => format!(
            "a copy of k3s.yaml is never renewed: get an access of your own with `{} --admin`; on a server, restart k3s",
            renewal("NAME")
        ),
        user => format!("an administrator renews it with `{}`", renewal(user)),
    };

    WARNED.call_once(|| {
        let printer = Printer::new(ColorChoice::Never);
        printer.labelled(style::WARNING.bold(), "warning:", &expiry(&certificate.user, certificate.expires, now));
        printer.hint(&hint);
    });
}
