//! A running node's looks at its journal: for the marker of a recovery, and for its own and other nodes' confirmations.

use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use tokio::sync::watch;
use warifu_core::site::JournalFinding;
use warifu_protocol::wire::{CeremonyReply, JournalFound};
use warifu_protocol::{AuditEntry, AuditEvent};

use super::fence::{MOUNT_PATIENCE, marker_name, stop_for_good};
use super::journal;
use crate::local::{AuditWrite, Mark};
use crate::service::NodeContext;
use crate::{blocking, clock, durable};

/// The interval at which the node looks for the marker.
const TICK: Duration = Duration::from_secs(2);

const DANGER: &str = "DANGER: if the sites have recovered the cluster on other machines, this node would join a second \
    cluster, which signs with keys that were revoked since. Ask the CA's desk and the other sites first.";

/// Looks at the journal's directory. It exists without a `journal` setting too, because the store may remember one.
pub struct JournalWatch {
    context: NodeContext,
    directory: Option<PathBuf>,
    /// Held during a look, so that a hanging mount occupies one thread.
    turn: Arc<tokio::sync::Mutex<()>>,
    is_overruled: AtomicBool,
}

impl JournalWatch {
    pub(crate) fn new(context: NodeContext, directory: Option<PathBuf>) -> Self {
        Self { context, directory, turn: Arc::default(), is_overruled: AtomicBool::default() }
    }

    pub(crate) async fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let work = async {
            while self.directory.is_some() {
                // The journal's writer reports a failure.
                let _ = self.length().await;
                tokio::time::sleep(TICK).await;
            }
        };
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = work => {}
        }
    }

    /// Looks at the journal now. The error says why it counts as missing.
    pub(crate) async fn look(self: &Arc<Self>) -> anyhow::Result<JournalFinding> {
        // The file grows before the mark does, so the mark is read first.
        let local = Arc::clone(&self.context.local);
        let remembered = blocking::run(move || local.mark(Mark::JournalBytes)).await??;
        let length = self.length().await;
        match JournalFinding::of(remembered, length.as_ref().ok().copied()) {
            JournalFinding::Missing => bail!("it has only {} of its {remembered} bytes", length?),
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

    /// Lets this process be confirmed without the journal, once the audit log says so.
    pub(crate) async fn overrule(&self) -> anyhow::Result<()> {
        let text = format!("the administrator has overruled the journal check of this start: {}", self.why_waiting()?);
        tracing::warn!("{text}");
        // Released auditors can read an alarm, and the report lists it as an incident.
        let entry = AuditEntry::new(clock::now(), AuditEvent::Alarm { text });
        self.context.local.record(vec![AuditWrite::plain(entry)]).await.context("cannot write the audit log")?;
        self.is_overruled.store(true, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) fn is_overruled(&self) -> bool {
        self.is_overruled.load(Ordering::Relaxed)
    }

    /// Ends a journal that is no longer configured. The node must be confirmed.
    pub(crate) async fn end_if_unconfigured(&self) -> anyhow::Result<()> {
        if self.directory.is_some() {
            return Ok(());
        }
        let local = Arc::clone(&self.context.local);
        blocking::run(move || journal::end(&local)).await?
    }

    fn why_waiting(&self) -> anyhow::Result<String> {
        let reason = self.context.gate.missing_journal();
        reason.context("this node does not wait for its journal; `admin status` gives any other reason")
    }

    /// Returns the length of the journal, or stops the node for good if a marker lies beside it.
    async fn length(self: &Arc<Self>) -> anyhow::Result<u64> {
        let directory = self.directory.as_ref().context("`journal` is no longer set in [node]")?;
        let read = async {
            let turn = Arc::clone(&self.turn).lock_owned().await;
            let (watch, directory) = (Arc::clone(self), directory.clone());
            blocking::run(move || {
                let _turn = turn;
                watch.read(&directory)
            })
            .await?
        };
        let length = tokio::time::timeout(MOUNT_PATIENCE, read).await;
        length.ok().with_context(|| format!("{} does not respond", directory.display()))?
    }

    fn read(&self, directory: &Path) -> anyhow::Result<u64> {
        let NodeContext { identity, local, .. } = &self.context;
        // One listing shows both files, so a volume that is mounted meanwhile cannot hide its marker.
        let names = durable::names(directory)?;
        let marker = marker_name(&identity.public_key());
        if names.contains(&marker) {
            let cause = format!("{} shows this site's consent", directory.join(marker).display());
            stop_for_good(&self.context, &cause)?;
            bail!(cause);
        }
        let path = journal::path(directory, identity.node(), local.meta().store);
        ensure!(names.iter().any(|name| path.ends_with(name)), "{} is missing", path.display());
        let file = durable::open(&path)?;
        let read_end = || {
            let length = file.metadata()?.len();
            file.read_at(&mut [0], length.saturating_sub(1)).map(|_| length)
        };
        read_end().with_context(|| format!("cannot read {}", path.display()))
    }
}
