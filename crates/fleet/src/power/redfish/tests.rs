//! Requests against the mock of each vendor, and against its faults.

use std::cell::RefCell;
use std::time::Duration;

use hatrack_service::error::{hint_of, reason};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::mock::{Mock, PASSWORD, RESET, SESSIONS, SYSTEM, SYSTEMS, Trouble, UUID, Vendor};
use super::{Job, Service};
use crate::power::interrupt::Interrupt;
use crate::power::{Request, TIMEOUT};

const VENDORS: [Vendor; 8] = [
    Vendor::Standard,
    Vendor::Ami,
    Vendor::Nokia,
    Vendor::Idrac9,
    Vendor::Idrac10,
    Vendor::Ilo,
    Vendor::OpenBmc,
    Vendor::Supermicro,
];

const NO_SIGN: &str = "on; its BMC has accepted the restart, but shows no sign of it";

fn bmc(power: &'static str, change: impl FnOnce(&mut Mock)) -> RefCell<Mock> {
    let mut mock = Mock::new(Vendor::Standard, power);
    change(&mut mock);
    RefCell::new(mock)
}

async fn ask_as(password: &str, bmc: &RefCell<Mock>, request: Request) -> String {
    let job = Job { name: "gpu-1", hardware_id: Some(UUID), request, limit: TIMEOUT };
    let done = job.run(&Service::new(bmc, "admin", password.to_owned()), &Interrupt::never()).await;
    done.unwrap_or_else(|error| format!("error: {}; {}", reason(&error), hint_of(&error).unwrap_or("no hint")))
}

/// Each request must close its session, whatever its result.
async fn ask(bmc: &RefCell<Mock>, request: Request) -> String {
    let said = ask_as(PASSWORD, bmc, request).await;
    assert!(bmc.borrow().sessions.is_empty(), "a session is left after: {said}");
    said
}

fn sent(bmc: &RefCell<Mock>, link: &str) -> usize {
    bmc.borrow().log.iter().filter(|line| **line == format!("POST {link}")).count()
}

#[track_caller]
fn has(said: &str, words: &str) {
    assert!(said.contains(words), "`{words}` is not in: {said}");
}

#[tokio::test(start_paused = true)]
async fn each_vendor_is_switched_off_booted_from_the_network_and_restarted() {
    for vendor in VENDORS {
        let bmc = RefCell::new(Mock::new(vendor, "On"));
        assert_eq!(ask(&bmc, Request::Off).await, "switched off", "{vendor:?}");
        assert_eq!(bmc.borrow().power, "Off", "{vendor:?}");
        assert_eq!(ask(&bmc, Request::Netboot).await, "switched on", "{vendor:?}");
        assert_eq!(bmc.borrow().power, "On", "{vendor:?}");
        assert!(bmc.borrow().boots_from_network(), "{vendor:?}: {}", bmc.borrow().boot);
        let (said, kind) = if vendor == Vendor::Ilo { (NO_SIGN, "ForceRestart") } else { ("restarted", "PowerCycle") };
        assert_eq!(ask(&bmc, Request::Cycle).await, said, "{vendor:?}");
        assert_eq!(bmc.borrow().power, "On", "{vendor:?}");
        assert_eq!(bmc.borrow().resets, ["ForceOff", "On", kind], "{vendor:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_vendor_that_is_busy_after_a_power_off_is_switched_on() {
    for vendor in VENDORS {
        let bmc = RefCell::new(Mock::new(vendor, "On"));
        ask(&bmc, Request::Off).await;
        assert_eq!(ask(&bmc, Request::On).await, "switched on", "{vendor:?}");
        assert_eq!(bmc.borrow().resets, ["ForceOff", "On"], "{vendor:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn legacy_mode_becomes_uefi_where_it_can_be_written() {
    for vendor in VENDORS {
        let bmc = RefCell::new(Mock::new(vendor, "Off"));
        bmc.borrow_mut().boot["BootSourceOverrideMode"] = json!("Legacy");
        assert_eq!(ask(&bmc, Request::Netboot).await, "switched on", "{vendor:?}");
        assert_eq!(bmc.borrow().boot["BootSourceOverrideTarget"], "Pxe", "{vendor:?}");
        assert_eq!(bmc.borrow().boots_from_network(), vendor != Vendor::Ilo, "{vendor:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn refused_etag_is_made_strong_then_left_out_then_any() {
    type Accepts = fn(Option<&str>) -> bool;
    let cases: [(_, Accepts); 4] = [
        ("W/\"7\"", |etag| etag == Some("\"7\"")),
        ("W/\"7\"", |etag| etag.is_none()),
        ("", |etag| etag.is_none()),
        ("", |etag| etag == Some("*")),
    ];
    for (etag, accepts) in cases {
        let bmc = bmc("Off", |mock| (mock.etag, mock.accepts_etag) = (etag, accepts));
        assert_eq!(ask(&bmc, Request::Netboot).await, "switched on");
        assert!(bmc.borrow().boots_from_network());
    }
}

#[tokio::test(start_paused = true)]
async fn machine_without_the_override_is_switched_on_with_a_warning() {
    let refuses = bmc("Off", |mock| mock.accepts_etag = |_| false);
    let ignores = bmc("Off", |mock| mock.trouble("PATCH", SYSTEM, Trouble::Refused(200, "IDRAC.1.6.SYS444")));
    for (bmc, why) in [(refuses, "412 Precondition Failed: Base.1.0.PreconditionFailed"), (ignores, "does not show it")]
    {
        let said = ask(&bmc, Request::Netboot).await;
        has(&said, "switched on, but its next boot is not set to the network");
        has(&said, why);
        assert_eq!(bmc.borrow().power, "On");
    }
}

#[tokio::test(start_paused = true)]
async fn netboot_restarts_no_machine_and_names_the_command() {
    let bmc =
        bmc("On", |mock| mock.trouble("PATCH", SYSTEM, Trouble::Refused(400, "iLO.2.UnableToModifyDuringSystemPOST")));
    has(&ask(&bmc, Request::Netboot).await, "on already; `nix run .#power -- cycle --force gpu-1`");
    assert!(bmc.borrow().boots_from_network());
    assert_eq!(sent(&bmc, RESET), 0);
}

#[tokio::test(start_paused = true)]
async fn transitions_are_shown_and_waited_out() {
    assert_eq!(ask(&bmc("PoweringOff", |_| {}), Request::Status).await, "powering off");
    for request in [Request::On, Request::Netboot] {
        let stopping = bmc("PoweringOff", |mock| mock.change_in(30, "Off"));
        assert_eq!(ask(&stopping, request).await, "switched on");
        assert_eq!(stopping.borrow().power, "On");
    }
    let starting = bmc("PoweringOn", |mock| mock.change_in(30, "On"));
    assert_eq!(ask(&starting, Request::On).await, "on");
    assert_eq!((starting.borrow().power, sent(&starting, RESET)), ("On", 0));
}

#[tokio::test(start_paused = true)]
async fn shutdown_that_hangs_is_cut_only_by_off_and_cycle() {
    let bmc = bmc("PoweringOff", |_| {});
    has(&ask(&bmc, Request::On).await, "error: it is still powering off after 60 seconds");
    assert_eq!(sent(&bmc, RESET), 0);
    assert_eq!(ask(&bmc, Request::Cycle).await, "restarted");
    assert_eq!(bmc.borrow().resets, ["ForceOff", "On"]);
}

#[tokio::test(start_paused = true)]
async fn accepted_request_that_does_nothing_is_a_failure() {
    let accepts = |mock: &mut Mock| mock.trouble("POST", RESET, Trouble::Answered(202, "/task", Value::Null));
    let (idle, start) = (bmc("On", accepts), Instant::now());
    has(&ask(&idle, Request::Off).await, "error: it is still on after 60 seconds");
    assert_eq!((start.elapsed(), sent(&idle, RESET)), (TIMEOUT, 1));

    let failed = bmc("On", accepts);
    let task = json!({"TaskState": "Exception", "Messages": [{"Message": "No power", "MessageId": "A.1.B"}]});
    failed.borrow_mut().trouble("GET", "/task", Trouble::Answered(200, "", task));
    has(&ask(&failed, Request::Cycle).await, "the task of its BMC has failed: No power (A.1.B)");
}

#[tokio::test(start_paused = true)]
async fn restart_is_reported_only_after_a_sign_of_it() {
    let warm = |mock: &mut Mock| mock.kinds = vec!["ForceRestart"];
    assert_eq!(ask(&bmc("On", warm), Request::Cycle).await, NO_SIGN);
    let tells = bmc("On", warm);
    tells.borrow_mut().tells_last_reset = true;
    assert_eq!(ask(&tells, Request::Cycle).await, "restarted");

    let stays_off = bmc("On", |mock| {
        mock.trouble("POST", RESET, Trouble::Answered(204, "", Value::Null));
        mock.change_in(2, "Off");
    });
    has(&ask(&stays_off, Request::Cycle).await, "error: it is still off after 60 seconds");
}

#[tokio::test(start_paused = true)]
async fn restart_with_an_unclear_answer_is_never_repeated() {
    for (kind, words) in
        [("PowerCycle", "restarted"), ("ForceRestart", "error: it is on, and may or may not have restarted")]
    {
        for trouble in [Trouble::AnswerLost, Trouble::DoneBut(500), Trouble::DoneBut(503), Trouble::DoneBut(303)] {
            let bmc = bmc("On", |mock| mock.trouble("POST", RESET, trouble));
            bmc.borrow_mut().kinds = vec![kind];
            let said = ask(&bmc, Request::Cycle).await;
            assert!(said.starts_with(words), "{said}");
            assert_eq!(sent(&bmc, RESET), 1);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn busy_bmc_is_asked_again_until_the_limit() {
    let once = bmc("Off", |mock| {
        for (method, link) in [("GET", "/redfish/v1/"), ("GET", SYSTEMS), ("POST", RESET), ("DELETE", SESSIONS)] {
            mock.trouble(method, link, Trouble::Refused(503, "Base.1.0.ServiceTemporarilyUnavailable"));
        }
    });
    assert_eq!(ask(&once, Request::On).await, "switched on");

    let always = bmc("Off", |mock| {
        (0..100)
            .for_each(|_| mock.trouble("POST", RESET, Trouble::Refused(400, "iLO.2.InvalidOperationForSystemState")));
    });
    let said = ask(&always, Request::On).await;
    has(&said, "error: it is still off: its BMC answers 400 Bad Request: iLO.2.InvalidOperationForSystemState");
    assert_eq!(sent(&always, RESET), 61);
}

#[tokio::test(start_paused = true)]
async fn refused_reset_is_not_repeated_and_counts_if_the_state_is_reached() {
    let refuses =
        |mock: &mut Mock| mock.trouble("POST", RESET, Trouble::Refused(403, "Base.1.0.InsufficientPrivilege"));
    let denied = bmc("On", refuses);
    has(&ask(&denied, Request::Off).await, "error: it is still on: its BMC answers 403");
    assert_eq!(sent(&denied, RESET), 1);
    let overtaken = bmc("On", refuses);
    overtaken.borrow_mut().change_in(1, "Off");
    assert_eq!(ask(&overtaken, Request::Off).await, "switched off");
}

#[tokio::test(start_paused = true)]
async fn wrong_password_is_tried_once() {
    for vendor in VENDORS {
        for has_sessions in [true, false] {
            let bmc = bmc("Off", |mock| (mock.vendor, mock.has_sessions) = (vendor, has_sessions));
            has(&ask_as("wrong", &bmc, Request::Netboot).await, "error: its BMC refuses the login");
            assert_eq!(bmc.borrow().wrong_logins, 1, "{vendor:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_in_the_middle_ends_all_requests() {
    let bmc = bmc("Off", |mock| mock.trouble("PATCH", SYSTEM, Trouble::Refused(401, "Base.1.0.NoValidSession")));
    bmc.borrow_mut().has_sessions = false;
    has(&ask(&bmc, Request::Netboot).await, "error: its BMC refuses the login");
    assert_eq!(bmc.borrow().log.last().unwrap(), &format!("PATCH {SYSTEM}"));
}

#[tokio::test(start_paused = true)]
async fn bmc_without_a_free_session_gets_basic_authentication() {
    let bmc = bmc("Off", |mock| mock.trouble("POST", SESSIONS, Trouble::Refused(503, "Base.1.0.SessionLimitExceeded")));
    assert_eq!(ask(&bmc, Request::On).await, "switched on");
    assert_eq!(sent(&bmc, SESSIONS), 1);
}

#[tokio::test(start_paused = true)]
async fn ended_session_is_opened_again_once() {
    for (times, words) in [(1, "switched on"), (2, "its BMC refuses the login")] {
        let bmc = bmc("Off", |_| {});
        let forget = async {
            for _ in 0..times {
                sleep(Duration::from_millis(1200)).await;
                bmc.borrow_mut().sessions.clear();
            }
        };
        has(&tokio::join!(ask(&bmc, Request::On), forget).0, words);
        assert_eq!((sent(&bmc, SESSIONS), sent(&bmc, RESET)), (2, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn session_that_cannot_be_closed_is_reported() {
    let bmc =
        bmc("On", |mock| mock.trouble("DELETE", SESSIONS, Trouble::Refused(403, "Base.1.0.InsufficientPrivilege")));
    has(&ask_as(PASSWORD, &bmc, Request::Status).await, "on; its session stays open until the BMC ends it");
}

#[tokio::test(start_paused = true)]
async fn system_is_found_on_a_later_page_within_the_limit() {
    let other = json!("4c4c4544-0042-3510-8051-000000000002");
    assert_eq!(ask(&bmc("On", |mock| mock.others = vec![other.clone(); 63]), Request::Status).await, "on");
    has(&ask(&bmc("On", |mock| mock.others = vec![other.clone(); 64]), Request::Status).await, "more than 64 systems");
    let circle = bmc("On", |mock| {
        let page = json!({"Members": [], "Members@odata.nextLink": SYSTEMS});
        (0..100).for_each(|_| mock.trouble("GET", SYSTEMS, Trouble::Answered(200, "", page.clone())));
    });
    has(&ask(&circle, Request::Status).await, "or pages of them");
}

#[tokio::test(start_paused = true)]
async fn system_without_a_uuid_must_be_the_only_one() {
    for uuid in [None, Some(""), Some("00000000-0000-0000-0000-000000000000")] {
        assert_eq!(ask(&bmc("On", |mock| mock.uuid = uuid), Request::Status).await, "on");
    }
    let two = bmc("On", |mock| (mock.uuid, mock.others) = (None, vec![Value::Null]));
    has(&ask(&two, Request::Off).await, "0 systems of its BMC fit the host");
    let another = bmc("On", |mock| mock.uuid = Some("4c4c4544-0042-3510-8051-000000000002"));
    has(&ask(&another, Request::Off).await, "this BMC has 4c4c4544-0042-3510-8051-000000000002");
    let twins = bmc("On", |mock| mock.others = vec![json!(UUID)]);
    has(&ask(&twins, Request::Off).await, "2 systems of its BMC fit the host; they have the same UUID");
}

#[tokio::test(start_paused = true)]
async fn redirects_are_followed_within_the_limit() {
    for (times, words) in [(4, "switched off"), (5, "redirects more than 4 times")] {
        let bmc = bmc("On", |mock| {
            (0..times).for_each(|_| mock.trouble("POST", RESET, Trouble::Answered(308, RESET, Value::Null)));
        });
        has(&ask(&bmc, Request::Off).await, words);
    }
}
