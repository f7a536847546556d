//! Patterns of a policy that match nothing on a machine, and so are probably typing errors.

use strsim::damerau_levenshtein;

use super::{AutoSign, Policy, is_for};
use crate::config::Config;
use crate::validated::{Glob, list};

/// The most edits that count as a typing error.
const MAX_EDITS: usize = 2;

impl Policy {
    /// Patterns that match nothing, each with its remedy. Unlike [`Policy::validate`], they do not keep a keeper from starting.
    pub fn unmatched(&self, config: &Config) -> Vec<String> {
        let manual = self.require_manual.iter().flat_map(|rule| &rule.scopes).filter_map(|scope| {
            Some(format!("`{scope}` in require-manual holds nothing here: write `{}`", correction(scope, config)?))
        });
        let signing = self.auto_sign.iter().flat_map(|rule| {
            rule.unmatched(config).into_iter().map(|finding| format!("the rule {} {finding}", rule.name))
        });
        manual.chain(signing).collect()
    }
}

impl AutoSign {
    fn unmatched(&self, config: &Config) -> Vec<String> {
        let machines = self.machines.as_deref();
        let is_for_here = is_for(machines, &config.machine);
        let mut others = config.keeper.iter().flat_map(|keeper| &keeper.machines);
        let is_for_others = others.any(|other| *other != config.machine && is_for(machines, other));
        let mut found = Vec::new();
        if is_for_here || is_for_others {
            found.extend(self.from.iter().filter_map(|from| unknown_asker(from, config)));
        }
        if is_for_here && !is_for_others {
            found.extend(self.scopes.iter().filter_map(|scope| impossible_scope(scope, config)));
        }
        found
    }
}

fn unknown_asker(from: &Glob, config: &Config) -> Option<String> {
    // `Policy::validate` reports other kinds.
    let name = from.as_str().strip_prefix("persona:").or_else(|| from.as_str().strip_prefix("asker:"))?;
    let personas = config.personas.keys().map(|name| format!("persona:{name}"));
    let known: Vec<_> = personas.chain(config.askers.keys().map(|name| format!("asker:{name}"))).collect();
    if name == "*" || known.iter().any(|asker| from.matches(asker)) {
        return None;
    }
    let which = if known.is_empty() { "is not defined".to_owned() } else { format!("is none of {}", list(known)) };
    Some(format!("is for `{from}`, which {which}: correct the name, or limit the rule by `machines`"))
}

fn impossible_scope(scope: &Glob, config: &Config) -> Option<String> {
    let name = scope.operation()?;
    let arguments = &config.operations.get(name)?.arguments;
    if !scopes(name, arguments).any(|enabled| enabled.overlaps(scope)) {
        let arguments = list(arguments);
        return Some(format!(
            "signs `{scope}`, but {name} takes only {arguments}: correct it, or limit the rule by `machines`"
        ));
    }
    // Before a keeper has its key, it is not among the signers.
    let keepers: Vec<_> = config.signers.values().filter(|signer| signer.keeper).collect();
    let may_order = keepers.iter().flat_map(|keeper| &keeper.scopes).any(|allowed| allowed.overlaps(scope));
    (!keepers.is_empty() && !may_order)
        .then(|| format!("signs `{scope}`, which no keeper among the signers may order: add it to the keeper's scopes"))
}

/// What a scope of `require-manual` was meant to be. It may name what is not enabled, as a precaution, so only a near miss counts.
fn correction(scope: &Glob, config: &Config) -> Option<String> {
    let (name, argument) = scope.as_str().split_once(':').filter(|(name, _)| !name.contains('*'))?;
    let Some(operation) = config.operations.get(name) else {
        let meant = config.operations.keys().find(|known| damerau_levenshtein(known.as_str(), name) <= MAX_EDITS)?;
        return Some(format!("{meant}:{argument}"));
    };
    // The arguments of other operations, such as USB ports and machines, differ by one character on purpose.
    let enabled: Vec<_> = scopes(name, &operation.arguments).filter(|_| name == "restart").collect();
    if enabled.iter().any(|enabled| enabled.overlaps(scope)) {
        return None;
    }
    enabled.iter().map(Glob::to_string).find(|enabled| damerau_levenshtein(enabled, scope.as_str()) == 1)
}

/// The patterns of the scopes that an operation takes.
fn scopes(name: &str, arguments: &[Glob]) -> impl Iterator<Item = Glob> {
    arguments.iter().filter_map(move |argument| format!("{name}:{argument}").parse().ok())
}
