//! The task that closes segments and carries out erasures.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::sync::watch;
use tokio::time::Instant;
use warifu_archive::AuditLog as _;
use warifu_core::registry::{self, Registry as _};
use warifu_metrics::whole;
use warifu_protocol::{ArchiveStatus, AuditEntry, Genesis, Retention, RosterChain};

use super::check::ArchiveCheck;
use super::erase::Erasure;
use crate::base::{blocking, clock};
use crate::disk::config::ArchiveSection;
use crate::disk::local::{AuditWrite, LocalStore, Mark};
use crate::replicated::context::NodeContext;
use crate::replicated::state::StateView;
use crate::services::witness::WitnessService;

/// The interval at which the task looks for work.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a failure, which usually needs a person.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Moves the audit log into the archive.
pub struct Archiver {
    context: NodeContext,
    genesis: Arc<Genesis>,
    witness: Arc<WitnessService>,
    settings: ArchiveSection,
    check: Arc<ArchiveCheck>,
    /// Held while the archive is written.
    turn: tokio::sync::Mutex<Erased>,
}

#[derive(Default)]
struct Erased {
    /// The record whose orders are carried out.
    retention: Retention,
    /// An erasure that is in the audit log and not complete, so that a retry does not log it again.
    logged: Erasure,
}

impl Archiver {
    /// Creates the archiver of a node whose local store has its archive attached.
    #[must_use]
    pub fn new(
        context: NodeContext,
        genesis: Arc<Genesis>,
        witness: Arc<WitnessService>,
        settings: ArchiveSection,
    ) -> Self {
        let check = Arc::new(ArchiveCheck::new(context.clone(), Arc::clone(&genesis)));
        Self { context, genesis, witness, settings, check, turn: tokio::sync::Mutex::default() }
    }

    /// Closes and checks segments. A check has a thread of its own, which only `shutdown` can end.
    pub async fn run(self: Arc<Self>, shutdown: watch::Receiver<bool>) {
        let check = Arc::clone(&self.check).run(shutdown);
        let work = async {
            let mut retry_at = Instant::now();
            let mut changes = self.context.changes();
            let mut due_in = Duration::ZERO;
            loop {
                changes.tick(LOOK_INTERVAL, due_in).await;
                due_in = self.look().await.unwrap_or(LOOK_INTERVAL);
                // An unconfirmed store may be an old copy, which must not add to the archive or erase from it.
                if due_in.is_zero()
                    && self.context.gate.is_open()
                    && Instant::now() >= retry_at
                    && self.close().await.is_err()
                {
                    retry_at = Instant::now() + RETRY_INTERVAL;
                }
            }
        };
        tokio::select! {
            () = work => {}
            () = check => {}
        }
    }

    /// Starts a check of the whole archive in the background.
    pub fn request_check(&self) {
        self.check.request();
    }

    /// Describes the archive.
    ///
    /// # Errors
    /// When a store fails.
    pub async fn status(&self) -> anyhow::Result<ArchiveStatus> {
        let retention = self.retention().await?;
        self.on_store(|local| Ok(ArchiveStatus { retention, ..local.archive_status()? })).await
    }

    /// Updates the gauges, and returns how soon a close can be due without a commit; zero if one is due now.
    async fn look(&self) -> anyhow::Result<Duration> {
        let (metrics, settings) = (self.context.metrics.clone(), self.settings.clone());
        let witnessed = self.witness.latest().map_or(0, |latest| latest.checkpoint.size);
        let due_in = self.on_store(move |local| {
            let (archived, cosigned) = (local.mark(Mark::Archived)?, local.mark(Mark::Cosigned)?);
            let waiting = local.positions()?.end.saturating_sub(archived);
            metrics.archive_waiting.set(whole(waiting));
            metrics.archive_uncosigned.set(whole(archived.saturating_sub(cosigned)));
            metrics.archive_skipped.set(whole(local.skipped_count()?));
            if waiting >= settings.segment_entries
                || (cosigned < archived && archived <= witnessed)
                || local.note_archive(|status| status.failure.is_some())
            {
                return Ok(Duration::ZERO);
            }
            let age = |(_, entry): &(u64, AuditEntry)| Duration::from_millis(entry.at.distance(clock::now()));
            let oldest = local.entries(archived, 1)?.first().map(age);
            let old_in = oldest.map_or(Duration::MAX, |age| settings.segment_age.saturating_sub(age));
            // Cosignatures arrive without a commit.
            Ok(if cosigned < archived { old_in.min(LOOK_INTERVAL) } else { old_in })
        });
        let due_in = due_in.await?;
        let retention = self.retention().await?;
        let known = self.turn.lock().await.retention.clone();
        // Only an order calls for a close. One that sets the rule also sets `set_at`, and the founding does not.
        Ok(if known == (Retention { rule: known.rule, ..retention }) { due_in } else { Duration::ZERO })
    }

    /// Moves the whole log into the archive now, under a cosigned checkpoint if witnesses respond, and carries out
    /// erasures. The status and the metrics show the outcome.
    ///
    /// # Errors
    /// When the archive cannot be written.
    pub async fn close(&self) -> anyhow::Result<()> {
        let mut erased = self.turn.lock().await;
        let outcome = self.close_and_erase(&mut erased).await;
        let failure = outcome.as_ref().err().map(|error| format!("{error:#}"));
        self.context.metrics.archive_failing.set(failure.is_some().into());
        if self.context.local.note_archive(|status| std::mem::replace(&mut status.failure, failure.clone())) != failure
        {
            match failure {
                Some(reason) => tracing::error!(reason, "cannot write the audit archive; entries stay in the store"),
                None => tracing::info!("the audit archive is written again"),
            }
        }
        outcome
    }

    async fn close_and_erase(&self, erased: &mut Erased) -> anyhow::Result<()> {
        let retention = self.close_all().await?;
        if !self.context.gate.is_open() {
            return Ok(());
        }
        let ordered = retention.clone();
        let erasure = self.on_store(move |local| Ok(Erasure::plan(local, &ordered)?)).await?;
        if erasure != Erasure::default() {
            if erasure != erased.logged {
                let write = |event| AuditWrite::plain(AuditEntry::new(clock::now(), event));
                self.context.local.record(erasure.events().into_iter().map(write).collect()).await?;
                erased.logged = erasure.clone();
            }
            // A copy must have the entry that explains the erasure before anything is gone.
            self.close_all().await?;
            let (ordered, check) = (retention.clone(), Arc::clone(&self.check));
            self.behind_signing(move |local| check.excluding(|| Ok(erasure.carry_out(local, &ordered)?))).await?;
            tracing::info!("erased archive keys or segments as ordered");
        }
        *erased = Erased { retention, logged: Erasure::default() };
        Ok(())
    }

    /// Archives every entry. Returns the retention record that it wrote to the archive.
    async fn close_all(&self) -> anyhow::Result<Retention> {
        let size = self.on_store(|local| Ok(local.positions()?.end)).await?;
        // A copy can prove entries only under a checkpoint that its segments reach, so they end exactly there.
        let cosigned = self.witness.cosigned(size).await;
        let end = cosigned.as_ref().map_or(size, |cosigned| cosigned.checkpoint.size);
        let (state, genesis) = (self.context.state.clone(), Arc::clone(&self.genesis));
        let describe = move |local: &LocalStore| describe(local, &state.view()?, &genesis);
        let (retention, entries) = (self.on_store(describe).await?, self.settings.segment_entries);
        // One segment at a time, so that a long backlog does not delay a shutdown.
        loop {
            let retention = retention.clone();
            if !self.behind_signing(move |local| Ok(local.close_segment(end, entries, &retention)?)).await? {
                break;
            }
        }
        match cosigned {
            Ok(cosigned) => {
                let keep = move |local: &LocalStore| {
                    local.attached()?.store_checkpoint(end, &cosigned.note)?;
                    Ok(local.set_mark(Mark::Cosigned, end)?)
                };
                self.on_store(keep).await?;
            }
            Err(error) => {
                tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    "segments were closed without a cosigned checkpoint"
                );
            }
        }
        Ok(retention)
    }

    async fn retention(&self) -> anyhow::Result<Retention> {
        let state = self.context.state.clone();
        self.on_store(move |_| Ok(registry::retention(&state.view()?)?)).await
    }

    async fn on_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&LocalStore) -> anyhow::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        self.context.local.run_blocking(work).await.context("the archiver's task")?
    }

    async fn behind_signing<T: Send + 'static>(
        &self,
        work: impl FnOnce(&LocalStore) -> anyhow::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        let local = Arc::clone(&self.context.local);
        blocking::run_behind_signing(move || work(&local)).await.context("the archiver's task")?
    }
}

/// Writes into the archive what a reader needs to check it without the cluster. Returns the retention record.
pub(crate) fn describe(local: &LocalStore, view: &StateView, genesis: &Genesis) -> anyhow::Result<Retention> {
    let retention = registry::retention(view)?;
    let chain = RosterChain::verify(genesis, view.roster_orders(0, usize::MAX)?, &registry::applied_consents(view)?)?;
    local.attached()?.describe(genesis, &chain, &retention)?;
    Ok(retention)
}
