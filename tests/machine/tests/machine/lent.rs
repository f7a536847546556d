//! The sandbox of `k8s/peers/examples`, seen from inside. The image has no Jupyter, so a web server that runs shell commands takes its name.

use std::process::Command;

use hatrack_machine::{Machine, Payload, text};

use crate::can_run;
use crate::cluster::MANIFESTS;

const NOTEBOOK: &str = "#!/bin/sh\nexec busybox httpd -f -p 127.0.0.1:8000 -h /usr/local/share/notebook\n";
const CELL: &str = "#!/bin/sh\nprintf 'Content-Type: text/plain\\r\\n\\r\\n'\ncd; sh -c \"$(cat)\" 2>&1\n";

/// As the README of the examples has it. The machine is its own control plane.
pub const INSTALL: &str = "cd /examples && useradd --system --user-group --shell /usr/sbin/nologin lent-workbench \
    && cp -r sandbox/* workbench/lent* /etc/systemd/system/ && systemctl enable lent-proxy@workbench.socket \
    && systemctl set-property lent-proxy@workbench.socket IPAddressAllow=10.0.2.15";

/// Two consoles stand in for GPUs, whose nodes are open to all as well.
const FURNISH: &str = "mknod -m 666 /dev/gpu0 c 4 10 && mknod -m 666 /dev/gpu1 c 4 11 \
    && touch /srv/of-the-host /tmp/of-the-host /dev/shm/of-the-host && mkdir -p /run/hatrack/hats/workbench \
    && systemd-run --service-type=forking busybox httpd -p 8080 -h /usr/local/share/notebook";

const USABLE_GPUS: &str = "for gpu in gpu0 gpu1; do true 2>/dev/null <>/dev/$gpu && echo $gpu; done";

/// Commands that succeed for the same user outside the sandbox, and their errors inside.
const REFUSED: [(&str, &str); 6] = [
    ("true </dev/gpu1", "Operation not permitted"),
    ("busybox wget -qO- http://10.0.2.15:8080/api", "Network is unreachable"),
    ("busybox wget -qO- http://127.0.0.1:8080/api", "Connection refused"),
    ("busctl --system status", "No such file or directory"),
    ("cat /proc/1/cmdline", "No such file or directory"),
    ("unshare --user true", "Operation not permitted"),
];

pub fn add_examples(payload: &mut Payload) {
    let archive = tempfile::NamedTempFile::new().unwrap();
    let mut tar = Command::new("tar");
    tar.current_dir(MANIFESTS).arg("-cf").arg(archive.path()).args(["-C", "peers", "examples"]);
    assert!(tar.status().unwrap().success());
    payload.archive(archive.path()).unwrap();
    payload.script("/usr/local/bin/jupyter-lab", NOTEBOOK).unwrap();
    payload.script("/usr/local/share/notebook/cgi-bin/cell", CELL).unwrap();
    payload.file("/usr/local/share/notebook/api", "{}").unwrap();
}

/// Does what the agent does.
async fn begin_term(machine: &Machine, device_nodes: &str) {
    let write = format!("echo 'HATRACK_DEVICE_NODES=\"{device_nodes}\"' >/run/hatrack/hats/workbench/binding.env");
    machine.run(&format!("{write} && systemctl start hat@workbench.target")).await.unwrap();
}

async fn end_term(machine: &Machine) {
    let wait = "while systemctl list-jobs | grep -q lent; do sleep 1; done";
    machine.run(&format!("systemctl stop hat@workbench.target && {wait}")).await.unwrap();
}

async fn inside(machine: &Machine, command: &str) -> String {
    let request = format!("curl -sSf --data-binary '{command}' http://10.0.2.15:8601/cgi-bin/cell");
    machine.run(&request).await.unwrap().trim().to_owned()
}

#[tokio::test]
async fn workbench_has_only_its_devices_and_leaves_nothing_to_the_next_term() {
    if !can_run() {
        return;
    }
    let mut payload = Payload::default();
    add_examples(&mut payload);
    payload.file("/etc/systemd/system/hat@.target", text("gpu-1", "hat@.target").unwrap()).unwrap();
    let machine = &Machine::warm(payload).await.unwrap();
    machine.run(&format!("{INSTALL} && {FURNISH}")).await.unwrap();

    begin_term(machine, "/dev/gpu0").await;
    assert_eq!(inside(machine, USABLE_GPUS).await, "gpu0");
    host_is_out_of_reach(machine).await;
    resources_are_limited(machine).await;
    // The packets of others are dropped, so no time would be long enough.
    let stranger = machine.run("curl -s --connect-timeout 3 http://127.0.0.1:8601/api; echo $?").await.unwrap();
    assert_eq!(stranger.trim(), "28");

    let leave = "for folder in /work /tmp /dev/shm /dev/mqueue; do touch $folder/left; done; ipcmk -Q; \
        setsid -f sleep infinity >/dev/null 2>&1";
    let left = "{ find /work /tmp /dev/shm /dev/mqueue -mindepth 1; ipcs | grep ^0x; pgrep -f ^sleep; } | wc -l";
    inside(machine, &format!("{leave}; until pgrep -f ^sleep; do :; done")).await;
    assert_eq!(inside(machine, left).await, "6");
    end_term(machine).await;
    let on_the_host = "pgrep -u lent-workbench; ss -Hltn sport = 8601; find /dev /run /tmp /var -user lent-workbench";
    assert_eq!(machine.run(on_the_host).await.unwrap(), "");

    begin_term(machine, "/dev/gpu1").await;
    assert_eq!(inside(machine, left).await, "0");
    assert_eq!(inside(machine, USABLE_GPUS).await, "gpu1");

    // As after "Shut Down" in Jupyter's menu: the next connection starts it again.
    let wait = "until [ $(systemctl show -P ActiveState lent-proxy@workbench) = inactive ]; do sleep 1; done";
    machine.run(&format!("systemctl kill lent@workbench && {wait} && systemctl daemon-reload")).await.unwrap();
    assert_eq!(inside(machine, USABLE_GPUS).await, "gpu1");

    end_term(machine).await;
    begin_term(machine, "").await;
    assert_eq!(inside(machine, USABLE_GPUS).await, "");
}

async fn host_is_out_of_reach(machine: &Machine) {
    for (command, error) in REFUSED {
        machine.run(&format!("setpriv --reuid lent-workbench sh -c '{command}' >/dev/null")).await.unwrap();
        let said = inside(machine, command).await;
        assert!(said.contains(error), "{command}: {said}");
    }
    let find = "find / ( -path /proc -o -path /sys -o -path /usr -o -path /lib ) -prune -o \
        ( -type s -o -name of-the-host -o -type d,f -writable ) -print 2>/dev/null | sort";
    let found = inside(machine, &find.replace('(', "\\(").replace(')', "\\)")).await;
    assert_eq!(found, "/dev/mqueue\n/dev/shm\n/tmp\n/work");
}

async fn resources_are_limited(machine: &Machine) {
    assert_eq!(inside(machine, "echo $(df -h --output=size /work /tmp /dev/shm)").await, "Size 8.0G 2.0G 4.0G");
    assert!(inside(machine, "fallocate -l 9G large; rm large").await.contains("No space left on device"));
    assert_eq!(inside(machine, "cat \"/sys/fs/cgroup$(cut -d : -f 3 /proc/self/cgroup)/pids.max\"").await, "1024");
    // The machine has 1 GiB.
    let said = inside(machine, "dd if=/dev/zero of=/dev/null bs=600M count=1; echo $?").await;
    assert!(said.ends_with("137"), "{said}");
}
