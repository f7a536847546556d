//! A computer that is lent: rootless podman, logind and a user's systemd, with queue and sender on the host.

use hatrack_lend_harness::{Computer, Queue};
use hatrack_machine::program;
use hatrack_repair_harness::until;
use hatrack_testbed::Program;
use nix::sys::signal::Signal;

use crate::can_run;

/// An emulated machine is late and loaded at any time. `make bench` measures with the default watchdog.
const PATIENT: &str = "watchdog = '20s'\nload-percent = 100";

struct Lab {
    queue: Queue,
    computer: Computer,
}

impl Lab {
    /// Lending is off, and the desktop is idle.
    async fn start() -> Self {
        let queue = Queue::start(&program("hatrack-lend").unwrap()).await;
        let computer = Computer::start(&queue).await;
        computer.set_terms(PATIENT).await;
        computer.root("computer idle true").await;
        Self { queue, computer }
    }

    async fn lend(&self, terms: &str) {
        self.computer.set_terms(terms).await;
        self.computer.owner("hatrack-lend on").await;
    }

    async fn run(&self, arguments: &str, code: i32, words: &str) -> String {
        let line = format!("hatrack-lend run {} {arguments}", self.computer.image);
        self.queue.shell.assert_output(&line, code, words).await
    }

    /// A job that ignores SIGTERM.
    fn send(&self, options: &str) -> Program {
        self.queue.send(&format!(
            "{} {options} -- sh -c 'trap \"\" TERM; echo begun; sleep 4242; echo ended'",
            self.computer.image
        ))
    }

    async fn runs(&self) {
        until("the job", async || self.computer.machine.run("pgrep -xf 'sleep 4242'").await.is_ok()).await;
    }

    /// Waits for the job, and then until this command has ended it with all of podman.
    async fn ends_by(&self, command: &str) {
        self.runs().await;
        self.computer.root(&format!("computer until_dead {command}")).await;
        let left = "pgrep -u bob 'podman|conmon|catatonit'";
        until("the end of podman", async || self.computer.machine.run(left).await.is_err()).await;
    }
}

#[tokio::test]
async fn nothing_runs_before_on_or_after_off() {
    if !can_run() {
        return;
    }
    let lab = Lab::start().await;
    let (computer, sender) = (&lab.computer, lab.send(""));
    let stays_off = async || {
        // As Home Manager does it.
        computer.owner("systemctl --user enable --now hatrack-lend").await;
        let state = "systemctl --user show --value -p ActiveState hatrack-lend";
        until("the end of the service", async || computer.owner(state).await == "inactive").await;
        computer.says("lending: off").await;
    };
    computer.owner("touch .local/state/hatrack-lend/on-another-computer").await;
    stays_off().await;
    assert!(computer.root("! HOME=~bob hatrack-lend on").await.contains("root cannot lend"));
    assert_eq!(sender.lines().len(), 1);

    lab.lend(PATIENT).await;
    lab.runs().await;
    computer.machine.reboot().await.unwrap();
    computer.root("computer log_in").await;
    computer.says("does not tell logind when it is idle").await;
    computer.root("computer idle true").await;
    lab.runs().await;
    computer.says("job:     for ada: sh -c trap").await;

    // Without the watchdog, which would end it too.
    lab.lend("watchdog = '1m'\nload-percent = 100").await;
    lab.runs().await;
    computer.machine.set_network(false).await.unwrap();
    computer.root("computer signal STOP").await;
    lab.ends_by("as_bob hatrack-lend off").await;
    assert!(!computer.machine.journal().contains("Watchdog timeout"));
    assert_eq!(computer.owner("ls .local/share/hatrack-lend").await, "");
    stays_off().await;
}

#[tokio::test]
async fn owner_comes_first() {
    if !can_run() {
        return;
    }
    let lab = Lab::start().await;
    let (computer, sender) = (&lab.computer, lab.send(""));
    let laptop = "mount -t tmpfs none /sys/class/power_supply && cd /sys/class/power_supply && mkdir AC BAT0 && \
        echo Mains >AC/type && echo 1 >AC/online && echo Battery >BAT0/type && echo Full >BAT0/status";
    computer.root(laptop).await;
    lab.lend(PATIENT).await;
    for (change, why, back) in [
        ("idle false", "the computer is in use", "computer idle true"),
        (
            "sed -i s/1/0/ /sys/class/power_supply/AC/online",
            "the computer is on battery",
            "echo 1 >/sys/class/power_supply/AC/online",
        ),
        (
            "systemd-run -q -u video systemd-inhibit --what idle sleep 1h",
            "a program keeps the computer awake",
            "systemctl stop video",
        ),
        (
            "systemctl kill -s STOP systemd-logind",
            "it is unknown whether the computer is free",
            "systemctl kill -s CONT systemd-logind",
        ),
    ] {
        lab.ends_by(change).await;
        computer.says(&format!("killed: {why}")).await;
        computer.says(&format!("no job:  {why}")).await;
        computer.root(back).await;
    }
    lab.runs().await;
    computer.root("echo f >/proc/sysrq-trigger").await;
    computer.says("killed: the computer lacks memory").await;
    sender.says("the owner of bob needs the computer").await;
    assert!(!format!("{:?}", sender.lines()).contains("failure"), "{:#?}", sender.lines());

    lab.runs().await;
    computer.machine.set_network(false).await.unwrap();
    lab.ends_by("idle false").await;
    computer.says("killed: the computer is in use").await;
    computer.machine.set_network(true).await.unwrap();
    computer.root("computer idle true").await;

    lab.ends_by("signal STOP").await;
    until("the watchdog", async || computer.machine.journal().contains("Watchdog timeout (limit 20s)")).await;
    computer.root("systemd-run -q sha256sum /dev/zero").await;
    lab.lend("watchdog = '20s'\nload-percent = 5").await;
    computer.says("no job:  other programs use the processor").await;
    computer.root("computer log_in_at_console").await;
    computer.says("no job:  the session on the screen is of the type tty").await;
}

#[tokio::test]
async fn job_is_confined() {
    if !can_run() {
        return;
    }
    let lab = Lab::start().await;
    let defaults = "mkdir -p /private ~bob/.config/containers && touch /private/secret && for folder in /etc ~bob/.config; do \
        echo /private:/run/secrets >$folder/containers/mounts.conf; \
        printf '[containers]\\nvolumes = [\"/private:/mnt\"]\\nenv_host = true\\n' >$folder/containers/containers.conf; done";
    lab.computer.root(defaults).await;
    lab.lend(&format!("{PATIENT}\nmemory-percent = 20")).await;
    let look = "echo $(id -u; ls /sys/class/net; grep -E 'CapBnd|NoNewPrivs' /proc/1/status; ls /mnt /run/secrets /home; env | grep -e bob -e XDG; \
        for folder in / /data /dev /dev/shm /run /var/tmp /tmp; do touch $folder/a && echo $folder; done) $0 $# >/dev/stdout; cat /dev/zero >/tmp/a; exit 125";
    let seen = lab.run(&format!("-- sh -c '{}' '$HOME,%h\"'", look.replace('\'', "\"")), 125, "No space left").await;
    assert_eq!(seen, "65534 lo CapBnd: 0000000000000000 NoNewPrivs: 1 /dev/shm /tmp $HOME,%h\" 0");
    lab.run("-- nothing", 127, "not found").await;
    lab.run("--time-limit 1s -- sleep 1h", 137, "at its limit of 1s").await;
    lab.run("-- dd if=/dev/zero of=/dev/null bs=400M 2>&1 | tail -1", 137, "MiB of memory").await;
    assert_eq!(lab.run("-- cat /dev/zero | wc -c", 137, "16 MiB of output").await, (16 << 20).to_string());
    let sum = lab.run("-o copy -- cat /bin/busybox; md5sum <copy", 0, "ended with 0").await;
    assert_eq!(sum, lab.computer.root("md5sum </bin/busybox").await);

    let refused = async |image: &str, why: &str| lab.queue.send(&format!("{image} -- true")).says(why).await;
    refused(
        &lab.computer.image.replace(":5000", ":5001"),
        "bob declines the job: its owner allows only the registries",
    )
    .await;
    refused(&lab.computer.root("cat /annotated-image").await, "the annotation run.oci.keep_original_groups").await;
    refused(&lab.computer.image.replace("busybox", "none"), "failure 1 of 3, on bob: the registry refuses").await;
    lab.lend(&format!("{PATIENT}\ndisk-mib = 1")).await;
    refused(&lab.computer.image, "more than 1 MiB of its disk").await;
    lab.computer.root("fallocate -l $(($(df --output=avail / | tail -1) - 500000))K /filler").await;
    refused(&lab.computer.image, "less than 1024 MiB of its disk would stay free").await;
    until("an empty store", async || lab.computer.owner("ls .local/share/hatrack-lend").await.is_empty()).await;
}

#[tokio::test]
async fn job_is_done_or_reported() {
    if !can_run() {
        return;
    }
    let mut lab = Lab::start().await;
    lab.lend(PATIENT).await;
    let sender = lab.send("");
    lab.ends_by("signal KILL").await;
    sender.says("failure 1 of 3, on bob: it has been silent").await;

    // For the sender, this is a closed lid.
    lab.runs().await;
    lab.computer.machine.set_network(false).await.unwrap();
    sender.says("failure 2 of 3").await;
    lab.computer.machine.set_network(true).await.unwrap();
    lab.computer.says("killed: the sender no longer wants it").await;

    lab.runs().await;
    lab.queue.kill();
    lab.ends_by("pkill -9 -xf 'sleep 4242'").await;
    lab.queue.restart().await;
    assert!(sender.says_last().await.contains("ended with 0"), "{:#?}", sender.lines());
    assert_eq!(sender.lines().iter().filter(|line| **line == "ended").count(), 1);

    for (options, signal, why) in
        [("", Signal::SIGINT, "no longer wants it"), ("--grace 20s", Signal::SIGKILL, "does not answer")]
    {
        let sender = lab.send(options);
        sender.says("begun").await;
        sender.signal(signal);
        lab.computer.says(&format!("killed: the sender {why}")).await;
    }
}
