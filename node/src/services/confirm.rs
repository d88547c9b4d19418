//! Confirmation of this node after each start and each installed snapshot, as [`Confirming`] describes.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::watch;
use warifu_core::site::gate::Confirmed;
use warifu_core::site::{
    ANSWER_MILLIS, ConfirmStep, Confirming, JournalCheck, JournalFinding, JournalStep, RETRY_MILLIS,
};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, OrderReply};
use warifu_protocol::{AuditEvent, BootId, Command, NodeId, NodeSigned, Sha256, StateRoot};

use super::journal_watch::JournalWatch;
use super::order::OrderService;
use super::sign::SignService;
use crate::base::clock;
use crate::disk::local::{LocalStore, LocalStoreError, draw_boot};
use crate::replicated::adapter::{NodeState, Progress};
use crate::replicated::context::NodeContext;

/// Gets this node confirmed.
pub struct ConfirmService {
    pub(crate) context: NodeContext,
    pub(crate) orders: Arc<OrderService>,
    pub(crate) signing: Arc<SignService>,
    pub(crate) replicated: Arc<NodeState>,
    pub(crate) journal: Arc<JournalWatch>,
}

impl ConfirmService {
    pub async fn run(self, progress: watch::Receiver<Progress>) {
        let (mut installed, mut applied) = (progress.clone(), progress);
        loop {
            let snapshots = installed.borrow().snapshots;
            let work = async {
                if self.confirm(&mut applied).await {
                    // Confirmed or alarmed: only a snapshot or a restart changes that.
                    std::future::pending::<()>().await;
                }
                self.context.gate.unconfirm(draw_boot());
            };
            tokio::select! {
                () = work => {}
                changed = installed.wait_for(|progress| progress.snapshots > snapshots) => if changed.is_err() { return },
            }
            if let Err(error) = self.begin_again().await {
                tracing::error!(error = &error as &dyn std::error::Error, "cannot start a new confirmation");
                return;
            }
        }
    }

    /// A snapshot came from one peer, and everything learnt before it is void; or others cannot say what their state
    /// was at this start. The gate was closed before, under a new boot id.
    async fn begin_again(&self) -> Result<(), LocalStoreError> {
        self.signing.drop_nonces();
        self.context.local.begin_again(self.context.gate.boot()).await
    }

    /// Gets this start confirmed, or raises an alarm; `false` when it has to be begun again.
    async fn confirm(&self, progress: &mut watch::Receiver<Progress>) -> bool {
        let boot = self.context.gate.boot();
        let mut confirming = Confirming::new(self.context.identity.node(), &self.context.gate);
        let mut answers = FuturesUnordered::new();
        let mut journals = FuturesUnordered::new();
        let mut trouble = String::new();
        loop {
            match confirming.step(
                clock::boot_millis(),
                self.replicated.own_start().as_ref(),
                &self.context.current.cluster(),
            ) {
                Some(ConfirmStep::Announce) => {
                    if let Err(text) = self.announce(boot).await {
                        self.alarm(text).await;
                        return true;
                    }
                    confirming.announced(clock::boot_millis());
                }
                Some(ConfirmStep::Ask { index, nodes }) => {
                    answers = nodes.into_iter().map(|node| self.ask(node, boot, index)).collect()
                }
                Some(ConfirmStep::Journal(JournalStep::Look)) => trouble = self.look(confirming.journal()).await,
                Some(ConfirmStep::Journal(JournalStep::Ask { question, nodes })) => {
                    journals = nodes.into_iter().map(|node| self.journal.ask(node, question)).collect()
                }
                Some(ConfirmStep::Journal(JournalStep::Wait(too_few))) => {
                    let reason = format!("the node cannot find its journal ({trouble}), and {too_few}");
                    self.context.gate.note_missing_journal(reason);
                }
                Some(ConfirmStep::Open { root, confirmed }) => {
                    self.open(boot, root, confirmed).await;
                    return true;
                }
                Some(ConfirmStep::Alarm { text }) => {
                    self.alarm(text).await;
                    return true;
                }
                Some(ConfirmStep::BeginAgain { index }) => {
                    tracing::info!(
                        index,
                        "too few nodes reported their state root for this start; logging a new start"
                    );
                    return false;
                }
                None => tokio::select! {
                    Some((node, answer)) = answers.next() => confirming.hear(clock::boot_millis(), node, answer.as_ref()),
                    Some((node, answer)) = journals.next() => confirming.journal().hear(node, answer.as_ref()),
                    _ = progress.changed() => {}
                    () = tokio::time::sleep(Duration::from_millis(RETRY_MILLIS)) => {}
                },
            }
        }
    }

    /// Has this start logged. Whether it is, this node's own applied entry says.
    async fn announce(&self, boot: BootId) -> Result<(), String> {
        // The task fails only while the process ends.
        let Ok(starts) = self.context.local.run_blocking(LocalStore::starts).await else { return Ok(()) };
        let starts = starts.map_err(|error| format!("the local store cannot be read: {error}"))?;
        let command = Command::NodeStarted(self.context.identity.sign(starts.announcement(boot)));
        if let OrderReply::Unknown { reason } = self.orders.propose(command).await {
            tracing::debug!(reason, "this node's start is not in the log yet");
        }
        Ok(())
    }

    /// A node's root after this node's start, if it gives one.
    async fn ask(&self, node: NodeId, boot: BootId, index: u64) -> (NodeId, Option<NodeSigned<StateRoot>>) {
        let deadline = Duration::from_millis(ANSWER_MILLIS);
        match self.context.ask_peer(node, CeremonyCall::StateRoot { boot, index }, deadline).await {
            Ok(CeremonyReply::StateRoot(signed)) => (node, Some(signed)),
            _ => (node, None),
        }
    }

    /// Looks at this node's journal. Returns why it counts as missing, if it does.
    async fn look(&self, check: &mut JournalCheck) -> String {
        let finding = self.journal.look().await;
        if self.journal.is_overruled() {
            check.overrule();
        }
        check.looked(*finding.as_ref().unwrap_or(&JournalFinding::Missing));
        finding.err().map(|error| format!("{error:#}")).unwrap_or_default()
    }

    async fn open(&self, boot: BootId, root: Sha256, confirmed: Confirmed) {
        if let Err(error) = self.journal.end_if_unconfigured().await {
            tracing::error!("cannot end the journal: {error:#}");
        }
        let Confirmed { index, by } = confirmed.clone();
        let local = &self.context.local;
        let recorded = match local.record_event(AuditEvent::Confirmed { index, root, by: by.clone() }).await {
            Ok(()) => local.note_confirmed().await,
            failed => failed,
        };
        // The gate opens only after the audit log shows who confirmed this start, so that every share follows that entry.
        if let Err(error) = recorded {
            tracing::error!(error = &error as &dyn std::error::Error, "the confirmation cannot be recorded");
        } else if self.context.gate.confirm(boot, confirmed) {
            tracing::info!(index, %root, ?by, "confirmed: this node may sign");
        }
    }

    async fn alarm(&self, text: String) {
        tracing::error!(text, "ALARM: this node has stopped signing");
        self.context.gate.raise_alarm(text.clone());
        if let Err(error) = self.context.local.record_event(AuditEvent::Alarm { text }).await {
            tracing::error!(error = &error as &dyn std::error::Error, "the alarm cannot be recorded");
        }
    }
}
