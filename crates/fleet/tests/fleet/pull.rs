//! `modules/fleet/pull.sh` with real git and signatures. A stand-in for the updater prints its arguments and runs the script `outcome`.

use hatrack_fake_fleet::{Desk, Run};
use tokio::process::Command;

async fn repository() -> Desk {
    let desk = crate::desk();
    desk.stand_in("hatrack-fleet", r#"echo "$*" | tee -a calls; . ./outcome"#);
    desk.write("outcome", "");
    desk.write(".gitconfig", "[user]\nname = Ada\nemail = ada@example.org\n[gpg]\nformat = ssh\n");
    desk.shell(r#"for key in ada eve; do ssh-keygen -qt ed25519 -N '' -f $key; done; echo "* $(<ada.pub)" >signers; git init -b main origin"#).await;
    desk
}

async fn commit(desk: &Desk, option: &str) -> String {
    desk.shell(&format!("cd origin; git commit -q --allow-empty -m $RANDOM {option}; git log -1 --format=format:%H"))
        .await
}

fn pull(desk: &Desk) -> Run {
    let mut command = desk.here(Command::new(Desk::source("modules/fleet/pull.sh")));
    command.arg(desk.at("origin")).arg("main").arg(desk.at("signers")).arg("--at-once=4");
    command.env("HATRACK_TRIAL", "trial").env("HATRACK_SYSTEM", "bin");
    Run::start(command)
}

#[tokio::test]
async fn only_a_signed_commit_that_follows_the_last_one_is_pulled() {
    let desk = repository().await;
    pull(&desk).ends(1, "cannot fetch the branch main").await;
    for option in ["", "-S../eve"] {
        let commit = commit(&desk, option).await;
        pull(&desk).ends(1, &format!("no key of hatrack.updates.signers has signed {commit}")).await;
    }
    commit(&desk, "-S../ada").await;
    let newest = commit(&desk, "-S../ada").await;
    pull(&desk).ends(0, &format!("rev={newest} --yes --at-once=4")).await;
    desk.shell("git -C origin reset --hard HEAD~").await;
    pull(&desk).ends(1, &format!("does not follow {newest}")).await;
    assert_eq!(desk.read("calls").lines().count(), 1);
}

#[tokio::test]
async fn a_refused_update_is_tried_again_and_a_failed_one_is_not() {
    let desk = repository().await;
    commit(&desk, "-S../ada").await;
    for (outcome, status) in [("exit 2", 2), ("exit 1", 1), ("", 1)] {
        desk.write("outcome", outcome);
        pull(&desk).ends(status, "").await;
    }
    assert_eq!(desk.read("calls").lines().count(), 2);
    let next = commit(&desk, "-S../ada").await;
    pull(&desk).ends(0, &next).await;
}

#[tokio::test]
async fn after_its_own_reboot_the_updater_continues_only_on_the_new_system() {
    let desk = repository().await;
    for (booted, status, arguments) in [("bin", 0, "--yes"), ("elsewhere", 1, "--uncordon")] {
        let begun = commit(&desk, "-S../ada").await;
        desk.write("outcome", format!("echo trying reboot old {booted} 1 900 - >trial; kill $$"));
        pull(&desk).ends(143, "").await;
        commit(&desk, "-S../ada").await;
        desk.write("outcome", "rm trial");
        pull(&desk).ends(status, &format!("{begun} {arguments}")).await;
        assert!(!desk.at("pending").exists());
    }
}
