//! The access of a person ends, by `hatrack person remove` or with its certificate.

use std::fs;

use hatrack_api::Hat;
use hatrack_testbed::soon;
use serde_json::json;

use crate::office::Office;

#[tokio::test(flavor = "multi_thread")]
async fn access_of_a_person_is_shown_and_ends() {
    // As `hatrack.k3s.watchSeconds` sets it.
    let mut office = Office::with_flags(vec!["--min-request-timeout=1".to_owned()]).await;

    grant_of_a_run_ends(&office).await;
    user_of_oidc_is_found(&office).await;
    expiry_is_announced(&mut office).await;
}

async fn grant_of_a_run_ends(office: &Office) {
    let _controller = office.start_runs().await;
    let run = json!({"images": ["example.org/torch:2"], "sizes": [{"name": "small", "cpu": 1, "memory": "1Gi"}]});
    let hat = Hat::new("trainer", serde_json::from_value(json!({"termSeconds": 3600, "run": run})).unwrap());
    fs::write(office.file("trainer.json"), json!(hat).to_string()).unwrap();
    office.ok("admin", "kubectl create -f trainer.json").await;

    office.ok("admin", "hatrack person add bob --wear trainer -n farm --write-kubeconfig bob").await;
    office.until("bob", "hatrack run trainer --name training --detach --no-files -- true", 0).await;
    let uid = office.ok("bob", "kubectl get hatbinding training -o jsonpath={.metadata.uid}").await;
    let reads_job = format!("kubectl auth can-i get job/run-{uid} -n society-runs");
    office.until("bob", &reads_job, 0).await;

    office.ok("admin", "hatrack person add bob --write-kubeconfig renewed").await;
    let shown = office.ok("admin", "hatrack person remove bob --dry-run").await;
    assert!(
        shown.contains(&format!("RoleBinding society-runs/run-{uid}")) && shown.contains("HatBinding farm/training")
    );
    office.ok("bob", &reads_job).await;
    soon("a watch to end by itself", office.ok("bob", "kubectl get hatbindings --watch")).await;

    let removed = office.run("admin", "hatrack person remove bob").await;
    assert!(removed.stderr.contains("nix run .#close-streams") && !removed.stderr.contains("keeps the grants"));
    office.until("bob", &reads_job, 1).await;
    office.assert_output("admin", "hatrack person remove bob --dry-run", 1, &["there is no person"]).await;
}

async fn user_of_oidc_is_found(office: &Office) {
    for (user, option) in
        [("dan@example.org", ""), ("https://id.example.org#bo", "--spiffe-id spiffe://cluster.local/staff/7")]
    {
        office.ok("admin", &format!("hatrack person add {user} --wear reader {option}")).await;
        assert_eq!(office.listed(user).await["permissions"]["wear"], json!(["reader"]));

        let login = office.plane.client_certificate(user, &[], std::time::Duration::from_hours(1)).unwrap();
        fs::copy(office.plane.kubeconfig_for(&login).unwrap(), office.file("login")).unwrap();
        office.until("login", "hatrack wear reader", 0).await;
        office.until("login", "kubectl auth can-i get pods -n farm", 0).await;
        assert!(office.ok("admin", &format!("hatrack history --wearer {user}")).await.contains("SwapOn"));

        office.ok("admin", &format!("hatrack person remove {user}")).await;
        assert_eq!(office.roles().await, "");
    }

    assert!(office.ok("admin", "hatrack history --wearer dan@example.org").await.contains("SwapOn"));
    let certificate = "hatrack person add https://id.example.org#bo --write-kubeconfig bo";
    office.assert_output("admin", certificate, 1, &["cannot be the name in a certificate"]).await;
}

async fn expiry_is_announced(office: &mut Office) {
    office.ok("admin", "hatrack person add cy --write-kubeconfig cy --ttl 13d").await;
    office.ok("admin", "hatrack person add eve --admin --write-kubeconfig eve --ttl 15d").await;

    let warning = ["the certificate of cy expires in", "hatrack person add cy --write-kubeconfig"];
    office.assert_output("cy", "hatrack hats", 0, &warning).await;
    office.assert_output("eve", "hatrack person list", 0, &warning).await;
    assert!(!office.run("eve", "hatrack person list").await.stderr.contains("certificate of eve"));

    office.without_operator(async |_| {}).await;
    office.operator.reaches("hatrack_operator_certificate_expiry_timestamp_seconds{holder=\"operator\"}", 1.0).await;
    let (_, metrics) = office.operator.get("/metrics").await;
    assert!(metrics.contains("person_expiry_timestamp_seconds{user=\"cy\"}") && !metrics.contains("user=\"bob\""));
    assert!(metrics.contains("\nhatrack_operator_datastore_size_bytes"), "{metrics}");
}
