//! `hatrack person` in a folder-based cluster, and the options that it refuses.

use serde_json::json;

use crate::assert_golden;
use crate::golden::society::{self, hat, policy};
use crate::golden::transcript::Session;

fn lab() -> Session {
    let mut session = Session::new();
    society::write(&session.folder().join("lab"), &[policy(), hat("plain", json!({}))]);
    session.set("HATRACK_CLUSTER", "lab");
    session
}

#[test]
fn person_of_a_folder_has_an_identity_until_it_is_removed_with_its_hats() {
    let mut session = lab();
    session.run("person add cy --wear plain --cosign later -o yaml").run("person list -o name");
    session.run("person add cy --wear plain -n farm").run("person add cy").run("person add cy --no-authority");
    session.note("a repetition gives no authority back").run("person add cy").run("person list");
    session.run("person add cy --admin");
    session.run("person add cy --authority").run("person add dan@example.org").run("person list -o json");
    for user in ["ada", "cy"] {
        let worn = session.command(&format!("wear plain --name of-{user}")).env("USER", user).output().unwrap();
        assert!(worn.status.success(), "{worn:?}");
    }
    session.run("person remove cy").run("bindings -o name").run("person list -o wide").run("person remove cy");
    assert_golden!("person-folder", session);
}

#[test]
fn entry_without_the_flag_gets_authority_only_on_request_and_with_its_own_id() {
    let session = lab();
    let mut policy = policy();
    let entry = |user: &str, id: &str| json!({"user": user, "spiffeID": format!("spiffe://cluster.local/people/{id}")});
    policy["spec"]["identities"] = json!([entry("old", "old"), entry("ada", "ada"), entry("eve", "ada")]);
    society::write(&session.folder().join("lab"), &[policy]);
    let run = |line: &str| session.command(line).output().unwrap();
    let with_authority = || {
        let listed: serde_json::Value = serde_json::from_slice(&run("person list -o json").stdout).unwrap();
        let people = listed["people"].as_array().unwrap().iter().filter(|person| person["grantAuthority"] == true);
        people.map(|person| person["user"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert!(run("person add old").status.success());
    let refused = run("person add eve --authority");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("belongs to the user `ada`"), "{refused:?}");
    assert!(with_authority().is_empty());
    assert!(run("person add old --authority").status.success());
    assert!(run("person add eve --authority --same-person").status.success());
    assert_eq!(with_authority(), ["eve", "old"]);
}

#[test]
fn names_and_ids_of_others_are_refused() {
    let mut session = lab();
    for name in ["system:admin", "System:admin", "society:operator", "kube-apiserver", "a/b", "a,O=system:masters"] {
        session.run(&format!("person add {name}"));
    }
    for options in [
        "cy --spiffe-id spiffe://cluster.local/people/ada",
        "cy --spiffe-id spiffe://cluster.local/ns/farm/sa/ci",
        "cy --spiffe-id cy",
        "ada --spiffe-id spiffe://cluster.local/people/eve",
        "cy --wear plan",
        "cy --write-kubeconfig file",
        "cy --write-kubeconfig file -o yaml",
        "cy --write-kubeconfig file --ttl 366d",
        "cy --write-kubeconfig file --ttl 9m",
        "cy --ttl 1h",
    ] {
        session.run(&format!("person add {options}"));
    }
    session.run("person list -o name");
    assert_golden!("person-refused", session);
}
