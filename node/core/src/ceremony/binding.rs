//! The signed envelope in which a secret travels with its [terms](super::terms).

use warifu_protocol::wire::{BoundSecret, CeremonyCall, CeremonyReply, CeremonySecret, SecretBinding};
use warifu_protocol::{NodeId, NodeSigned, Refusal, Sha256};

use crate::identity::NodeIdentity;
use crate::registry::{Registry as _, StateStore, StateStoreError};

/// Returns the call that brings a secret to its recipient, with its terms.
///
/// Call it for each transmission, so that an attempt outlives a change of the roster that does not end it.
///
/// # Errors
/// When the store fails.
pub fn bind<S: StateStore>(
    identity: &NodeIdentity,
    state: &S,
    to: NodeId,
    secret: CeremonySecret,
    terms: Sha256,
) -> Result<CeremonyCall, StateStoreError> {
    let binding = SecretBinding { to, roster: state.cluster()?.roster_version, terms, secret: secret.digest() };
    Ok(CeremonyCall::Bound(Box::new(BoundSecret { secret, binding: identity.sign(binding) })))
}

/// Returns the reply to a secret whose binding does not hold; `None` if its ceremony may look at it.
pub(crate) fn reject_binding<S: StateStore>(
    state: &S,
    (from, own): (NodeId, NodeId),
    secret: &CeremonySecret,
    binding: &NodeSigned<SecretBinding>,
) -> Result<Option<CeremonyReply>, StateStoreError> {
    let (cluster, body) = (state.cluster()?, &binding.body);
    // Either node may only be behind, so the sender is asked to try again.
    Ok(if body.roster != cluster.roster_version {
        Some(CeremonyReply::NotYet)
    } else if body.to != own || body.secret != secret.digest() {
        Some(malformed_secret("its terms belong to another secret or recipient"))
    } else if !super::terms::is_signed_by(&cluster, from, binding) {
        Some(CeremonyReply::Refused(Refusal::SignatureInvalid { signer: format!("node {from}") }))
    } else {
        None
    })
}

pub(crate) fn malformed_secret(reason: &str) -> CeremonyReply {
    CeremonyReply::Refused(Refusal::Malformed { what: "the secret".to_owned(), reason: reason.to_owned() })
}
