//! Handovers in a recovery.

use warifu_protocol::CredentialId;
use warifu_protocol::handover::HandoverVoid;

use super::voiding;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::history;
use crate::registry::store::{Overlay, StateStore};

/// Voids a credential's handovers, because the lost log may have ended, replaced or used them.
pub(in crate::registry) fn void_all<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    credential: CredentialId,
) -> Result<(), ApplyAbort> {
    let mut trial = Overlay::new(&*state);
    voiding::void(&mut trial, credential, |_| Some(HandoverVoid::Recovery))?;
    history::note(&*state, &mut trial, (context.index, context.now, context.stamp), None)?;
    let changes = trial.into_changes();
    state.absorb(changes);
    Ok(())
}
