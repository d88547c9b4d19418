//! The CRLs that bound cards need. A CA may give up a list, as when municipalities merge. The lights then forget it, unless
//! a card still depends on it.

use std::collections::BTreeSet;

use warifu_pki::{Certificate, ListedAt};
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::CrlPlace;
use warifu_protocol::{SpkiHash, UnixMillis};

use super::lookup::covering;
use crate::registry::old_rules::Rule;
use crate::registry::reader::{Registry as _, decode, encode, key, read, scan_prefix, table};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// The CA of some cards, their CRL location, and the end of the last of them.
type Location = (SpkiHash, ListedAt, UnixMillis);

/// Notes that this card needs its CRL until it expires.
pub(in crate::registry) fn note<S: StateStore>(
    state: &mut Overlay<'_, S>,
    issuer: SpkiHash,
    card: &Certificate,
) -> Result<(), StateStoreError> {
    let listed = ListedAt::of(card);
    let place = key(table::CARD_LOCATION, &[issuer.as_ref(), &sha256(&encode(&listed))]);
    let is_later = read::<_, Location>(state, &place)?.is_none_or(|(_, _, ends)| ends < card.not_after());
    if is_later && Rule::CardLocations.holds(state)? {
        state.put(place, encode(&(issuer, listed, card.not_after())));
    }
    Ok(())
}

/// Returns the stale CRLs of valid cards that no fresh CRL covers, in ascending order.
///
/// # Errors
/// When the store fails.
pub fn crls_needed<S: StateStore>(state: &S, now: UnixMillis) -> Result<Vec<CrlPlace>, StateStoreError> {
    let (cluster, mut needed) = (state.cluster()?, BTreeSet::new());
    for (_, location) in scan_prefix(state, &[table::CARD_LOCATION], usize::MAX)? {
        let (issuer, listed, ends): Location = decode(&location)?;
        if ends < now || cluster.ocsp_responders(issuer).is_some() {
            continue;
        }
        let lists = covering(state, issuer, &listed)?;
        if lists.iter().all(|(_, list)| list.fresh_until(&cluster.policy) < now) {
            needed.extend(lists.into_iter().map(|(series, _)| (issuer, series)));
        }
    }
    Ok(needed.into_iter().collect())
}
