//! `hatrack person`: an administrator adds and removes people.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use hatrack_api::Hat;
use hatrack_testbed::{FaultProxy, Matcher, Response};
use http::{Method, StatusCode};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::office::Office;

#[tokio::test(flavor = "multi_thread")]
async fn person_has_what_its_hats_need_until_it_is_removed() {
    let office = Office::open().await;
    add_and_wear(&office).await;
    repeat(&office).await;
    remove(&office).await;
}

async fn add_and_wear(office: &Office) {
    office.make_hat("gated", &json!({"quorumGated": true, "quorumSize": 1})).await;
    let add = "hatrack person add bob --wear gated --wear reader -n farm --write-kubeconfig bob --ttl 2d";
    office
        .assert_output("admin", add, 0, &["ok: bob is added: people/bob may wear gated, reader in farm", "wrote `bob`"])
        .await;
    assert_eq!(fs::metadata(office.file("bob")).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(fs::read_to_string(office.file("bob")).unwrap().contains("certificate-authority-data"));
    let table = office.ok("admin", "hatrack person list").await;
    assert!(table.contains("47h left") || table.contains("2d left"), "{table}");
    assert_eq!(office.ok("admin", "kubectl get certificatesigningrequests -o name").await, "");
    office
        .ok(
            "admin",
            "hatrack person add ada --cosign gated --wear reader --no-authority -n farm --write-kubeconfig ada",
        )
        .await;
    office.ok("admin", "hatrack person add cy --supervise reader -n farm --write-kubeconfig cy").await;

    office.until("bob", "hatrack wear gated --name bobs", 0).await;
    office.assert_output("bob", "hatrack why bobs", 1, &[]).await;
    office.assert_output("bob", "kubectl get pod web", 1, &["Forbidden"]).await;
    office.until("ada", "hatrack cosign bobs", 0).await;
    office.until("bob", "kubectl auth can-i get pods", 0).await;
    for line in ["hats", "nodes", "devices", "bindings", "plan", "graph", "wear reader -- /bin/true"] {
        office.ok("bob", &format!("hatrack {line}")).await;
    }
    office.assert_output("bob", "hatrack person list", 0, &["showing only their identities"]).await;
    for denied in ["create serviceaccounts --subresource token", "create pods", "get secrets", "update hatbindings"] {
        office.assert_output("bob", &format!("kubectl auth can-i {denied}"), 1, &[]).await;
    }
    office.assert_output("bob", "hatrack wear executor", 1, &["that takes the verb wear"]).await;
    office.assert_output("bob", "hatrack wear reader -n default", 2, &["cannot create"]).await;
    office.assert_output("bob", "hatrack person add eve --wear reader", 2, &["cannot list"]).await;

    office.ok("ada", "hatrack wear reader --name adas").await;
    office.until("ada", "hatrack why adas", 0).await;
    office.assert_output("ada", "kubectl auth can-i get pods", 1, &[]).await;
    office.assert_output("ada", "hatrack release bobs", 1, &["that takes the verb supervise"]).await;
    office.until("cy", "hatrack verdict adas probation", 0).await;
    office.ok("cy", "hatrack release adas").await;
}

async fn repeat(office: &Office) {
    let before = fs::read(office.file("bob")).unwrap();
    office
        .assert_output(
            "admin",
            "hatrack person add bob --write-kubeconfig bob",
            0,
            &["bob is unchanged", "`bob` is kept"],
        )
        .await;
    office.assert_output("admin", "hatrack person add eve --write-kubeconfig bob", 1, &["`bob` exists"]).await;
    assert_eq!((fs::read(office.file("bob")).unwrap(), office.listed("eve").await), (before, Value::Null));
    let expires = office.listed("bob").await["certificateExpires"].clone();
    office
        .assert_output("admin", "hatrack person add bob --write-kubeconfig second --ttl 1h", 0, &["wrote `second`"])
        .await;
    assert_eq!(office.listed("bob").await["certificateExpires"], expires, "the first certificate lasts longer");

    office.assert_output("admin", "hatrack person add ada --supervise gated -n default", 0, &["ada is changed"]).await;
    let ada = office.listed("ada").await;
    let added =
        json!({"wear": ["reader"], "cosign": ["gated"], "supervise": ["gated"], "namespaces": ["default", "farm"]});
    assert_eq!((&ada["permissions"], &ada["grantAuthority"]), (&added, &json!(false)));
    office.ok("admin", "hatrack person add ada --cosign reader -n default --replace").await;
    let replaced = json!({"wear": [], "cosign": ["reader"], "supervise": [], "namespaces": ["default"]});
    assert_eq!(office.listed("ada").await["permissions"], replaced);
    office.until("ada", "kubectl auth can-i update hatbindings", 1).await;
}

async fn remove(office: &Office) {
    office.ok("admin", "kubectl create rolebinding extra --clusterrole hatrack:edit --user bob -n default").await;
    office.until("bob", "hatrack wear reader -n default --name elsewhere", 0).await;
    let finalizer = r#"--type merge -p {"metadata":{"finalizers":["example.com/keep"]}}"#;
    office.ok("admin", &format!("kubectl patch clusterrolebinding hatrack:person:bob {finalizer}")).await;
    // The first list has no binding, as if bob had made both just after it. And no operator takes the grants back.
    let proxy = office.proxy();
    let empty =
        json!({"apiVersion": "society.zeta.io/v1alpha1", "kind": "HatBindingList", "metadata": {}, "items": []});
    proxy.answer(Matcher::new(Method::GET, "/hatbindings"), Response::new(StatusCode::OK, empty.to_string()), 1);
    office.operator.signal(Signal::SIGSTOP);
    let said = [
        "bob is removed; deleted its bindings default/elsewhere, farm/bobs",
        "RoleBinding default/extra (hatrack:edit)",
    ];
    office.assert_output("proxied", "hatrack person remove bob", 0, &said).await;
    let first_write = proxy.requests().into_iter().find(|request| request.method != Method::GET).unwrap();
    assert!(first_write.path.contains("clusterrolebindings/hatrack"), "{first_write:?}");
    for kubeconfig in ["bob", "second"] {
        office.until(kubeconfig, "kubectl auth can-i get pods", 1).await;
        office.assert_output(kubeconfig, "hatrack hats", 2, &["cannot list"]).await;
    }
    office.operator.signal(Signal::SIGCONT);
    office.until("admin", "kubectl get hatbinding bobs -n farm", 1).await;
    assert!(!office.roles().await.contains("bob"));
    assert_eq!(office.ok("admin", "hatrack person list -o name").await, "ada\ncy\n");
    office.assert_output("admin", "hatrack person remove bob", 1, &["there is no person `bob`", "default/extra"]).await;

    office
        .assert_output("admin", "hatrack person add bob", 1, &["an earlier certificate for `bob` is valid until"])
        .await;
    office.ok("admin", "hatrack person add bob --same-person").await;
    office.ok("bob", "hatrack hats").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn person_add_takes_nothing_from_others_and_can_be_completed() {
    let office = Office::open().await;
    refuse(&office).await;
    complete(&office).await;
    print(&office).await;
}

async fn refuse(office: &Office) {
    office.ok("admin", "kubectl create clusterrolebinding boss --clusterrole cluster-admin --user boss").await;
    let entry = json!({"spec": {"identities": [{"user": "old", "spiffeID": "spiffe://cluster.local/people/former"}]}});
    office.ok("admin", &format!("kubectl patch hatpolicy default --type merge --patch {entry}")).await;
    let before = office.policy().await.spec;
    for (options, code, said) in [
        ("boss --write-kubeconfig new", 1, "would also have these grants: ClusterRoleBinding boss (cluster-admin)"),
        ("old --write-kubeconfig new", 1, "would act as spiffe://cluster.local/people/former"),
        ("former --write-kubeconfig new", 1, "belongs to the user `old`"),
        ("eve --wear reader -n nowhere --write-kubeconfig new", 1, "there is no namespace `nowhere`"),
        ("eve --wear raeder --write-kubeconfig new", 1, "there is no hat `raeder`"),
        ("eve --write-kubeconfig missing/new", 2, "failed to create `missing/new`"),
    ] {
        office.assert_output("admin", &format!("hatrack person add {options}"), code, &[said]).await;
    }
    assert_eq!((office.policy().await.spec, office.roles().await), (before, String::new()));
    assert!(!office.file("new").exists());
    office.ok("admin", "hatrack person add old --write-kubeconfig old --same-person").await;
    assert_eq!(office.listed("old").await["spiffeID"], "spiffe://cluster.local/people/former");
}

/// Each write fails once, and the same command is run again.
async fn complete(office: &Office) {
    let proxy = office.proxy();
    let add = "hatrack person add eve@example.org --wear reader -n farm --write-kubeconfig eve";
    let add = format!("{add} --server {}", office.plane.url());
    for path in [
        "/clusterroles/",
        "/roles/",
        "/hatpolicies/",
        "/rolebindings/",
        "/clusterrolebindings/",
        "/approval",
        "/configmaps/",
    ] {
        refuse_once(&proxy, Method::PATCH, path);
        office.assert_output("proxied", &add, 2, &["not now", "run the same command again"]).await;
        assert!(!office.file("eve").exists(), "{path}");
    }
    office.ok("proxied", &add).await;
    office.until("eve", "hatrack wear reader --name eves", 0).await;
    office.until("eve", "kubectl auth can-i get pods", 0).await;

    for (method, path) in [(Method::DELETE, "/hatbindings/"), (Method::PATCH, "/hatpolicies/")] {
        refuse_once(&proxy, method, path);
        office
            .assert_output("proxied", "hatrack person remove eve@example.org", 2, &["not now", "may still have access"])
            .await;
        office.until("eve", "kubectl auth can-i get pods", 1).await;
    }
    office.ok("proxied", "hatrack person remove eve@example.org").await;
    office.until("admin", "kubectl get hatbinding eves -n farm", 1).await;
    assert!(!office.roles().await.contains("eve"));
    assert_eq!(office.ok("admin", "hatrack person list -o name").await, "old\n");
}

async fn print(office: &Office) {
    for (user, apply) in [("fay", "--server-side --field-manager people"), ("gus", "")] {
        let mut expected = office.policy().await.spec;
        let manifests = office.ok("admin", &format!("hatrack person add {user} --wear reader -n farm -o yaml")).await;
        assert_eq!(office.listed(user).await, Value::Null);
        fs::write(office.file("person.yaml"), manifests).unwrap();
        office.ok("admin", &format!("kubectl apply {apply} -f person.yaml")).await;
        let identity =
            json!({"user": user, "spiffeID": format!("spiffe://cluster.local/people/{user}"), "grantAuthority": true});
        expected.identities.push(serde_json::from_value(identity).unwrap());
        assert_eq!(office.policy().await.spec, expected);
        office
            .assert_output(
                "admin",
                &format!("hatrack person add {user} --write-kubeconfig {user}"),
                0,
                &["is unchanged"],
            )
            .await;
        office.until(user, "hatrack wear reader", 0).await;
    }
    office.ok("admin", "hatrack person remove fay").await;
    assert_eq!(office.ok("admin", "hatrack person list -o name").await, "gus\nold\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn administrator_has_a_grant_that_can_be_taken_away() {
    let office = Office::open().await;
    found(&office).await;
    work(&office).await;
    appoint_and_dismiss(&office).await;
    resign(&office).await;
}

const IS_ADMIN: &str = "kubectl auth can-i * * --all-namespaces";

/// The command of `nix run .#add`, which is interrupted and repeated.
async fn found(office: &Office) {
    let add = "hatrack person add ada --admin --write-kubeconfig ada --ttl 365d";
    let add = format!("{add} --server {}", office.plane.url());
    let proxy = office.proxy();
    for path in ["/clusterrolebindings/hatrack", "/approval"] {
        refuse_once(&proxy, Method::PATCH, path);
        office.assert_output("proxied", &add, 2, &["not now", "run the same command again"]).await;
    }

    office.assert_output("admin", &add, 0, &["people/ada administers the cluster", "wrote `ada`"]).await;
    office.assert_output("admin", &format!("{add} --same-person"), 0, &["ada is unchanged", "`ada` is kept"]).await;
    office.ok("ada", IS_ADMIN).await;

    let user: Value = serde_json::from_str(&office.ok("ada", "kubectl auth whoami -o json").await).unwrap();
    assert_eq!(user["status"]["userInfo"]["groups"], json!(["system:authenticated"]));

    office.assert_output("ada", "hatrack person add ada", 0, &["ada is unchanged"]).await;
    let ada = office.listed("ada").await;
    assert_eq!((&ada["permissions"]["admin"], &ada["otherGrants"]), (&json!(true), &json!([])));
    assert!(office.ok("ada", "hatrack person list").await.contains("ADMIN"));
}

fn refuse_once(proxy: &FaultProxy, method: Method, path: &str) {
    proxy.answer(Matcher::new(method, path), Response::failure(StatusCode::FORBIDDEN, "Forbidden", "not now"), 1);
}

/// What the owner does on the first day, without any `--wear`.
async fn work(office: &Office) {
    let _controller = office.start_runs().await;
    office.ok("ada", "hatrack token create gpu-1 --class gpu-worker --output-file token.toml").await;

    let run = json!({"images": ["example.org/torch:2"], "sizes": [{"name": "small", "cpu": 1, "memory": "1Gi"}]});
    let spec = json!({"termSeconds": 3600, "run": run});
    let hat = Hat::new("trainer", serde_json::from_value(spec).unwrap());
    fs::write(office.file("trainer.json"), json!(hat).to_string()).unwrap();
    office.ok("ada", "kubectl create -f trainer.json").await;

    office.ok("ada", "hatrack wear trainer --name worn").await;
    office.until("ada", "hatrack why worn", 0).await;
    office.ok("ada", "hatrack release worn").await;

    office.until("ada", "hatrack run trainer --name training --detach --no-files -- true", 0).await;
    let uid = office.ok("ada", "kubectl get hatbinding training -n default -o jsonpath={.metadata.uid}").await;
    let subjects = format!("kubectl get rolebinding run-{uid} -n society-runs -o jsonpath={{.subjects[*].name}}");
    office.until("ada", &subjects, 0).await;
    assert_eq!(office.ok("ada", &subjects).await, "ada");
    office.ok("ada", &format!("kubectl get job run-{uid} -n society-runs")).await;
}

async fn appoint_and_dismiss(office: &Office) {
    let manifests = office.ok("ada", "hatrack person add bob --admin -o yaml").await;
    fs::write(office.file("bob.yaml"), manifests).unwrap();
    assert_eq!(office.listed("bob").await, Value::Null);
    office.ok("ada", "kubectl apply --server-side --force-conflicts --field-manager people -f bob.yaml").await;
    office.assert_output("ada", "hatrack person add bob --write-kubeconfig bob", 0, &["bob is unchanged"]).await;
    office.ok("bob", IS_ADMIN).await;

    office.assert_output("ada", "hatrack person add bob --wear reader --replace", 0, &["bob is changed"]).await;
    office.assert_output("bob", IS_ADMIN, 1, &[]).await;
    office.assert_output("bob", "hatrack person add bob --admin", 2, &["cannot list"]).await;
    assert_eq!(office.listed("bob").await["permissions"].get("admin"), None);

    // The certificate is signed with the grant that the same command takes away.
    office.ok("ada", "hatrack person add bob --admin").await;
    office.assert_output("bob", "hatrack person add bob --replace --write-kubeconfig less", 0, &["get back in"]).await;
    office.until("less", IS_ADMIN, 1).await;
    office.ok("less", "hatrack hats").await;

    office.ok("ada", "hatrack person add bob --admin").await;
    let proxy = office.proxy();
    office.assert_output("proxied", "hatrack person remove bob", 0, &["bob is removed"]).await;
    let first = proxy.requests().into_iter().find(|request| request.method == Method::DELETE).unwrap();
    assert!(first.path.contains("admin"), "{first:?}");
    office.assert_output("bob", "hatrack hats", 2, &["cannot list"]).await;
}

async fn resign(office: &Office) {
    let finalizer = r#"--type merge -p {"metadata":{"finalizers":["example.com/keep"]}}"#;
    office.ok("ada", &format!("kubectl patch clusterrolebinding hatrack:admin:ada {finalizer}")).await;

    // After a failure, the grant is still there for the repetition.
    let identity = office.plane.client_certificate("ada", &[], Duration::from_hours(1)).unwrap();
    let proxy = FaultProxy::start(&office.plane, &identity).unwrap();
    fs::copy(office.plane.kubeconfig_via(proxy.url(), &identity).unwrap(), office.file("unlucky")).unwrap();
    refuse_once(&proxy, Method::DELETE, "/hatbindings/");
    office.assert_output("unlucky", "hatrack person remove ada", 2, &["not now", "may still have access"]).await;

    let said = ["ada is removed; deleted its bindings default/training", "/etc/rancher/k3s/k3s.yaml"];
    office.assert_output("ada", "hatrack person remove ada", 0, &said).await;
    office.until("ada", "kubectl auth can-i list hats", 1).await;
    office.assert_output("ada", "kubectl get secrets -n kube-system", 1, &["Forbidden"]).await;
    assert_eq!((office.roles().await, office.listed("ada").await), (String::new(), Value::Null));

    office.ok("admin", "hatrack person add ada --admin --same-person").await;
    office.ok("ada", IS_ADMIN).await;
}
