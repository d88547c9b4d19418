//! Scheduled events. They run on the time of log entries, the only clock that all nodes share.
//!
//! Bindings with notice, destructions after a revocation and the ends of certificates wait here. The first entry
//! whose time is past them settles them, whatever that entry is and whether or not it is refused. If more come
//! due than one entry settles, logins and signatures under an expired certificate are refused all the same.

use warifu_protocol::UnixMillis;

use super::reader::{key, table};
use super::records::Due;
use super::store::{Overlay, StateStore, StateStoreError};
use super::{bindings, credentials};

/// Events that one entry settles; the rest waits for the next entries, so that no entry takes long to apply.
const SETTLED_PER_ENTRY: usize = 64;

/// Credentials that one entry may destroy: those whose time has come, and its own.
pub const DESTROYED_PER_ENTRY_MAX: usize = SETTLED_PER_ENTRY + 1;

pub(super) fn add<S: StateStore>(state: &mut Overlay<'_, S>, at: UnixMillis, due: &Due) {
    state.put(due.key(at), Vec::new());
}

pub(super) fn remove<S: StateStore>(state: &mut Overlay<'_, S>, at: UnixMillis, due: &Due) {
    state.delete(due.key(at));
}

/// Does what has come due at `now`, the time of the entry at `index` that is applied next.
pub(super) fn settle<S: StateStore>(
    state: &mut Overlay<'_, S>,
    index: u64,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    let mut left = SETTLED_PER_ENTRY;
    // Certificates come last, because thousands may end at once. Logins and signatures check that end themselves, so it
    // can wait.
    for table in [table::DUE, table::CERTIFICATE_END] {
        let to = key(table, &[&now.0.saturating_add(1).to_be_bytes()]);
        let events = state.scan(&[table], &to, left)?;
        left -= events.len();
        for (due, _) in events {
            match Due::read(&due) {
                Some(Due::Binding { credential, card }) => bindings::come_due(state, credential, card, now)?,
                Some(Due::Destruction { credential }) => credentials::come_due(state, index, credential, now)?,
                Some(Due::CertificateEnd { credential }) => credentials::certificate_ended(state, credential, now)?,
                None => return Err(StateStoreError { reason: "the key of a scheduled event is damaged".to_owned() }),
            }
            state.delete(due);
        }
    }
    super::switch::retire_former_keys(state, index, now)
}
