//! Applies log entries: every node reaches the same verdict from the entry and the state alone.

use warifu_protocol::wire::{Applied, EntryVerdict};
use warifu_protocol::{Command, Genesis, LogEntry, LogEntryError, Refusal, SessionId, Sha256, UnixMillis};

use super::ceremony::{ed25519, refreshes_due, rsa, shares};
use super::context::{ApplyAbort, Context};
use super::crl::uploads;
use super::old_rules::{self, ByVersion, ProgramOutdated, Stamp};
use super::reader::{Registry, encode, key, table};
use super::records::ClusterRecord;
use super::state_root;
use super::store::{Changes, Overlay, StateStore, StateStoreError};
use super::verified_login::VerifiedLogin;
use super::{
    authority_ends, due, handover, history, inbox, licences, nodes, ocsp, orders, plan, replacements, sessions, strict,
};

/// The result of applying one entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EntryOutcome {
    /// Answer to whoever proposed it.
    pub verdict: EntryVerdict,
    /// Kind of the command, or `malformed`.
    pub kind: &'static str,
    /// State root after the entry.
    pub root: Sha256,
    /// Sessions that a login ended by taking their place.
    pub replaced: Vec<SessionId>,
    /// True if the command is refused and still ends a CRL upload, so that it belongs in the log.
    pub ends_something: bool,
    /// The log's time after the entry.
    pub at: UnixMillis,
}

/// The state before the first entry.
///
/// # Errors
/// When the store fails.
pub fn found<S: StateStore>(state: &mut Overlay<'_, S>, genesis: &Genesis) -> Result<Sha256, StateStoreError> {
    let record = ClusterRecord::founded(genesis);
    let mut changes = strict::cluster_records(&record);
    changes.extend(old_rules::found(genesis));
    changes.extend([
        (key(table::TIME, &[]), Some(encode(&genesis.body().created))),
        (key(table::MEMBERSHIP_PLAN, &[]), Some(encode(&plan::found(&record)))),
    ]);
    state.absorb(changes.clone());
    state_root::update(state, &changes)
}

/// A failure of this node, which leaves the entry unapplied whatever its command is.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StateStoreError),
    /// The others may apply it; this program cannot read it, and must not go on without it.
    #[error(transparent)]
    Outdated(#[from] ProgramOutdated),
}

/// Applies the entry at `index`. A refused command changes nothing but the time, and what comes due by it.
///
/// # Errors
/// When the store fails, or the entry is of a version that is in use and unknown to this program: then nothing of it is
/// in `state`.
pub fn apply<S: StateStore>(state: &mut Overlay<'_, S>, index: u64, bytes: &[u8]) -> Result<EntryOutcome, ApplyError> {
    apply_verified(state, index, bytes, None)
}

/// As [`apply`], with what was verified of the entry before.
///
/// # Errors
/// As [`apply`].
pub fn apply_verified<S: StateStore>(
    state: &mut Overlay<'_, S>,
    index: u64,
    bytes: &[u8],
    verified: Option<&VerifiedLogin>,
) -> Result<EntryOutcome, ApplyError> {
    let TriedEntry { outcome, ends_something, kind, started, replaced, changes } =
        try_entry(&*state, index, bytes, verified)?;
    let mut merged = Overlay::new(&*state);
    merged.absorb(changes.clone());
    let root = state_root::update(&mut merged, &changes)?;
    // The node that has started asks its peers for their root at this index, perhaps many entries later.
    if started && outcome.is_ok() {
        merged.put(key(table::ROOT, &[&index.to_be_bytes()]), encode(&root));
    }
    let all = merged.into_changes();
    state.absorb(all);
    Ok(EntryOutcome {
        at: state.time()?,
        verdict: EntryVerdict { index, outcome },
        kind,
        root,
        replaced,
        ends_something,
    })
}

/// The result that an entry would have.
pub struct TriedEntry {
    pub outcome: Result<Applied, Refusal>,
    /// See [`EntryOutcome::ends_something`].
    pub ends_something: bool,
    kind: &'static str,
    started: bool,
    replaced: Vec<SessionId>,
    changes: Changes,
}

impl TriedEntry {
    /// Returns true if the entry would change a stored OCSP answer.
    #[must_use]
    pub fn changes_an_answer(&self) -> bool {
        self.changes.range(vec![table::CARD_ANSWER]..vec![table::CARD_ANSWER + 1]).next().is_some()
    }
}

/// Makes every check of [`apply_verified`], but changes nothing and computes no state root.
///
/// # Errors
/// As [`apply`].
pub fn try_entry<S: StateStore>(
    state: &S,
    index: u64,
    bytes: &[u8],
    verified: Option<&VerifiedLogin>,
) -> Result<TriedEntry, ApplyError> {
    let mut pending = Overlay::new(state);
    let by_version = LogEntry::version_of(bytes).map(|version| old_rules::judge(&pending, version));
    let decoded = match by_version {
        Ok(judged) => match judged? {
            ByVersion::Readable => LogEntry::decode(bytes).map_err(|error| malformed(&error)),
            ByVersion::Refused(refusal) => Err(refusal),
            ByVersion::Outdated(outdated) => return Err(outdated.into()),
        },
        Err(error) => Err(malformed(&error)),
    };
    let mut replaced = Vec::new();
    let (kind, outcome, started) = match decoded {
        Err(refusal) => ("malformed", Err(refusal), false),
        Ok(entry) => {
            // The log's time never goes back, or a leader could make expired orders and statements valid again.
            let now = pending.time()?.max(entry.at);
            pending.put(key(table::TIME, &[]), encode(&now));
            // What has come due is settled first, so that the command is judged by the state at its own time.
            due::settle(&mut pending, index, now)?;
            handover::voiding::follow_changes(state, &mut pending)?;
            rsa::generation::redraft_expired(&mut pending, now)?;
            inbox::clear_ended(&mut pending, now)?;
            history::note(state, &mut pending, (index, now, Stamp::of(&entry)), None)?;
            let outcome = apply_command(&mut pending, (index, now), &entry, verified)?;
            if let (Command::SessionOpened(_), Ok(_)) = (&entry.command, &outcome) {
                replaced = sessions::closed_in(pending.changes())?;
            }
            (entry.command.kind(), outcome, matches!(entry.command, Command::NodeStarted(_)))
        }
    };
    let changes = pending.into_changes();
    let is_list_left = |(changed, value): (&Vec<u8>, &Option<Vec<u8>>)| {
        matches!(changed.first(), Some(&(table::CRL_UPLOAD | table::CRL_SET))) && value.is_none()
    };
    // Nodes keep refused commands out of the log, but a refused CRL must get there to free its upload slot.
    let ends_something = outcome.is_err() && changes.iter().any(is_list_left);
    Ok(TriedEntry { outcome, ends_something, kind, started, replaced, changes })
}

fn malformed(error: &LogEntryError) -> Refusal {
    Refusal::Malformed { what: "log entry".to_owned(), reason: error.to_string() }
}

fn apply_command<S: StateStore>(
    pending: &mut Overlay<'_, S>,
    (index, now): (u64, UnixMillis),
    entry: &LogEntry,
    verified: Option<&VerifiedLogin>,
) -> Result<Result<Applied, Refusal>, StateStoreError> {
    // Rules may write before they refuse. They get an overlay of their own, which a refusal drops whole.
    let mut trial = Overlay::new(&*pending);
    let cluster = trial.cluster()?;
    let command = &entry.command;
    let context = Context { index, now, stamp: Stamp::of(entry), cluster: &cluster, verified };
    let outcome = match command {
        Command::NodeStarted(started) => nodes::started(&mut trial, &context, started),
        Command::CheckpointWitnessed(checkpoint) => nodes::checkpoint(&mut trial, &context, checkpoint),
        Command::Order(order) => orders::apply(&mut trial, &context, order),
        Command::CrlChunk { order, index, bytes } => {
            uploads::chunk(&mut trial, &context, *order, *index, bytes.as_slice())
        }
        Command::SessionOpened(opening) => sessions::open(&mut trial, &context, opening),
        Command::SessionClosed(closing) => sessions::close_by_key(&mut trial, closing),
        Command::SessionClosedByCard(closing) => sessions::close_by_card(&mut trial, closing),
        Command::Handover(signed) => handover::statements::apply(&mut trial, &context, signed),
        Command::CardStatus(answer) => ocsp::answers::apply(&mut trial, &context, answer),
        Command::CeremonyRound1(message) => ed25519::generation::round1(&mut trial, &context, message),
        Command::CeremonyRound2Hash(message) => ed25519::generation::round2_hashes(&mut trial, &context, message),
        Command::CeremonyConfirm(message) => ed25519::generation::confirm(&mut trial, &context, message),
        Command::CeremonyAbort(message) => ed25519::generation::abort(&mut trial, &context, message),
        Command::CeremonyAccused(message) => ed25519::accusations::judge(&mut trial, &context, message),
        Command::CeremonyOverdue(message) => ed25519::generation::overdue(&mut trial, &context, message),
        Command::RepairStarted(message) => ed25519::repair::start(&mut trial, &context, message),
        Command::RepairCommitted(message) => ed25519::repair::commitments(&mut trial, &context, message),
        Command::RepairAccused(message) => ed25519::repair::accuse(&mut trial, &context, message),
        Command::RepairConfirmed(message) => ed25519::repair::confirm(&mut trial, &context, message),
        Command::RepairAborted(message) => ed25519::repair::abort(&mut trial, &context, message),
        Command::EpochReceived(message) => ed25519::refresh::receipt(&mut trial, &context, message),
        Command::EpochRetired(message) => ed25519::refresh::retire(&mut trial, &context, message),
        Command::RefreshStarted(message) => refreshes_due::start(&mut trial, &context, message),
        Command::SharesLost(message) => shares::lose(&mut trial, &context, message),
        Command::SharesFound(message) => shares::find(&mut trial, &context, message),
        Command::ImportConfirmed(message) => ed25519::dealing::confirm(&mut trial, &context, message),
        Command::ImportAborted(message) => ed25519::dealing::abort(&mut trial, &context, message),
        Command::OneTimeKey(message) => rsa::dealing::one_time_key(&mut trial, &context, message),
        Command::KeyDealt(dealt) => rsa::dealing::dealt(&mut trial, &context, dealt),
        Command::KeysReady(message) => rsa::dealing::ready(&mut trial, &context, message),
        Command::KeyTested(tested) => rsa::dealing::tested(&mut trial, &context, tested),
        Command::DealingOverdue(message) => rsa::dealing::overdue(&mut trial, &context, message),
        Command::RsaRefresh(message) => rsa::refresh::apply(&mut trial, &context, message),
        Command::RsaGeneration(message) => rsa::generation::apply(&mut trial, &context, message),
        Command::Inbox(command) => inbox::apply(&mut trial, &context, command),
        Command::Backup(message) => super::backups::apply(&mut trial, &context, message),
        Command::ConsentDemanded(message) => replacements::demand(&mut trial, &context, message),
        Command::ReplacementConsented(message) => replacements::consent(&mut trial, &context, message),
    };
    match outcome {
        Ok(applied) => {
            super::backups::note_changes(&mut trial)?;
            handover::voiding::follow_changes(&*pending, &mut trial)?;
            licences::read_on(&mut trial)?;
            authority_ends::follow_changes(&*pending, &mut trial)?;
            history::note(&*pending, &mut trial, (index, now, context.stamp), Some(command))?;
            let changes = trial.into_changes();
            pending.absorb(changes);
            Ok(Ok(applied))
        }
        Err(ApplyAbort::Refused(refusal)) => Ok(Err(refusal)),
        Err(ApplyAbort::ListRefused { order, refusal }) => {
            uploads::leave(pending, order)?;
            Ok(Err(refusal))
        }
        // Only this node's store has failed. Treating that as a refusal would make its state differ from the others'.
        Err(ApplyAbort::Store(error)) => Err(error),
    }
}
