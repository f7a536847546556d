//! The program as the first process of namespaces of its own. The suite `pods` has it in real containers.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a helper of a test fails the test")]

use std::fs;
use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use hatrack_entrypoint::{Ending, Report};
use hatrack_fixtures::is_root;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

/// Makes the working folder the root, with the programs of this computer.
const ENTER: &str = r#"
    mkdir -p usr proc dev tmp .hatrack/out
    touch dev/null
    ln -s usr/bin usr/lib usr/lib64 .
    cp "$0" entrypoint
    mount --no-mtab --rbind /usr usr
    mount --no-mtab -t proc proc proc
    mount --no-mtab -t tmpfs out .hatrack/out
    PATH=/usr/bin:/usr/sbin exec chroot . /entrypoint -- "$@"
"#;

/// Only guards against a hang.
const PATIENCE: Duration = Duration::from_mins(2);

struct Container {
    unshare: Child,
    output: Lines<BufReader<ChildStdout>>,
    root: TempDir,
}

impl Container {
    /// Returns once the command has said `up`.
    fn start(command: &[&str]) -> Self {
        let root = TempDir::new().unwrap();
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "--pid", "--fork", "--kill-child", "sh", "-ec", ENTER]);
        unshare.arg(env!("CARGO_BIN_EXE_hatrack-entrypoint")).args(command);

        let mut unshare = unshare.current_dir(root.path()).stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(unshare.stdout.take().unwrap()).lines();
        assert_eq!(output.next().unwrap().unwrap(), "up");
        Self { unshare, output, root }
    }

    fn entrypoint(&self) -> Pid {
        child_of(Pid::from_raw(self.unshare.id().cast_signed()))
    }

    /// The further output, and the report.
    fn end(&mut self) -> (Vec<String>, Report) {
        until(|| self.unshare.try_wait().unwrap().is_some());

        let message = fs::read_to_string(self.root.path().join("dev/termination-log")).unwrap();
        (self.output.by_ref().map(Result::unwrap).collect(), Report::parse(&message).unwrap())
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        _ = self.unshare.kill();
        _ = self.unshare.wait();
    }
}

fn child_of(parent: Pid) -> Pid {
    let children = fs::read_to_string(format!("/proc/{parent}/task/{parent}/children")).unwrap();

    Pid::from_raw(children.trim().parse().unwrap())
}

fn until(mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();

    while !is_done() {
        assert!(began.elapsed() < PATIENCE);
        sleep(Duration::from_millis(10));
    }
}

fn signal_and_await(process: Pid, signal: Signal, state: &str) {
    kill(process, signal).unwrap();
    until(|| fs::read_to_string(format!("/proc/{process}/status")).unwrap().contains(state));
}

#[test]
fn a_shutdown_that_reaches_the_command_first_is_not_taken_for_its_own_end() {
    if !is_root("a PID namespace") {
        return;
    }

    for (is_shutdown, ending) in [(true, Ending::Signalled), (false, Ending::Exited)] {
        let mut container = Container::start(&["sh", "-c", "echo up; exec sleep 4242"]);
        let entrypoint = container.entrypoint();

        signal_and_await(entrypoint, Signal::SIGSTOP, "(stopped)");
        signal_and_await(child_of(entrypoint), Signal::SIGTERM, "(zombie)");
        if is_shutdown {
            kill(entrypoint, Signal::SIGTERM).unwrap();
        }
        kill(entrypoint, Signal::SIGCONT).unwrap();

        let (_, report) = container.end();
        assert_eq!((report.ending, report.code), (ending, 143));
    }
}

/// After SIGTERM, it asks its worker for one more line. With `fork`, it then leaves the worker behind. As in PyTorch, a worker is lost with its parent.
const TRAINING: &str = r#"
import multiprocessing, os, signal, sys, time

def work(name, pipe):
    with open("/proc/self/comm", "w") as file:
        file.write(name)
    parent = os.getppid()
    pipe.send("up")

    pipe.recv()
    time.sleep(0.5)
    pipe.send("saved" if os.getppid() == parent else "lost")
    signal.pause()

if __name__ == "__main__":
    own, other = multiprocessing.Pipe()
    multiprocessing.get_context(sys.argv[2]).Process(target=work, args=(sys.argv[1], other)).start()
    other.close()

    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    print(own.recv(), flush=True)
    signal.sigwait([signal.SIGTERM])
    try:
        own.send("?")
        print(own.recv(), flush=True)
    except (EOFError, OSError):
        print("lost", flush=True)

    if sys.argv[2] == "fork":
        os._exit(0)
    multiprocessing.active_children()[0].terminate()
"#;

#[test]
fn the_workers_of_a_data_loader_are_stopped_after_the_training() {
    if !is_root("a PID namespace") {
        return;
    }

    for (name, method, line) in
        [("pt_data_worker", "fork", "saved"), ("pt_data_worker", "forkserver", "saved"), ("another", "fork", "lost")]
    {
        let script = format!(r#"printf %s "$0" >train.py; exec python3 train.py {name} {method}"#);
        let mut container = Container::start(&["sh", "-c", &script, TRAINING]);
        kill(container.entrypoint(), Signal::SIGTERM).unwrap();

        let (output, report) = container.end();
        assert_eq!((output, report.ending), (vec![line.to_owned()], Ending::Signalled), "{name} {method}");
    }
}
