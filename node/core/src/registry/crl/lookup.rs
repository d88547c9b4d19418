//! Lookup of active CRLs by the certificates that they cover. A CA may have a CRL for each of thousands of distribution
//! points, as JPKI has for municipalities; a lookup for a login or a document costs the same as with one CRL.
//!
//! The first list that comes in by an entry with [`StampRule::ListsFound`] makes the index for all that are there. Until
//! then a CA's lists are gone through, of which the first release saw [`Registry::crls_of`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use warifu_pki::{Certificate, CrlNumber, ListedAt};
use warifu_protocol::limits::{CRLS_AT_POINT_MAX, CRLS_MAX};
use warifu_protocol::wire::CrlPlace;
use warifu_protocol::{Policy, SessionId, Sha256, SpkiHash};

use crate::registry::context::{ApplyAbort, Context};
use crate::registry::old_rules::StampRule;
use crate::registry::reader::{Registry, decode, encode, key, read, records_under, scan_prefix, table};
use crate::registry::records::CrlRecord;
use crate::registry::refusals::too_large;
use crate::registry::store::{Overlay, Pairs, StateStore, StateStoreError};

/// The number of active CRLs and of changes to them, by which a cache can tell whether it is still valid.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct CrlTally {
    /// Active CRLs of all CAs.
    pub lists: u32,
    /// Raised by each CRL that comes or goes.
    pub changes: u64,
}

/// The tally; `None` while there is no index.
///
/// # Errors
/// When the store fails.
pub fn crl_tally<S: StateStore + ?Sized>(state: &S) -> Result<Option<CrlTally>, StateStoreError> {
    read(state, &key(table::CRL_TALLY, &[]))
}

/// Up to `limit` active CRLs after a given one, in ascending order.
///
/// # Errors
/// When the store fails.
pub fn crls_after<S: StateStore + ?Sized>(
    state: &S,
    after: Option<CrlPlace>,
    limit: usize,
) -> Result<Vec<(CrlPlace, CrlRecord)>, StateStoreError> {
    let from = match after {
        // The smallest key above that one.
        Some((issuer, series)) => key(table::CRL, &[issuer.as_ref(), series.as_ref(), &[0]]),
        None => key(table::CRL, &[]),
    };
    state.scan(&from, &[table::CRL + 1], limit)?.iter().map(|(key, value)| Ok((place(key)?, decode(value)?))).collect()
}

/// As [`crls_after`], without the CRLs of CAs that are no longer pinned. Those count again if their CA is pinned again.
///
/// # Errors
/// When the store fails.
pub fn crls_in_use<S: StateStore + ?Sized>(
    state: &S,
    mut after: Option<CrlPlace>,
    limit: usize,
) -> Result<Vec<(CrlPlace, CrlRecord)>, StateStoreError> {
    let cluster = state.cluster()?;
    let pinned = Vec::from_iter(
        cluster
            .node_anchors()
            .filter_map(|anchor| Certificate::parse(anchor.certificate.as_slice()).ok())
            .map(|anchor| anchor.spki_hash()),
    );
    let mut found = Vec::new();
    while found.len() < limit {
        let page = crls_after(state, after, limit - found.len())?;
        let Some((last, _)) = page.last() else { break };
        after = Some(*last);
        found.extend(
            page.into_iter()
                .filter(|((issuer, _), crl)| crl.vouched_by.iter().chain([issuer]).any(|key| pinned.contains(key))),
        );
    }
    Ok(found)
}

/// The number of an active CRL.
///
/// # Errors
/// When the store fails.
pub fn crl_number<S: StateStore + ?Sized>(
    state: &S,
    series: Sha256,
    list: &CrlRecord,
) -> Result<CrlNumber, StateStoreError> {
    Ok(read(state, &key(table::CRL_NUMBER, &[series.as_ref()]))?.unwrap_or_else(|| CrlNumber::from(list.number)))
}

/// The active CRLs of a CA that speak of a certificate which is listed there.
pub(in crate::registry) fn covering<S: StateStore + ?Sized>(
    state: &S,
    issuer: SpkiHash,
    listed: &ListedAt,
) -> Result<Vec<(Sha256, CrlRecord)>, StateStoreError> {
    let covers = |list: &CrlRecord| list.scope.covers_what_is(listed).is_ok();
    if crl_tally(state)?.is_none() {
        let mut lists = state.crls_of(issuer)?;
        lists.retain(|(_, list)| covers(list));
        return Ok(lists);
    }
    let mut found = BTreeMap::new();
    for point in listed.places() {
        for (entry, _) in at_point(state, issuer, point)? {
            let series = last_hash(&entry)?;
            let list: Option<CrlRecord> = read(state, &list_key(issuer, series))?;
            found.extend(list.filter(&covers).map(|list| (series, list)));
        }
    }
    Ok(found.into_iter().collect())
}

/// The CRL that says for how long a certificate of the CA with this key may be relied on: the freshest that covers it
/// or, if that goes stale earlier, the freshest of the pinned CA above that covers the CA's own. `None` where either is
/// missing. Where nobody knows where a certificate is listed, any list of its CA counts.
///
/// # Errors
/// When the store fails.
pub fn crl_to_rely_on<S: StateStore + ?Sized>(
    state: &S,
    issuer: SpkiHash,
    listed: Option<&ListedAt>,
    policy: &Policy,
) -> Result<Option<CrlRecord>, StateStoreError> {
    let freshest = |issuer: SpkiHash, listed: Option<&ListedAt>| -> Result<Option<CrlRecord>, StateStoreError> {
        let lists = listed.map_or_else(|| state.crls_of(issuer), |listed| covering(state, issuer, listed))?;
        Ok(lists.into_iter().map(|(_, list)| list).max_by_key(|list| list.fresh_until(policy)))
    };
    let Some(list) = freshest(issuer, listed)? else { return Ok(None) };
    let Some(anchor) = list.vouched_by else { return Ok(Some(list)) };
    let authority: Option<ListedAt> = read(state, &key(table::AUTHORITY_LISTED, &[issuer.as_ref()]))?;
    Ok(freshest(anchor, authority.as_ref())?
        .map(|above| if above.fresh_until(policy) < list.fresh_until(policy) { above } else { list }))
}

/// Returns the CRL location of the card that opened a session; `None` for a session that was opened before this was
/// kept.
///
/// # Errors
/// When the store fails.
pub fn session_card_listed<S: StateStore + ?Sized>(
    state: &S,
    session: SessionId,
) -> Result<Option<ListedAt>, StateStoreError> {
    read(state, &session_card_key(session))
}

/// Keeps where the card of a new session is listed.
pub(in crate::registry) fn keep_session_card<S: StateStore>(
    state: &mut Overlay<'_, S>,
    session: SessionId,
    card: &Certificate,
) -> Result<(), StateStoreError> {
    if crl_tally(state)?.is_some() {
        state.put(session_card_key(session), encode(&ListedAt::of(card)));
    }
    Ok(())
}

/// Forgets the CRL location of the card of a session that is cleared away.
pub(in crate::registry) fn forget_session_card<S: StateStore>(
    state: &mut Overlay<'_, S>,
    session: SessionId,
) -> Result<(), StateStoreError> {
    state.delete_existing(session_card_key(session))
}

fn session_card_key(session: SessionId) -> Vec<u8> {
    key(table::SESSION_CARD_LISTED, &[session.as_ref()])
}

pub(in crate::registry) fn list_key(issuer: SpkiHash, series: Sha256) -> Vec<u8> {
    key(table::CRL, &[issuer.as_ref(), series.as_ref()])
}

/// Keeps a list in the place of the one before it, whose series it continues.
pub(in crate::registry) fn keep<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    (issuer, series): CrlPlace,
    list: &CrlRecord,
    number: CrlNumber,
) -> Result<(), ApplyAbort> {
    let is_new = state.get(&list_key(issuer, series))?.is_none();
    // A new index is made before this CRL is stored, or the CRL would be counted twice.
    let tally = tally_or_index(state, context)?;
    state.put(list_key(issuer, series), encode(list));
    let Some(mut tally) = tally else { return Ok(()) };
    let number_key = key(table::CRL_NUMBER, &[series.as_ref()]);
    if number.to_u64().is_none() {
        state.put(number_key, encode(&number));
    } else {
        state.delete_existing(number_key)?;
    }
    if is_new {
        if tally.lists >= CRLS_MAX {
            return Err(too_large("the number of CRLs (one for each distribution point)", CRLS_MAX as usize).into());
        }
        for point in list.scope.places() {
            if at_point(state, issuer, point)?.len() >= CRLS_AT_POINT_MAX {
                let what = format!("the number of CRLs of {} for one distribution point", list.issuer);
                return Err(too_large(&what, CRLS_AT_POINT_MAX).into());
            }
            state.put(point_key(issuer, point, series), Vec::new());
        }
        tally.lists += 1;
    }
    tally.changes += 1;
    state.put(key(table::CRL_TALLY, &[]), encode(&tally));
    Ok(())
}

/// Returns every active CRL of a CA with its series, without the bound of [`Registry::crls_of`].
pub(super) fn all_of<S: StateStore>(state: &S, issuer: SpkiHash) -> Result<Vec<(Sha256, CrlRecord)>, StateStoreError> {
    records_under(state, &key(table::CRL, &[issuer.as_ref()]), usize::MAX)
}

/// Forgets a CA's lists, and returns their series.
pub(in crate::registry) fn forget_all<S: StateStore>(
    state: &mut Overlay<'_, S>,
    issuer: SpkiHash,
) -> Result<Vec<Sha256>, StateStoreError> {
    let Some(mut tally) = crl_tally(state)? else {
        let series: Vec<Sha256> = state.crls_of(issuer)?.into_iter().map(|(series, _)| series).collect();
        series.iter().for_each(|series| state.delete(list_key(issuer, *series)));
        return Ok(series);
    };
    let mut all = Vec::new();
    for (series, list) in all_of(state, issuer)? {
        for point in list.scope.places() {
            state.delete(point_key(issuer, point, series));
        }
        state.delete(list_key(issuer, series));
        state.delete(key(table::CRL_NUMBER, &[series.as_ref()]));
        all.push(series);
    }
    tally.lists = tally.lists.saturating_sub(u32::try_from(all.len()).unwrap_or(u32::MAX));
    tally.changes += 1;
    state.put(key(table::CRL_TALLY, &[]), encode(&tally));
    Ok(all)
}

/// The tally, with an index made for the lists that are there if this entry may do so and there is none.
fn tally_or_index<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
) -> Result<Option<CrlTally>, StateStoreError> {
    let kept = crl_tally(state)?;
    if kept.is_some() || !context.stamp.has(StampRule::ListsFound) {
        return Ok(kept);
    }
    let mut tally = CrlTally::default();
    for ((issuer, series), list) in crls_after(state, None, usize::MAX)? {
        for point in list.scope.places() {
            state.put(point_key(issuer, point, series), Vec::new());
        }
        tally.lists += 1;
    }
    Ok(Some(tally))
}

/// Returns the index's entries for one distribution point of a CA.
fn at_point<S: StateStore + ?Sized>(state: &S, issuer: SpkiHash, point: Sha256) -> Result<Pairs, StateStoreError> {
    scan_prefix(state, &key(table::CRL_POINT, &[issuer.as_ref(), point.as_ref()]), CRLS_AT_POINT_MAX)
}

fn point_key(issuer: SpkiHash, point: Sha256, series: Sha256) -> Vec<u8> {
    key(table::CRL_POINT, &[issuer.as_ref(), point.as_ref(), series.as_ref()])
}

fn place(list_key: &[u8]) -> Result<CrlPlace, StateStoreError> {
    let issuer = list_key.get(1..33).and_then(|issuer| <[u8; 32]>::try_from(issuer).ok());
    Ok((SpkiHash::new(issuer.ok_or_else(damaged)?), last_hash(list_key)?))
}

/// The hash at the end of a key.
fn last_hash(key: &[u8]) -> Result<Sha256, StateStoreError> {
    key.last_chunk::<32>().map(|hash| Sha256::new(*hash)).ok_or_else(damaged)
}

fn damaged() -> StateStoreError {
    StateStoreError { reason: "a CRL's key is damaged".to_owned() }
}
