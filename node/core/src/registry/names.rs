//! Names and notes that officers record in batches. They authorize nothing.

use serde::{Deserialize, Serialize};
use warifu_protocol::directory::{Annotation, Naming, ORDER_ENTRIES_MAX};
use warifu_protocol::wire::Applied;
use warifu_protocol::{CredentialId, Name, Note, Refusal, TerminalId};

use super::context::ApplyAbort;
use super::credentials;
use super::reader::{encode, key, read, table};
use super::store::{Overlay, StateStore, StateStoreError};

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
pub(super) fn record<S: StateStore>(state: &mut Overlay<'_, S>, names: &[Naming]) -> Result<Applied, ApplyAbort> {
    check_count(names.len(), "names")?;
    for naming in names {
        match naming {
            Naming::Holder { credential, kanji, kana } => {
                let old = holder_names(state, *credential)?;
                let text = |new: &Option<Note>| new.as_ref().map(Note::to_string);
                let new = HolderNames { kanji: text(kanji).or(old.kanji), kana: text(kana).or(old.kana) };
                state.put(key(table::HOLDER_NAMES, &[credential.as_ref()]), encode(&new));
            }
            Naming::Facility { facility, name } => {
                state.put(key(table::FACILITY_NAME, &[facility.as_str().as_bytes()]), encode(name));
            }
            Naming::Terminal { terminal, name } => {
                state.put(key(table::TERMINAL_NAME, &[terminal.as_ref()]), encode(name));
            }
        }
    }
    Ok(Applied::Done)
}

/// Checks an order with notes. The history takes the notes from the order itself.
pub(super) fn check_notes<S: StateStore>(state: &S, notes: &[Annotation]) -> Result<Applied, ApplyAbort> {
    check_count(notes.len(), "notes")?;
    for annotation in notes {
        credentials::existing(state, annotation.credential)?;
    }
    Ok(Applied::Done)
}

fn check_count(count: usize, what: &str) -> Result<(), Refusal> {
    if (1..=ORDER_ENTRIES_MAX).contains(&count) {
        return Ok(());
    }
    Err(Refusal::TooLarge { what: format!("the number of {what} (at least 1)"), limit: ORDER_ENTRIES_MAX as u64 })
}
