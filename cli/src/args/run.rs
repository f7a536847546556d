//! Commands about runs.

use std::path::{Component, Path, PathBuf};

use clap::{Args, Subcommand};
use hatrack_api::run::{RESULTS_PORT, Variable};

use super::options::ClusterOptions;
use super::values::object_name;
use super::wear::RequestOptions;

/// Run a command in the cluster, on the devices of a hat.
///
/// Requests the hat, sends the files of this folder that git does not ignore, runs the command in a container, shows its output, and takes
/// the hat off. Ctrl-C stops the command. The exit code is that of the command, and 0 only if all went well. The last line on stderr says why the
/// run has ended.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hatrack run trainer --devices gpu=2 --output results -- python train.py
  hatrack run vision --image detect:3 -- ./detect
  hatrack run trainer -it --port 8888 -- jupyter lab
  hatrack run trainer --detach -- python train.py")]
#[command(mut_arg("node", |node| node.help("Run only on this node [default: the best that fits]")))]
#[command(mut_arg("grace", |grace| grace.help("How long the run goes on while this computer sleeps or is cut off, from 5s to 24h [default: 2m]")))]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub struct Run {
    #[command(flatten)]
    pub request: RequestOptions,

    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub command: Vec<String>,

    /// Image of the container; the part that an entry of the hat has can be left out [default: the hat's first]
    #[arg(long, value_name = "IMAGE")]
    pub image: Option<String>,

    /// Size, by its name in the hat [default: the hat's first]
    #[arg(long, value_name = "NAME")]
    pub size: Option<String>,

    /// Set a variable; everybody who may read bindings can read it
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = variable)]
    pub env: Vec<Variable>,

    /// Also send this file or folder, although git ignores it
    #[arg(long, value_name = "PATH", value_parser = inner_path)]
    pub include: Vec<PathBuf>,

    /// Send no files
    #[arg(long, conflicts_with = "include")]
    pub no_files: bool,

    /// Copy this folder or file back when the command ends, also after a failure
    #[arg(long, value_name = "PATH", value_parser = inner_path)]
    pub output: Option<PathBuf>,

    /// Forward a port on this computer's loopback to the command
    #[arg(long, value_name = "[LOCAL:]PORT", value_parser = forward)]
    pub port: Vec<Forward>,

    /// Give the command this terminal
    #[arg(short, long, visible_short_alias = 'i', visible_alias = "interactive", overrides_with = "tty")]
    pub tty: bool,

    /// Return when the files are sent, and print the name for `hatrack logs`
    #[arg(short, long, conflicts_with_all = ["output", "port", "tty"])]
    pub detach: bool,

    /// Only print what would run, with the digest of the files and all that is left out
    #[arg(long = "dry-run")]
    pub only_prints: bool,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// Show the output of a run, until a day after its end.
#[derive(Debug, Args)]
pub struct Logs {
    /// Name of the binding
    #[arg(value_name = "NAME", value_parser = object_name)]
    pub name: String,

    /// Go on until the run ends, and end with the exit code of its command; Ctrl-C leaves it running
    #[arg(short, long)]
    pub follow: bool,

    /// Namespace of the binding [default: that of the kubeconfig]
    #[arg(short, long, value_name = "NAME", value_parser = object_name)]
    pub namespace: Option<String>,

    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// What the pod of a run does with its working folder.
#[derive(Debug, Subcommand)]
pub enum RunFiles {
    /// Unpack the archive on stdin, and fail unless it is this one.
    Receive {
        sha256: String,
        bytes: u64,
        #[arg(long)]
        keep_modes: bool,
    },
    /// Send this folder or file to each connection.
    Serve { folder: PathBuf },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Forward {
    /// 0 takes a free one.
    pub local: u16,
    pub remote: u16,
}

fn forward(text: &str) -> Result<Forward, String> {
    let (local, remote) = text.split_once(':').unwrap_or((text, text));
    match (local.parse(), remote.parse()) {
        (_, Ok(RESULTS_PORT)) => Err("hatrack uses this port of the pod itself".to_owned()),
        (Ok(local), Ok(remote @ 1..)) => Ok(Forward { local, remote }),
        _ => Err("must be a port such as `8888`, or `9999:8888` for another one on this computer".to_owned()),
    }
}

pub(super) fn variable(text: &str) -> Result<Variable, String> {
    let (name, value) = text.split_once('=').ok_or("must be NAME=VALUE")?;
    Ok(Variable { name: name.to_owned(), value: value.to_owned() })
}

fn inner_path(text: &str) -> Result<PathBuf, String> {
    let parts: Vec<Component> = Path::new(text).components().filter(|part| *part != Component::CurDir).collect();
    if parts.is_empty() || parts.iter().any(|part| !matches!(part, Component::Normal(_))) {
        return Err("must be a path below this folder, such as `results`".to_owned());
    }
    Ok(parts.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_and_paths_are_checked() {
        assert_eq!(forward("0:80"), Ok(Forward { local: 0, remote: 80 }));
        assert!(["0", "80:", "70000", "1:61999"].iter().all(|text| forward(text).is_err()));
        assert_eq!(inner_path("./a/b/"), Ok(PathBuf::from("a/b")));
        assert!([".", "", "/a", "a/../../b"].iter().all(|text| inner_path(text).is_err()));
    }
}
