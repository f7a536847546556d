//! The node of the test bed: it runs pods, and leaves the host as it was.

use std::io::{BufRead as _, BufReader, Read as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, io, thread};

use hatrack_testbed::{Cluster, Downloads};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::lab::{CRASHES, Lab};
use crate::{REPOSITORY, can_run};

/// Makes the test with the killed process play that process.
const VICTIM: &str = "HATRACK_PODS_VICTIM";

/// What a kubelet, containerd and the CNI plugins change on a machine of their own.
const HOST: &str = r"
cd /proc/sys
grep . vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_max* kernel/hostname net/ipv4/ip_forward
cut -d : -f 1 /proc/net/dev
cut -f 1-3 /proc/net/route
grep -c -e /var/lib/kubelet -e /run/testbed -e /run/netns/cni- -e /k8s.io/ /proc/self/mountinfo
ls -d /var/lib/kubelet /var/lib/cni /var/lib/containerd /var/log/pods /run/testbed /opt/containerd /etc/cni /usr/libexec/kubernetes
";

fn shell(line: &str) -> String {
    String::from_utf8(Command::new("sh").args(["-c", line]).output().unwrap().stdout).unwrap()
}

/// What a running node has on the host.
#[derive(Debug)]
struct Traces(Vec<PathBuf>);

impl Traces {
    /// Its cgroups and their processes, by the folder of its first process in /proc.
    fn of(init: &Path) -> Self {
        let memberships = fs::read_to_string(init.join("cgroup")).unwrap();
        let name = memberships.split('/').find(|name| name.starts_with("hatrack-node-")).unwrap();
        let cgroups = shell(&format!("find /sys/fs/cgroup -type d -name {name}"));
        let processes =
            shell(&format!("find /sys/fs/cgroup -path '*/{name}/*' -name cgroup.procs -exec cat {{}} + | sort -u"));
        let processes: Vec<_> = processes.lines().map(|id| Path::new("/proc").join(id).join("exe")).collect();
        let programs: Vec<_> = processes.iter().filter_map(|process| fs::read_link(process).ok()).collect();
        for program in ["kubelet", "containerd", "containerd-shim-runc-v2", "busybox"] {
            assert!(programs.iter().any(|path| path.ends_with(program)), "no {program} among {programs:?}");
        }
        Self(cgroups.lines().map(PathBuf::from).chain(processes).collect())
    }

    /// A zombie has no `exe`.
    fn left(&self) -> Vec<&PathBuf> {
        self.0.iter().filter(|path| path.exists()).collect()
    }
}

/// A cluster with a running pod, and the folder of the node's first process in /proc.
async fn with_a_pod() -> (Lab, PathBuf) {
    let lab = Lab::start().await;
    lab.run(&format!("kubectl run waits --image {}", Cluster::BUSYBOX));
    lab.sees("pod waits", ".status.phase", "Running");
    let init = lab.cluster.path("/").parent().unwrap().to_owned();
    (lab, init)
}

#[tokio::test]
async fn node_runs_pods_and_leaves_nothing_behind() {
    if !can_run() {
        return;
    }
    let before = shell(HOST);
    let (lab, init) = with_a_pod().await;
    lab.run(&format!("kubectl run fails --restart Never --image {} -- sh -c 'echo hello; exit 7'", Cluster::BUSYBOX));
    lab.sees("pod fails", ".status.containerStatuses[0].state.terminated.exitCode", "7");
    assert_eq!(lab.run("kubectl logs fails"), "hello");
    assert_eq!(lab.run("echo input | kubectl exec -i waits -- cat"), "input");
    lab.run(&format!("kubectl run crashes --image {} -- sh -c 'exit 3'", Cluster::BUSYBOX));
    lab.until(CRASHES, |codes| codes == "3");

    fs::write(lab.cluster.path("/run/greeting"), "from the test\n").unwrap();
    // The node has no default route, and no writable sysctl of the host.
    let line = "cat /run/greeting /proc/sys/kernel/hostname; cut -f 1 /proc/net/route; \
                for path in /etc /proc/sys/vm/swappiness /sys/kernel /var/lib; do test ! -w $path || echo $path; done";
    let seen = lab.cluster.command("sh").args(["-c", line]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&seen.stdout), "from the test\nnode-1\nIface\npods\n/var/lib\n");

    assert_eq!(shell(HOST), before);
    let traces = Traces::of(&init);
    assert!(!traces.left().is_empty());
    drop(lab);
    assert_eq!(traces.left(), [] as [&PathBuf; 0]);
    assert_eq!(shell(HOST), before);
    next_node_removes_stale_cgroups(&traces.0[0]);
}

/// That node ends before it has started.
fn next_node_removes_stale_cgroups(former: &Path) {
    // No process has so high an id.
    let stale = former.with_file_name("hatrack-node-99999999");
    fs::create_dir(&stale).unwrap();
    let mut command = Command::new("sh");
    command.arg(format!("{REPOSITORY}/tests/support/testbed/src/cluster/node.sh")).args(["run", "brief"]);
    command.arg(Downloads::find().unwrap().busybox()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut keeper = command.spawn().unwrap();
    assert!(keeper.wait().unwrap().success());
    assert!(!stale.exists());
    assert_eq!(shell(&format!("find /sys/fs/cgroup -name hatrack-node-{}", keeper.id())), "");
}

#[tokio::test]
async fn killed_test_leaves_nothing_behind() {
    if env::var_os(VICTIM).is_some() {
        let (_lab, init) = with_a_pod().await;
        println!("\n{}", init.display());
        io::stdin().read_to_end(&mut Vec::new()).unwrap();
        return;
    }
    if !can_run() {
        return;
    }
    let before = shell(HOST);
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", "node::killed_test_leaves_nothing_behind", "--nocapture"]).env(VICTIM, "1");
    let mut victim = command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(victim.stdout.take().unwrap()).lines().map(Result::unwrap);
    let init = lines.find(|line| line.starts_with("/proc/")).expect("the test to be killed has started no cluster");
    let traces = Traces::of(Path::new(&init));
    // With cgroup v1, a frozen process does not die. runc freezes containers for moments.
    for cgroup in traces.0.iter().filter(|cgroup| cgroup.join("freezer.state").exists()) {
        fs::write(cgroup.join("kubepods/freezer.state"), "FROZEN").unwrap();
    }

    killpg(Pid::from_raw(victim.id().try_into().unwrap()), Signal::SIGKILL).unwrap();
    victim.wait().unwrap();
    let killed = Instant::now();
    while !traces.left().is_empty() {
        assert!(killed.elapsed() < Duration::from_mins(3), "left behind: {:?}", traces.left());
        thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(shell(HOST), before);
}

#[test]
fn unfit_machine_gives_its_reason() {
    if !can_run() {
        return;
    }
    let check = |wrapper: &str| {
        shell(&format!("cd '{REPOSITORY}/tests/support/testbed/src/cluster' && {wrapper} sh -s check <node.sh"))
    };
    assert_eq!(check(""), "");
    assert_eq!(check("setpriv --reuid 65534"), "a kubelet needs root\n");
    assert!(check("setpriv --bounding-set -sys_admin").starts_with("namespaces cannot be created"));
    let covered = |then: &str| {
        check(&format!("unshare --mount sh -c 'mount -nt tmpfs none /sys/fs/cgroup && {then} exec \"$@\"' sh"))
    };
    assert_eq!(covered(""), "no cgroups are mounted at /sys/fs/cgroup\n");
    let without_memory = "cd /sys/fs/cgroup && touch cgroup.controllers && echo cpu pids >cgroup.subtree_control &&";
    assert!(covered(without_memory).starts_with("the cgroup controller memory is not enabled"));
}
