//! Connection to the API server, shared by the programs. Its clients never parse `managedFields`.

mod certificate;
mod connection;
mod credentials;
mod decoded;
pub mod kubeconfig;
mod managed_fields;
mod plugin;
mod proxy;

pub use self::certificate::{ClientCertificate, EXPIRY_NOTICE};
pub use self::connection::{connect, connect_as_configured, install_tls, tcp};
pub use self::credentials::{Credentials, CredentialsError, Source};
pub use self::decoded::{Decoded, Flaw, Unreadable};
