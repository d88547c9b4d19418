//! Handovers in a recovery.

use warifu_protocol::handover::HandoverVoid;
use warifu_protocol::{CertificateHash, CredentialId};

use super::voiding;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::store::{Overlay, StateStore};
use crate::registry::{bindings, history};

/// Voids a credential's handovers, because the lost log may have ended, replaced or used them.
pub(in crate::registry) fn void_all<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    credential: CredentialId,
) -> Result<(), ApplyAbort> {
    let mut trial = Overlay::new(&*state);
    voiding::void(&mut trial, credential, |_| Some(HandoverVoid::Recovery))?;
    history::note(&*state, &mut trial, (context.index, context.now, context.version), None)?;
    let changes = trial.into_changes();
    state.absorb(changes);
    Ok(())
}

/// Unbinds the old card of a binding that the recovery loses, if the point has that card.
pub(in crate::registry) fn unbind_again<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    (credential, card): (CredentialId, CertificateHash),
) -> Result<(), ApplyAbort> {
    let mut trial = Overlay::new(&*state);
    match bindings::unbind(&mut trial, credential, card) {
        Ok(_) => history::note(&*state, &mut trial, (context.index, context.now, context.version), None)?,
        Err(ApplyAbort::Refused(_)) => return Ok(()),
        Err(error) => return Err(error),
    }
    let changes = trial.into_changes();
    state.absorb(changes);
    Ok(())
}
