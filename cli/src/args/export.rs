//! `hatrack export` and `hatrack diff`.

use std::path::PathBuf;

use clap::Args;

use super::options::{ClusterOptions, OutputOptions};
use super::values::label;

/// Print the hats as JSON-LD, for `hatrack diff` in another cluster and for RDF tools.
///
/// The export has the spec of each hat with the limits that the policy adds, and no wearers or machines. A hat that cannot be read is marked
/// in it, and the exit code is then 2.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack export > cellar.jsonld")]
pub struct Export {
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// Compare the hats with those of another cluster, or with the built-in hats.
///
/// With a file, it says how each of their hats differs from yours. Without one, it says how yours differ from the built-in hats. It compares
/// what is granted and required, not how that is written, and finds hats that have another name.
///
/// The exit code is 0 if all are the same, 1 if not, and 2 if something cannot be read.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack diff
  hatrack diff garage.jsonld
  hatrack diff garage.jsonld trainer=gpu-job
  hatrack export --context garage | hatrack diff -
  hatrack diff garage.jsonld trainer --manifests > k8s/hats/trainer.yaml")]
pub struct Diff {
    /// Export of the other cluster; `-` is standard input
    #[arg(value_name = "FILE")]
    pub file: Option<PathBuf>,

    /// Show only these hats; YOURS=THEIRS compares two of different names
    #[arg(value_name = "HAT", value_parser = pair)]
    pub hats: Vec<(String, Option<String>)>,

    /// Print these hats of the file as manifests instead; needs no cluster
    #[arg(long, requires = "hats", conflicts_with = "output")]
    pub manifests: bool,

    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub output: OutputOptions,
}

fn pair(text: &str) -> Result<(String, Option<String>), String> {
    match text.split_once('=') {
        Some((yours, theirs)) => Ok((label(yours)?, Some(label(theirs)?))),
        None => Ok((label(text)?, None)),
    }
}
