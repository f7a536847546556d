//! `check`, and the warning about the release of NixOS. A stand-in for Nix runs the script `hosts/NAME` for each host.

use hatrack_fake_fleet::Deployer;
use serde_json::json;

const NIX: &str = r#"
case ${!#} in
*#nixosConfigurations) ls hosts | sed 's/.*/"&"/' | paste --serial --delimiters , | sed 's/.*/[&]/' ;;
*) last=${!#}; name=${last#*\"}; name=${name%\"}; . "hosts/$name" ;;
esac"#;

/// Its release has not lost its support on any day on which this test runs.
const GOOD: &str = r#"echo '"99.11"'"#;
const BROKEN: &str = r"printf 'error:\n  while evaluating %s\n\n  error: undefined variable\n' $name >&2; exit 1";

fn flake(hosts: &[(&str, &str)]) -> Deployer {
    let deployer = crate::deployer();
    deployer.stand_in("nix", NIX);
    std::fs::create_dir(deployer.at("hosts")).unwrap();
    for (name, script) in hosts {
        deployer.write(&format!("hosts/{name}"), script);
    }
    deployer
}

#[tokio::test]
async fn each_host_that_fails_is_named_and_the_others_are_checked() {
    let warns = format!("echo 'evaluation warning: renamed' >&2; {GOOD}");
    let deployer = flake(&[
        ("a", BROKEN),
        ("b", GOOD),
        ("c", BROKEN),
        ("d", "kill -KILL $$"),
        ("e", &warns),
        ("f", &warns),
        ("g", GOOD),
    ]);
    let said = deployer.fleet("check").ends(1, "").await;
    let expected = [
        "Evaluating 7 hosts",
        "a: failed",
        "  error:",
        "    while evaluating a",
        "",
        "    error: undefined variable",
        "b: ok",
        "c: failed, with the same error as a",
        "d: failed",
        "  error: nix ended with signal: 9 (SIGKILL): if memory ran out, pass --evaluations 1",
        "e: ok",
        "  evaluation warning: renamed",
        "f: ok, with the same warnings as e",
        "g: ok",
        "3 of 7 hosts failed: a, c, d",
    ];
    assert_eq!(said.lines().collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn names_select_hosts_and_an_unknown_one_is_refused() {
    let deployer = flake(&[("a", BROKEN), ("b", GOOD)]);
    assert_eq!(deployer.fleet("check b b").ends(0, "").await, "Evaluating 1 host\nb: ok\n");
    deployer.fleet("check b c").ends(2, "the flake has no host c\nhint: its hosts are a, b;").await;
    deployer.fleet("check --evaluations 0").ends(2, "invalid value '0'").await;
}

#[tokio::test]
async fn flake_without_hosts_points_to_add_and_an_unreadable_one_is_an_error() {
    let deployer = flake(&[]);
    deployer.fleet("check").ends(0, "The flake has no hosts yet: `nix run .#add").await;
    deployer.fleet("check a").ends(2, "the flake has no host a\nhint: `nix run .#add").await;
    deployer.stand_in("nix", "exit 1");
    deployer.fleet("check").ends(2, "cannot read the hosts of the flake").await;
}

#[tokio::test]
async fn two_hosts_are_evaluated_at_a_time() {
    // a and b wait for each other, and no host ends before it has counted those that run.
    let counts = format!("touch running.$name; ls running.* | wc --lines >>counts; rm running.$name; {GOOD}");
    let waits =
        |other: &str| format!("touch running.$name met.$name; until [ -e met.{other} ]; do sleep 0.05; done; {counts}");
    let deployer = flake(&[("a", &waits("b")), ("b", &waits("a")), ("c", &counts), ("d", &counts), ("e", &counts)]);
    deployer.fleet("check").ends(0, "e: ok").await;
    let counts = deployer.read("counts");
    assert!(counts.lines().all(|count| matches!(count, "1" | "2")), "{counts}");
}

#[tokio::test]
async fn check_and_update_warn_once_of_a_release_without_support() {
    const WARNING: &str = "warning: NixOS 23.11 has had no security fixes since 2024-06-30: see docs/day-2.md";
    let old = r#"echo '"23.11"'"#;
    let checked = flake(&[("a", old), ("b", old)]).fleet("check").ends(0, WARNING).await;
    assert_eq!(checked.matches("warning").count(), 1);

    let deployer = crate::deployer();
    deployer.declare("a", &json!({"release": "23.11"}));
    deployer.declare("b", &json!({"release": "23.11"}));
    // There is no cluster.
    let updated = deployer.fleet("update --dry-run").ends(2, WARNING).await;
    assert_eq!(updated.matches("warning").count(), 1);
}
