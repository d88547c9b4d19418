//! State shared by all handlers.

use std::num::NonZeroU32;
use std::sync::Arc;

use governor::clock::Clock as _;
use governor::{DefaultKeyedRateLimiter, Quota};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use warifu_api::{Problem, ProblemCode};
use warifu_https::Validity;
use warifu_protocol::{Fault, Name};

use super::clients::Clients;
use crate::config::Limits;
use crate::limits::{BODIES_MAX, LOGINS_MAX, PARTS_PER_BODY, PLATFORM_FACTS_MAX, READINESS_LOGGED_EVERY};
use crate::nodes::{Nodes, Roster, Stops};
use crate::readiness::{Local, Readiness};
use crate::signing::Views;

pub(crate) struct App {
    pub(crate) nodes: Arc<Nodes>,
    pub(crate) roster: Arc<Roster>,
    pub(crate) views: Arc<Views>,
    pub(crate) stops: Stops,
    pub(crate) clients: Arc<Clients>,
    /// One permit for each document that is being signed.
    pub(crate) documents: Arc<Semaphore>,
    /// One permit for each login on its way into the log.
    pub(crate) logins: Semaphore,
    /// One permit for each platform whose query of facts is at the nodes.
    pub(crate) platform_facts: Semaphore,
    /// One permit for each body in memory.
    pub(crate) bodies: Arc<Semaphore>,
    rates: DefaultKeyedRateLimiter<Name>,
    local: Mutex<Local>,
}

impl App {
    pub(crate) fn new(
        nodes: Arc<Nodes>,
        roster: Arc<Roster>,
        stops: Stops,
        clients: Arc<Clients>,
        limits: &Limits,
    ) -> Self {
        let at_least_one = |number: u32| NonZeroU32::new(number).unwrap_or(NonZeroU32::MIN);
        let quota = Quota::per_second(at_least_one(limits.requests_per_second))
            .allow_burst(at_least_one(limits.requests_burst));
        Self {
            views: Arc::new(Views::new(Arc::clone(&nodes))),
            nodes,
            roster,
            stops,
            clients,
            documents: Arc::new(Semaphore::new(
                usize::try_from(limits.documents_in_flight).unwrap_or(Semaphore::MAX_PERMITS),
            )),
            logins: Semaphore::new(LOGINS_MAX),
            platform_facts: Semaphore::new(PLATFORM_FACTS_MAX),
            bodies: Arc::new(Semaphore::new(BODIES_MAX * PARTS_PER_BODY)),
            rates: DefaultKeyedRateLimiter::keyed(quota),
            local: Mutex::default(),
        }
    }

    /// Counts a request against the client's rate limit.
    pub(crate) fn check_rate(&self, client: &Name) -> Result<(), Problem> {
        self.rates.check_key(client).map_err(|not_until| {
            let wait = not_until.wait_time_from(governor::clock::DefaultClock::default().now());
            let seconds = u32::try_from(wait.as_secs()).unwrap_or(u32::MAX).saturating_add(1);
            Problem::of(
                429,
                ProblemCode::RateLimited,
                Fault::Request,
                "this client exceeded its rate limit; wait for the time in `retry-after`",
            )
            .retry_after(seconds)
        })
    }

    pub(crate) fn begin_stopping(&self) {
        self.local.lock().is_stopping = true;
    }

    /// Records the certificate chain that new connections receive.
    pub(crate) fn set_https_chain(&self, chain: Vec<Validity>) {
        self.local.lock().https = chain;
    }

    /// Returns the current readiness for signing and logins.
    pub(crate) fn readiness(&self) -> Readiness {
        let local = self.local.lock().clone();
        self.nodes.readiness(&local)
    }

    /// Logs the findings of one kind whenever their number changes; their texts have times that change on their own.
    pub(crate) async fn log_readiness(self: Arc<Self>) {
        let mut logged = [0; 4];
        loop {
            tokio::time::sleep(READINESS_LOGGED_EVERY).await;
            let Readiness { no_signature, no_login, refused_to_some, warnings, .. } = self.readiness();
            let kinds = [
                (no_signature, "signing is not possible", "signing is possible"),
                (no_login, "logins are not possible", "logins are possible"),
                (refused_to_some, "some holders are refused", "no holders are refused any more"),
                (warnings, "the cluster has warnings", "all warnings have cleared"),
            ];
            for ((findings, present, absent), logged) in kinds.into_iter().zip(&mut logged) {
                match (std::mem::replace(logged, findings.len()) != findings.len(), findings.is_empty()) {
                    (true, true) => tracing::info!("{absent}"),
                    (true, false) => tracing::warn!(reasons = ?findings, "{present}"),
                    (false, _) => {}
                }
            }
        }
    }
}
