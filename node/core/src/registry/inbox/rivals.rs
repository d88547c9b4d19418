//! Orders for a next key that another order has beaten. They name no version, and so would be applied as soon as the
//! winner's key is cancelled or in use.

use warifu_protocol::{CredentialId, OrderCommand, UnixMillis};

use crate::registry::key_reads::KeyReads as _;
use crate::registry::store::{StateStore, StateStoreError};

/// Returns a credential of the order that has another next key, or has got one since the order was posted.
pub(super) fn served_by_rival(
    state: &impl StateStore,
    command: &OrderCommand,
    posted_at: UnixMillis,
) -> Result<Option<CredentialId>, StateStoreError> {
    for ordered in command.next_keys() {
        let keys = state.credential_keys(ordered.credential)?;
        let mut ordered_at = keys.cancelled.iter().map(|cancelled| cancelled.since).chain(keys.since);
        // An order that the sites have redrafted has its keys' records already.
        let is_own = keys.handles().any(|handle| handle == ordered.key);
        if !is_own && (keys.next.is_some() || ordered_at.any(|since| since > posted_at)) {
            return Ok(Some(ordered.credential));
        }
    }
    Ok(None)
}
