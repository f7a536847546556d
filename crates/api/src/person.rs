//! The objects that `hatrack person add` makes.

/// Label and value on each of them.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "hatrack-person");

/// Key of the user name, in the ConfigMap that records the certificates of a person.
pub const USER: &str = "user";

/// Key of the time at which the last of them expires.
pub const EXPIRES: &str = "expires";
