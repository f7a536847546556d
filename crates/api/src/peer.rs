//! The names of the objects with which a cluster lends hats to its peers.

/// Namespace of the service accounts and bindings of peers.
pub const NAMESPACE: &str = "society-peers";

/// Annotation of a peer's service account with its public ssh key.
pub const KEY: &str = "society.zeta.io/ssh-key";

/// Annotation with the hats that the peer may borrow, separated by commas.
pub const HATS: &str = "society.zeta.io/hats";

/// Annotation with the profile of the peer's cluster. It is only shown.
pub const PROFILE: &str = "society.zeta.io/profile";

/// Name of the ConfigMap with the address and host key of each machine at which peers log in.
pub const LENDERS: &str = "lenders";
