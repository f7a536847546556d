//! Parts of hints: commands as a shell accepts them.

use std::path::Path;

use crate::args::ClusterOptions;

/// The command that applies a component of `hatrack manifests`.
pub fn apply_manifests(component: &str) -> String {
    format!("hatrack manifests {component} | kubectl apply -f -")
}

/// A path as one word of a shell command.
pub fn quoted(path: &Path) -> String {
    let path = path.display().to_string();
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+:@".contains(c);
    if !path.is_empty() && path.chars().all(plain) { path } else { format!("'{}'", path.replace('\'', r"'\''")) }
}

/// The option for a folder-based cluster, with a leading space: ` --cluster lab`. Empty for Kubernetes.
pub fn cluster_option(folder: Option<&Path>) -> String {
    folder.map(|folder| format!(" --cluster {}", quoted(folder))).unwrap_or_default()
}

/// The options that select a cluster, with a leading space, as the user has given them.
pub fn cluster_options(options: &ClusterOptions) -> String {
    let context = options.context.as_ref().map(|context| format!(" --context {}", quoted(Path::new(context))));
    context.unwrap_or_else(|| cluster_option(options.cluster.as_deref()))
}

/// How to create the default policy and the built-in hats.
pub fn create_first_hats(folder: Option<&Path>) -> String {
    let command = match folder {
        Some(_) => format!("hatrack init{}", cluster_option(folder)),
        // `apply` would revert the changes of people in those that exist.
        None => "hatrack manifests limits hats | kubectl create -f -".to_owned(),
    };
    format!("run `{command}` to create the default policy and the built-in hats")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_quoted_for_a_shell() {
        for (path, typed) in [("lab", "lab"), ("my lab", "'my lab'"), ("ann's", r"'ann'\''s'"), ("", "''")] {
            assert_eq!(cluster_option(Some(Path::new(path))), format!(" --cluster {typed}"));
        }
        assert_eq!(cluster_option(None), "");
    }
}
