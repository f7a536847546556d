//! `modules/fleet/pull.sh` with real git and signatures. A stand-in for the updater prints its arguments and runs the script `outcome`.

use hatrack_fake_fleet::{Deployer, Run};
use tokio::process::Command;

async fn repository() -> Deployer {
    let deployer = crate::deployer();
    deployer.stand_in("hatrack-fleet", r#"echo "$*" | tee -a calls; . ./outcome"#);
    deployer.write("outcome", "");
    deployer.write(".gitconfig", "[user]\nname = Ada\nemail = ada@example.org\n[gpg]\nformat = ssh\n");
    deployer.shell(r#"for key in ada eve; do ssh-keygen -qt ed25519 -N '' -f $key; done; echo "* $(<ada.pub)" >signers; git init -b main origin"#).await;
    deployer
}

async fn commit(deployer: &Deployer, option: &str) -> String {
    deployer
        .shell(&format!("cd origin; git commit -q --allow-empty -m $RANDOM {option}; git log -1 --format=format:%H"))
        .await
}

fn pull(deployer: &Deployer) -> Run {
    let mut command = deployer.here(Command::new(Deployer::source("modules/fleet/pull.sh")));
    command.arg(deployer.at("origin")).arg("main").arg(deployer.at("signers")).arg("--at-once=4");
    command.env("HATRACK_TRIAL", "trial").env("HATRACK_SYSTEM", "bin");
    Run::start(command)
}

#[tokio::test]
async fn only_a_signed_commit_that_follows_the_last_one_is_pulled() {
    let deployer = repository().await;
    pull(&deployer).ends(1, "cannot fetch the branch main").await;
    for option in ["", "-S../eve"] {
        let commit = commit(&deployer, option).await;
        pull(&deployer).ends(1, &format!("no key of hatrack.updates.signers has signed {commit}")).await;
    }
    commit(&deployer, "-S../ada").await;
    let newest = commit(&deployer, "-S../ada").await;
    pull(&deployer).ends(0, &format!("rev={newest} --yes --at-once=4")).await;
    deployer.shell("git -C origin reset --hard HEAD~").await;
    pull(&deployer).ends(1, &format!("does not follow {newest}")).await;
    assert_eq!(deployer.read("calls").lines().count(), 1);
}

#[tokio::test]
async fn a_refused_update_is_tried_again_and_a_failed_one_is_not() {
    let deployer = repository().await;
    commit(&deployer, "-S../ada").await;
    for (outcome, status) in [("exit 2", 2), ("exit 1", 1), ("", 1)] {
        deployer.write("outcome", outcome);
        pull(&deployer).ends(status, "").await;
    }
    assert_eq!(deployer.read("calls").lines().count(), 2);
    let next = commit(&deployer, "-S../ada").await;
    pull(&deployer).ends(0, &next).await;
}

#[tokio::test]
async fn after_its_own_reboot_the_updater_continues_only_on_the_new_system() {
    let deployer = repository().await;
    for (booted, status, arguments) in [("bin", 0, "--yes"), ("elsewhere", 1, "--uncordon")] {
        let begun = commit(&deployer, "-S../ada").await;
        deployer.write("outcome", format!("echo trying reboot old {booted} 1 900 - >trial; kill $$"));
        pull(&deployer).ends(143, "").await;
        commit(&deployer, "-S../ada").await;
        deployer.write("outcome", "rm trial");
        pull(&deployer).ends(status, &format!("{begun} {arguments}")).await;
        assert!(!deployer.at("pending").exists());
    }
}
