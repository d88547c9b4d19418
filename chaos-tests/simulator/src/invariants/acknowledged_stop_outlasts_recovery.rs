//! The recovered state has every stop that was acknowledged and not lifted, whether or not the lost log had it, and
//! although f sites hide their journals.

use warifu_core::registry::{CredentialRecord, MemoryStore, Registry as _, StateStoreError};
use warifu_protocol::{StopKind, StopObject};

use super::{Fact, Ground, Invariant};
use crate::knowledge::is_over_for_good;

#[derive(Debug, Default)]
pub(super) struct Promise;

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        let Fact::Recovered(inherited) = fact else { return Ok(()) };
        match inherited.stops.iter().find(|(_, object, kind)| holds(ground.truth, *object, *kind) != Ok(true)) {
            Some((stop, object, kind)) => Err(format!("the recovery has undone stop {stop} ({kind:?}) of {object}")),
            None => Ok(()),
        }
    }
}

/// An object that came after the point is gone, and so it is stopped.
fn holds(state: &MemoryStore, object: StopObject, kind: StopKind) -> Result<bool, StateStoreError> {
    let is_suspended = |record: CredentialRecord| kind == StopKind::Suspend && record.suspended_by_order;
    let is_stopped = match object {
        StopObject::Session(session) => state.session(session)?.is_none(),
        StopObject::Credential(credential) => state.credential(credential)?.is_none_or(is_suspended),
        StopObject::Card { credential, card } => state.credential(credential)?.is_none_or(|record| {
            record.authenticators.iter().all(|bound| bound.card != card || bound.suspended)
                && record.pending.iter().all(|pending| pending.authenticator.card != card)
        }),
    };
    Ok(is_stopped || is_over_for_good(state, object, kind))
}
