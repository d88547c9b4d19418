//! Background work: it follows accepted applications, gets their certificates, and erases old ones.
//!
//! Each pass derives an application's stage from signed facts and from the stored certificate, so the work continues
//! after a crash at any point, and also when officers carry out a step by other commands.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::task::block_in_place;
use warifu_application::{Dossier, Stage};
use warifu_client::clock::now;
use warifu_client::error::{ErrorKind, chain};
use warifu_facts::applications::{Changes, Need, needs};
use warifu_facts::directory::HolderRow;
use warifu_facts::{Fact, FactsError};
use warifu_pki::TrustAnchor;
use warifu_protocol::Sha256;
use warifu_threshold::Suite;

use crate::authority::Exchange;
use crate::error::Failure;
use crate::examine;
use crate::service::Registrar;

/// The longest pause between passes. A decision or a question about an application ends it.
const IDLE_PAUSE: Duration = Duration::from_secs(10);
/// The shortest pause, so that clients that poll do not keep the cluster busy.
const BUSY_PAUSE: Duration = Duration::from_millis(500);
/// The wait before the CA's command runs again for an application for which it failed.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
const UPKEEP_PAUSE: Duration = Duration::from_secs(60 * 60);

/// Advances accepted applications, forever.
pub(crate) async fn advance(registrar: &Registrar) {
    let (mut failed, mut last_error) = (BTreeMap::new(), None);
    loop {
        failed.retain(|_, at: &mut Instant| at.elapsed() < RETRY_PAUSE);
        let error = pass(registrar, &mut failed).await.err();
        if let Some(error) = error.as_ref().filter(|_| error != last_error) {
            tracing::warn!(%error, "accepted applications cannot advance");
        }
        // One failed pass may be an election, for which officers should go on waiting.
        *registrar.stall.lock() = last_error.and(error.as_ref()).map(Failure::to_string);
        last_error = error;
        tokio::time::sleep(BUSY_PAUSE).await;
        let _ = tokio::time::timeout(IDLE_PAUSE, registrar.work.notified()).await;
    }
}

async fn pass(registrar: &Registrar, failed: &mut BTreeMap<Sha256, Instant>) -> Result<(), Failure> {
    let mut next = Some(0);
    while let Some(after) = next {
        let page = registrar.store(|store| store.page(&Stage::RUNNING, after))?;
        if page.applications.is_empty() {
            break;
        }
        let cluster = registrar.cluster().await?;
        let (anchors, suite) = (examine::anchors(&cluster), registrar.config.suite());
        let needs = needs(&registrar.sites, &cluster, suite, &page.applications).await.map_err(Failure::unavailable)?;
        for (dossier, need) in page.applications.iter().zip(needs) {
            if !failed.contains_key(&dossier.id()) && !step(registrar, dossier, need, &anchors).await? {
                failed.insert(dossier.id(), Instant::now());
            }
        }
        next = page.next;
    }
    Ok(())
}

/// Brings one application up to date. Returns false if its next step should wait.
async fn step(registrar: &Registrar, dossier: &Dossier, need: Need, anchors: &[TrustAnchor]) -> Result<bool, Failure> {
    let (id, exchange) = (dossier.id(), Exchange::of(&registrar.config, dossier));
    let (mut issued, mut problem, mut has_failed) = (None, None, false);
    if !matches!(need, Need::Certificate(_)) {
        exchange.withdraw_csr();
    }
    let stage = match need {
        Need::Key | Need::Generation => Stage::Key,
        Need::Certificate(row) => {
            // A pass can take minutes, in which an officer may have refused the application.
            if registrar.store(|store| store.find(&id.to_string()))?.standing.stage == Stage::Refused {
                return Ok(true);
            }
            match write_csr(registrar, dossier, &row, &exchange).await {
                Ok(false) => return Ok(true),
                Ok(true) => match exchange.certificate(&registrar.config, dossier, anchors).await {
                    Ok(certificate) => issued = Some(certificate),
                    Err(reason) => (problem, has_failed) = (Some(reason), registrar.config.ca.command.is_some()),
                },
                Err(reason) => problem = Some(reason),
            }
            if issued.is_some() { Stage::Installation } else { Stage::Certificate }
        }
        Need::Orders(Changes { annotate: false, install: false, bind: false, row }) => {
            if row.pending_cards.contains(&dossier.application.binding.card) { Stage::Notice } else { Stage::Done }
        }
        Need::Orders(_) => Stage::Installation,
        Need::Blocked(reason) => {
            problem = Some(reason.to_string());
            dossier.standing.stage
        }
    };
    if stage == dossier.standing.stage && problem == dossier.problem && issued.is_none() {
        return Ok(!has_failed);
    }
    let has_problem = problem.is_some();
    let change = |stored: &mut Dossier| {
        // A certificate is recorded even if an officer refused meanwhile, because the CA must revoke it.
        stored.issued = issued.or_else(|| stored.issued.take());
        if stored.standing.stage != Stage::Refused {
            (stored.standing.stage, stored.problem) = (stage, problem);
        }
        Ok(())
    };
    registrar.store(|store| store.update(id, now(), change))?;
    if stage > Stage::Certificate {
        exchange.clear();
    }
    if has_problem {
        tracing::warn!(application = %id, stage = stage.word(), "an application needs a person; its dossier says why");
    } else {
        tracing::info!(application = %id, stage = stage.word(), "an application advanced");
    }
    Ok(!has_failed)
}

/// Makes sure that the file is the CSR of this credential. Returns false if the cluster cannot sign one at the moment.
async fn write_csr(
    registrar: &Registrar,
    dossier: &Dossier,
    row: &Fact<HolderRow>,
    exchange: &Exchange,
) -> Result<bool, String> {
    if exchange.has_csr_of(row) {
        return Ok(true);
    }
    exchange.withdraw_csr();
    let config = &registrar.config;
    let needs_proof = config.keys.at_sites && config.suite() != Suite::Ed25519 && row.certificate.is_none();
    let csr = async {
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

/// Erases applications whose retention has ended and warns of stale CRLs, every hour.
pub(crate) async fn upkeep(registrar: &Registrar) {
    loop {
        for warning in block_in_place(|| registrar.issuers.warnings(now())) {
            tracing::warn!("{warning}");
        }
        match registrar.store(|store| store.erase_due(now(), registrar.config.keep_years)) {
            Ok(erasures) if !erasures.is_empty() => {
                erasures.iter().for_each(|erasure| tracing::info!(application = %erasure.id, "erased an application"));
                continue;
            }
            Ok(_) => {}
            Err(error) => tracing::error!(%error, "cannot erase the applications that are due"),
        }
        tokio::time::sleep(UPKEEP_PAUSE).await;
    }
}
