//! The journal's files: JSON lines that are only ever appended.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tokio::sync::watch;
use warifu_archive::atomic_file::sync_parent;
use warifu_core::recovery::{JournalEntry, JournalLine, Journals, Restriction};
use warifu_core::recovery_reads::CrlNumbers;
use warifu_core::registry::{self, Registry as _};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::LOG_ENTRY_BYTES_MAX;
use warifu_protocol::{Genesis, NodeId, RosterChain, UnixMillis};

use crate::base::{blocking, durable};
use crate::disk::local::{LocalStore, Mark, Waiting};
use crate::disk::store::{STALL, WriteWatch};
use crate::replicated::adapter::Progress;
use crate::replicated::context::NodeContext;

/// The time for which a stop's receipt waits for the journal. It is well below the coordinator's deadline.
const RECEIPT_PATIENCE: Duration = Duration::from_millis(700);
/// The time after which a journal that does not respond counts as failing.
const PATIENCE: Duration = Duration::from_secs(10);
/// The time after which a failing journal ends this site's part in the backup points.
const LOST_AFTER: Duration = Duration::from_secs(600);
/// The interval at which an idle journal is checked.
const TICK: Duration = Duration::from_secs(2);
/// Lines in one write.
const BATCH: usize = 256;
/// A longer line is damage: the largest order in JSON is far shorter.
const LINE_BYTES_MAX: u64 = 8 * LOG_ENTRY_BYTES_MAX as u64;

/// The journal of a running node.
pub struct Journal {
    context: NodeContext,
    pub(crate) path: PathBuf,
    /// Held during a write, so that a hanging mount occupies one thread.
    turn: Arc<tokio::sync::Mutex<Written>>,
    trouble: parking_lot::Mutex<Option<String>>,
    is_lost: AtomicBool,
    /// It covers only the journal's own file, so that a stalled store is not blamed on it.
    watch: WriteWatch,
}

/// What this process has journalled of the state.
#[derive(Default)]
struct Written {
    has_rule: bool,
    crls: CrlNumbers,
    crls_read_at: Option<Instant>,
}

impl Journal {
    /// Begins or continues the journal in a directory. No entry may be applied meanwhile. Blocks.
    pub(crate) fn open(context: NodeContext, directory: Option<PathBuf>) -> anyhow::Result<Option<Arc<Self>>> {
        if directory.is_some() && context.local.mark(Mark::JournalLines)? == 0 {
            context.local.begin_journal(0)?;
        }
        let path = directory.map(|directory| path(&directory, context.identity.node(), context.local.meta().store));
        Ok(path.map(|path| {
            Arc::new(Self {
                context,
                path,
                turn: Arc::default(),
                trouble: parking_lot::Mutex::default(),
                is_lost: AtomicBool::default(),
                watch: WriteWatch::default(),
            })
        }))
    }

    pub(crate) async fn run(self: Arc<Self>, mut progress: watch::Receiver<Progress>) {
        let mut written = Instant::now();
        loop {
            let trouble = self.sync().await.err().map(|error| format!("{error:#}"));
            if trouble.is_none() {
                written = Instant::now();
            }
            self.is_lost.store(written.elapsed() > LOST_AFTER, Ordering::Relaxed);
            self.context.metrics.journal_failing.set(trouble.is_some().into());
            if std::mem::replace(&mut *self.trouble.lock(), trouble.clone()) != trouble {
                match trouble {
                    Some(reason) => tracing::error!(reason, "the journal fails; a recovery could undo recent stops"),
                    None => tracing::info!("the journal is complete again"),
                }
            }
            tokio::select! {
                Ok(()) = progress.changed() => {}
                () = tokio::time::sleep(TICK) => {}
            }
        }
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    pub(crate) fn trouble(&self) -> Option<String> {
        self.trouble.lock().clone()
    }

    pub(crate) fn write_wait(&self) -> Duration {
        self.watch.waited()
    }

    /// Writes a stop before its receipt. A journal that fails or hangs never blocks a stop; [`Self::run`] reports it.
    pub(crate) async fn sync_for_receipt(self: &Arc<Self>) {
        if self.trouble().is_none() && self.write_wait() < RECEIPT_PATIENCE {
            let _ = tokio::time::timeout(RECEIPT_PATIENCE, self.sync()).await;
        }
    }

    /// Writes all waiting lines durably.
    pub(crate) async fn sync(self: &Arc<Self>) -> anyhow::Result<()> {
        self.in_turn(Self::write).await
    }

    /// Begins the journal again if its file has lost lines. The caller has just ruled out a recovery.
    pub(super) async fn begin_again(self: &Arc<Self>) -> anyhow::Result<()> {
        self.in_turn(Self::accept_loss).await
    }

    async fn in_turn(self: &Arc<Self>, work: fn(&Self, &mut Written) -> anyhow::Result<()>) -> anyhow::Result<()> {
        let write = async {
            let mut turn = Arc::clone(&self.turn).lock_owned().await;
            // The directory belongs to this store's successor by now.
            ensure!(self.context.gate.stopped_for_good().is_none(), "this node has stopped for good");
            let journal = Arc::clone(self);
            blocking::run(move || work(&journal, &mut turn)).await?
        };
        let late =
            || if self.write_wait() >= STALL { "it does not respond" } else { "the node's stores do not respond" };
        let written = tokio::time::timeout(PATIENCE, write).await.with_context(late).flatten();
        written.with_context(|| format!("cannot write the journal {}", self.path.display()))
    }

    fn write(&self, written: &mut Written) -> anyhow::Result<()> {
        let local = &self.context.local;
        let known = local.mark(Mark::JournalBytes)?;
        let opening = self.watch.begin();
        // A missing file is not created again: the directory may be a bare mount point.
        let mut file = File::options()
            .append(true)
            .create(known == 0)
            .mode(0o600)
            .open(&self.path)
            .context("create or mount its directory; if the file is lost for good, see runbooks/restore.md")?;
        let mut length = file.metadata()?.len();
        drop(opening);
        ensure!(
            length >= known,
            "it has lost lines, and begins again once a recovery is ruled out: see runbooks/node-unconfirmed.md"
        );
        self.queue_roster(&mut written.has_rule)?;
        // CRLs come in thousands, and each look reads them all.
        if written.crls_read_at.is_none_or(|at| at.elapsed() >= TICK) {
            let mut crls = std::mem::take(&mut written.crls);
            let entries = crls.update(&self.context.state.view()?)?;
            entries.into_iter().try_for_each(|entry| local.queue_for_journal(entry))?;
            (written.crls, written.crls_read_at) = (crls, Some(Instant::now()));
        }
        // A crash may have cut the last line.
        let mut text = if length == known { Vec::new() } else { vec![b'\n'] };
        while let waiting = local.waiting_for_journal(BATCH)?
            && let Some(&(last, ..)) = waiting.last()
        {
            let (state, mut orders) = (self.context.state.view()?, Vec::new());
            for (number, at, waiting) in waiting {
                let entry = match waiting {
                    Waiting::Order(order, index) => JournalEntry::of_order(&state, order, index)?,
                    Waiting::Entry(entry) => entry,
                };
                if let JournalEntry::Restriction(Restriction { order, .. }) | JournalEntry::Roster { order, .. } =
                    &entry
                {
                    orders.push(order.body.digest());
                }
                text.append(&mut encode(&JournalLine { number, at, entry }));
            }
            drop(state);
            let writing = self.watch.begin();
            length = append(&mut file, length, &std::mem::take(&mut text))?;
            if known == 0 {
                sync_parent(&self.path)?;
            }
            drop(writing);
            local.note_journalled(last, length, orders)?;
        }
        Ok(())
    }

    fn accept_loss(&self, written: &mut Written) -> anyhow::Result<()> {
        let local = &self.context.local;
        let mut file = File::options().append(true).open(&self.path)?;
        if file.metadata()?.len() < local.mark(Mark::JournalBytes)? {
            tracing::warn!("the journal has lost lines, and begins again; this site needs a new backup point");
            local.begin_journal(0)?;
            *written = Written::default();
            local.set_mark(Mark::JournalBytes, end_line(&mut file)?)?;
        }
        self.write(written)
    }

    /// Takes the roster from the state, because a snapshot brings it too.
    fn queue_roster(&self, has_rule: &mut bool) -> anyhow::Result<()> {
        let (local, state) = (&self.context.local, self.context.state.view()?);
        let known = local.mark(Mark::JournalRevision)?;
        for (order, revision) in state.roster_orders(known, usize::MAX)?.into_iter().zip(known + 1..) {
            let next = registry::roster_consents(&state, revision - 1, 1)?.pop();
            let consents = next.filter(|(of, _)| *of == revision).map(|(_, consents)| consents).unwrap_or_default();
            local.queue_for_journal(JournalEntry::Roster { revision, order, consents })?;
            local.set_mark(Mark::JournalRevision, revision)?;
        }
        if !*has_rule && registry::consent_rule(&state)?.holds {
            local.queue_for_journal(JournalEntry::ConsentRule)?;
            *has_rule = true;
        }
        Ok(())
    }
}

/// Creates the journal of a recovered store, so that even its first start must find it.
pub(crate) fn create(directory: &Path, node: NodeId, local: &LocalStore) -> anyhow::Result<()> {
    let path = path(directory, node, local.meta().store);
    let create = || {
        let length = end_line(&mut File::options().append(true).create(true).mode(0o600).open(&path)?)?;
        sync_parent(&path).map(|()| length)
    };
    let length = create().with_context(|| format!("cannot write {}", path.display()))?;
    Ok(local.set_mark(Mark::JournalBytes, length)?)
}

/// Appends durably to a file that had `length` bytes, and returns the length that it must have now.
fn append(file: &mut File, length: u64, text: &[u8]) -> std::io::Result<u64> {
    file.write_all(text)?;
    file.sync_all()?;
    // Measuring the file would hide that somebody has emptied it meanwhile.
    Ok(length + text.len() as u64)
}

/// Ends a line that may be cut, and returns the file's length. That is never 0, which would need no journal to start.
fn end_line(file: &mut File) -> std::io::Result<u64> {
    file.write_all(b"\n")?;
    file.sync_all()?;
    Ok(file.metadata()?.len())
}

/// Ends the store's journal, if it has one. Blocks.
pub(super) fn end(local: &LocalStore) -> anyhow::Result<()> {
    if local.mark(Mark::JournalLines)? > 0 || local.mark(Mark::JournalBytes)? > 0 {
        local.set_marks([
            (Mark::JournalLines, 0),
            (Mark::JournalBytes, 0),
            (Mark::JournalSince, u64::MAX),
            (Mark::SavedGeneration, 0),
            (Mark::CompleteGeneration, 0),
        ])?;
    }
    Ok(())
}

/// Returns the file of one writer, which is a store or a recovery plan.
pub(crate) fn path(directory: &Path, node: NodeId, writer: impl std::fmt::Display) -> PathBuf {
    directory.join(format!("node-{node}-{writer}.journal"))
}

/// Returns a line with its checksum in front.
pub(crate) fn encode(line: &JournalLine) -> Vec<u8> {
    let json = serde_json::to_vec(line).expect("orders serialize");
    [checksum(&json).as_bytes(), &json, b"\n"].concat()
}

fn decode(line: &[u8]) -> Option<JournalLine> {
    let (stated, json) = line.trim_ascii_end().split_at_checked(checksum(b"").len())?;
    serde_json::from_slice(json).ok().filter(|_| stated == checksum(json).as_bytes())
}

fn checksum(json: &[u8]) -> String {
    format!("{} ", hex::encode(&sha256(json)[..4]))
}

/// Reads all journals of a node.
pub(crate) fn read(directory: &Path, node: NodeId, since: UnixMillis) -> anyhow::Result<Journals> {
    let mut journals = Journals::since(since);
    let is_own = |name: &String| name.starts_with(&format!("node-{node}-")) && name.ends_with(".journal");
    for path in durable::names(directory)?.into_iter().filter(is_own).map(|name| directory.join(name)) {
        let (mut file, mut outcome) = (BufReader::new(durable::open(&path)?), Ok(0));
        journals.read(std::iter::from_fn(|| {
            loop {
                let mut line = Vec::new();
                outcome = (&mut file).take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
                outcome.as_ref().ok().filter(|length| **length > 0)?;
                // The end of a write that was cut off has no line break, and was never acknowledged.
                match decode(&line) {
                    None if line.len() == 1 || !line.ends_with(b"\n") => {}
                    line => return Some(line),
                }
            }
        }));
        outcome.with_context(|| format!("cannot read {}", path.display()))?;
    }
    Ok(journals)
}

/// Returns the roster chain that a site's stores have applied.
pub(crate) fn journalled_chain(directory: &Path, node: NodeId, genesis: &Genesis) -> anyhow::Result<RosterChain> {
    let journal = read(directory, node, UnixMillis(u64::MAX))?.into_extract();
    RosterChain::verify(genesis, journal.roster, &journal.consents)
        .with_context(|| format!("the journal in {} does not fit this genesis", directory.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrupted_or_truncated_line_does_not_decode() {
        let line = JournalLine { number: 7, at: UnixMillis(9), entry: JournalEntry::Covers { point: 3, line: 5 } };
        let bytes = encode(&line);
        assert_eq!(decode(&bytes), Some(line));
        for (place, bit) in (0..bytes.len() - 1).flat_map(|place| (0..8).map(move |bit| (place, bit))) {
            let mut changed = bytes.clone();
            changed[place] ^= 1 << bit;
            assert_eq!((decode(&changed), decode(&bytes[..place])), (None, None));
        }
    }

    #[test]
    fn a_journal_that_is_emptied_during_a_write_stays_too_short() -> std::io::Result<()> {
        let mut journal = tempfile::Builder::new().append(true).tempfile()?;
        let file = journal.as_file_mut();
        let length = append(file, 0, b"first\n")?;
        file.set_len(0)?;
        assert_eq!((append(file, length, b"second\n")?, file.metadata()?.len()), (13, 7));
        Ok(())
    }
}
