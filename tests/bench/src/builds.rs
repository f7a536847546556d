//! `hatrack build` of a small Rust program, beside `buildctl` with a daemon that already runs on the same node and has the base image.

use std::fs;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use hatrack_api::build::{self, REGISTRY};
use hatrack_pods::builds::{self, BuildCluster};
use hatrack_testbed::{Downloads, Program};

use crate::runs::programs;
use crate::sample::Sample;
use crate::table::Table;

const ROUNDS: usize = 5;

pub(crate) async fn measure(table: &mut Table) -> Result<()> {
    let tools = builds::tools().map_err(anyhow::Error::msg).context("no build can run here")?;
    let lab = BuildCluster::start(programs()?).await;
    lab.build_runner().await;
    lab.add_builder("builder", &[("only", "12Gi")]);
    lab.admin(r#"kubectl patch hat builder --type json -p '[{"op": "add", "path": "/spec/run/sizes/0/cpu", "value": "1800m"}]'"#);
    let size = push_rust(&lab).await?;

    fs::write(
        lab.file("peer.toml"),
        format!("[worker.containerd]\nenabled = false\n[registry.\"{REGISTRY}\"]\nhttp = true\n"),
    )?;
    let daemon =
        Program::start(lab.cluster.command(tools.join("buildkitd")).arg("--config").arg(lab.file("peer.toml")));
    daemon.says("running server").await;
    let peer = || {
        let mut peer = lab.cluster.command(tools.join("buildctl"));
        peer.env("DOCKER_CONFIG", "/run/docker");
        peer.args(["build", "--frontend=dockerfile.v0", "--output=type=image,name=hello"]);
        peer.args(["context", "dockerfile"].map(|name| format!("--local={name}={}", lab.file("project").display())));
        peer
    };
    let steps = format!(
        "FROM {} AS compile\nCOPY main.rs /\nRUN [\"/usr/bin/rustc\", \"-O\", \"-Clinker=gcc\", \"/main.rs\"]\nFROM scratch\nCOPY --from=compile /main /\n",
        build::image("builder", "rust:latest")
    );
    fs::write(lab.file("project/Dockerfile"), steps)?;
    let mut times = [[vec![], vec![]], [vec![], vec![]]];
    // In the first round, the daemon pulls the base image.
    for round in 0..=ROUNDS {
        fs::write(lab.file("project/main.rs"), format!("fn main() {{ println!(\"round {round}\"); }}\n"))?;
        for pair in &mut times {
            for (times, mut command) in pair.iter_mut().zip([lab.shell("ada", "hatrack build -t hello"), peer()]) {
                let (began, output) = (Instant::now(), command.output()?);
                ensure!(output.status.success(), "a build has failed: {}", String::from_utf8_lossy(&output.stderr));
                times.extend((round > 0).then(|| began.elapsed()));
            }
        }
    }
    for (what, pair) in [format!("fresh build on an image of {size} MB"), "cached build".to_owned()].iter().zip(times) {
        let [ours, theirs] = pair.map(|times| Sample::from_times(times).median() / 1000.0);
        let baseline = format!("{ours:.1} s; {theirs:.1} s for buildctl, which pushes nothing");
        table.at_most(&format!("{what}, above buildctl"), 5.0, ours - theirs, "s", baseline);
    }
    Ok(())
}

/// The files are above the limit of a context, so the node serves them. Returns their MB.
async fn push_rust(lab: &BuildCluster) -> Result<u64> {
    let archive = hatrack_testbed::cache_folder().join("rustc.tar");
    let size = fs::metadata(&archive).context("Debian's rustc is missing: run `tests/setup bench`")?.len() / 1_000_000;
    std::os::unix::fs::symlink(&archive, lab.file("rustc.tar"))?;
    let mut server = lab.cluster.command(Downloads::find()?.busybox());
    let _server = Program::start(server.args(["httpd", "-f", "-p", "8080", "-h"]).arg(lab.file("")));
    let node = lab.admin("kubectl get nodes -o 'jsonpath={..addresses[0].address}'");
    let steps = format!("FROM scratch\nADD --unpack=true http://{node}:8080/rustc.tar /\nENV PATH=/usr/bin\n");
    fs::write(lab.file("project/Dockerfile"), steps)?;
    lab.until("ada", "hatrack build -t rust", |_| true).await;
    Ok(size)
}
