//! A verdict holds a wearer, not one binding.

use std::fs;

use hatrack_api::HatPolicy;
use serde_json::json;

use crate::office::Office;

const WRITES: &str = "kubectl auth can-i create configmaps";

#[tokio::test(flavor = "multi_thread")]
async fn wearer_on_probation_gets_no_authority_by_asking_again() {
    let mut office = Office::open().await;
    office.ok("admin", "hatrack person add bob --wear executor -n farm --write-kubeconfig bob").await;
    office.ok("admin", "hatrack person add ada --supervise executor -n farm --write-kubeconfig ada").await;
    let no_delays = r#"{"spec":{"throttles":{"warmupSeconds":0,"cooldownSeconds":0}}}"#;
    office.ok("admin", &format!("kubectl patch hat executor --type merge --patch {no_delays}")).await;
    for name in ["w1", "w2"] {
        office.until("bob", &format!("hatrack wear executor --name {name}"), 0).await;
        office.until("bob", &format!("hatrack why {name}"), 0).await;
    }
    office.until("bob", WRITES, 0).await;

    // The operator sees the verdict only on a binding that is deleted already.
    office
        .without_operator(async |office| {
            office.until("ada", "kubectl auth can-i update hatbindings", 0).await;
            office.assert_output("ada", "hatrack verdict w1 probation --reason careless", 0, &["not in effect"]).await;
            office.ok("bob", "kubectl delete hatbinding w1 --wait=false").await;
        })
        .await;
    office.until("bob", WRITES, 1).await;
    office.ok("bob", "kubectl delete hatbindings w1 w2 --ignore-not-found").await;
    office.assert_output("ada", "hatrack verdict w1 restore", 1, &["is still on probation"]).await;

    office
        .without_operator(async |office| {
            office.ok("operator", "kubectl delete hatswaps --all -n society-system").await;

            let policy = HatPolicy::new("default", office.policy().await.spec);
            fs::write(office.file("policy.json"), json!(policy).to_string()).unwrap();
            office.ok("admin", "kubectl delete validatingadmissionpolicy hatrack-limits").await;
            office.until("admin", "kubectl replace --force --filename policy.json", 0).await;
        })
        .await;
    office.ok("bob", "hatrack wear executor --name w3").await;
    office.until_printed("bob", "kubectl get hatbinding w3 -o wide", |text| text.contains("(careless)")).await;
    office.assert_output("bob", WRITES, 1, &[]).await;
    assert!(office.ok("ada", "hatrack hats executor").await.contains("by people/ada: careless"));

    office.assert_output("ada", "hatrack verdict w1 restore", 0, &["binding w3"]).await;
    office.until("bob", WRITES, 0).await;

    office.ok("bob", "hatrack wear executor --name w4").await;
    office.assert_output("ada", "hatrack verdict w3 revoke", 0, &["`hatrack verdict w4 revoke -n farm`"]).await;
    office.assert_output("ada", "hatrack verdict w4 revoke -n farm", 0, &["no longer wears it"]).await;
    office.until("bob", WRITES, 1).await;

    // An administrator needs no binding of the wearer, and the hat is not put on for a moment.
    office.ok("admin", "hatrack person add eve --admin --write-kubeconfig eve").await;
    office.until("eve", "hatrack verdict w4 probation -n farm", 0).await;
    office.ok("bob", "kubectl delete hatbindings w3 w4").await;
    let admissions = async || office.ok("eve", "hatrack history").await.matches("SwapOn").count();
    let before = admissions().await;

    office.ok("eve", "hatrack verdict w4 restore -n farm").await;
    office.until_printed("eve", "kubectl get hatbindings -A -o name", str::is_empty).await;
    office.until_printed("eve", "kubectl get hatpolicy default -o jsonpath={.status.verdicts}", str::is_empty).await;
    assert_eq!(admissions().await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_finds_its_wearer_after_the_name_was_taken_and_the_namespace_deleted() {
    let office = Office::open().await;
    office.ok("admin", "hatrack person add eve --admin --write-kubeconfig eve").await;
    let on_probation = "kubectl get hatpolicy default -o jsonpath={.status.verdicts[*].wearer}";

    let mut uids = Vec::new();
    for user in ["bob", "cy"] {
        office.ok("admin", &format!("hatrack person add {user} --wear reader -n farm --write-kubeconfig {user}")).await;
        office.until(user, "hatrack wear reader --name w1", 0).await;
        office.until("eve", "hatrack verdict w1 probation -n farm", 0).await;
        office.until_printed("eve", on_probation, |text| text.contains(user)).await;

        uids.push(office.ok(user, "kubectl get hatbinding w1 -o jsonpath={.metadata.uid}").await);
        if user == "bob" {
            office.ok(user, "kubectl delete hatbinding w1").await;
        }
    }
    office
        .assert_output("eve", "hatrack verdict w1 restore -n farm", 1, &["whose probation", &uids[0], &uids[1]])
        .await;

    office.ok("eve", &format!("hatrack verdict {} restore -n farm", uids[1])).await;
    office.until_printed("eve", on_probation, |text| text == "spiffe://cluster.local/people/bob").await;

    office.ok("admin", "kubectl delete namespace farm").await;
    office.assert_output("eve", "hatrack verdict w1 restore -n farm", 0, &["people/bob is no longer"]).await;
    office.until_printed("eve", on_probation, str::is_empty).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wearer_who_has_released_the_hat_is_put_on_probation() {
    let office = Office::open().await;
    office.ok("admin", "hatrack person add eve --admin --write-kubeconfig eve").await;
    office.ok("admin", "hatrack person add bob --admin --wear reader -n farm --write-kubeconfig bob").await;
    office.until("bob", "hatrack wear reader --name done", 0).await;
    office.until("bob", "hatrack why done", 0).await;
    office.ok("bob", "kubectl delete hatbinding done").await;

    office.assert_output("eve", "hatrack verdict typo probation -n farm", 1, &["there is no binding"]).await;
    let said = ["people/bob is on probation", "bob is an administrator"];
    office.assert_output("eve", "hatrack verdict done probation -n farm --reason careless", 0, &said).await;
    office.until_printed("eve", "kubectl get hatbindings -A -o name", str::is_empty).await;

    office.ok("bob", "hatrack wear reader --name next").await;
    office.until_printed("bob", "kubectl get hatbinding next -o wide", |text| text.contains("(careless)")).await;
    office.assert_output("eve", "hatrack verdict done restore -n farm", 0, &["binding next in farm takes"]).await;
    office.until("bob", "hatrack why next", 0).await;

    let kept = ["`hatrack release next -n farm` ends it"];
    office.assert_output("eve", "hatrack person add bob --wear observer --replace", 0, &kept).await;
}
