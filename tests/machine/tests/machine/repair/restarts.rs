//! `hatrack op stop`, a power cut and a reboot.

use hatrack_machine::Payload;
use hatrack_repair_harness::playbook;

use super::{assert_output, order, server, until};
use crate::can_run;

#[tokio::test]
async fn a_stop_ends_everything_and_outlasts_a_power_cut() {
    if !can_run() {
        return;
    }
    let mut payload = Payload::default();
    payload.file("/etc/otto", "trap '' TERM; exec sleep 1001").unwrap();
    payload.file("/run/hatrack-wake-otto/findings.txt", "").unwrap();
    let mut machine = server(payload).await;
    let [stop, log, go] = playbook("Stop everything");
    let endless =
        "echo 'echo started >>/root/starts; sync /root/starts /root; sleep 1002' >/nix/store/hatrack-op-drain.sh";
    machine.run(&format!("{endless}; systemctl start --no-block hatrack-persona-otto")).await.unwrap();
    until(&machine, "ps -C sleep -o args | grep 1001").await;
    machine.keep_files().await.unwrap();
    machine.run("hatrack op ask drain:a --why test --no-wait").await.unwrap();
    until(&machine, "ps -C sleep -o args | grep 1002").await;

    // The stop needs no help, and the power goes before the operation has an outcome.
    machine.run("systemctl kill --signal STOP hatrack-apply").await.unwrap();
    machine.run(&stop).await.unwrap();
    machine.run("! ps -C sleep && ! systemctl is-active hatrack-keeper").await.unwrap();
    // The file system has no journal and gets no fsck, so its own tables are flushed. The content of files is not.
    machine.run("sync /dev/vda").await.unwrap();
    machine.lose_power().await.unwrap();
    machine.power_on().await.unwrap();

    until(&machine, "systemctl is-active hatrack-apply").await;
    let lines = assert_output(&machine, &log, 0, "the machine went down meanwhile").await;
    let events: Vec<_> = lines.lines().filter_map(|line| line.split_whitespace().nth(1)).collect();
    assert_eq!(events, ["EVENT", "Up", "Started", "Interrupted", "Up", "Stopped"]);
    order(&machine, "drain:a", "operations are stopped").await;
    let units = "hatrack-op-drain@a hatrack-keeper hatrack-wake-otto hatrack-persona-otto";
    machine.run(&format!("systemctl start {units} && ! systemctl is-active {units}")).await.unwrap();
    assert_eq!(machine.run("cat /root/starts").await.unwrap(), "started\n");

    machine.run(&format!("{go} && systemctl is-active hatrack-keeper")).await.unwrap();
    machine
        .run("install -D /dev/null /var/lib/hatrack-trial/trial; systemd-run --unit hatrack-trial-timer-1 sleep 1003")
        .await
        .unwrap();
    order(&machine, "reboot:now", "a new system is on trial").await;
    // Without its timer, the trial does not keep repair out.
    machine.run("systemctl stop hatrack-trial-timer-1").await.unwrap();
    let alone = "ARGUMENTS=now OTHER_SERVERS=https://127.0.0.1:6443 /nix/store/hatrack-operation/bin/* /nix/store/hatrack-op-reboot.sh now";
    assert_output(&machine, alone, 75, "no other server is ready").await;
    machine.reboot_by("hatrack op ask reboot:now --why test --no-wait").await.unwrap();
    until(&machine, "systemctl is-active hatrack-apply").await;
    assert_output(&machine, "hatrack op log -n 2 | grep Done", 0, "the machine has booted").await;
}
