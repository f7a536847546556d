//! `hatrack web` in Chromium, with a real API server.

use hatrack_api::cluster_node::attribute::USB_PATH;
use hatrack_api::{ClusterNode, Hat, HatBinding, HatSwap, SYSTEM_NAMESPACE};
use hatrack_browser::{Browser, ENTER, PROGRAMS};
use hatrack_fixtures::has;
use hatrack_store::names::NAMESPACE;
use hatrack_store::record::Record;
use hatrack_testbed::{ControlPlane, Matcher, Options, PrivateControlPlane, Response, unique};
use http::StatusCode;
use k8s_openapi::api::admissionregistration::v1::ValidatingAdmissionPolicyBinding;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, from_value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;

use super::last_known::Reader;
use super::{Cluster, LIFETIME, MANIFESTS, Watching, command, run, set_ready};

/// It would leave a text, an attribute or the title of a picture.
const MARKUP: &str = r#""'></title></svg><img src=x onerror=alert(1)><b>"#;

/// A running `hatrack web`, and its address.
async fn serve(mut command: Command) -> (Watching, String) {
    command.stderr(std::process::Stdio::null());
    let mut web = Watching::start(command);
    let url = web.line("http://127.0.0.1:").await;

    (web, url)
}

/// A cluster of its own, with the namespace for the records of runs.
async fn private_plane() -> PrivateControlPlane {
    let plane = ControlPlane::private(Options::default()).await.unwrap();
    plane.install(MANIFESTS.as_ref()).await.unwrap();

    let namespace: Namespace = from_value(json!({"metadata": {"name": NAMESPACE}})).unwrap();
    Api::all(plane.admin().await.unwrap()).create(&PostParams::default(), &namespace).await.unwrap();
    plane
}

/// Creates a node with a status, after it has removed the admission policies: they let only agents and the operator write that.
async fn write_without_policies(plane: &ControlPlane, node: &ClusterNode, status: Value) {
    let admin = plane.admin().await.unwrap();
    let policies = Api::<ValidatingAdmissionPolicyBinding>::all(admin.clone());
    policies.delete_collection(&DeleteParams::default(), &ListParams::default()).await.unwrap();

    let nodes = Api::<ClusterNode>::all(admin);
    let name = node.name_any();
    let status = Patch::Merge(json!({"status": status}));
    once_allowed(async || nodes.create(&PostParams::default(), node).await).await;
    once_allowed(async || nodes.patch_status(&name, &PatchParams::default(), &status).await).await;
}

/// Repeats a write while a policy denies it. The API server forgets those that were removed one after the other.
async fn once_allowed<T>(write: impl AsyncFn() -> kube::Result<T>) {
    let written = async {
        while let Err(error) = write().await {
            assert!(error.to_string().contains("denied request"), "{error}");
        }
    };

    hatrack_testbed::soon("the end of the policies", written).await;
}

/// Creates or replaces the record of a run.
async fn put_run(runs: &Api<ConfigMap>, number: u32, fields: Value) -> ConfigMap {
    let id = format!("{number:032x}");
    let mut record = json!({"id": id, "name": format!("run-{number}"), "namespace": "default", "hat": "trainer", "keepDays": 7,
        "wearer": "spiffe://x/people/ada", "member": {"name": "", "id": id}, "state": "Queued", "submittedAt": "2026-01-31T12:00:00Z"});
    record.as_object_mut().unwrap().extend(from_value::<serde_json::Map<_, _>>(fields).unwrap());

    let object: ConfigMap = from_value(from_value::<Record>(record).unwrap().object()).unwrap();
    runs.patch(&object.name_any(), &PatchParams::apply("test"), &Patch::Apply(&object)).await.unwrap()
}

#[tokio::test]
async fn the_page_follows_a_change_an_outage_and_the_end_of_its_server() {
    if !has(&PROGRAMS) {
        return;
    }
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    let (web, url) = serve(reader.command("web")).await;
    let browser = Browser::start().await;
    let state = format!("#machine-{} .title .state", reader.node);

    browser.open(&format!("{url}rack?find={}", reader.node)).await;
    browser.shows(&state, "Unknown").await;
    browser.shows("#machines", "USB controller").await;
    browser.tab_to("input[type=search]").await;
    browser.press("typed").await;

    set_ready(&cluster, &reader.node, "True").await;
    browser.until(&state, |text| text == "Ready").await;
    assert_eq!(browser.evaluate("document.activeElement.value").await, "typed");
    browser.fits_each_window("phones").await;

    reader.proxy.cut().await;
    set_ready(&cluster, &reader.node, "False").await;
    assert!(browser.shows("#banner", "last known state, from").await.contains("s ago. failed to"));
    assert_eq!([browser.text(&state).await, browser.text("#freshness").await], ["Ready", "Not live"]);
    browser.fits_each_window("outage").await;

    reader.proxy.restore().unwrap();
    browser.shows(&state, "NotReady").await;
    browser.shows("#freshness", "Live").await;
    assert_eq!(browser.errors().await, [""; 0]);

    drop(web);
    browser.shows("#ended", "has not changed since").await;
    assert_eq!(browser.evaluate("document.querySelector('#freshness').checkVisibility()").await, false);
    assert_eq!(browser.text(&state).await, "NotReady");
}

#[tokio::test]
async fn a_search_puts_the_machine_with_exactly_that_name_first() {
    if !has(&PROGRAMS) {
        return;
    }
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    let similar = format!("a-{}", reader.node);
    let node = from_value(json!({"metadata": {"name": similar}, "spec": {"class": "gpu-worker"}})).unwrap();
    let nodes = Api::<ClusterNode>::all(cluster.plane.admin().await.unwrap());
    nodes.create(&PostParams::default(), &node).await.unwrap();

    let (_web, url) = serve(reader.command("web")).await;
    let browser = Browser::start().await;
    browser.open(&format!("{url}rack?find={}", reader.node)).await;

    assert!(browser.shows("#machines", &similar).await.trim_start().starts_with(&reader.node));
}

#[tokio::test]
async fn a_held_phone_that_is_unplugged_is_shown_as_missing_and_then_back_at_its_port() {
    if !has(&PROGRAMS) {
        return;
    }
    let plane = private_plane().await;
    let phone = |port: u32| {
        let attributes = json!({USB_PATH: {"string": format!("0000:00:14.0/1.{port}")}});
        json!({"name": format!("phone-{port}"), "class": "phone", "attributes": attributes, "health": {"state": "Ready", "reason": "Said"}})
    };
    let node = from_value(json!({"metadata": {"name": "box"}, "spec": {"class": "phone-orchestrator"}})).unwrap();
    let hat = json!({"binding": "b", "name": "tester", "wearer": "spiffe://x/people/ada", "phase": "Active", "devices": ["phone-2"]});
    write_without_policies(&plane, &node, json!({"devices": [phone(1), phone(3)], "hats": [hat]})).await;

    let (_web, url) = serve(command(&plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap(), "web")).await;
    let browser = Browser::start().await;
    browser.open(&format!("{url}rack")).await;
    browser.shows("#supplies", "1 missing").await;
    let link = browser.evaluate("document.querySelector('#supplies a').href").await;
    browser.open(link.as_str().unwrap()).await;

    let shown = browser.shows("#machine-box", "ada; missing").await;
    assert!(["phone-2", "Check the cables", "Port 1.2\nNo phone"].iter().all(|text| shown.contains(text)), "{shown}");
    browser.fits_each_window("missing").await;

    browser.open(&format!("{url}rack")).await;
    let nodes = Api::<ClusterNode>::all(plane.admin().await.unwrap());
    let all = Patch::Merge(json!({"status": {"devices": [phone(1), phone(2), phone(3)]}}));
    once_allowed(async || nodes.patch_status("box", &PatchParams::default(), &all).await).await;

    let shown = browser.shows("#machine-box", "Port 1.2\nphone-2").await;
    assert!(!shown.to_lowercase().contains("missing") && !shown.contains("No phone"), "{shown}");
}

#[tokio::test]
async fn a_request_needs_the_token_and_a_local_host() {
    let cluster = Cluster::start().await;
    let (_web, url) = serve(cluster.command("web")).await;
    let (address, token) = url.trim_start_matches("http://").trim_end_matches('/').split_once('/').unwrap();
    let get = async |host: &str, path: &str| {
        let mut socket = TcpStream::connect(address).await.unwrap();
        socket.write_all(format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").as_bytes()).await.unwrap();

        let mut answer = String::new();
        socket.read_to_string(&mut answer).await.unwrap();
        answer
    };

    let wrong = "0".repeat(token.len());
    for (host, path, status) in [
        (address, format!("/{token}/rack"), " 200 "),
        (address, "/rack".to_owned(), " 403 "),
        (address, format!("/{wrong}/rack"), " 403 "),
        ("example.org", format!("/{token}/rack"), " 421 "),
        (address, format!("/{token}/other"), " 404 "),
    ] {
        let answer = get(host, &path).await;
        assert!(answer.lines().next().unwrap().contains(status), "{host}{path}: {answer}");
        assert_eq!(answer.contains("<html"), status == " 200 ");
        assert!(answer.contains("content-security-policy: default-src 'none'") && !answer.contains(token));
    }

    let (_, port) = address.split_once(':').unwrap();
    let taken = cluster.run(&format!("web --port {port}")).await;
    assert!(taken.code == 2 && taken.stderr.contains("hint: without `--port`"), "{}", taken.stderr);
    assert!(!serve(cluster.command("web")).await.1.contains(token));
}

#[tokio::test]
async fn the_page_shows_only_what_the_kubeconfig_may_read() {
    if !has(&PROGRAMS) {
        return;
    }
    let cluster = Cluster::start().await;
    let reader = Reader::of(&cluster.plane).await;
    let browser = Browser::start().await;

    let stranger = cluster.plane.client_certificate("nobody", &["strangers"], LIFETIME).unwrap();
    let (_web, url) = serve(command(&cluster.plane.kubeconfig_for(&stranger).unwrap(), "web")).await;
    browser.open(&url).await;
    browser.shows("#banner", "may not read this cluster").await;
    assert_eq!(browser.text(".schedule").await, "");

    // Kubernetes would let the watches of a person who is removed go on.
    let person = unique("person");
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("kubeconfig");
    let added =
        cluster.run(&format!("person add {person} --wear observer --write-kubeconfig {}", kubeconfig.display())).await;
    assert_eq!(added.code, 0, "{}", added.stderr);
    let (_web, url) = serve(command(&kubeconfig, "web")).await;
    browser.open(&format!("{url}rack?find={}", reader.node)).await;
    browser.shows("#machines", &reader.node).await;
    browser.shows("#banner", "No operator is running").await;

    assert_eq!(cluster.run(&format!("person remove {person}")).await.code, 0);
    browser.shows("#banner", "may not read this cluster").await;
    assert_eq!(browser.text("main").await, "");

    // Not even from the copy of an earlier command.
    assert_eq!(reader.run("hats").await.code, 0);
    let refusal = Response::failure(StatusCode::FORBIDDEN, "Forbidden", "a test says so");
    reader.proxy.answer(Matcher::path("clusternodes"), refusal, usize::MAX);
    let (_web, url) = serve(reader.command("web")).await;
    browser.open(&format!("{url}rack")).await;
    browser.shows("#notes", "You may not list the machines").await;
    assert_eq!(browser.text("#machines, #supplies").await.trim(), "");
}

#[tokio::test]
async fn the_page_is_emptied_when_the_credentials_no_longer_count_although_its_watches_go_on() {
    if !has(&PROGRAMS) {
        return;
    }
    let cluster = Cluster::start().await;
    let browser = Browser::start().await;

    for may_read_policy in [true, false] {
        let reader = Reader::of(&cluster.plane).await;
        let ping = || Matcher::path("hatpolicies/default");
        let refusal = |status: StatusCode| Response::failure(status, "Test", "a test says so");
        reader.proxy.answer(ping(), refusal(StatusCode::FORBIDDEN), if may_read_policy { 0 } else { 2 });

        let (_web, url) = serve(reader.command("web")).await;
        hatrack_testbed::soon("two pings", reader.proxy.answered(&ping(), 2)).await;
        browser.open(&format!("{url}rack?find={}", reader.node)).await;
        browser.shows("#machines", &reader.node).await;

        // The answer to each new request with a certificate that has expired.
        reader.proxy.answer(Matcher::any(), refusal(StatusCode::UNAUTHORIZED), usize::MAX);
        browser.shows("#banner", "may not read this cluster").await;
        assert_eq!(browser.text("main").await, "");
    }
}

/// Makes `gpu-1` report that it cannot stop a hat on its one GPU, for which the requests `next` and `second` ask.
async fn request_behind_a_stop(plane: &ControlPlane, is_assigned: bool, since: &str) {
    let admin = plane.admin().await.unwrap();
    let now = "2026-01-31T12:00:00Z";

    let node = from_value(json!({"metadata": {"name": "gpu-1"}, "spec": {"class": "gpu-worker"}})).unwrap();
    let ready = json!({"type": "Ready", "status": "True", "reason": "Said", "message": "", "lastTransitionTime": now});
    let gpu = json!({"name": "gpu-0", "class": "gpu", "health": {"state": "Ready", "reason": "Said"}});
    let ended = json!({"binding": "gone", "name": "trainer", "wearer": "spiffe://x/people/bo", "phase": "Revoked", "devices": ["gpu-0"]});
    let worn = json!({"binding": "gone", "state": "Stopping", "since": since, "message": "job.service hangs"});
    let hats = if is_assigned { json!([ended]) } else { json!([]) };
    let status = json!({"conditions": [ready], "devices": [gpu], "hats": hats, "worn": [worn]});
    write_without_policies(plane, &node, status).await;

    let requirements = json!({"devices": [{"name": "gpu", "class": "gpu"}]});
    let hat = from_value(json!({"metadata": {"name": "one-gpu"}, "spec": {"requirements": requirements}})).unwrap();
    Api::<Hat>::all(admin.clone()).create(&PostParams::default(), &hat).await.unwrap();

    let bindings = Api::<HatBinding>::namespaced(admin, "default");
    for (name, person) in [("next", "ada"), ("second", "bo")] {
        let wearer = json!({"spiffeID": format!("spiffe://x/people/{person}")});
        let spec = json!({"hat": "one-gpu", "wearer": wearer, "termSeconds": 14400});
        let binding = from_value(json!({"metadata": {"name": name}, "spec": spec})).unwrap();
        once_allowed(async || bindings.create(&PostParams::default(), &binding).await).await;
    }
}

#[tokio::test]
async fn a_request_behind_a_hat_that_does_not_stop_is_told_so_and_led_to_the_cause() {
    if !has(&PROGRAMS) {
        return;
    }
    let browser = Browser::start().await;

    // A stop that is stuck, and one that never gets that old.
    for (is_assigned, since, bars) in [(true, "2000-01-01T00:00:00Z", 0), (false, "2999-01-01T00:00:00Z", 2)] {
        let plane = private_plane().await;
        request_behind_a_stop(&plane, is_assigned, since).await;
        let kubeconfig = plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap();
        let start = "only after gpu-1 has stopped an earlier hat, or another machine is free";

        let (_web, url) = serve(command(&kubeconfig, "web")).await;
        browser.open(&url).await;
        browser.shows("main", start).await;
        assert_eq!(browser.evaluate("document.querySelectorAll('.schedule svg .estimated').length").await, bars);
        browser.shows(".schedule", if is_assigned { "Being stopped" } else { "still stopping a hat" }).await;
        browser.fits_each_window(&format!("stopping-{is_assigned}")).await;

        browser.open(&format!("{url}rack")).await;
        assert!(!browser.shows("#machines", "job.service hangs").await.contains("doctor"));

        // Requests of the same second have no fixed order.
        let mut answers = Vec::new();
        for name in ["next", "second"] {
            let answer = run(&kubeconfig, &format!("why {name} -o json")).await.stdout;
            answers.push(serde_json::from_str::<Value>(&answer).unwrap());
        }
        let why = answers.iter().find(|why| why["start"]["text"] == start).unwrap();
        let changes = [
            "no operator is running. No request starts without it: run `hatrack doctor` to see why",
            "if gpu-1 takes long to stop a hat, `hatrack nodes gpu-1 -o wide` shows what it waits for",
            "waiting helps once gpu-1 has stopped an earlier hat",
        ];
        assert_eq!(why["changes"], json!(changes));
        assert!(answers.iter().all(|why| why["changes"][1] == changes[1]), "{answers:?}");

        let listed = run(&kubeconfig, "bindings").await;
        assert!(listed.stdout.contains("after a stop") && listed.stderr.contains(changes[0]), "{}", listed.stderr);

        let node = run(&kubeconfig, "nodes gpu-1 -o wide").await;
        assert!(node.stdout.contains("job.service hangs"), "{}", node.stdout);
        assert!(node.stderr.contains("`Ready` may be out of date, because no operator is running"), "{}", node.stderr);
        assert!(!run(&kubeconfig, "nodes -o json").await.stderr.contains("operator"));
    }
}

#[tokio::test]
async fn an_array_is_one_row_that_opens_and_stays_open() {
    if !has(&PROGRAMS) {
        return;
    }
    let plane = private_plane().await;
    let runs = Api::namespaced(plane.admin().await.unwrap(), NAMESPACE);
    let member = |index: u32, state: &str| {
        let member = json!({"name": "sweep", "id": "a1", "index": index, "count": 30});
        json!({"name": format!("sweep-{index}"), "member": member, "state": state})
    };
    for index in 0..30 {
        put_run(&runs, index, member(index, "Queued")).await;
    }

    let (_web, url) = serve(command(&plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap(), "web")).await;
    let browser = Browser::start().await;
    browser.open(&format!("{url}runs")).await;
    browser.shows("#runs > details > summary", "30 Queued").await;
    assert!(!browser.text("#runs").await.contains("sweep-3"));
    browser.tab_to("summary").await;
    browser.press(&ENTER.to_string()).await;

    put_run(&runs, 27, member(27, "TimedOut")).await;
    let failed = json!({"state": "Failed", "exitCode": 3, "cause": "it ran out of memory", "node": "gpu-1",
        "submittedAt": "2026-01-31T13:00:00Z", "startedAt": "2026-01-31T13:00:00Z", "seconds": 4000});
    let failed = put_run(&runs, 99, failed).await;
    assert!(browser.shows("#runs > .run", "Failed with 3").await.contains("it ran out of memory"));
    assert!(browser.shows("#runs", "29 Queued, 1 TimedOut").await.contains("sweep-3"));
    assert!(browser.text(".members a").await.starts_with("sweep-27\nsweep-0\n"));
    assert_eq!(browser.evaluate("document.activeElement.tagName").await, "SUMMARY");
    browser.fits_each_window("runs").await;

    browser.tab_to(".members > p > a").await;
    browser.press(&ENTER.to_string()).await;
    browser.shows("#runs > .run", "sweep-29").await;

    browser.open(&format!("{url}run?id={:032x}", 99)).await;
    browser.shows("#notes", "knows no SPIFFE id of yours").await;
    runs.delete(&failed.name_any(), &DeleteParams::default()).await.unwrap();
    browser.shows("main", "No such run is known").await;
}

/// Puts markup into each field of a node, a request and a record that the API server does not limit to a name.
async fn plant_markup(plane: &ControlPlane) {
    let admin = plane.admin().await.unwrap();
    let operator = plane.operator().await.unwrap();
    let now = "2026-01-31T12:00:00Z";
    let marked = |field: &str| format!("{field}{MARKUP}");
    let condition = |kind: &str, field: &str| json!([{"type": kind, "status": "False", "reason": "Said", "message": marked(field), "lastTransitionTime": now}]);

    let node = from_value(json!({"metadata": {"name": "marked"}, "spec": {"class": "phone-orchestrator"}})).unwrap();
    let attributes = [("model", "model"), ("vendor", "vendor"), (USB_PATH, "usb/port")];
    let attributes: serde_json::Map<_, _> =
        attributes.into_iter().map(|(name, field)| (name.to_owned(), json!({"string": marked(field)}))).collect();
    let phone = json!({"name": "phone-a", "class": "phone", "attributes": attributes,
        "health": {"state": "Degraded", "reason": "Said", "message": marked("remedy")}});
    let hat = json!({"binding": "b", "name": "tester", "wearer": marked("holder"), "phase": "Active", "devices": ["phone-a", marked("phone-device")]});
    let status = json!({"devices": [phone], "hats": [hat], "conditions": condition("Ready", "trouble")});
    write_without_policies(plane, &node, status).await;

    let bindings = Api::<HatBinding>::namespaced(admin.clone(), "default");
    let wearer = json!({"spiffeID": "spiffe://x/people/ada"});
    let binding =
        from_value(json!({"metadata": {"name": "asks"}, "spec": {"hat": "observer", "wearer": wearer}})).unwrap();
    once_allowed(async || bindings.create(&PostParams::default(), &binding).await).await;
    let status = Patch::Merge(json!({"status": {"phase": "Pending", "conditions": condition("Admitted", "held")}}));
    once_allowed(async || bindings.patch_status("asks", &PatchParams::default(), &status).await).await;

    let outcome = json!({"phase": "Active", "nodeName": "marked", "devices": [marked("phone-past")]});
    let spec = json!({"hat": "tester", "wearer": wearer, "event": "SwapOn", "occurredAt": "2026-01-31T12:00:00Z", "outcome": outcome,
        "bindingRef": {"name": "asks", "namespace": "default", "uid": bindings.get("asks").await.unwrap().uid()}});
    let record: HatSwap = from_value(json!({"metadata": {"name": "a"}, "spec": spec})).unwrap();
    Api::namespaced(operator, SYSTEM_NAMESPACE).create(&PostParams::default(), &record).await.unwrap();

    let fields = ["name", "namespace", "hat", "wearer", "node", "cause", "logGap"];
    let mut run: Value = fields.into_iter().map(|field| (field, marked(field))).collect();
    run["binding"] = json!({"name": marked("binding"), "uid": "u"});
    let runs = Api::namespaced(admin, NAMESPACE);
    put_run(&runs, 1, run).await;
    put_run(&runs, 2, json!({"member": {"name": marked("array"), "id": marked("id"), "index": 0, "count": 1}})).await;
}

#[tokio::test]
async fn markup_in_any_field_stays_text() {
    if !has(&PROGRAMS) {
        return;
    }
    let plane = private_plane().await;
    plant_markup(&plane).await;
    let (_web, url) = serve(command(&plane.kubeconfig_for(&plane.admin_identity().unwrap()).unwrap(), "web")).await;
    let browser = Browser::start().await;

    for (page, fields) in [
        ("rack".to_owned(), &["model", "vendor", "port", "remedy", "holder", "device", "trouble"][..]),
        ("timeline".to_owned(), &["holder", "device", "phone-past", "held"]),
        ("runs".to_owned(), &["name", "hat", "wearer", "node", "cause", "array"]),
        (format!("run?id={:032x}", 1), &["name", "hat", "wearer", "node", "cause", "logGap"]),
    ] {
        browser.open(&format!("{url}{page}")).await;
        browser.evaluate("document.querySelectorAll('details').forEach(it => it.open = true)").await;
        browser.until("main", |text| fields.iter().all(|field| text.contains(&format!("{field}{MARKUP}")))).await;

        assert_eq!(browser.evaluate("document.querySelectorAll('img, b, [onerror]').length").await, 0, "{page}");
        browser.fits_each_window(&format!("markup-{}", page.split('?').next().unwrap())).await;
    }

    browser.open(&format!("{url}rack?find={MARKUP}")).await;
    assert_eq!(browser.evaluate("document.querySelector('input[type=search]').value").await, MARKUP);
    assert_eq!(browser.errors().await, [""; 0]);

    // The policy would also stop markup that had got through.
    let planted = "Object.assign(document.createElement('script'), {text: 'document.title = \"run\"'})";
    assert_ne!(browser.evaluate(&format!("(document.body.append({planted}), document.title)")).await, "run");
}
