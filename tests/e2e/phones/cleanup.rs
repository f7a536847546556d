//! `cleanPhones`.

use std::fs;

use hatrack_fixtures::is_root;
use serde_json::json;

use super::lab::Lab;

/// All that a clean-up looks at.
const STATE: &str = "adb shell 'pm list packages; find /data/local/tmp /data/outside | sort; ps -o args | grep ^sleep'; \
    adb forward --list; adb reverse --list";

/// Leaves an app, files, a process, a forward and a reverse, which are all named after `$WHO` or `$PORT`.
const LEAVE: &str = r#"echo com.example.$WHO >app.apk; adb install app.apk
    adb shell "cd /data/local/tmp; mkdir -p shared $WHO/locked; touch shared/$WHO $WHO/locked/file '$WHO and
' $WHO\$(printf '\377'); ln -s /data/outside link-$WHO; setsid sleep $PORT >/dev/null 2>&1 </dev/null &
    until ps -o args | grep -q '^sleep $PORT'; do :; done""#;

/// What a unit of the hat does, at the server itself.
const FORWARD: &str = "adb forward tcp:0 tcp:$PORT; adb reverse tcp:$PORT tcp:1";

#[tokio::test]
async fn the_next_wearer_finds_what_was_there_before_and_nothing_else() {
    if !is_root("adbd") {
        return;
    }
    let mut lab = Lab::start(1, json!({"cleanPhones": true})).await;
    let server = lab.direct();
    lab.does(
        server,
        &format!("adb shell 'mkdir /data/outside; touch /data/outside/file'; WHO=owner PORT=7001; {LEAVE}; {FORWARD}"),
    )
    .await;
    let before = lab.does(server, STATE).await;

    for (name, restarts) in [("ada", false), ("bob", true)] {
        let tunnel = lab.connect(name, "").await;
        assert_eq!(lab.does(server, STATE).await, before);

        lab.does(
            tunnel.port,
            &format!("WHO={name} PORT=7002; {LEAVE}; adb shell chmod 0 /data/local/tmp/{name}/locked"),
        )
        .await;
        lab.does(server, &format!("PORT=7002; {FORWARD}")).await;
        if restarts {
            lab.cluster.restart_agent();
            lab.cluster.agent.ready().await;
        }

        let left = lab.does(server, STATE).await;
        for part in [&format!("package:com.example.{name}"), &format!("shared/{name}"), "sleep 7002", "tcp:7002"] {
            assert!(left.contains(part), "{part}: {left}");
        }

        let set_aside = "cd /data/local/tmp; mkdir aside; mv owner aside; chmod 0 shared";
        lab.does(tunnel.port, &format!("adb shell '{set_aside}'")).await;
        tunnel.close().await;
    }

    lab.cluster.wears(&[]).await;
    assert_eq!(lab.does(server, STATE).await, before);

    lab.change_hat(json!({"cleanPhones": false})).await;
    let tunnel = lab.connect("eve", "").await;
    lab.does(tunnel.port, "adb shell touch /data/local/tmp/stays").await;
    tunnel.close().await;
    lab.cluster.wears(&[]).await;
    assert!(lab.phones[0].data("local/tmp/stays").exists());
}

#[tokio::test]
async fn files_go_back_to_their_places_however_they_were_moved() {
    const FILES: &str = "adb shell 'cd /data; find local/tmp download | sort; grep -r . local/tmp download | sort'";

    if !is_root("adbd") {
        return;
    }
    let lab = Lab::cleaning(1, json!({"cleanPhones": true}), &["/data/local/tmp", "/data/download"]).await;
    let old = "mkdir /data/download; cd /data/local/tmp; mkdir -p lib tree/empty; \
        for file in lib/a.so log log.1 out left right photo; do echo $file >$file; done";
    lab.does(lab.direct(), &format!("adb shell '{old}'")).await;
    let before = lab.does(lab.direct(), FILES).await;

    let tunnel = lab.connect("ada", "").await;
    let moves = [
        "cd /data/local/tmp",
        "mv lib lib.old; mkdir lib.new; ln -s lib.new lib; chmod 555 lib.old",
        "mv log.1 log.2; mv log log.1; echo new >log",
        "mv out out.old; mkdir out; mv out.old out/inside",
        "mv left between; mv right left; mv between right",
        "mv photo /data/download",
        "mv tree renamed",
    ];
    lab.does(tunnel.port, &format!("adb shell 'set -e; {}'", moves.join("; "))).await;
    tunnel.close().await;

    lab.cluster.wears(&[]).await;
    assert_eq!(lab.does(lab.direct(), FILES).await, before);
}

#[tokio::test]
async fn a_phone_that_cannot_be_cleaned_is_not_handed_out_and_says_why() {
    if !is_root("adbd") {
        return;
    }
    let mut lab = Lab::start(1, json!({"cleanPhones": true})).await;
    let tunnel = lab.connect("ada", "").await;
    lab.does(
        tunnel.port,
        "printf 'com.example.owner\\nadmin\\n' >app.apk; adb install app.apk; adb shell touch /data/unclean /data/local/tmp/secret",
    )
    .await;
    tunnel.close().await;

    let message = lab.has_reason("CleanupFailed").await;
    assert!(message.contains("com.example.owner cannot be uninstalled: Failure [DELETE_FAILED"), "{message}");
    assert!(!lab.phones[0].data("local/tmp/secret").exists());
    lab.cluster.restart_agent();
    lab.cluster.agent.ready().await;

    let bob = lab.wearer("bob").await.begins(&lab.line("wear", "--"), &["true"]);
    bob.program.says("no usable phone (CleanupFailed)").await;

    let says = async |words: &str| lab.cluster.node_until(words, |node| json!(node).to_string().contains(words)).await;
    fs::write(lab.phones[0].data("serial"), "OTHER").unwrap();
    fs::write(lab.phones[0].data("app/com.example.owner"), "").unwrap();
    says("the phone OTHER is in the place of R58M0").await;

    fs::write(lab.phones[0].data("serial"), "R58M0").unwrap();
    says("/data/unclean ]` has failed").await;
    assert!(!lab.phones[0].data("app/com.example.owner").exists());

    fs::remove_file(lab.phones[0].data("unclean")).unwrap();
    assert_eq!(bob.program.end().await.code(), Some(0));
}

#[tokio::test]
async fn a_phone_that_is_away_at_the_end_is_cleaned_when_it_returns() {
    if !is_root("adbd") {
        return;
    }
    let mut lab = Lab::start(1, json!({"cleanPhones": true})).await;
    let tunnel = lab.connect("ada", "").await;
    lab.does(tunnel.port, "adb shell touch /data/local/tmp/secret").await;

    lab.phones[0].unplug().await;
    lab.has_usable(0).await;
    tunnel.close().await;
    lab.cluster.wears(&[]).await;
    assert!(lab.phones[0].data("local/tmp/secret").exists());

    lab.phones[0].plug_in();
    lab.has_usable(1).await;
    assert!(!lab.phones[0].data("local/tmp/secret").exists());
}

#[tokio::test]
async fn what_could_not_be_recorded_is_not_removed() {
    if !is_root("adbd") {
        return;
    }
    let lab = Lab::start(1, json!({"cleanPhones": true})).await;
    lab.does(lab.direct(), "adb shell 'cd /data/local/tmp; mkdir closed; touch closed/old; chmod 0 closed'").await;

    let tunnel = lab.connect("ada", "").await;
    lab.does(tunnel.port, "adb shell 'cd /data/local/tmp; chmod 700 closed; touch new'").await;
    tunnel.close().await;
    lab.cluster.wears(&[]).await;
    assert_eq!(["closed/old", "new"].map(|name| lab.phones[0].data("local/tmp").join(name).exists()), [true, false]);

    // Without the folder, nothing can be recorded. Hats that do not clean still get the phone.
    fs::remove_dir_all(lab.phones[0].data("local/tmp")).unwrap();
    let bob = lab.wearer("bob").await;
    let waiting = bob.begins(&lab.line("wear", "--"), &["true"]);
    assert!(lab.has_reason("CleanupFailed").await.contains("its state cannot be recorded"));
    waiting.program.stop().await;

    lab.has_reason("NoCleanup").await;
    lab.change_hat(json!({"cleanPhones": false})).await;
    bob.does(&lab.line("wear", "-- true")).await;
}
