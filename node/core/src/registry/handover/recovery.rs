//! Handovers in a recovery.

use warifu_protocol::handover::{HandoverState, HandoverVoid};
use warifu_protocol::{CredentialId, UnixMillis};

use super::{records, voiding};
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::history;
use crate::registry::reader::{encode, key, read, table};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Only the time of a holder's latest statement is stored. Her earlier ones under the same false clock lie within this.
const FALSE_TIME_MILLIS: u64 = 24 * 3_600_000;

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

/// Sets the times of a credential's handovers back, so that its holder need not wait for them with her next statement.
pub(in crate::registry) fn set_back<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    if let Some(at) = records::handovers(&*state, credential)?.stated_at.filter(|at| now < *at) {
        state.put(false_time_key(credential), encode(&at));
    }
    records::edit(state, credential, |all| {
        all.stated_at = all.stated_at.min(Some(now));
        for one in &mut all.handovers {
            one.made_at = one.made_at.min(now);
            if let HandoverState::Used { at, .. } = &mut one.state {
                *at = now.min(*at);
            }
        }
    })
}

/// Returns true if a log in the future may have taken a statement of this holder with this time.
pub(super) fn may_be_used<S: StateStore>(
    state: &S,
    credential: CredentialId,
    at: UnixMillis,
) -> Result<bool, StateStoreError> {
    let latest: Option<UnixMillis> = read(state, &false_time_key(credential))?;
    Ok(latest.is_some_and(|latest| (latest.minus(FALSE_TIME_MILLIS)..=latest).contains(&at)))
}

fn false_time_key(credential: CredentialId) -> Vec<u8> {
    key(table::TOMBSTONE, &[&[table::HANDOVERS], credential.as_ref()])
}
