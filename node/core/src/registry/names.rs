//! Names and notes that officers record in batches. They authorize nothing.

use serde::{Deserialize, Serialize};
use warifu_pki::alternative_names;
use warifu_protocol::credential_history::{FormerName, NameKind};
use warifu_protocol::directory::{Annotation, Naming, ORDER_ENTRIES_MAX};
use warifu_protocol::limits::ORDER_MILLIS_MAX;
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{CredentialId, Name, Note, TerminalId, UnixMillis};

use super::context::ApplyAbort;
use super::old_rules::Rule;
use super::past::{self, Past};
use super::reader::{Registry as _, encode, key, read, table};
use super::records::CredentialRecord;
use super::refusals::check_count;
use super::store::{Overlay, StateStore, StateStoreError};
use super::{GenerationReads as _, credentials};

/// A name waits this long for its object: the longest life of the order that enrols it, and as long again for its key.
const WAITING_MILLIS: u64 = 2 * ORDER_MILLIS_MAX;
/// Expired names that one order clears away: more than it can add, so that they cannot pile up.
const CLEARED_PER_ORDER: usize = 2 * ORDER_ENTRIES_MAX;

/// A holder's name in Japanese, as officers recorded it.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HolderNames {
    pub kanji: Option<String>,
    pub kana: Option<String>,
}

/// Returns the recorded names of a credential's holder.
pub fn holder_names(state: &impl StateStore, credential: CredentialId) -> Result<HolderNames, StateStoreError> {
    Ok(read(state, &key(table::HOLDER_NAMES, &[credential.as_ref()]))?.unwrap_or_default())
}

/// Returns the recorded name of a facility.
pub fn facility_name(state: &impl StateStore, facility: &Name) -> Result<Option<String>, StateStoreError> {
    read(state, &key(table::FACILITY_NAME, &[facility.as_str().as_bytes()]))
}

/// Returns the recorded name of a terminal.
pub fn terminal_name(state: &impl StateStore, terminal: TerminalId) -> Result<Option<String>, StateStoreError> {
    read(state, &key(table::TERMINAL_NAME, &[terminal.as_ref()]))
}

/// Records names. Their objects need not exist yet, because an enrolment may still wait for approvals or keys.
pub(super) fn record<S: StateStore>(
    state: &mut Overlay<'_, S>,
    now: UnixMillis,
    names: &[Naming],
) -> Result<Applied, ApplyAbort> {
    check_count(names, "names", ORDER_ENTRIES_MAX)?;
    for naming in names {
        let (name_key, value) = match naming {
            Naming::Holder { credential, kanji, kana } => {
                let text = |new: &Option<Note>| new.as_ref().map(Note::to_string);
                let new = rename(state, now, *credential, HolderNames { kanji: text(kanji), kana: text(kana) })?;
                (key(table::HOLDER_NAMES, &[credential.as_ref()]), encode(&new))
            }
            Naming::Facility { facility, name } => {
                (key(table::FACILITY_NAME, &[facility.as_str().as_bytes()]), encode(name))
            }
            Naming::Terminal { terminal, name } => (key(table::TERMINAL_NAME, &[terminal.as_ref()]), encode(name)),
        };
        if !has_object(state, &name_key)? {
            wait(state, now, &name_key)?;
        }
        state.put(name_key, value);
    }
    Ok(Applied::Done)
}

/// Returns a holder's names with the given parts, and keeps those that they replace.
fn rename<S: StateStore>(
    state: &mut Overlay<'_, S>,
    until: UnixMillis,
    id: CredentialId,
    given: HolderNames,
) -> Result<HolderNames, StateStoreError> {
    let (old, record) = (holder_names(&*state, id)?, state.credential(id)?);
    let certified = || alternative_names(record.as_ref()?.certificate.as_ref()?.der.as_slice()).into_iter().next();
    let known = old.kanji.clone().or_else(certified);
    let both = known.as_ref().zip(given.kanji.as_ref());
    let keeps_reading = both.is_none_or(|(old, new)| is_spelt_alike(old, new)) || !Rule::Past.holds(&*state)?;
    let new = HolderNames {
        kanji: given.kanji.or_else(|| old.kanji.clone()),
        kana: given.kana.or_else(|| old.kana.clone().filter(|_| keeps_reading)),
    };
    if record.is_some() {
        let parts =
            [(NameKind::Kanji, known.filter(|_| !keeps_reading), &new.kanji), (NameKind::Kana, old.kana, &new.kana)];
        let changed = parts.into_iter().filter(|(_, old, new)| old != *new);
        let names = changed.filter_map(|(kind, name, _)| Some(FormerName { kind, name: name?, until })).collect();
        past::add(state, id, Past { names, ..Past::default() })?;
    }
    Ok(new)
}

/// Compares names without their spaces. It uses no Unicode table, because those differ between releases.
pub(crate) fn is_spelt_alike(one: &str, other: &str) -> bool {
    let bare = |name: &str| name.replace([' ', '\u{3000}'], "");
    bare(one) == bare(other)
}

/// Begins a name's time of waiting, or begins it again.
fn wait<S: StateStore>(state: &mut Overlay<'_, S>, now: UnixMillis, name_key: &[u8]) -> Result<(), StateStoreError> {
    let (waiting, until) = (key(table::NAME_WAITING, &[name_key]), now.plus(WAITING_MILLIS));
    if let Some(earlier) = read(state, &waiting)? {
        state.delete(expiry_key(earlier, name_key));
    }
    state.put(waiting, encode(&until));
    state.put(expiry_key(until, name_key), Vec::new());
    Ok(())
}

/// Removes names that have waited for their objects in vain.
pub(super) fn clear_unused<S: StateStore>(state: &mut Overlay<'_, S>, now: UnixMillis) -> Result<(), StateStoreError> {
    for (expiry, _) in state.scan(&[table::NAME_EXPIRY], &expiry_key(now, &[]), CLEARED_PER_ORDER)? {
        let name_key = expiry.get(1 + size_of::<u64>()..).unwrap_or_default();
        if is_queued(state, name_key)? {
            wait(state, now, name_key)?;
            continue;
        }
        if !has_object(state, name_key)? {
            state.delete(name_key.to_vec());
        }
        state.delete(key(table::NAME_WAITING, &[name_key]));
        state.delete(expiry);
    }
    Ok(())
}

fn expiry_key(until: UnixMillis, name_key: &[u8]) -> Vec<u8> {
    key(table::NAME_EXPIRY, &[&until.0.to_be_bytes(), name_key])
}

/// Returns true if the name is of a holder whose order is in the queue of RSA keys, where it may stay for weeks.
fn is_queued(state: &impl StateStore, name_key: &[u8]) -> Result<bool, StateStoreError> {
    let [table::HOLDER_NAMES, id @ ..] = name_key else { return Ok(false) };
    let record: Option<CredentialRecord> = read(state, &key(table::CREDENTIAL, &[id]))?;
    record.map_or(Ok(false), |record| state.has_queued_keys(record.enrolled_by))
}

/// Returns true if the object of a name exists for good. A credential is forgotten if it gets no key.
fn has_object(state: &impl StateStore, name_key: &[u8]) -> Result<bool, StateStoreError> {
    Ok(match name_key {
        [table::HOLDER_NAMES, id @ ..] => read::<_, CredentialRecord>(state, &key(table::CREDENTIAL, &[id]))?
            .is_some_and(|record| record.state != CredentialState::Generating),
        [table::FACILITY_NAME, id @ ..] => state.get(&key(table::FACILITY, &[id]))?.is_some(),
        [table::TERMINAL_NAME, id @ ..] => state.get(&key(table::TERMINAL, &[id]))?.is_some(),
        _ => return Err(StateStoreError { reason: "the key of a name is damaged".to_owned() }),
    })
}

/// Checks an order with notes. The history takes the notes from the order itself.
pub(super) fn check_notes<S: StateStore>(state: &S, notes: &[Annotation]) -> Result<Applied, ApplyAbort> {
    check_count(notes, "notes", ORDER_ENTRIES_MAX)?;
    for annotation in notes {
        credentials::existing(state, annotation.credential)?;
    }
    Ok(Applied::Done)
}
