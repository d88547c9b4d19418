//! Verification of a snapshot from another node before it replaces this node's state.
//!
//! Whoever claims to lead can send one, so its sender's word is worth nothing: the state that its content makes is
//! computed beside the registry, and the other nodes are asked what theirs was at that position.
//!
//! An incoming snapshot goes into a file of its own. Its root is computed as it is read; what it says of the cluster
//! goes into a scratch store that is never committed. The orders in it that changed the cluster since the applied
//! revision are followed, each under the officers and sites before it; they must lead to the cluster and the membership
//! plan in it. The nodes of that cluster are asked for the root that they noted at that position. Only a snapshot that
//! t others vouch for, or that the administrator has [accepted](SnapshotOffers::accept), reaches raft and replaces the
//! registry, in one transaction. *A crash before that leaves the old state, and files that the next start removes.*

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use warifu_core::confirmation::{FORGER_PAUSE_MILLIS, MarkTally, MarkVerdict, VOUCH_MILLIS};
use warifu_core::registry::{ClusterRecord, Registry as _};
use warifu_core::site::{ANSWER_MILLIS, RETRY_MILLIS};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{AuditEvent, NodeId, Sha256};

use super::context::NodeContext;
use super::members::plan_members;
use super::raft::MembershipView;
use super::roster_trust::{RosterTrust, TrustError};
use super::snapshot_offers::{SnapshotOffer, SnapshotOffers};
use super::state::{SnapshotError, mark};
use crate::base::blocking;

/// Why a snapshot is not installed. The state is as it was.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotRefused {
    /// Its sender sent a forged one shortly before.
    #[error("node {from} sent a forged snapshot; its snapshots are refused for ten minutes")]
    SenderPaused { from: NodeId },
    /// It cannot be read, or is of another cluster.
    #[error("the snapshot is refused")]
    Malformed(#[from] SnapshotError),
    /// The cluster in it is not the one that this node knows, changed by the orders in it alone, or its members are not
    /// planned by that cluster.
    #[error("the snapshot's cluster or members are not explained by orders: {reason}")]
    Unexplained {
        /// What does not follow.
        reason: String,
    },
    /// More nodes contradict it than may lie.
    #[error("the snapshot at index {index} is forged: nodes {against:?} had a different state at that index")]
    Forged {
        /// Its position.
        index: u64,
        /// Who says so.
        against: Vec<NodeId>,
    },
    /// Too few nodes know a state of that position, or not yet.
    #[error(
        "the snapshot at index {index} is vouched for by {vouching} other nodes, and needs {needed}; if this lasts, the administrator must follow runbooks/snapshot-unvouched.md"
    )]
    NotVouchedFor {
        /// Its position.
        index: u64,
        /// How many said that they had that state.
        vouching: usize,
        /// How many must: t.
        needed: usize,
    },
    /// This node could not find out.
    #[error("the snapshot cannot be verified: {reason}")]
    Unable { reason: String },
}

impl SnapshotRefused {
    /// For metrics.
    const fn reason(&self) -> &'static str {
        match self {
            Self::SenderPaused { .. } => "sender-paused",
            Self::Malformed(_) => "malformed",
            Self::Unexplained { .. } => "unexplained",
            Self::Forged { .. } => "forged",
            Self::NotVouchedFor { .. } => "not-vouched-for",
            Self::Unable { .. } => "unable",
        }
    }
}

/// The sender's claims about a snapshot.
#[derive(Debug)]
pub struct Announced {
    /// Index of its last entry.
    pub index: u64,
    /// Where consensus stands after it.
    pub position: Vec<u8>,
    /// The members by then.
    pub members: MembershipView,
}

/// Judges snapshots, one at a time.
pub struct SnapshotVerifier {
    context: NodeContext,
    scratch: PathBuf,
    offers: Arc<SnapshotOffers>,
    trust: Arc<RosterTrust>,
    turn: Semaphore,
    forgers: Mutex<BTreeMap<NodeId, Instant>>,
}

impl SnapshotVerifier {
    /// Puts the parts together. `directory` takes the state that is computed, as long as that takes.
    #[must_use]
    pub(crate) fn new(
        context: NodeContext,
        directory: &Path,
        offers: Arc<SnapshotOffers>,
        trust: Arc<RosterTrust>,
    ) -> Self {
        let scratch = directory.join("snapshot-examined.redb");
        // A crash may have left this file. If it cannot be removed now, the next examination reports that.
        let _ = std::fs::remove_file(&scratch);
        Self { context, scratch, offers, trust, turn: Semaphore::new(1), forgers: Mutex::default() }
    }

    /// Judges the content of a snapshot.
    ///
    /// This node may have been away while the cluster was changed. The orders that changed it are in the snapshot: they
    /// are followed from the cluster that this node has applied, each under the officers and sites before it, and must
    /// lead to the cluster and the members that the snapshot names. Those of that cluster are asked, or of a newer one
    /// that this node knows. The orders must also satisfy this node's roster pin, or their signers would choose who vouches.
    ///
    /// It may be installed when t other nodes sign that their state was this one at that position, or the administrator
    /// has accepted it, and no more than f sign that it was another one.
    ///
    /// # Errors
    /// [`SnapshotRefused`]; a forged one is written to the audit log with the name of its sender.
    pub async fn judge(
        &self,
        from: NodeId,
        announced: Announced,
        content: Box<dyn Read + Send>,
    ) -> Result<(), SnapshotRefused> {
        let judged = self.try_judge(from, announced, content).await;
        if let Err(refused) = &judged {
            self.context.metrics.snapshots_refused.with_label_values(&[refused.reason()]).inc();
            tracing::warn!(%from, error = refused as &dyn std::error::Error, "a snapshot was not installed");
        }
        judged
    }

    async fn try_judge(
        &self,
        from: NodeId,
        announced: Announced,
        content: Box<dyn Read + Send>,
    ) -> Result<(), SnapshotRefused> {
        let Announced { index, position, members } = announced;
        let unable = |error: &dyn std::fmt::Display| SnapshotRefused::Unable { reason: error.to_string() };
        // A check costs this node a pass over the whole snapshot, so a proved forger gets no other for a while.
        let pause = Duration::from_millis(FORGER_PAUSE_MILLIS);
        if self.forgers.lock().get(&from).is_some_and(|since| since.elapsed() < pause) {
            return Err(SnapshotRefused::SenderPaused { from });
        }
        let _turn = self.turn.acquire().await.map_err(|error| unable(&error))?;
        let (state, scratch, trust) = (self.context.state.clone(), self.scratch.clone(), Arc::clone(&self.trust));
        let examined = blocking::run(move || {
            let view = state.view().map_err(SnapshotError::from)?;
            let known = view.cluster().map_err(|error| SnapshotRefused::Unable { reason: error.to_string() })?;
            let examined = state.examine_snapshot(content, &scratch, known.revision())?;
            trust.check_snapshot(&view, &examined.orders, &examined.consents).map_err(|error| match error {
                TrustError::State(_) => SnapshotRefused::Unable { reason: error.to_string() },
                TrustError::Pin(_) | TrustError::Chain(_) => SnapshotRefused::Unexplained { reason: error.to_string() },
            })?;
            Ok::<_, SnapshotRefused>((known, examined))
        });
        let (known, examined) = examined.await.map_err(|error| unable(&error))??;
        let cluster = examined
            .explain(known, &members.voters, &plan_members(&members.nodes))
            .map_err(|reason| SnapshotRefused::Unexplained { reason })?;
        let found = mark(&position, examined.root);
        let current = self.context.current.cluster();
        let newest = if current.revision() > cluster.revision() { &*current } else { &cluster };
        let against = match self.ask(newest, index, found).await {
            Asked::Vouched => {
                self.offers.clear();
                return Ok(());
            }
            Asked::NotYet { vouched_by, needed } => {
                let vouching = vouched_by.len();
                self.offers.note(SnapshotOffer { from, index, vouched_by, needed }, found);
                return Err(SnapshotRefused::NotVouchedFor { index, vouching, needed });
            }
            Asked::Contradicted { by } => by,
        };
        tracing::error!(%from, index, ?against, "ALARM: a forged snapshot was sent to this node; its state is unchanged");
        self.forgers.lock().insert(from, Instant::now());
        let event = AuditEvent::SnapshotForged { from, index, mark: found, against: against.clone() };
        if let Err(error) = self.context.local.record_event(event).await {
            tracing::error!(error = &error as &dyn std::error::Error, "a forged snapshot cannot be recorded");
        }
        Err(SnapshotRefused::Forged { index, against })
    }

    /// Asks until enough have answered or the deadline has passed.
    async fn ask(&self, cluster: &ClusterRecord, index: u64, found: Sha256) -> Asked {
        let end = Instant::now() + Duration::from_millis(VOUCH_MILLIS);
        let mut tally = MarkTally::new(cluster.clone(), self.context.identity.node(), index, found);
        let deadline = Duration::from_millis(ANSWER_MILLIS);
        let ask = |node| async move {
            (node, self.context.ask_peer(node, CeremonyCall::StateMark { index }, deadline).await)
        };
        loop {
            if self.offers.is_accepted(index, found) {
                tally = tally.accepted();
            }
            let mut answers: FuturesUnordered<_> = tally.silent().into_iter().map(|node| ask(node.id)).collect();
            loop {
                // The verdict may be certain before every node has answered.
                match tally.verdict(answers.len()) {
                    Some(MarkVerdict::Vouched) => return Asked::Vouched,
                    Some(MarkVerdict::Contradicted { by }) => return Asked::Contradicted { by },
                    None => {}
                }
                let Some((node, answer)) = answers.next().await else { break };
                if let Ok(CeremonyReply::StateMark(signed)) = answer {
                    tally.hear(node, &signed);
                }
            }
            if Instant::now() >= end {
                let (vouched_by, needed) = tally.vouching();
                return Asked::NotYet { vouched_by, needed };
            }
            tokio::time::sleep(Duration::from_millis(RETRY_MILLIS)).await;
        }
    }
}

enum Asked {
    Vouched,
    Contradicted { by: Vec<NodeId> },
    NotYet { vouched_by: Vec<NodeId>, needed: usize },
}
