//! State shared by all handlers.

use std::num::NonZeroU32;
use std::sync::Arc;

use governor::clock::Clock as _;
use governor::{DefaultKeyedRateLimiter, Quota};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use warifu_api::{Problem, ProblemCode};
use warifu_daemon::connections::Port;
use warifu_daemon::health;
use warifu_https::Validity;
use warifu_https::ocsp::Responders;
use warifu_protocol::clients::OrderedClients;
use warifu_protocol::{Fault, SpkiHash};

use super::clients::Clients;
use crate::config::Limits;
use crate::limits::{
    ARRIVING_BYTES_MAX, BODIES_MAX, CLIENTS_EVERY, CUT_OFF_LOOK_EVERY, DESK_BODIES_MAX, FIRST_CLIENTS_EVERY,
    LOGINS_MAX, PARTS_PER_BODY, PLATFORM_FACTS_MAX, READINESS_LOGGED_EVERY,
};
use crate::metrics::OwnState;
use crate::nodes::{Nodes, Roster, Stops};
use crate::ocsp::Ocsp;
use crate::readiness::{Local, Readiness};
use crate::signing::Views;

pub(crate) struct App {
    pub(crate) nodes: Arc<Nodes>,
    pub(crate) roster: Arc<Roster>,
    pub(crate) views: Arc<Views>,
    pub(crate) ocsp: Arc<Ocsp>,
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
    /// The same for the CA's clients.
    pub(crate) desk_bodies: Arc<Semaphore>,
    /// One permit for each byte of a body that is still arriving.
    pub(crate) arriving_bytes: Semaphore,
    pub(crate) https_port: Arc<Port>,
    pub(crate) metrics_port: Arc<Port>,
    documents_max: usize,
    /// Each login or request for documents that is in hand holds a receiver.
    pub(crate) in_hand: watch::Sender<()>,
    rates: DefaultKeyedRateLimiter<SpkiHash>,
    local: Mutex<Local>,
}

impl App {
    pub(crate) fn new(
        nodes: Arc<Nodes>,
        roster: Arc<Roster>,
        stops: Stops,
        clients: Arc<Clients>,
        responders: Responders,
        limits: &Limits,
    ) -> Self {
        let at_least_one = |number: u32| NonZeroU32::new(number).unwrap_or(NonZeroU32::MIN);
        let quota = Quota::per_second(at_least_one(limits.requests_per_second))
            .allow_burst(at_least_one(limits.requests_burst));
        let documents_max = usize::try_from(limits.documents_in_flight).unwrap_or(Semaphore::MAX_PERMITS);
        Self {
            views: Arc::new(Views::new(Arc::clone(&nodes))),
            ocsp: Arc::new(Ocsp::new(Arc::clone(&nodes), responders)),
            nodes,
            roster,
            stops,
            clients,
            documents: Arc::new(Semaphore::new(documents_max)),
            documents_max,
            desk_bodies: Arc::new(Semaphore::new(DESK_BODIES_MAX * PARTS_PER_BODY)),
            arriving_bytes: Semaphore::new(ARRIVING_BYTES_MAX),
            https_port: Port::with_deadline(limits.connections, limits.head_deadline),
            metrics_port: Port::new(health::CONNECTIONS_MAX),
            in_hand: watch::Sender::new(()),
            logins: Semaphore::new(LOGINS_MAX),
            platform_facts: Semaphore::new(PLATFORM_FACTS_MAX),
            bodies: Arc::new(Semaphore::new(BODIES_MAX * PARTS_PER_BODY)),
            rates: DefaultKeyedRateLimiter::keyed(quota),
            local: Mutex::new(Local { lacks_clients: true, ..Local::default() }),
        }
    }

    /// Counts a request against the client's rate limit. It goes by key, because an order may repeat a name of the file.
    pub(crate) fn check_rate(&self, client: &SpkiHash) -> Result<(), Problem> {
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

    pub(crate) fn set_drained(&self, is_drained: bool) {
        self.local.lock().is_drained = is_drained;
    }

    /// Returns the reason why this coordinator takes no logins and no documents.
    pub(crate) fn why_refusing(&self) -> Option<String> {
        let leaving = self.local.lock().why_leaving();
        leaving.map(str::to_owned).or_else(|| self.nodes.why_cut_off())
    }

    /// Works on a login or on documents. It refuses them at once if another coordinator would do better, and gives them up
    /// when this one is cut off meanwhile.
    pub(crate) async fn serve<T>(&self, work: impl Future<Output = Result<T, Problem>>) -> Result<T, Problem> {
        let _in_hand = self.in_hand.subscribe();
        if let Some(reason) = self.why_refusing() {
            return Err(Problem::of(503, ProblemCode::SignersUnavailable, Fault::Cluster, reason));
        }
        let cut_off = async {
            loop {
                tokio::time::sleep(CUT_OFF_LOOK_EVERY).await;
                if let Some(reason) = self.nodes.why_cut_off() {
                    return Problem::of(503, ProblemCode::OutcomeUnknown, Fault::Cluster, reason);
                }
            }
        };
        tokio::select! {
            outcome = work => outcome,
            problem = cut_off => Err(problem),
        }
    }

    /// Returns the text of `/metrics`.
    pub(crate) fn metrics_page(&self) -> String {
        let used = |semaphore: &Semaphore, all: usize| 100 * (all - semaphore.available_permits()) / all.max(1);
        let limits = [
            ("bodies", used(&self.bodies, BODIES_MAX * PARTS_PER_BODY)),
            ("documents", used(&self.documents, self.documents_max)),
            ("logins", used(&self.logins, LOGINS_MAX)),
        ];
        let ports = [("https", &*self.https_port), ("metrics", &*self.metrics_port)];
        let is_drained = self.local.lock().is_drained;
        self.nodes.metrics_page(&self.readiness(), &OwnState { is_drained, ports, limits })
    }

    /// Records the certificate chain that new connections receive.
    pub(crate) fn set_https_chain(&self, chain: Vec<Validity>) {
        self.local.lock().https = chain;
    }

    /// Returns the current readiness for signing and logins.
    pub(crate) fn readiness(&self) -> Readiness {
        let responders = self.ocsp.faults();
        let local = Local { responders, ..self.local.lock().clone() };
        self.nodes.readiness(&local)
    }

    /// Follows the orders about clients. While the nodes are silent, the known clients stay.
    pub(crate) async fn follow_clients(self: Arc<Self>) {
        let mut ordered = OrderedClients::default();
        let mut in_force = ordered.revision();
        loop {
            let page = self.nodes.client_changes(&self.roster.chain(), ordered.place()).await;
            let is_complete = match page.map(|page| ordered.take(page)) {
                Some(false) => continue,
                Some(true) => true,
                None => false,
            };
            if is_complete && ordered.revision() != in_force {
                in_force = ordered.revision();
                let (clients, ordered) = (Arc::clone(&self.clients), ordered.clone());
                let changes = ordered.place();
                // The nation's facilities take a while to merge.
                if tokio::task::spawn_blocking(move || clients.follow(ordered)).await.is_ok() {
                    tracing::info!(changes, "the coordinator follows the orders about clients");
                }
            }
            if is_complete || self.nodes.has_older_node() {
                self.local.lock().lacks_clients = false;
            }
            let is_awaited = self.local.lock().lacks_clients;
            tokio::time::sleep(if is_awaited { FIRST_CLIENTS_EVERY } else { CLIENTS_EVERY }).await;
        }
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
