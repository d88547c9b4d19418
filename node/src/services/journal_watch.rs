//! A running node's looks at its journal: for the marker of a recovery, and for its own and other nodes' confirmations.
//! It also decides when a journal that has lost lines begins again.

use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::future::join_all;
use warifu_core::site::{ANSWER_MILLIS, JournalFinding, JournalTally, TooFewJournals};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, JournalFound};
use warifu_protocol::{AuditEvent, NodeId, NodeSigned};

use super::fence::{MOUNT_PATIENCE, marker_name, stop_for_good};
use super::journal::{self, Journal};
use crate::base::{blocking, durable};
use crate::disk::local::{Mark, draw_boot};
use crate::replicated::context::NodeContext;

/// The interval at which the node looks for the marker.
const TICK: Duration = Duration::from_secs(2);

const DANGER: &str = "DANGER: if the sites have recovered the cluster on other machines, this node would join a second \
    cluster, which signs with keys that were revoked since. Ask the CA's desk and the other sites first.";

#[derive(Debug, thiserror::Error)]
#[error("it has only {length} of its {remembered} bytes")]
struct LostLines {
    length: u64,
    remembered: u64,
}

/// Looks at the journal's directory. It exists without a `journal` setting too, because the store may remember one.
pub struct JournalWatch {
    context: NodeContext,
    journal: Option<Arc<Journal>>,
    /// Held during a look, so that a hanging mount occupies one thread.
    turn: Arc<tokio::sync::Mutex<()>>,
    is_overruled: AtomicBool,
    /// Why a confirmed node's journal does not begin again, while it has lost lines.
    held_back: parking_lot::Mutex<Option<TooFewJournals>>,
}

impl JournalWatch {
    pub(crate) fn new(context: NodeContext, journal: Option<Arc<Journal>>) -> Self {
        Self {
            context,
            journal,
            turn: Arc::default(),
            is_overruled: AtomicBool::default(),
            held_back: parking_lot::Mutex::default(),
        }
    }

    pub(crate) async fn run(self: Arc<Self>) {
        while self.journal.is_some() {
            let held_back = self.tick().await.err();
            let before = std::mem::replace(&mut *self.held_back.lock(), held_back);
            if let Some(too_few) = held_back.filter(|_| before != held_back) {
                tracing::warn!("the journal does not begin again: {too_few}");
            }
            tokio::time::sleep(TICK).await;
        }
    }

    /// Looks for the marker, and begins a journal that has lost lines again if the peers allow that.
    async fn tick(self: &Arc<Self>) -> Result<(), TooFewJournals> {
        let NodeContext { gate, current, identity, .. } = &self.context;
        // Until then the confirmation asks the peers.
        let was_confirmed = gate.was_confirmed();
        let Some(journal) = self.cut_journal().await.filter(|_| was_confirmed) else { return Ok(()) };
        // A new boot id makes every earlier answer useless.
        let question = JournalFound { boot: draw_boot(), round: 0 };
        let mut tally = JournalTally::new(current.cluster(), identity.node(), question);
        for (node, answer) in join_all(tally.silent().into_iter().map(|node| self.ask(node, question))).await {
            tally.hear(node, answer.as_ref());
        }
        tally.verdict()?;
        // The journal's writer reports a failure.
        let _ = journal.begin_again().await;
        Ok(())
    }

    /// Looks at the journal now, and returns it if it has lost lines.
    async fn cut_journal(self: &Arc<Self>) -> Option<Arc<Journal>> {
        let is_cut = self.look().await.is_err_and(|error| error.is::<LostLines>());
        self.journal.clone().filter(|_| is_cut)
    }

    /// Returns a node's statement that it has its journal, if it gives one.
    pub(crate) async fn ask(&self, node: NodeId, question: JournalFound) -> (NodeId, Option<NodeSigned<JournalFound>>) {
        let deadline = Duration::from_millis(ANSWER_MILLIS);
        match self.context.ask_peer(node, CeremonyCall::FindJournal(question), deadline).await {
            Ok(CeremonyReply::JournalFound(signed)) => (node, Some(signed)),
            _ => (node, None),
        }
    }

    /// Looks at the journal now. The error says why it counts as missing.
    pub(crate) async fn look(self: &Arc<Self>) -> anyhow::Result<JournalFinding> {
        // The file grows before the mark does, so the mark is read first.
        let remembered = self.context.local.run_blocking(|local| local.mark(Mark::JournalBytes)).await??;
        let length = self.length().await;
        match JournalFinding::of(remembered, length.as_ref().ok().copied()) {
            JournalFinding::Missing => Err(LostLines { length: length?, remembered }.into()),
            finding => Ok(finding),
        }
    }

    /// Answers a node that lacks its own journal.
    pub(crate) async fn vouch(self: &Arc<Self>, question: JournalFound) -> CeremonyReply {
        if matches!(self.look().await, Ok(JournalFinding::Found)) {
            CeremonyReply::JournalFound(self.context.identity.sign(question))
        } else {
            CeremonyReply::NotYet
        }
    }

    /// Returns what the administrator must read before [`Self::overrule`].
    pub(crate) fn preview_overrule(&self) -> anyhow::Result<Vec<String>> {
        Ok(vec![self.why_waiting()?, DANGER.to_owned()])
    }

    /// Lets this process be confirmed without the journal, once the audit log says so. A journal that has lost lines
    /// begins again now; the decision covers no later loss.
    pub(crate) async fn overrule(self: &Arc<Self>) -> anyhow::Result<()> {
        let text = format!("the administrator has overruled the journal check: {}", self.why_waiting()?);
        tracing::warn!("{text}");
        // The report lists an alarm as an incident.
        self.context.local.record_event(AuditEvent::Alarm { text }).await.context("cannot write the audit log")?;
        if let Some(journal) = self.cut_journal().await {
            // A journal that cannot be written must not keep the node from signing.
            let _ = journal.begin_again().await;
        }
        self.is_overruled.store(true, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) fn is_overruled(&self) -> bool {
        self.is_overruled.load(Ordering::Relaxed)
    }

    /// Ends a journal that is no longer configured. The node must be confirmed.
    pub(crate) async fn end_if_unconfigured(&self) -> anyhow::Result<()> {
        if self.journal.is_some() {
            return Ok(());
        }
        self.context.local.run_blocking(journal::end).await?
    }

    fn why_waiting(&self) -> anyhow::Result<String> {
        let held_back = *self.held_back.lock();
        let while_running = held_back.map(|too_few| format!("the node's journal has lost lines, and {too_few}"));
        let reason = self.context.gate.missing_journal().or(while_running);
        reason.context("this node does not wait for its journal; `admin status` gives any other reason")
    }

    /// Returns the length of the journal, or stops the node for good if a marker lies beside it.
    async fn length(self: &Arc<Self>) -> anyhow::Result<u64> {
        let path = &self.journal.as_ref().context("`journal` is no longer set in [node]")?.path;
        let read = async {
            let turn = Arc::clone(&self.turn).lock_owned().await;
            let watch = Arc::clone(self);
            let path = path.clone();
            blocking::run(move || {
                let _turn = turn;
                watch.read(&path)
            })
            .await?
        };
        let length = tokio::time::timeout(MOUNT_PATIENCE, read).await;
        length.ok().with_context(|| format!("{} does not respond", path.display()))?
    }

    fn read(&self, path: &Path) -> anyhow::Result<u64> {
        let directory = path.parent().expect("a journal lies in a directory");
        // One listing shows both files, so a volume that is mounted meanwhile cannot hide its marker.
        let names = durable::names(directory)?;
        let marker = marker_name(&self.context.identity.public_key());
        if names.contains(&marker) {
            let cause = format!("{} shows this site's consent", directory.join(marker).display());
            stop_for_good(&self.context, &cause)?;
            bail!(cause);
        }
        ensure!(names.iter().any(|name| path.ends_with(name)), "{} is missing", path.display());
        let file = durable::open(path)?;
        let read_end = || {
            let length = file.metadata()?.len();
            file.read_at(&mut [0], length.saturating_sub(1)).map(|_| length)
        };
        read_end().with_context(|| format!("cannot read {}", path.display()))
    }
}
