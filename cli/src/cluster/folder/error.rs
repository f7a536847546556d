//! Errors of a folder-based cluster.

use std::io;
use std::path::Path;

use crate::hints::cluster_option;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("there is no folder `{0}`")]
    NotFound(String),
    #[error("failed to {action} `{path}`")]
    Io {
        action: &'static str,
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("`{path}` is not a valid {kind}")]
    Manifest {
        kind: String,
        path: String,
        /// The violations with their lines.
        #[source]
        source: Invalid,
    },
    /// An API server would refuse the object.
    #[error("the {noun} `{name}` is refused")]
    Refused {
        noun: &'static str,
        name: String,
        #[source]
        source: Invalid,
    },
    #[error("failed to format the {noun} `{name}` as YAML")]
    Format {
        noun: &'static str,
        name: String,
        #[source]
        source: serde_saphyr::ser_error::Error,
    },
    #[error("failed to process a schema")]
    Schema(#[from] serde_json::Error),
}

impl Error {
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused { .. })
    }

    pub fn hint(&self) -> Option<String> {
        match self {
            Self::NotFound(path) => {
                let option = cluster_option(Some(Path::new(path)));
                Some(format!(
                    "run `hatrack init{option}` to create it with the built-in hats, or `hatrack register{option}` to create it with this machine"
                ))
            }
            Self::Manifest { .. } => Some("correct the file, or move it out of the folder".to_owned()),
            Self::Refused { .. } => Some("nothing was written".to_owned()),
            Self::Io { .. } | Self::Format { .. } | Self::Schema(_) => None,
        }
    }
}

/// Violations of the schema, one per line.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub String);

/// For `map_err`: adds the action and the path to an I/O error.
pub fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.display().to_string();
    move |source| Error::Io { action, path, source }
}
