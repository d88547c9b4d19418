//! What the audit log keeps of an applied entry beside its hash.
//!
//! It is committed with the state and copied into the local store afterwards. The Raft log cannot be the source after a
//! crash in between, because an entry may be applied before this node's own log has it on disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use redb::{ReadableTable as _, TableDefinition};
use serde::{Deserialize, Serialize};
use warifu_archive::is_to_be_kept;
use warifu_core::registry::{self, EntryOutcome, StateStore, StateStoreError};
use warifu_protocol::wire::Applied;
use warifu_protocol::{AuditEntry, AuditEvent, Blob, LogEntry, Login, UnixMillis};

use super::StateDatabase;
use crate::disk::local::AppliedWrite;
use crate::disk::store::StoreError;

/// The [`EntryEvidence`] of the last transaction's entries, by index.
pub(super) const EVIDENCE: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("evidence");

/// The record of an entry, and the login that it made.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct EntryEvidence {
    pub(crate) record: Option<Blob>,
    pub(crate) login: Option<Login>,
}

impl EntryEvidence {
    /// Returns the evidence of an entry, if it has any. `state` is the state directly after the entry.
    pub(super) fn of<S: StateStore>(
        state: &S,
        payload: &[u8],
        outcome: &EntryOutcome,
    ) -> Result<Option<Self>, StateStoreError> {
        let Ok(applied) = &outcome.verdict.outcome else { return Ok(None) };
        let Some(entry) = LogEntry::decode(payload).ok().filter(|entry| entry.command.is_kept()) else {
            return Ok(None);
        };
        let login = match applied {
            Applied::SessionOpened(session) if registry::is_login_recorded(&entry) => {
                Some(registry::login(state, outcome.verdict.index, *session)?)
            }
            _ => None,
        };
        let record = is_to_be_kept(&entry.command, registry::retention(state)?.rule).then(|| Blob(payload.to_vec()));
        Ok(Some(Self { record, login }))
    }

    /// Returns the audit entries for the event that names the entry. They have the log's time, however late this node is.
    /// Without `logged_at`, that is taken from the record.
    pub(crate) fn into_writes(
        self,
        logged_at: Option<UnixMillis>,
        now: UnixMillis,
        event: AuditEvent,
    ) -> impl Iterator<Item = AppliedWrite> {
        let recorded = || Some(LogEntry::decode(self.record.as_ref()?.as_slice()).ok()?.at);
        let at = logged_at.or_else(|| Some(self.login.as_ref()?.at)).or_else(recorded).map_or(now, |at| at.min(now));
        let write = move |event, record| AppliedWrite { entry: AuditEntry::new(at, event), record };
        let login = self.login.map(|login| write(AuditEvent::Login(login), None));
        [write(event, self.record.map(|record| Arc::from(record.0)))].into_iter().chain(login)
    }
}

impl StateDatabase {
    /// Returns the evidence of the last applied entries, by index.
    pub(crate) fn last_evidence(&self) -> Result<BTreeMap<u64, EntryEvidence>, StoreError> {
        let corrupt = |detail| StoreError::Corrupt { what: "a kept record", detail };
        self.database.read(|transaction| {
            let mut found = BTreeMap::new();
            for pair in transaction.open_table(EVIDENCE)?.iter()? {
                let (index, bytes) = pair?;
                found.insert(
                    index.value(),
                    postcard::from_bytes(bytes.value()).map_err(|error| corrupt(error.to_string()))?,
                );
            }
            Ok(found)
        })
    }
}
