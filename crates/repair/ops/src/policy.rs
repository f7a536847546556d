//! `/etc/hatrack/keeper.toml`: which requests a keeper signs without a person.

mod unmatched;

use std::collections::BTreeSet;
use std::fmt;

use serde::Deserialize;

use crate::config::Config;
use crate::validated::{Action, Glob, Name, any_matches};

/// The rules of a keeper. A request that no rule signs is held for a person.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Policy {
    /// Version of the format; only 1 is known.
    version: u32,
    /// Must be the workspace of `ops.toml`.
    workspace: Name,
    /// Requests that are always held for a person, whatever `auto-sign` says.
    #[serde(default)]
    require_manual: Vec<RequireManual>,
    /// Requests that are signed without a person. The first rule that matches, and whose condition is met, signs.
    #[serde(default)]
    auto_sign: Vec<AutoSign>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct RequireManual {
    /// Patterns of what is held, such as `reboot:*`. `restart:k3s` also holds `restart:k3s.service`.
    scopes: Vec<Glob>,
    /// Patterns of the machines that the rule is for; all machines if it is absent.
    machines: Option<Vec<Glob>>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct AutoSign {
    /// Unique among the rules. The journal records it with each order.
    name: Name,
    /// Patterns of what is signed, such as `restart:*`. Each names its operation.
    scopes: Vec<Glob>,
    /// Patterns of the machines that the rule is for; all machines if it is absent.
    machines: Option<Vec<Glob>>,
    /// Patterns of who may ask: `persona:NAME` or `asker:NAME`.
    from: Vec<Glob>,
    /// Sign only while this is so: `api-away` (the agent's API server counts as away), or `hat:NAME` (the asker wears
    /// this hat in phase Active). A keeper can confirm that only for its own machine.
    r#while: Option<Condition>,
}

/// What has to be so on the machine for a rule to sign.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Condition {
    /// The API server has not answered for a while.
    ApiAway,
    /// The requester wears this hat.
    Hat(Name),
}

impl TryFrom<String> for Condition {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text == "api-away" {
            return Ok(Self::ApiAway);
        }
        text.strip_prefix("hat:")
            .and_then(|hat| hat.parse().ok())
            .map(Self::Hat)
            .ok_or("expected `api-away` or `hat:NAME`")
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ApiAway => f.write_str("api-away"),
            Self::Hat(hat) => write!(f, "hat:{hat}"),
        }
    }
}

/// What a keeper does with a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Judgement {
    /// It signs, by this rule.
    Sign(Name),
    /// It leaves the request to a person, for this reason.
    Hold(String),
}

fn is_for(machines: Option<&[Glob]>, machine: &Name) -> bool {
    machines.is_none_or(|machines| any_matches(machines, machine.as_str()))
}

/// To systemd, `k3s` is `k3s.service`. This turns the scope of a restart for one into that for the other.
fn other_spelling(scope: &str) -> Option<String> {
    const OTHER_TYPES: [&str; 10] =
        ["automount", "device", "mount", "path", "scope", "slice", "socket", "swap", "target", "timer"];

    match scope.strip_prefix("restart:")?.rsplit_once('.') {
        Some((name, "service")) => Some(format!("restart:{name}")),
        Some((_, suffix)) if OTHER_TYPES.contains(&suffix) => None,
        Some(_) | None => Some(format!("{scope}.service")),
    }
}

impl Policy {
    /// Judges a request. `confirm` says why a condition is not met or not known.
    pub async fn judge(
        &self,
        requester: &str,
        machine: &Name,
        action: &Action,
        confirm: impl AsyncFn(&Condition) -> Result<(), String>,
    ) -> Judgement {
        if let Some(glob) = self.manual(machine, action.as_str()) {
            return Judgement::Hold(format!("require-manual: {glob}"));
        }
        let mut unmet = None;
        for rule in &self.auto_sign {
            if !(any_matches(&rule.scopes, action.as_str())
                && is_for(rule.machines.as_deref(), machine)
                && any_matches(&rule.from, requester))
            {
                continue;
            }
            if let Some(condition) = &rule.r#while
                && let Err(why) = confirm(condition).await
            {
                unmet.get_or_insert(format!("the rule {} signs only while {condition}, and {why}", rule.name));
                continue;
            }
            return Judgement::Sign(rule.name.clone());
        }
        Judgement::Hold(unmet.unwrap_or_else(|| format!("no rule signs {action} for {requester}")))
    }

    fn manual(&self, machine: &Name, scope: &str) -> Option<&Glob> {
        let rules = self.require_manual.iter().filter(|rule| is_for(rule.machines.as_deref(), machine));
        let other = other_spelling(scope);

        rules
            .flat_map(|rule| &rule.scopes)
            .find(|glob| glob.matches(scope) || other.as_ref().is_some_and(|other| glob.matches(other)))
    }

    /// Rules that cannot work on a machine, each with its remedy.
    pub fn validate(&self, config: &Config) -> Vec<String> {
        let mut mistakes = Vec::new();
        if self.version != 1 {
            mistakes.push(format!("the policy has version {}: only version 1 is known", self.version));
        }
        if self.workspace != config.workspace {
            mistakes
                .push(format!("the policy is for the workspace {}: set it to {}", self.workspace, config.workspace));
        }
        // A pattern that matches no scope would leave its requests to the rules that sign.
        for glob in self.require_manual.iter().flat_map(|rule| &rule.scopes) {
            if !glob.as_str().contains([':', '*']) {
                mistakes.push(format!("`{glob}` in require-manual matches no scope: write `{glob}:*`"));
            }
        }
        let mut names = BTreeSet::new();
        for rule in &self.auto_sign {
            let mut found = rule.validate(config);
            if !names.insert(&rule.name) {
                found.push("exists twice: rename one".to_owned());
            }
            mistakes.extend(found.iter().map(|mistake| format!("the rule {} {mistake}", rule.name)));
        }
        mistakes
    }
}

impl AutoSign {
    fn validate(&self, config: &Config) -> Vec<String> {
        let mut mistakes = Vec::new();
        if self.scopes.is_empty() || self.from.is_empty() {
            mistakes.push("signs nothing: fill in `scopes` and `from`".to_owned());
        }
        for from in &self.from {
            if !["persona:", "asker:"].iter().any(|kind| from.as_str().starts_with(kind)) {
                mistakes.push(format!("is for `{from}`: write `persona:NAME` or `asker:NAME`"));
            }
        }
        let is_for_here = is_for(self.machines.as_deref(), &config.machine);
        for scope in &self.scopes {
            let remedy = match scope.operation().map(|name| config.operations.get(name)) {
                None => "names no operation: write it as `restart:*`",
                Some(None) if is_for_here => "is not enabled here: enable it, or limit the rule by `machines`",
                Some(Some(operation)) if is_for_here && operation.disruptive && config.nats.is_none() => {
                    "could hit all machines at once: set hatrack.ops.nats.url, by which keepers take turns"
                }
                Some(_) => continue,
            };
            mistakes.push(format!("signs `{scope}`, which {remedy}"));
        }
        mistakes
    }
}
