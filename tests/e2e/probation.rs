//! A verdict holds a wearer, not one binding.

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
            office.until("ada", "hatrack verdict w1 probation --reason careless", 0).await;
            office.ok("bob", "kubectl delete hatbinding w1 --wait=false").await;
        })
        .await;
    office.until("bob", WRITES, 1).await;
    office.ok("bob", "kubectl delete hatbindings w1 w2 --ignore-not-found").await;
    office.assert_output("ada", "hatrack verdict w1 restore", 1, &["is still on probation"]).await;

    office
        .without_operator(async |office| {
            office.ok("operator", "kubectl delete hatswaps --all -n society-system").await;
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
