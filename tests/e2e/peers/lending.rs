//! Peers borrow hats under the rules for everybody.

use hatrack_fixtures::is_root;
use hatrack_testbed::soon;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use nix::sys::signal::Signal;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Duration, sleep};

use super::site::{Site, is_closed};

#[tokio::test]
async fn two_clusters_compare_their_hats_and_lend_to_each_other() {
    if !is_root("sshd") {
        return;
    }
    let (cellar, garage) = (Box::pin(Site::start()).await, Box::pin(Site::start()).await);
    let invitation = cellar.add("garage", "--profile home-business").await;
    garage.add("cellar", "").await;
    let host_key = std::fs::read_to_string(cellar.lender.host_key()).unwrap();
    let from = cellar.lender.destination();
    assert_eq!(invitation, format!("hatrack borrow --from '{from}' --host-key '{}'\n", &host_key[..80]));
    let offer = json!({"name": "echo", "description": null, "devices": "1 gpu", "termSeconds": 7200, "worn": false});
    assert_eq!(
        garage.outsider().json(&cellar.line("garage", "")).await,
        json!({"schema": "hatrack.offers/v1", "profile": "community", "hats": [offer]})
    );

    let (there, here) = (cellar.borrow("garage"), garage.borrow("cellar"));
    let (first, second) = (there.connect().await, here.connect().await);
    let listed = cellar.owner().does("peers --no-headers").await;
    assert!(listed.starts_with(&format!("garage  home-business  echo  Active  {}", cellar.cluster.name)), "{listed}");
    let (export, file) = (garage.owner().does("export").await, cellar.folder.path().join("garage.jsonld"));
    assert!(!export.contains("spiffe") && !export.contains(&garage.cluster.name), "{export}");
    std::fs::write(&file, export).unwrap();
    let compared = cellar.owner().json(&format!("diff {} echo observer", file.display())).await;
    assert_eq!([0, 1].map(|row| &compared["hats"][row]["relation"]), ["different", "same"]);

    // The end of the input passes, and all of the output still arrives.
    let (sent, mut received) = ((0..5_000_000_u32).map(|number| (number % 251) as u8).collect::<Vec<_>>(), Vec::new());
    let (mut output, mut input) = tokio::io::split(there.connect().await);
    let sending = async { input.write_all(&sent).await.and(input.shutdown().await) };
    soon("the echo", async { tokio::try_join!(sending, output.read_to_end(&mut received)) }).await.unwrap();
    assert!(received == sent);

    // Each side can end a term.
    there.running.program.signal(Signal::SIGINT);
    is_closed(first).await;
    assert!(there.running.program.end().await.success());
    garage.owner().does("release cellar.echo -n society-peers").await;
    is_closed(second).await;
    here.ends_with("echo has ended: it was released").await;

    let script = "head -1 </dev/tcp/${HATRACK_ADDRESS/://}; exit 7";
    let command = garage.outsider().begins(&cellar.line("garage", "echo --"), &["bash", "-c", script]);
    command.prints("/sa/garage\n").await;
    assert_eq!(command.program.end().await.code(), Some(7));
    cellar.has_no_binding("garage").await;

    // Ctrl-C on a terminal reaches both, and the command may end first.
    let script = "(while kill -0 $$; do :; done; kill -INT $PPID) 2>/dev/null &";
    garage
        .outsider()
        .begins(&cellar.line("garage", "echo --"), &["bash", "-c", script])
        .program
        .says("echo is given back")
        .await;

    // Lending gives no way back.
    std::fs::copy(cellar.lender.host_key().with_extension(""), garage.folder.path().join("of-the-lender")).unwrap();
    assert!(garage.answer("of-the-lender", "", "offers").await.contains("Permission denied"));
}

#[tokio::test]
async fn queue_cooldown_and_term_apply_and_a_profile_gives_no_priority() {
    if !is_root("sshd") {
        return;
    }
    let site = Box::pin(Site::start()).await;
    site.change_hat(json!({"throttles": {"cooldownSeconds": 3600}})).await.unwrap();
    let mut borrowers = Vec::new();
    for (name, profile) in [("e", "edge"), ("d", "leaf"), ("c", "cloud"), ("b", "home"), ("a", "community")] {
        site.add(name, &format!("--profile {profile}")).await;
        let borrower = site.borrow(name);
        borrower.says(if borrowers.is_empty() { "is Active" } else { "somebody else wears it" }).await;
        borrowers.push(borrower);
        // The queue has whole seconds.
        let asked = site.bindings().get(&format!("{name}.echo")).await.unwrap().creation_timestamp().unwrap();
        while Timestamp::now().as_second() <= asked.0.as_second() {
            sleep(Duration::from_millis(50)).await;
        }
    }
    for borrower in borrowers {
        let stream = borrower.connect().await;
        assert!(borrower.running.program.stop().await.success());
        is_closed(stream).await;
    }

    let again = site.borrow("c");
    again.says("the cooldown after your last term").await;
    let impatient = site.outsider().types(&site.line("d", "echo --timeout 1s")).await;
    assert!(impatient.code == 1 && impatient.stderr.contains("timed out waiting for echo"));
    site.owner().does("peer remove d").await;
    site.change_hat(json!({"throttles": null, "termSeconds": 2})).await.unwrap();
    again.ends_with("its term is over").await;
    site.has_no_binding("c").await;
}

#[tokio::test]
async fn a_peer_on_probation_gets_nothing_by_borrowing_again() {
    if !is_root("sshd") {
        return;
    }
    let site = Box::pin(Site::start()).await;
    site.add("garage", "").await;
    site.owner().does("person add owner").await;

    let first = site.borrow("garage");
    let connection = first.connect().await;
    first.says("the lender's certificate expires at").await;
    site.owner().does("verdict garage.echo probation -n society-peers").await;
    is_closed(connection).await;

    first.running.program.signal(Signal::SIGINT);
    site.has_no_binding("garage").await;
    let second = site.borrow("garage");
    second.says("it is on probation").await;

    site.owner().does("verdict garage.echo restore -n society-peers").await;
    second.connect().await;
}
