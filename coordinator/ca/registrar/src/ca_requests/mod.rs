//! What the registrar asks of the CA without an application: certificates of next keys, and revocations.
//!
//! Each turn takes one page of each list and goes on from there at the next, so a long list makes a round longer, but
//! neither burdens the sites nor holds up applications.

mod next_keys;
mod revocations;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use warifu_application::{CaProblem, CaRequest, CaTask};
use warifu_client::clock::now;
use warifu_facts::applications::is_listed;
use warifu_pki::Certificate;
use warifu_protocol::credential_history::{CredentialHistory, DuePlace, DueQuery, DueRow, Duty};
use warifu_protocol::directory::HolderRow;
use warifu_protocol::{ClusterRecord, UnixMillis};

pub(crate) use self::next_keys::certificate_for;
#[cfg(test)]
pub(crate) use self::next_keys::{claims, name_to_certify};
use crate::error::Failure;
use crate::service::Registrar;
use crate::store::request_id;

/// The shortest pause between turns.
const TURN_PAUSE: Duration = Duration::from_secs(3);
/// A turn starts no further request of a list after this time.
const TURN_TIME: Duration = Duration::from_secs(30);
/// A node answers no other fact while it reads a page.
const PAGE_ROWS: u16 = 64;
/// A request with a problem waits for the first of these, and each time twice as long, up to the second.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_secs(10), Duration::from_secs(15 * 60)];

/// The places that the rounds have reached. A restart begins them again, and tries everything at once.
#[derive(Default)]
pub(crate) struct Rounds {
    ended: Option<Instant>,
    next_keys: Option<DuePlace>,
    revocations: Option<DuePlace>,
    records: i64,
    retries: Retries,
    last_error: Option<Failure>,
}

/// The time of each request's last try, and the pause after it.
#[derive(Default)]
struct Retries(BTreeMap<String, (Instant, Duration)>);

impl Retries {
    /// Returns true, and counts a try, unless the request must still wait.
    fn begin(&mut self, task: &CaTask) -> bool {
        let id = request_id(task);
        let pause = match self.0.get(&id) {
            Some((at, pause)) if at.elapsed() < *pause => return false,
            Some((_, pause)) => (*pause * 2).min(RETRY_PAUSES[1]),
            None => RETRY_PAUSES[0],
        };
        self.0.insert(id, (Instant::now(), pause));
        true
    }
}

impl Rounds {
    pub(crate) async fn take_turn(&mut self, registrar: &Registrar) {
        if self.ended.is_some_and(|at| at.elapsed() < TURN_PAUSE) {
            return;
        }
        self.retries.0.retain(|_, (at, _)| at.elapsed() < 4 * RETRY_PAUSES[1]);
        let outcomes = [self.revoke(registrar).await, self.certify(registrar).await, self.close(registrar).await];
        let error = outcomes.into_iter().find_map(Result::err);
        if let Some(error) = error.as_ref().filter(|_| error != self.last_error) {
            tracing::warn!(%error, "cannot pass next keys and revocations to the CA");
        }
        (self.last_error, self.ended) = (error, Some(Instant::now()));
    }

    async fn revoke(&mut self, registrar: &Registrar) -> Result<(), Failure> {
        let Some(words) = &registrar.config.ca.revoke_command else { return Ok(()) };
        let (rows, next) = page(registrar, Duty::Revocation, self.revocations).await?;
        let (began, mut orders) = (Instant::now(), revocations::Orders::default());
        for row in &rows {
            self.revocations = Some(place(row));
            revocations::pass_on(registrar, words, &row.history, &mut orders, &mut self.retries).await?;
            if began.elapsed() > TURN_TIME {
                return Ok(());
            }
        }
        self.revocations = next;
        Ok(())
    }

    async fn certify(&mut self, registrar: &Registrar) -> Result<(), Failure> {
        if registrar.config.ca.command.is_none() || !registrar.config.ca.certify_next_keys {
            return Ok(());
        }
        let ((rows, next), began) = (page(registrar, Duty::NextKey, self.next_keys).await?, Instant::now());
        for row in &rows {
            self.next_keys = Some(place(row));
            next_keys::certify(registrar, &row.history, &mut self.retries).await?;
            if began.elapsed() > TURN_TIME {
                return Ok(());
            }
        }
        self.next_keys = next;
        Ok(())
    }

    /// Closes the requests of one page whose result the cluster has, or that are no longer wanted.
    async fn close(&mut self, registrar: &Registrar) -> Result<(), Failure> {
        let page = registrar.store(|store| store.ca_requests(None, self.records))?;
        self.records = page.next.unwrap_or_default();
        if page.requests.is_empty() {
            return Ok(());
        }
        let cluster = registrar.cluster().await?;
        let credentials = Vec::from_iter(page.requests.iter().map(|request| request.credential));
        let histories = registrar.sites.histories(&credentials).await?;
        for request in page.requests {
            let history = histories.iter().find(|history| history.keys.holder.credential == request.credential);
            close_one(registrar, request, history.map(|history| &**history), &cluster).await?;
        }
        Ok(())
    }
}

async fn close_one(
    registrar: &Registrar,
    request: CaRequest,
    history: Option<&CredentialHistory>,
    cluster: &ClusterRecord,
) -> Result<(), Failure> {
    let close = |until| registrar.store(|store| store.close_ca_request(&request.task, until));
    let recorded = |hash| history.iter().flat_map(|history| &history.certificates).find(|row| row.hash == hash);
    let is_next = |key| history.and_then(|history| history.keys.keys.next).is_some_and(|next| next.handle == key);
    let (key, issued) = match &request.task {
        CaTask::Revocation { certificate, .. } => {
            let ended = recorded(*certificate).filter(|row| !row.is_revocation_owed(now()));
            return ended.map_or(Ok(()), |row| close(row.not_after));
        }
        CaTask::Certificate { key, issued: None } => return if is_next(*key) { Ok(()) } else { close(UnixMillis(0)) },
        CaTask::Certificate { key, issued: Some(issued) } | CaTask::Unused { key, issued } => (*key, issued),
    };
    let certificate = Certificate::parse(issued.certificate.as_slice()).map_err(Failure::unavailable)?;
    let is_installed = recorded(certificate.hash()).is_some();
    if is_installed
        || certificate.not_after() < now()
        || (!is_next(key) && is_listed(&registrar.sites, cluster, issued).await?)
    {
        return close(certificate.not_after());
    }
    // It can change back, because the nodes that answered may have been behind.
    let task = match is_next(key) {
        true => CaTask::Certificate { key, issued: Some(issued.clone()) },
        false => CaTask::Unused { key, issued: issued.clone() },
    };
    registrar.store(|store| store.save_ca_request(&CaRequest { task, ..request.clone() }))
}

async fn page(
    registrar: &Registrar,
    duty: Duty,
    after: Option<DuePlace>,
) -> Result<(Vec<DueRow>, Option<DuePlace>), Failure> {
    let query = DueQuery { duty, now: now(), horizon: now(), after, limit: PAGE_ROWS };
    let page = registrar.sites.due(&[query]).await?.pop().expect("each query has a page").into_inner();
    Ok((page.rows, page.next))
}

const fn place(row: &DueRow) -> DuePlace {
    DuePlace { at: row.at, credential: row.history.keys.holder.credential }
}

/// Returns the stored request for this task, or a new one.
fn request_for(registrar: &Registrar, row: &HolderRow, task: CaTask) -> Result<CaRequest, Failure> {
    let stored = registrar.store(|store| store.ca_request(&task))?;
    let (credential, holder, name) = (row.credential, row.holder.clone(), row.name().to_owned());
    Ok(stored.unwrap_or_else(|| CaRequest { credential, holder, name, since: now(), task, problem: None }))
}

/// Stores the result of a try.
fn record(registrar: &Registrar, mut request: CaRequest, outcome: Result<CaTask, CaProblem>) -> Result<(), Failure> {
    let (credential, about) = (request.credential, request_id(&request.task));
    match outcome {
        Ok(task) => {
            tracing::info!(%credential, about, "the CA has carried out a request");
            (request.task, request.problem) = (task, None);
        }
        Err(problem) => {
            if request.problem.replace(problem).is_none() {
                tracing::warn!(%credential, about, "a request to the CA has a problem; `warifu registrar requests` says which");
            }
        }
    }
    registrar.store(|store| store.save_ca_request(&request))
}

fn failed(error: impl std::error::Error) -> CaProblem {
    CaProblem::Failed(warifu_client::error::chain(&error))
}
