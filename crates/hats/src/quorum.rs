//! Quorum: enough distinct identities have co-signed a request, or the bootstrap exception applies.
//!
//! Co-signers are counted as identities, without the wearer. Admission policies check that each co-signature was written by its own identity.
//!
//! HatPolicy `bootstrap` names one hat and one wearer. One binding of that wearer passes without a quorum, with a QuorumGrant of reason `Bootstrap`,
//! until a binding of the hat has been Active with a quorum. Then the exception is over for good, and the excepted binding ends unless it has a
//! quorum of its own. The hat's condition `QuorumReached` remembers that, and so does `bootstrapped` in the policy's status, which outlives the hat.

use std::collections::BTreeSet;

use hatrack_api::hat_binding::{HatBindingStatus, Phase, condition};
use hatrack_api::{Hat, HatBinding, hat};

use crate::lifecycle::{Cause, condition_of, is_true};
use crate::request::Request;
use crate::types::{Held, Rule};
use crate::world::World;

/// Distinct identities that have co-signed, without the wearer.
pub fn cosigners(binding: &HatBinding) -> BTreeSet<&str> {
    let wearer = binding.spec.wearer.spiffe_id.as_str();
    binding.spec.cosigned_by.iter().map(|entry| entry.spiffe_id.as_str()).filter(|signer| *signer != wearer).collect()
}

/// Why a request passes: by its co-signers or by the exception. `None` if the hat needs no quorum.
pub(crate) fn grant(request: &Request<'_>) -> Result<Option<Cause>, Held> {
    let Some(size) = request.limits().quorum else { return Ok(None) };
    let count = i64::try_from(cosigners(request.binding).len()).unwrap_or(i64::MAX);
    if count >= size {
        return Ok(Some(Cause::Quorum));
    }
    if is_excepted(request) {
        return Ok(Some(Cause::Bootstrap));
    }
    let missing = size - count;
    let message = format!(
        "{count} of {size} co-signers: {missing} more needed in spec.cosignedBy, where the wearer does not count"
    );
    Err(Held::new(Rule::Quorum, message))
}

pub(crate) fn met(request: &Request<'_>) -> Result<(), Held> {
    grant(request).map(|_| ())
}

fn is_excepted(request: &Request<'_>) -> bool {
    let hat = &request.binding.spec.hat;
    let named = request
        .policy
        .bootstrap
        .as_ref()
        .is_some_and(|bootstrap| bootstrap.hat == *hat && bootstrap.wearer == request.wearer());
    let taken = || request.world.other_wearers(hat, request.id) > 0;
    named && !is_bootstrapped(request.world, request.hat) && !taken()
}

/// Whether a hat of this name has ever had a quorum.
pub(crate) fn is_bootstrapped(world: &World, hat: &Hat) -> bool {
    let status = world.policy.as_ref().and_then(|policy| policy.status.as_ref());
    let known = status.map(|status| status.bootstrapped.as_slice()).unwrap_or_default();
    has_been_reached(hat) || hat.metadata.name.as_ref().is_some_and(|name| known.contains(name))
}

/// Whether this Hat object has had a quorum, by its condition.
pub(crate) fn has_been_reached(hat: &Hat) -> bool {
    let conditions = hat.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    is_true(conditions, hat::condition::QUORUM_REACHED)
}

/// Why the recorded QuorumGrant was given, by the status of the binding.
pub(crate) fn granted(status: &HatBindingStatus) -> Option<Cause> {
    let met = condition_of(&status.conditions, condition::QUORUM_MET)?;
    if met.status == "True" { Cause::named(&met.reason) } else { None }
}

/// Whether a binding is Active with a quorum, which ends the bootstrap exception.
pub(crate) fn is_active_by_quorum(status: &HatBindingStatus) -> bool {
    status.phase == Phase::Active && granted(status) == Some(Cause::Quorum)
}
