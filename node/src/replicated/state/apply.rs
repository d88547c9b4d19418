//! Applying a batch of log entries in one transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use redb::WriteTransaction;
use warifu_core::directory::changed_credentials;
use warifu_core::map_items::MapItems as _;
use warifu_core::registry::{self, ApplyError, EntryOutcome, Overlay, Registry as _, state_root};
use warifu_protocol::{AuditEvent, Command, CredentialId, LogEntry, Name};

use super::census::Counts;
use super::evidence::{EVIDENCE, EntryEvidence};
use super::store::{WeakCensus, WriteView};
use super::tried_logins::TriedLogins;
use super::{APPLIED, EntryBytes, MARKS, OUTCOMES, POSITION, StateDatabase, applied_event, corrupt, mark};
use crate::base::all_cores::AllCores;
use crate::base::blocking;
use crate::disk::kek::Cipher;
use crate::disk::store::StoreError;
use crate::replicated::raft::MARKS_KEPT;

/// The results of a batch.
pub(crate) struct AppliedBatch {
    /// One for each entry; `None` if it has no payload.
    pub(crate) outcomes: Vec<Option<EntryOutcome>>,
    /// One for each outcome.
    pub(crate) events: Vec<AuditEvent>,
    /// By index.
    pub(crate) evidence: BTreeMap<u64, EntryEvidence>,
    /// True if the batch only opened or closed sessions, and nothing came due meanwhile.
    pub(crate) is_only_sessions: bool,
}

/// What the census, the directory and the operator learn after the commit.
struct CredentialChanges {
    difference: Counts,
    changed: Vec<CredentialId>,
    deleted: Vec<(CredentialId, Name)>,
}

impl StateDatabase {
    /// Applies entries in order, durably and together with consensus's position.
    ///
    /// # Errors
    /// When the store fails: then none of them is applied.
    pub(crate) async fn apply(&self, entries: Vec<EntryBytes>) -> Result<AppliedBatch, StoreError> {
        let census = Arc::downgrade(&self.census);
        let (tried, cipher) = (Arc::clone(&self.tried_logins), self.serials_cipher.clone());
        let write = move |transaction: &WriteTransaction| {
            at_their_priority(&entries, || apply_in(transaction, &entries, &census, &tried, cipher.as_deref()))
        };
        let (applied, CredentialChanges { difference, changed, deleted }) = self.database.write(write).await?;
        for (credential, holder) in deleted {
            tracing::warn!(%holder, %credential, "a credential got no key and is deleted");
        }
        self.directory.note(changed);
        if let Some(census) = &mut *self.census.lock() {
            census.add(difference);
        }
        Ok(applied)
    }
}

/// One step of a ceremony changes hundreds of records, and must not slow signing down. Nor must a list of orders. But a
/// person waits for a login or a stop, so a batch that has one keeps the priority of signing.
fn at_their_priority<T: Send>(entries: &[EntryBytes], work: impl FnOnce() -> T + Send) -> T {
    let mut decoded = entries.iter().filter_map(|entry| LogEntry::decode(entry.payload.as_ref()?).ok());
    let is_awaited = decoded
        .any(|LogEntry { command, .. }| matches!(command, Command::SessionOpened(_)) || command.as_stop().is_some());
    if is_awaited { work() } else { blocking::behind_signing(work) }
}

fn apply_in(
    transaction: &WriteTransaction,
    entries: &[EntryBytes],
    census: &WeakCensus,
    tried: &TriedLogins,
    serials_cipher: Option<&Cipher>,
) -> Result<(AppliedBatch, CredentialChanges), StoreError> {
    let mut view = WriteView::open(transaction)?;
    view.census.clone_from(census);
    let mut overlay = Overlay::new(&view);
    let (mut outcomes, mut all_evidence) = (Vec::with_capacity(entries.len()), BTreeMap::new());
    let mut events = Vec::with_capacity(entries.len());
    let mut marks = transaction.open_table(MARKS)?;
    // The caller has already recorded the outcomes of the previous batch.
    transaction.delete_table(OUTCOMES)?;
    let mut recent = transaction.open_table(OUTCOMES)?;
    transaction.delete_table(EVIDENCE)?;
    let mut kept = transaction.open_table(EVIDENCE)?;
    let logins = AllCores.map_items(entries.iter().collect(), |entry| tried.verify(entry.payload.as_ref()?));
    for (entry, login) in entries.iter().zip(&logins) {
        if let Some((voters, nodes)) = &entry.members {
            registry::membership_applied(&mut overlay, voters, nodes).map_err(corrupt)?;
        }
        let outcome = entry
            .payload
            .as_ref()
            .map(|payload| registry::apply_verified(&mut overlay, entry.index, payload, login.as_ref()));
        let outcome = outcome.transpose().map_err(not_applied)?;
        let root =
            outcome.as_ref().map_or_else(|| state_root::root(&overlay), |outcome| Ok(outcome.root)).map_err(corrupt)?;
        marks.insert(entry.index, mark(&entry.position, root).as_bytes().as_slice())?;
        if let Some(old) = entry.index.checked_sub(MARKS_KEPT) {
            marks.remove(old)?;
        }
        if let (Some(outcome), Some(payload)) = (&outcome, &entry.payload) {
            let event = applied_event(entry.index, payload, outcome);
            let encoded = postcard::to_vec(&event).expect("audit events serialize to postcard");
            recent.insert(entry.index, encoded.as_slice())?;
            events.push(event);
            if let Some(evidence) = EntryEvidence::of(&overlay, payload, outcome).map_err(corrupt)? {
                let bytes = postcard::to_vec(&evidence).expect("evidence serializes to postcard");
                kept.insert(entry.index, bytes.as_slice())?;
                all_evidence.insert(entry.index, evidence);
            }
        }
        outcomes.push(outcome);
    }
    let changes = overlay.into_changes();
    let difference = Counts::difference(&view, &changes).map_err(corrupt)?;
    let (changed, mut deleted) = (changed_credentials(&view, &changes).map_err(corrupt)?, Vec::new());
    for id in &changed {
        if changes.get(&registry::key(registry::table::CREDENTIAL, &[id.as_ref()])) == Some(&None) {
            deleted.extend(view.credential(*id).map_err(corrupt)?.map(|record| (*id, record.holder)));
        }
    }
    view.write(&changes)?;
    if let Some(cipher) = serials_cipher {
        let payloads = entries.iter().filter_map(|entry| entry.payload.as_deref());
        super::card_serials::follow(transaction, cipher, payloads, &view, &changes)?;
    }
    if let Some(last) = entries.last() {
        transaction.open_table(POSITION)?.insert(APPLIED, last.position.as_slice())?;
    }
    let is_accepted = |outcome: &Option<EntryOutcome>| outcome.as_ref().is_some_and(|one| one.verdict.outcome.is_ok());
    let is_only_sessions = outcomes.iter().all(is_accepted) && registry::are_only_sessions(&changes);
    let applied = AppliedBatch { outcomes, events, evidence: all_evidence, is_only_sessions };
    Ok((applied, CredentialChanges { difference, changed, deleted }))
}

fn not_applied(error: ApplyError) -> StoreError {
    match error {
        ApplyError::Store(error) => corrupt(error),
        ApplyError::Outdated(error) => StoreError::declined(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use warifu_testkit::World;

    use super::*;
    use crate::disk::store::DatabaseOptions;

    fn entries(world: &World) -> Vec<EntryBytes> {
        let entry = |(index, bytes): (u64, &Vec<u8>)| EntryBytes {
            index,
            payload: Some(Arc::from(bytes.as_slice())),
            members: None,
            position: Vec::new(),
        };
        (1..).zip(&world.entries).map(entry).collect()
    }

    #[test]
    fn a_batch_steps_back_for_signing_unless_it_has_a_login() {
        let (mut world, [holder, _]) = World::ready();
        world.must_open(holder.credential, &holder.card);
        let login = entries(&world).pop().expect("the login is logged");
        let batch = [EntryBytes { payload: None, ..login.clone() }, login];
        let priority = || rustix::process::getpriority_process(None).expect("a thread has a priority");
        let own = priority();
        assert_eq!(at_their_priority(&batch[..1], priority), (own + blocking::BEHIND_SIGNING).min(19));
        assert_eq!(at_their_priority(&batch, priority), own);
    }

    #[test]
    fn every_entry_but_a_login_concerns_background_work() -> anyhow::Result<()> {
        let (mut world, [holder, _]) = World::ready();
        world.must_open(holder.credential, &holder.card);
        let (directory, genesis) = (tempfile::tempdir()?, Arc::new(world.genesis.clone()));
        let state = StateDatabase::open(&directory.path().join("state.redb"), DatabaseOptions::default(), genesis)?;
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        for entry in entries(&world) {
            let is_login = entry.index == world.entries.len() as u64;
            assert_eq!(runtime.block_on(state.apply(vec![entry]))?.is_only_sessions, is_login);
        }
        Ok(())
    }
}
