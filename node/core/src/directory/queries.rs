//! The answers to queries of the directory.

use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, HolderPage, HolderRow, Lookup, PAGE_ROWS_MAX};
use warifu_protocol::key_directory::KeysPage;
use warifu_protocol::{Blob, CredentialId, Name, SessionId, TerminalId};

use super::index::HolderIndex;
use super::rows;
use super::slots::Slots;
use crate::registry::{Due, Registry as _, StateStore, StateStoreError, key, table};

/// Credentials that one key of a lookup returns. Only serial numbers that are not unique come near it.
const FOUND_PER_KEY_MAX: usize = 8;

/// Returns true if the answer to a query depends on the index.
#[must_use]
pub const fn needs_index(query: &DirectoryQuery) -> bool {
    matches!(
        query,
        DirectoryQuery::Search { .. }
            | DirectoryQuery::LookUp(_)
            | DirectoryQuery::Keys { .. }
            | DirectoryQuery::KeyCounts
            | DirectoryQuery::EndingCards { .. }
    )
}

/// Answers a query, or returns `None` if it exceeds the limits. The index must have all changes up to `state`.
pub fn answer(
    state: &impl StateStore,
    index: &HolderIndex,
    query: &DirectoryQuery,
) -> Result<Option<DirectoryAnswer>, StateStoreError> {
    if !query.is_within_limits() {
        return Ok(None);
    }
    Ok(Some(match query {
        DirectoryQuery::LookUp(keys) => {
            let found = keys.iter().map(|key| look_up(state, index, key)).collect::<Result<Option<_>, _>>()?;
            found.map_or(DirectoryAnswer::Indexing, DirectoryAnswer::Found)
        }
        // Only some keys of a lookup need the index.
        _ if needs_index(query) && !index.is_complete() => DirectoryAnswer::Indexing,
        DirectoryQuery::Search { search, after, limit } => {
            let matches = index.search(search, state.time()?);
            let (holders, next) = search_page(index, &matches, after.as_ref(), *limit, |id| rows::holder(state, id))?;
            DirectoryAnswer::Holders(HolderPage { holders, total: matches.count() as u64, next })
        }
        DirectoryQuery::Keys { search, filter, after, limit } => {
            let matches = index.search_keys(search, filter, state.time()?);
            let (rows, next) = search_page(index, &matches, after.as_ref(), *limit, |id| rows::keys(state, id))?;
            DirectoryAnswer::Keys(KeysPage { rows, total: matches.count() as u64, next })
        }
        DirectoryQuery::KeyCounts => DirectoryAnswer::KeyCounts(index.key_counts(state.time()?)),
        DirectoryQuery::Sessions { facility, at, after } => {
            let (rows, next) = page(state, table::OPEN_SESSION, after.as_ref(), |key| match key.last_chunk() {
                Some(id) => rows::session(state, SessionId::new(*id), facility.as_ref(), *at),
                None => Ok(None),
            })?;
            DirectoryAnswer::Sessions { rows, next }
        }
        DirectoryQuery::Facilities { after } => {
            let id = |key: &[u8]| str::from_utf8(key.get(1..)?).ok()?.parse::<Name>().ok();
            let row = |key: &[u8]| id(key).map_or(Ok(None), |id| rows::facility(state, &id));
            let (rows, next) = page(state, table::FACILITY, after.as_ref(), row)?;
            DirectoryAnswer::Facilities { rows, next }
        }
        DirectoryQuery::Terminals { facility, after } => {
            let (rows, next) = page(state, table::TERMINAL, after.as_ref(), |key| match key.last_chunk() {
                Some(id) => rows::terminal(state, TerminalId::new(*id), facility.as_ref()),
                None => Ok(None),
            })?;
            DirectoryAnswer::Terminals { rows, next }
        }
        DirectoryQuery::PendingBindings { after } => {
            let (rows, next) = page(state, table::DUE, after.as_ref(), |key| match Due::read(key) {
                Some(Due::Binding { credential, card }) => rows::pending(state, credential, card),
                Some(Due::Destruction { .. } | Due::CertificateEnd { .. }) | None => Ok(None),
            })?;
            DirectoryAnswer::PendingBindings { rows, next }
        }
        DirectoryQuery::EndingCards { before, after } => {
            let cluster = state.cluster()?;
            let after = after.as_ref().and_then(|after| after.as_slice().last_chunk()).map(|id| CredentialId::new(*id));
            let found = Vec::from_iter(index.with_ending_card(*before, after).take(PAGE_ROWS_MAX.into()));
            let next =
                found.last().filter(|_| found.len() == usize::from(PAGE_ROWS_MAX)).map(|id| Blob::from(id.as_ref()));
            let rows = existing(found.iter().map(|id| rows::ending_cards(state, &cluster, *id, *before)))?;
            DirectoryAnswer::EndingCards { rows: rows.concat(), next }
        }
        DirectoryQuery::FacilitiesById(ids) => {
            DirectoryAnswer::Facilities { rows: existing(ids.iter().map(|id| rows::facility(state, id)))?, next: None }
        }
        DirectoryQuery::TerminalsById(ids) => {
            let rows = existing(ids.iter().map(|id| rows::terminal(state, *id, None)))?;
            DirectoryAnswer::Terminals { rows, next: None }
        }
    }))
}

/// Returns the rows of one page of these matches, and the position of the next page.
fn search_page<T>(
    index: &HolderIndex,
    matches: &Slots,
    after: Option<&Blob>,
    limit: u16,
    row: impl Fn(CredentialId) -> Result<Option<T>, StateStoreError>,
) -> Result<(Vec<T>, Option<Blob>), StateStoreError> {
    let limit = usize::from(limit);
    let after = after.and_then(|after| after.as_slice().split_last_chunk());
    let mut found = index.first(matches, after.map(|(holder, id)| (holder, CredentialId::new(*id))), limit + 1);
    let has_more = found.len() > limit;
    found.truncate(limit);
    let last = found.last().filter(|_| has_more).map(|entry| entry.position());
    let next = last.map(|(holder, credential)| Blob([holder, credential.as_ref()].concat()));
    Ok((existing(found.iter().map(|entry| row(entry.credential)))?, next))
}

/// Returns `None` if the key needs the index, and that is not complete.
pub(super) fn look_up(
    state: &impl StateStore,
    index: &HolderIndex,
    lookup: &Lookup,
) -> Result<Option<Vec<HolderRow>>, StateStoreError> {
    let indexed = |text: &str, destroyed: bool| {
        let found = index.first(&index.with_field(text, destroyed), None, FOUND_PER_KEY_MAX);
        existing(found.iter().map(|entry| rows::holder(state, entry.credential)))
    };
    let credential = match lookup {
        Lookup::Credential(credential) => Some(*credential),
        Lookup::Key(key) => state.credential_with_key(key.as_bytes())?,
        Lookup::Holder(holder) => match state.credential_of(holder)? {
            // A stop must not wait for the index, so destroyed credentials are left out until it is complete.
            None if index.is_complete() => {
                let mut found = indexed(holder.as_str(), true)?;
                found.retain(|row| row.holder == *holder);
                return Ok(Some(found));
            }
            current => current,
        },
        Lookup::SerialNumber(_) if !index.is_complete() => return Ok(None),
        Lookup::SerialNumber(number) => {
            let mut found = indexed(number, false)?;
            found.retain(|row| row.subject.serial_number() == number);
            return Ok(Some(found));
        }
    };
    existing(credential.into_iter().map(|credential| rows::holder(state, credential))).map(Some)
}

/// Reads one page of a table's keys, and returns the rows that they have and the position of the next page.
fn page<T>(
    state: &impl StateStore,
    table: u8,
    after: Option<&Blob>,
    row: impl Fn(&[u8]) -> Result<Option<T>, StateStoreError>,
) -> Result<(Vec<T>, Option<Blob>), StateStoreError> {
    let from = after.map_or_else(|| vec![table], |after| key(table, &[after.as_slice(), &[0]]));
    let pairs = state.scan(&from, &[table + 1], usize::from(PAGE_ROWS_MAX))?;
    let last = pairs.last().filter(|_| pairs.len() == usize::from(PAGE_ROWS_MAX));
    Ok((existing(pairs.iter().map(|(key, _)| row(key)))?, last.and_then(|(key, _)| key.get(1..)).map(Blob::from)))
}

fn existing<T>(rows: impl Iterator<Item = Result<Option<T>, StateStoreError>>) -> Result<Vec<T>, StateStoreError> {
    rows.filter_map(Result::transpose).collect()
}
