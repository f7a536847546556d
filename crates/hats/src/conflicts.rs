//! Conflicts: hats that one wearer may not wear together. It is enough if one of the two hats names the other.

use hatrack_api::Hat;

use crate::request::Request;
use crate::types::{Held, Rule};

/// Whether two hats conflict, whichever of them names the other.
pub fn conflict(one: (&str, &Hat), other: (&str, &Hat)) -> bool {
    names(one.1, other.0) || names(other.1, one.0)
}

fn names(hat: &Hat, other: &str) -> bool {
    hat.spec.throttles.iter().any(|throttles| throttles.conflicts_with.iter().any(|name| name == other))
}

pub(crate) fn none_worn(request: &Request<'_>) -> Result<(), Held> {
    let hat = &request.binding.spec.hat;
    if request.world.live_of_wearer.count(request.wearer()) <= 1 {
        return Ok(());
    }

    for (name, _) in request.world.worn_by(request.wearer()) {
        let conflicts = match request.world.hat(name) {
            Some(worn) => conflict((hat, request.hat), (name, worn)),
            // The worn hat was deleted and is about to come off. Only the requested hat can tell.
            None => names(request.hat, name),
        };
        if conflicts {
            let message = format!("{} wears {name}, which conflicts with {hat}: take it off first", request.wearer());
            return Err(Held::new(Rule::Conflict, message));
        }
    }
    Ok(())
}
