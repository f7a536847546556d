//! Patterns that the schemas of several kinds use.

/// A DNS label.
pub const LABEL: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$";

/// A DNS subdomain, as most objects have for a name.
pub const NAME: &str = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$";

/// A SPIFFE id, or the name of a service account.
pub const AUTHOR: &str = r"^(spiffe://[a-z0-9._-]+(/[A-Za-z0-9._-]+)+|[a-z0-9]([-.a-z0-9]*[a-z0-9])?)$";

/// A time that every reader can parse. The API server also accepts others, one of which would make a whole list unreadable.
pub const TIME: &str =
    r"^2[0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-][01][0-9]:[0-5][0-9])$";

/// A public Ed25519 key of ssh, without a comment.
pub const SSH_KEY: &str = r"^ssh-ed25519 [A-Za-z0-9+/]{68}$";

/// A host name or an IP address.
pub const HOST: &str = r"^[A-Za-z0-9:][-A-Za-z0-9.:]*$";

/// An amount of memory or disk, with a unit.
pub const BYTES: &str = r"^[1-9][0-9]{0,5}[MGT]i?$";
