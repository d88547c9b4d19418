//! Background work: it follows accepted applications, gets their certificates, and erases old ones.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::task::block_in_place;
use warifu_application::{Dossier, Stage};
use warifu_client::clock::now;
use warifu_client::error::{ErrorKind, chain};
use warifu_facts::applications::{Event, Need};
use warifu_facts::directory::HolderRow;
use warifu_facts::{Fact, FactsError};
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::{ClusterRecord, Sha256};

use crate::authority::{Exchange, Wanted};
use crate::ca_requests::{self, Rounds};
use crate::error::Failure;
use crate::service::Registrar;
use crate::store::Mark;

/// The longest pause between passes. A decision or a question about an application ends it.
const IDLE_PAUSE: Duration = Duration::from_secs(10);
/// The shortest pause, so that clients that poll do not keep the cluster busy.
const BUSY_PAUSE: Duration = Duration::from_millis(500);
/// The wait before the CA's command runs again for an application for which it failed.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// The interval of the checks of accepted applications between their steps: with a register file, and with a command.
const CHECK_PAUSES: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(10 * 60)];
/// The interval at which the roster is read for a recovery.
const RECOVERY_PAUSE: Duration = Duration::from_secs(60);
const UPKEEP_PAUSE: Duration = Duration::from_secs(60 * 60);

/// Advances accepted applications, forever.
pub(crate) async fn advance(registrar: &Registrar) {
    let (mut failed, mut last_error, mut next_check) = (BTreeMap::new(), None, Instant::now());
    let mut rounds = Rounds::default();
    loop {
        failed.retain(|_, at: &mut Instant| at.elapsed() < RETRY_PAUSE);
        registrar.streaks.prune();
        let checks = Instant::now() >= next_check;
        let error = pass(registrar, checks, &mut failed).await.err();
        if checks && error.is_none() {
            next_check = Instant::now() + CHECK_PAUSES[usize::from(registrar.config.licences.command.is_some())];
        }
        if let Some(error) = error.as_ref().filter(|_| error != last_error) {
            tracing::warn!(%error, "accepted applications cannot advance");
        }
        // One failed pass may be an election, for which officers should go on waiting.
        *registrar.stall.lock() = last_error.and(error.as_ref()).map(Failure::to_string);
        last_error = error;
        // In this task, so that the CA never gets the same key from both, nor more commands at once than `ca.workers`.
        rounds.take_turn(registrar).await;
        tokio::time::sleep(BUSY_PAUSE).await;
        let _ = tokio::time::timeout(IDLE_PAUSE, registrar.work.notified()).await;
    }
}

async fn pass(registrar: &Registrar, checks: bool, failed: &mut BTreeMap<Sha256, Instant>) -> Result<(), Failure> {
    let mut next = Some(0);
    while let Some(after) = next {
        let page = registrar.store(|store| store.page(&Stage::DECIDED, after))?;
        next = page.next;
        if page.applications.is_empty() {
            continue;
        }
        let cluster = registrar.cluster().await?;
        let dossiers = if checks { registrar.check(page.applications, &cluster).await? } else { page.applications };
        let (mut jobs, cluster) = (Vec::new(), &cluster);
        for (dossier, need) in registrar.follow(&dossiers, cluster).await? {
            let (id, exchange) = (dossier.id(), Exchange::of(&registrar.config, &dossier));
            let (row, next_key) = match need {
                Need::Certificate(row) => (row, None),
                Need::NextCertificate(row, keys) => (row, Some(keys)),
                // A card may be bound before the certificate has arrived.
                Need::Orders(changes) if !changes.bind || dossier.issued.is_some() => {
                    exchange.clear();
                    continue;
                }
                _ => {
                    exchange.withdraw_csr();
                    continue;
                }
            };
            if !failed.contains_key(&id) {
                jobs.push(
                    async move { Ok((id, certify(registrar, dossier, &row, next_key.as_deref(), cluster).await?)) },
                );
            }
        }
        let note = |(id, is_fine): (Sha256, bool)| failed.extend((!is_fine).then(|| (id, Instant::now())));
        run_together(jobs, registrar.config.ca.workers.into(), note).await?;
    }
    Ok(())
}

/// Runs at most `workers` jobs at a time. After an error it starts no more, but lets the others end: a CA whose command is
/// killed may have issued a certificate that nobody receives.
async fn run_together<T>(
    jobs: Vec<impl Future<Output = Result<T, Failure>>>,
    workers: usize,
    mut take: impl FnMut(T),
) -> Result<(), Failure> {
    let (mut waiting, mut outcome) = (jobs.into_iter(), Ok(()));
    let mut running: FuturesUnordered<_> = waiting.by_ref().take(workers).collect();
    while let Some(result) = running.next().await {
        let result = result.map(&mut take);
        outcome = outcome.and(result);
        if outcome.is_ok() {
            running.extend(waiting.next());
        }
    }
    outcome
}

/// Gets one application's certificate. Returns false if the CA's command failed.
async fn certify(
    registrar: &Registrar,
    mut dossier: Dossier,
    row: &Fact<HolderRow>,
    next: Option<&Fact<KeysRow>>,
    cluster: &ClusterRecord,
) -> Result<bool, Failure> {
    let (config, exchange) = (&registrar.config, Exchange::of(&registrar.config, &dossier));
    // A pass can take minutes, so the checks are repeated just before a CSR leaves.
    if config.ca.command.is_some() || !exchange.has_csr_of(row, next.map(|keys| &**keys)) {
        dossier = registrar.check(vec![dossier], cluster).await?.remove(0);
    }
    if dossier.status.stage != Stage::Certificate || dossier.findings.hold.is_some() {
        registrar.follow(&[dossier], cluster).await?;
        return Ok(true);
    }
    let written = write_csr(registrar, &dossier, row, next, &exchange).await;
    if next.is_some() && written != Ok(true) && registrar.streaks.is_lasting(dossier.id()) {
        registrar.apply(dossier.id(), Event::NextCsrFailed(row))?;
    }
    let (outcome, was_asked) = match written {
        Ok(false) => return Ok(true),
        Ok(true) => {
            let (wanted, anchors) = (Wanted::by(&dossier), config.rules(cluster).anchors);
            let earlier = match next {
                Some(keys) => ca_requests::certificate_for(registrar, &dossier, keys, cluster).await?,
                None => None,
            };
            match earlier.filter(|issued| exchange.is_answered_by(issued, wanted.licence, &anchors)) {
                Some(issued) => (Ok(issued), false),
                None => (exchange.certificate(config, &wanted, &anchors).await, config.ca.command.is_some()),
            }
        }
        Err(reason) => (Err(reason), false),
    };
    let (has_failed, after) =
        (was_asked && outcome.is_err(), registrar.apply(dossier.id(), Event::Certified(outcome))?);
    if after.status.stage != Stage::Certificate {
        exchange.withdraw_csr();
    } else if after.issued.is_some() {
        exchange.clear();
    }
    if after != dossier {
        registrar.follow(&[after], cluster).await?;
    }
    Ok(!has_failed)
}

/// Makes sure that the file is the CSR of this credential. Returns false if the cluster cannot sign one at the moment.
async fn write_csr(
    registrar: &Registrar,
    dossier: &Dossier,
    row: &Fact<HolderRow>,
    next: Option<&Fact<KeysRow>>,
    exchange: &Exchange,
) -> Result<bool, String> {
    if exchange.has_csr_of(row, next.map(|keys| &**keys)) {
        return Ok(true);
    }
    exchange.withdraw_csr();
    let config = &registrar.config;
    let needs_proof = config.has_rsa_keys_from_sites() && row.certificate.is_none();
    let csr = async {
        if let Some(keys) = next {
            let csr = registrar.sites.next_csr(keys).await;
            registrar.streaks.note(dossier.id(), csr.is_err(), Instant::now());
            return csr;
        }
        let key = registrar.sites.check_origin(row).await?;
        registrar.sites.csr_for(&if needs_proof { key.require_generated()? } else { key }).await
    };
    match csr.await {
        Ok(csr) => exchange.write_csr(&csr).map(|()| true),
        Err(
            error @ (FactsError::Unsigned { kind: ErrorKind::Refused, .. }
            | FactsError::NotGenerated { .. }
            | FactsError::OriginFalse { .. }
            | FactsError::OriginMissing { .. }),
        ) => Err(chain(&error)),
        Err(error) => {
            let error = chain(&error);
            tracing::warn!(application = %dossier.id(), error, "cannot get the CSR; the next pass tries again");
            Ok(false)
        }
    }
}

/// Checks every finished application once after each recovery of the cluster, so that those which it undid are refused.
pub(crate) async fn watch_recoveries(registrar: &Registrar) {
    loop {
        // The readiness check reports a cluster that does not answer.
        if let Ok(cluster) = registrar.cluster().await
            && let Err(error) = follow_recovery(registrar, &cluster).await
        {
            tracing::warn!(%error, "cannot check which applications the recovery has undone");
        }
        tokio::time::sleep(RECOVERY_PAUSE).await;
    }
}

async fn follow_recovery(registrar: &Registrar, cluster: &ClusterRecord) -> Result<(), Failure> {
    let Some(recovery) = registrar.sites.recovered_at() else { return Ok(()) };
    if registrar.store(|store| store.mark(Mark::Recovery))? == recovery {
        return Ok(());
    }
    let mut next = Some(0);
    while let Some(after) = next {
        let page = registrar.store(|store| store.page(&[Stage::Done], after))?;
        registrar.follow(&page.applications, cluster).await?;
        next = page.next;
    }
    registrar.store(|store| store.set_mark(Mark::Recovery, recovery))
}

/// Erases applications whose retention has ended and warns of stale CRLs and forbidden settings, every hour.
pub(crate) async fn upkeep(registrar: &Registrar) {
    loop {
        if let Ok(count @ 1..) = registrar.store(|store| store.forget_notices(now())) {
            tracing::error!(count, "gave up notices that were never delivered");
        }
        if let Err(error) = registrar.store(|store| store.forget_ca_requests(now())) {
            tracing::error!(%error, "cannot forget old requests to the CA");
        }
        match registrar.store(|store| store.erase_due(now(), registrar.config.keep_years)) {
            Ok(erasures) if !erasures.is_empty() => {
                erasures.iter().for_each(|erasure| tracing::info!(application = %erasure.id, "erased an application"));
                continue;
            }
            Ok(_) => {}
            Err(error) => tracing::error!(%error, "cannot erase the applications that are due"),
        }
        let (cluster, issuers) = (registrar.cluster().await, &registrar.issuers);
        let misfits = cluster.as_ref().map(|cluster| registrar.misfits(cluster)).unwrap_or_default();
        let known = cluster.unwrap_or_else(|_| registrar.known_cluster());
        let warnings = block_in_place(|| issuers.warnings(&known, now()).into_iter().chain(issuers.unusable()));
        warnings.chain(misfits.all()).for_each(|warning| tracing::warn!("{warning}"));
        tokio::time::sleep(UPKEEP_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn concurrent_workers_survive_errors() {
        for (failing, expected) in [(None, 20), (Some(0), 7)] {
            let (running, most, mut ended) = (Cell::new(0), Cell::new(0), 0);
            let job = async |number| {
                if Some(number) == failing {
                    return Err(Failure::Unavailable("no coordinator responds".into()));
                }
                running.set(running.get() + 1);
                most.set(most.get().max(running.get()));
                tokio::task::yield_now().await;
                running.set(running.get() - 1);
                Ok(())
            };
            let outcome = run_together((0..20).map(&job).collect(), 8, |()| ended += 1).await;
            assert_eq!((outcome.is_ok(), ended, most.get()), (failing.is_none(), expected, expected.min(8)));
        }
    }
}
