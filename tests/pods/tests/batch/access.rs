//! Who can read what.

use crate::lab::Lab;

pub async fn wearer_reads_only_its_own(lab: &mut Lab) {
    lab.add_person("eve", "--wear plain", "plain").await;
    lab.expect(
        "ada",
        "TOKEN=hunter2 hatrack run plain --name private --secret TOKEN -- sh -c 'echo $TOKEN | tee diary'",
        0,
        &["hunter2"],
    );

    // The links lead to ada's file on the node, and in the container of the store.
    let diary = lab.on(1, "cd /var/lib/hatrack-store/volume; ls -d wearers/*/runs/*/root/work/diary");
    let links = format!(
        "ln -s /store/volume/{diary} a; ln -s ../../../../../../{diary} b; ln -s /var/run/secrets c; mkfifo d; touch own; \
        rm /.hatrack/out/log; ln -s /store/volume/{diary} /.hatrack/out/log"
    );
    lab.expect("eve", &format!("hatrack run plain --name spy -- sh -ec '{links}'"), 0, &[]);
    let said =
        lab.expect("eve", "hatrack logs spy; hatrack fetch spy && grep -r . spy; ls spy", 0, &["1 file", "left out"]);
    assert!(!said.contains("hunter2") && said.ends_with("\nown"));

    for line in ["hatrack fetch private diary", "hatrack logs private", "hatrack runs remove private"] {
        lab.expect("eve", line, 1, &["only people/ada may read"]);
    }
    let record = lab.admin("hatrack runs private -o json | jq -r '.runs[0].id'");
    lab.expect("eve", &format!("kubectl delete configmap -n society-store run-{record}"), 1, &["only its wearer"]);
    let owner = diary.split('/').nth(1).unwrap();
    lab.expect("eve", &format!("kubectl get secret -n society-runs wearer-{owner}-secrets"), 1, &["Forbidden"]);

    let secrets = "kubectl get secrets -n society-runs -o name | wc -l";
    let before: usize = lab.admin(secrets).parse().unwrap();
    lab.admin("hatrack person remove eve");
    lab.expect("eve", "kubectl auth can-i create pods --subresource portforward -n society-store", 1, &["no"]);
    assert_eq!(lab.admin(secrets), (before - 2).to_string());
    assert!(!lab.admin("kubectl get rolebindings -A -o wide").contains(" eve"));

    lab.add_person("eve", "--wear plain --same-person", "plain").await;
    lab.until("eve", "hatrack fetch spy own; true", |text| text.contains("1 file")).await;

    // The roles of earlier releases cannot tell the scheduler that a secret has arrived.
    let earlier = "jq '.rules[].verbs -= [\"patch\"]'";
    lab.admin(&format!("kubectl get role hatrack:person:eve -o json | {earlier} | kubectl replace -f -"));
    lab.until("eve", "kubectl auth can-i patch hatbindings; true", |text| text.contains("no")).await;
    lab.expect("eve", "TOKEN=a hatrack submit plain --secret TOKEN -- true", 1, &["you may not patch bindings"]);

    // An identity can also be removed in Git, when all runs have expired.
    lab.expect("eve", "hatrack runs remove spy", 0, &[]);
    let without = "jq 'del(.spec.identities[] | select(.user == \"eve\"))'";
    lab.admin(&format!("kubectl get hatpolicy default -o json | {without} | kubectl replace -f -"));
    let roles = "kubectl get rolebindings -A -o wide -l society.zeta.io/owner";
    lab.until("admin", roles, |text| !text.contains(" eve")).await;
}

pub async fn cosigners_sign_each_part(lab: &mut Lab) {
    lab.expect("ada", "OTHER=a hatrack submit gated --secret OTHER -- true", 1, &["does not allow the secret OTHER"]);
    lab.expect("ada", "hatrack run plain --name open -- touch planted", 0, &[]);
    lab.expect("ada", "hatrack submit gated --from open -- true", 1, &["a run of another hat"]);

    lab.expect(
        "ada",
        "TOKEN=a hatrack submit gated --name signed --array 5 --secret TOKEN -- touch all",
        0,
        &["needs co-signers"],
    );
    let bob = lab.admin("kubectl get hatpolicy default -o 'jsonpath={.spec.identities[?(@.user==\"bob\")].spiffeID}'");
    let blind = format!(
        r#"kubectl patch hatbinding signed-5 --type merge -p '{{"spec": {{"cosignedBy": [{{"spiffeID": "{bob}"}}]}}}}'"#
    );
    lab.expect("bob", &blind, 1, &["upgrade hatrack"]);
    lab.expect(
        "bob",
        "hatrack cosign signed-5",
        0,
        &["HATRACK_ARRAY_INDEX=5", "with TOKEN set to a secret", "can fetch all of /work"],
    );
    lab.ends("signed", "Succeeded", &[]).await;
    lab.fetched("signed-5", "all");

    let sign = "until KUBECONFIG=../bob hatrack cosign narrow 2>/dev/null; do sleep 0.2; done";
    let line = format!("{sign} & hatrack run gated --name narrow --no-files --output out -- touch out other");
    lab.expect("ada", &line, 0, &["copied `out`"]);
    lab.expect("ada", "hatrack fetch narrow other", 2, &["only `out` and the log"]);
    lab.ends("narrow", "Succeeded", &[]).await;
    lab.expect("ada", "hatrack submit plain --from narrow:other -- true", 1, &["have not signed"]);
}
