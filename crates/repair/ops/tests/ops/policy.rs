//! The keeper's policy.

use futures::FutureExt;
use hatrack_ops::config::Config;
use hatrack_ops::policy::{Judgement, Policy};

use crate::machine::{ADA, CONFIG};

const POLICY: &str = "version = 1
workspace = 'home'
require-manual = [{ scopes = ['restart:adb'], machines = ['control-1'] }]
auto-sign = [
  { name = 'away', scopes = ['restart:*'], machines = ['control-*'], from = ['persona:*'], while = 'api-away' },
  { name = 'vera', scopes = ['restart:k3s'], from = ['persona:vera'] },
]";

#[test]
fn manual_rule_for_a_service_holds_its_short_name_and_no_other_type_of_unit() {
    let policy: Policy = toml::from_str(&POLICY.replace("restart:adb", "restart:*.service")).unwrap();

    for (scope, is_held) in [("restart:adb", true), ("restart:a.b", true), ("restart:adb.socket", false)] {
        let machine = "control-1".parse().unwrap();
        let action = scope.parse().unwrap();
        let judgement = policy.judge("persona:otto", &machine, &action, async |_| Ok(())).now_or_never().unwrap();

        assert_eq!(matches!(judgement, Judgement::Hold(_)), is_held, "{scope}");
    }
}

#[test]
fn manual_rules_come_first_and_no_match_holds() {
    let policy: Policy = toml::from_str(POLICY).unwrap();
    let (sign, hold) =
        (|rule: &str| Judgement::Sign(rule.parse().unwrap()), |why: &str| Judgement::Hold(why.to_owned()));
    for (requester, machine, scope, is_away, expected) in [
        ("persona:otto", "control-1", "restart:adb", true, hold("require-manual: restart:adb")),
        ("persona:otto", "control-1", "restart:adb.service", true, hold("require-manual: restart:adb")),
        ("persona:otto", "control-1", "restart:adb.socket", true, sign("away")),
        (
            "persona:vera",
            "gpu-1",
            "restart:k3s.service",
            true,
            hold("no rule signs restart:k3s.service for persona:vera"),
        ),
        ("persona:otto", "control-2", "restart:adb", true, sign("away")),
        (
            "persona:otto",
            "control-1",
            "restart:k3s",
            false,
            hold("the rule away signs only while api-away, and it answers"),
        ),
        ("persona:vera", "control-1", "restart:k3s", false, sign("vera")),
        ("persona:otto", "gpu-1", "restart:k3s", true, hold("no rule signs restart:k3s for persona:otto")),
        ("asker:vera", "control-1", "restart:k3s", true, hold("no rule signs restart:k3s for asker:vera")),
        ("persona:vera", "control-1", "reboot:now", true, hold("no rule signs reboot:now for persona:vera")),
    ] {
        let (machine, scope) = (machine.parse().unwrap(), scope.parse().unwrap());
        let judged =
            policy.judge(requester, &machine, &scope, async |_| is_away.then_some(()).ok_or("it answers".to_owned()));
        assert_eq!(judged.now_or_never(), Some(expected));
    }
}

#[test]
fn each_mistake_of_a_policy_is_named() {
    let mistakes = |text: &str| {
        toml::from_str::<Policy>(text)
            .map_or_else(|error| error.to_string(), |policy| policy.validate(&CONFIG).concat())
    };
    assert_eq!(mistakes(POLICY), "");
    for (right, wrong, words) in [
        ("version = 1", "version = 2", "only version 1"),
        ("'home'", "'lab'", "set it to home"),
        ("while", "when", "unknown field `when`"),
        ("require-manual", "require_manual", "unknown field"),
        ("api-away", "api-down", "expected `api-away` or `hat:NAME`"),
        ("restart:adb", "restart", "write `restart:*`"),
        ("restart:*", "*", "names no operation"),
        ("restart:*", "drain:*", "is not enabled here"),
        ("restart:*", "reboot:*", "set hatrack.ops.nats.url"),
        ("persona:vera", "vera", "write `persona:NAME`"),
        ("'persona:vera'", "", "signs nothing"),
        ("'vera'", "'away'", "exists twice"),
    ] {
        let found = mistakes(&POLICY.replace(right, wrong));
        assert!(found.contains(words), "{wrong}: {found}");
    }
}

#[test]
fn each_mistake_of_a_configuration_is_named() {
    assert!(CONFIG.validate().is_empty());
    let mut config = CONFIG.clone();
    let keeper = config.signers.get_mut("keeper").unwrap();
    (keeper.key, keeper.scopes) = (ADA.public(), vec!["*:*".parse().unwrap()]);
    config.keeper = toml::from_str("machines = ['gpu-1']").ok();
    for words in ["names no operation", "ada and keeper have the same key", "only by NATS"] {
        assert!(config.validate().concat().contains(words), "{words}");
    }
}

#[test]
fn each_pattern_that_matches_nothing_is_named() {
    let mut config = CONFIG.clone();
    config.personas = toml::from_str("vera.user = 'vera'").unwrap();
    config.operations.get_mut("restart").unwrap().arguments =
        ["k3s.service", "adb*", "sshd.service"].map(|glob| glob.parse().unwrap()).into();
    config.signers.get_mut("keeper").unwrap().scopes =
        ["restart:k3s.service", "restart:adb*"].map(|glob| glob.parse().unwrap()).into();
    let policy = POLICY.replace("restart:k3s", "restart:k3s.service");
    let unmatched = |right, wrong, config: &Config| {
        toml::from_str::<Policy>(&policy.replace(right, wrong)).unwrap().unmatched(config).join("\n")
    };
    for (right, other) in [
        ("restart:k3s.service", "restart:*.socket"),
        ("restart:k3s.service", "restart:k3s*"),
        ("persona:vera", "persona:v*"),
        ("persona:vera", "asker:*"),
        ("restart:adb", "rollback:*"),
        ("restart:adb", "restart:k3s"),
        ("restart:adb", "restart:nginx.service"),
        ("['persona:vera']", "['persona:oto'], machines = ['gpu-*']"),
    ] {
        assert_eq!(unmatched(right, other, &config), "", "{other}");
    }
    for (right, wrong, words) in [
        ("persona:vera", "persona:vra", "vera is for `persona:vra`, which is none of persona:vera"),
        ("persona:vera", "asker:vera", "which is none of persona:vera"),
        ("restart:k3s.service", "restart:k3s", "takes only k3s.service, adb*, sshd.service"),
        ("restart:k3s.service", "restart:nginx*", "takes only"),
        ("restart:k3s.service", "restart:sshd.service", "no keeper among the signers may order"),
        ("restart:adb", "rebot:*", "`rebot:*` in require-manual holds nothing here: write `reboot:*`"),
        ("restart:adb", "restart:k3s.servce", "write `restart:k3s.service`"),
    ] {
        let found = unmatched(right, wrong, &config);
        assert!(found.contains(words) && found.lines().count() == 1, "{wrong}: {found}");
    }
    // Another machine of this keeper may take the argument, but its askers are those of the keeper.
    config.keeper = toml::from_str("machines = ['gpu-1']").ok();
    assert_eq!(unmatched("restart:k3s.service", "restart:nginx*", &config), "");
    assert!(unmatched("['persona:vera']", "['persona:oto'], machines = ['gpu-*']", &config).contains("persona:oto"));
}
