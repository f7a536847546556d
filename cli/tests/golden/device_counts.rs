//! `wear --devices`, and what needs a real cluster, in a folder-based one.

use serde_json::json;

use crate::assert_golden;
use crate::golden::samples;
use crate::golden::society::{self, hat, policy};
use crate::golden::transcript::Session;

#[test]
fn fewer_devices_than_the_hat_grants_are_requested() {
    let mut session = Session::new();
    let devices = json!([{"name": "gpu", "class": "gpu", "count": 4}]);
    let hats = [hat("trainer", json!({"requirements": {"devices": devices}})), hat("plain", json!({}))];
    society::write(&session.folder().join("lab"), &[&[policy()], &hats[..]].concat());
    session.set("USER", "ada").machine("server-8gpu");
    assert!(session.command("register --cluster lab --name a --root machine").output().unwrap().status.success());
    session.run("wear trainer --cluster lab --devices gpu=2 --name two");
    session.note("the same request").run("wear trainer --cluster lab --devices gpu=2");
    session.note("another count is another request").run("wear trainer --cluster lab --devices gpu=1 --name one");
    for wrong in ["gpu=5", "gpus=1", "gpu=1,gpu=2", "gpu=0", "2"] {
        session.run(&format!("wear trainer --cluster lab --devices {wrong}"));
    }
    session.run("wear plain --cluster lab --devices gpu=1");
    session.run("wear plain --cluster lab --grace 10m -- true").run("wear plain --cluster lab --grace 10m");
    session.run("adb trainer --cluster lab");
    assert_golden!("wear-devices", session);
}

#[test]
fn why_names_the_number_of_devices_that_a_machine_can_give() {
    let mut session = Session::new();
    let needs = |class: &str| json!({"requirements": {"devices": [{"name": "all", "class": class, "count": 30}]}});
    let lab = session.folder().join("lab");
    samples::write(&samples::three(), &lab);
    society::write(&lab, &[policy(), hat("trainer", needs("gpu")), hat("tester", needs("phone"))]);

    session.machine("server-8gpu");
    assert!(session.command("register --cluster lab --name a --root machine").output().unwrap().status.success());

    for (user, hat) in [("ada", "trainer"), ("bob", "tester")] {
        session.set("USER", user).run(&format!("wear {hat} --cluster lab --name {user}"));
        session.run(&format!("why {user} --cluster lab"));
    }
    assert_golden!("why-too-few", session);
}
