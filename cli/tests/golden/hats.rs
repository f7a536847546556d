//! `hatrack hats`, `bindings`, `why`, `plan` and `graph` on folders.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::json;

use crate::assert_golden;
use crate::golden::society;
use crate::golden::transcript::Session;

fn small() -> Session {
    let session = Session::new();
    society::small(&session.folder().join("lab"));
    session
}

#[test]
fn hats_are_listed_and_described() {
    let mut session = small();
    session
        .set("COLUMNS", "100")
        .run("hats --cluster lab")
        .run("hats --cluster lab repair")
        .run("hats --cluster lab boss");
    session
        .run("hats --cluster lab -o wide")
        .run("hats --cluster lab -o name")
        .run("hats --cluster lab repair nothing -o name");
    session.set("COLUMNS", "60").run("hats --cluster lab").run("hats --cluster lab trainer --color always");
    assert_golden!("hats-4", session);
}

#[test]
fn hats_are_shown_as_last_known() {
    let mut session = small();
    session.set("COLUMNS", "100").run("hats --cluster lab --last-known").run("hats --cluster lab --last-known boss");
    session.run("bindings --cluster lab --last-known").run("hats --cluster lab --last-known boss nothing -o name");
    session.run("hats --cluster lab --last-known boss --at 14:03");
    assert_golden!("hats-last-known", session);
}

#[test]
fn hats_are_filtered_by_skill() {
    let mut session = small();
    for skill in ["python", "python=novice", "soldering", "soldering=novice", "pytho", "python=guru"] {
        session.run(&format!("hats --cluster lab -o name --skill {skill}"));
    }
    session.run("hats --cluster lab -o name --skill python=expert --skill soldering");
    session.run("hats --cluster lab -o name --skill python --skill welding");
    session.set("COLUMNS", "100").run("hats --cluster lab trainer").run("hats --cluster lab trainer --skill python");
    assert_golden!("hats-skill", session);
}

#[test]
fn hats_are_printed_as_json_and_yaml() {
    let mut session = small();
    session.run("hats --cluster lab boss -o json").run("hats --cluster lab boss -o yaml");
    assert_golden!("hats-structured", session);
}

#[test]
fn the_wearer_at_a_time_is_shown() {
    let mut session = small();
    let mut ask = |what: &str, minutes: i64, rest: &str| {
        session.note(what).run(&format!("hats repair --cluster lab --at {}{rest}", society::minutes_before(minutes)));
    };
    ask("worn", 28 * 60, "");
    ask("sticky", 26 * 60 + 25, "");
    ask("nobody", 24 * 60, "");
    ask("worn until now", 10 * 60, "");
    ask("worn by another wearer than the given one", 28 * 60, &format!(" --wearer {}", society::spiffe("ci")));
    ask("sticky, as JSON", 26 * 60 + 25, &format!(" --wearer {} -o json", society::spiffe("old")));
    session.run("hats nothing --cluster lab --at 2026-01-01T00:00:00Z");
    assert_golden!("hats-at", session);
}

#[test]
fn bindings_are_listed() {
    let mut session = small();
    session.set("COLUMNS", "100").run("bindings --cluster lab").run("bindings --cluster lab -o wide");
    session.run("bindings --cluster lab --hat boss -o name").run("bindings --cluster lab -n elsewhere");
    session.run("bindings --cluster lab repair-dan nothing --no-headers");
    session.set("COLUMNS", "60").run("bindings --cluster lab");
    assert_golden!("bindings-7", session);
}

#[test]
fn three_hundred_bindings_are_listed() {
    let mut session = Session::new();
    society::large(&session.folder().join("lab"));
    session.set("COLUMNS", "100").run("hats --cluster lab").run("bindings --cluster lab");
    assert_golden!("hats-many", session);
}

#[test]
fn an_empty_cluster_is_reported_with_a_hint() {
    let mut session = Session::new();
    std::fs::create_dir(session.folder().join("lab")).unwrap();
    for command in ["hats", "bindings", "plan", "graph", "schedule", "hats -o json", "why a", "wear a", "cosign a"] {
        session.run(&format!("{command} --cluster lab"));
    }
    session.run("hats --cluster nowhere").run("schedule");
    assert_golden!("hats-none", session);
}

/// For example from `kubectl get hats -o yaml`.
#[test]
fn manifests_in_the_wrong_place_are_reported() {
    let mut session = Session::new();
    let hat = serde_saphyr::to_string(&society::hat("repair", json!({}))).unwrap();
    session.file("lab/repair.yaml", &hat).run("hats --cluster lab");
    session.file("lab/more.yml", &format!("---\n{hat}---\n{hat}")).file("lab/hats/other.json", "{\"kind\": \"Hat\"}");
    session.file("lab/kustomization.yaml", "kind: Kustomization\n").run("hats --cluster lab");
    let binding = serde_saphyr::to_string(&society::binding("ask", "repair", "ci", json!({}))).unwrap();
    session.file("lab/hatbindings/ask.yaml", &binding).run("bindings --cluster lab");
    session.file("lab/hats/fix.yaml", &hat).run("hats --cluster lab");
    assert_golden!("hats-misplaced", session);
}

#[test]
fn all_namespaces_can_be_selected_as_in_kubectl() {
    let mut session = small();
    session
        .set("COLUMNS", "100")
        .run("bindings -A --cluster lab --hat boss")
        .run("hats --all-namespaces --cluster lab -o name");
    session.run("why -A repair-dan --cluster lab").run("why -A nothing --cluster lab");
    let mut other = society::binding("repair-dan", "repair", "eve", json!({}));
    other["metadata"]["namespace"] = json!("elsewhere");
    society::write(&session.folder().join("lab"), &[other]);
    session.run("why -A repair-dan --cluster lab").run("bindings -A -n farm --cluster lab");
    assert_golden!("all-namespaces", session);
}

#[test]
fn why_lists_all_obstacles_with_advice() {
    let mut session = Session::new();
    let mut policy = society::policy();
    policy["spec"]["throttles"]["maxNewHatsPerDay"] = json!(0);
    let mut gated =
        society::hat("designer", json!({"throttles": {"quorumGated": true, "conflictsWith": ["executor"]}}));
    gated["metadata"].as_object_mut().unwrap().remove("creationTimestamp");
    society::write(&session.folder().join("lab"), &[policy.clone(), society::hat("executor", json!({})), gated]);
    session.set("COLUMNS", "100");
    for hat in ["executor", "designer"] {
        session.run(&format!("wear {hat} --name {hat} --cluster lab --as-service-account farm/ci -o name"));
    }
    session.run("why designer --cluster lab").run("hats --cluster lab").run("why designer --cluster lab -o json");
    policy["spec"]["throttles"]["maxBindingsPerWearer"] = json!(0);
    society::write(&session.folder().join("lab"), &[policy]);
    session.run("wear executor --name second --cluster lab --as-service-account farm/dan -o name");
    session.run("why second --cluster lab");
    assert_golden!("why-all", session);
}

#[test]
fn a_new_request_with_co_signatures_is_refused() {
    let mut session = Session::new();
    let gated = society::hat("designer", json!({"throttles": {"quorumGated": true}}));
    society::write(&session.folder().join("lab"), &[society::policy(), gated]);
    let text = "apiVersion: society.zeta.io/v1alpha1\nkind: HatBinding\nmetadata:\n  name: ask\nspec:\n  hat: designer\n  wearer:\n    \
        spiffeID: spiffe://cluster.local/ns/farm/sa/ci\n    serviceAccountRef:\n      name: ci\n";
    let signed = format!("{text}  cosignedBy:\n  - spiffeID: spiffe://cluster.local/people/ada\n");
    session.file("lab/hatbindings/farm/ask.yaml", &signed).run("schedule --cluster lab");
    session.file("lab/hatbindings/farm/ask.yaml", text).run("schedule --cluster lab -o name");
    for _ in 0..2 {
        session.run("cosign -n farm ask --cluster lab --as-service-account farm/ann");
    }
    session.run("bindings --cluster lab");
    assert_golden!("cosigned-by", session);
}

#[test]
fn why_explains_every_phase() {
    let mut session = small();
    session.set("COLUMNS", "100");
    for binding in ["repair-dan", "boss-bob", "trainer-fay", "repair-ci", "trainer-eve", "trainer-old", "nothing"] {
        session.run(&format!("why --cluster lab -n farm {binding}"));
    }
    session.run("why --cluster lab -n farm trainer-fay -o json");
    assert_golden!("why", session);
}

/// For example a write that the API server has rejected, which is not visible in any object.
#[test]
fn a_reason_that_only_the_operator_knows_is_quoted() {
    let mut session = Session::new();
    let said = "0/3 nodes: 3 are set aside (the API server rejects writes to them)";
    let waiting = society::binding("job-dan", "job", "dan", society::held("Unschedulable", said));
    let objects = [society::policy(), society::hat("job", json!({})), waiting];
    society::write(&session.folder().join("lab"), &objects);
    session.run("why --cluster lab -n farm job-dan");
    assert_golden!("why-told", session);
}

/// A term of one second is renewed 86,400 times a day.
#[test]
fn the_forecast_of_why_is_limited() {
    let mut session = Session::new();
    let renewed = json!({"termSeconds": 1, "maxWearers": 1, "succession": {"policy": "Renew"}});
    let gated = json!({"throttles": {"quorumGated": true}});
    let objects = [society::policy(), society::hat("busy", renewed), society::hat("gated", gated)];
    society::write(&session.folder().join("lab"), &objects);
    session.run("wear busy --cluster lab --name worn --as-service-account farm/ci -o name");
    session.run("wear gated --cluster lab --name held --as-service-account farm/dan -o name");
    session.run("why held --cluster lab");
    assert_golden!("why-far", session);
}

#[test]
fn plan_writes_nothing() {
    let mut session = small();
    let list = |session: &Session| {
        let listed = Command::new("find").args(["lab", "-type", "f"]).current_dir(session.folder()).output().unwrap();
        String::from_utf8(listed.stdout).unwrap()
    };
    let before = list(&session);
    session
        .set("COLUMNS", "110")
        .run("plan --cluster lab")
        .run("plan --cluster lab --until 1h")
        .run("plan --cluster lab --next 1");
    session.run("plan --cluster lab -o json").run("plan --cluster lab -o name");
    assert_eq!(list(&session), before);
    assert_golden!("plan", session);
}

#[test]
fn the_graph_is_drawn_as_a_tree_and_as_a_picture() {
    let mut session = small();
    let circle = [("one", "two"), ("two", "one")];
    let circle = circle.map(|(name, other)| society::hat(name, json!({"supervises": [other]})));
    society::write(&session.folder().join("lab"), &circle);
    session.run("graph --cluster lab --tree").run("graph --cluster lab --tree --last-known");
    session.set("PATH", "/nowhere").run("graph --cluster lab --svg");
    assert_golden!("graph-tree", session);
    if !hatrack_fixtures::has(&["dot"]) {
        return;
    }
    let drawn = small().command("graph --cluster lab --svg").output().unwrap();
    let svg = String::from_utf8(drawn.stdout).unwrap();
    assert!(drawn.status.success() && svg.contains("<svg") && svg.contains("phones&#45;1"), "{svg}");
}

/// Compares the labels alone: the layout depends on the version of Graphviz.
#[test]
fn the_manual_shows_the_graph() {
    if !hatrack_fixtures::has(&["dot"]) {
        return;
    }
    let picture = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/graph.svg");
    let drawn = String::from_utf8(small().command("graph --cluster lab --svg").output().unwrap().stdout).unwrap();
    if std::env::var_os("HATRACK_RECORD").is_some() && !drawn.is_empty() {
        std::fs::write(picture, &drawn).unwrap();
    }
    let labels = |svg: &str| {
        let labels = svg.lines().filter_map(|line| line.strip_suffix("</text>")?.rsplit('>').next());
        labels.map(str::to_owned).collect::<std::collections::BTreeSet<_>>()
    };
    assert!(labels(&drawn).contains("supervises"), "{drawn}");
    assert_eq!(labels(&std::fs::read_to_string(picture).unwrap()), labels(&drawn), "`make pictures` draws it again");
}

#[test]
fn the_graph_is_valid_dot() {
    if !hatrack_fixtures::has(&["dot"]) {
        return;
    }
    let mut session = small();
    session.run("graph --cluster lab");
    let text = session.command("graph --cluster lab").output().unwrap().stdout;
    let mut dot = Command::new("dot").arg("-Tsvg").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    dot.stdin.take().unwrap().write_all(&text).unwrap();
    let drawn = dot.wait_with_output().unwrap();
    let svg = String::from_utf8(drawn.stdout).unwrap();
    assert!(drawn.status.success() && svg.contains("phones&#45;1") && svg.contains("farm/sa/ci"), "{svg}");
    assert_golden!("graph", session);
}
