//! What handlers share.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use governor::clock::Clock as _;
use governor::{DefaultKeyedRateLimiter, Quota};
use tokio::sync::Semaphore;
use warifu_api::Problem;
use warifu_protocol::{Fault, Name};

use super::clients::Clients;
use crate::config::Limits;
use crate::limits::{BODIES_MAX, LOGINS_MAX, PARTS_PER_BODY};
use crate::nodes::{Nodes, Outlook, Stops};
use crate::signing::Views;

pub(crate) struct App {
    pub(crate) nodes: Arc<Nodes>,
    pub(crate) views: Arc<Views>,
    pub(crate) stops: Stops,
    pub(crate) clients: Arc<Clients>,
    /// One permit for each document that is being signed.
    pub(crate) documents: Arc<Semaphore>,
    /// One permit for each login on its way into the log.
    pub(crate) logins: Semaphore,
    /// One permit for each body in memory.
    pub(crate) bodies: Arc<Semaphore>,
    rates: DefaultKeyedRateLimiter<Name>,
    is_stopping: AtomicBool,
}

impl App {
    pub(crate) fn new(nodes: Arc<Nodes>, stops: Stops, clients: Arc<Clients>, limits: &Limits) -> Self {
        let at_least_one = |number: u32| NonZeroU32::new(number).unwrap_or(NonZeroU32::MIN);
        let quota = Quota::per_second(at_least_one(limits.requests_per_second))
            .allow_burst(at_least_one(limits.requests_burst));
        Self {
            views: Arc::new(Views::new(Arc::clone(&nodes))),
            nodes,
            stops,
            clients,
            documents: Arc::new(Semaphore::new(
                usize::try_from(limits.documents_in_flight).unwrap_or(Semaphore::MAX_PERMITS),
            )),
            logins: Semaphore::new(LOGINS_MAX),
            bodies: Arc::new(Semaphore::new(BODIES_MAX * PARTS_PER_BODY)),
            rates: DefaultKeyedRateLimiter::keyed(quota),
            is_stopping: AtomicBool::new(false),
        }
    }

    /// Counts a call of a client.
    pub(crate) fn check_rate(&self, client: &Name) -> Result<(), Problem> {
        self.rates.check_key(client).map_err(|not_until| {
            let wait = not_until.wait_time_from(governor::clock::DefaultClock::default().now());
            let seconds = u32::try_from(wait.as_secs()).unwrap_or(u32::MAX).saturating_add(1);
            Problem::new(
                429,
                "rate-limited",
                Fault::Request,
                "this client calls more often than it may; wait as long as `retry-after` says",
            )
            .retry_after(seconds)
        })
    }

    pub(crate) fn begin_stopping(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// What a document and a login would meet through this coordinator now.
    pub(crate) fn outlook(&self) -> Outlook {
        let mut outlook = self.nodes.outlook();
        if self.is_stopping.load(Ordering::Relaxed) {
            for reasons in [&mut outlook.no_signature, &mut outlook.no_login] {
                reasons.insert(0, "this coordinator is stopping; use another one".to_owned());
            }
        }
        outlook
    }
}
