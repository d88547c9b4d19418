//! The state that the gateway's handlers share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use parking_lot::Mutex;
use tracing::{Instrument as _, Span};
use warifu_client::clock::now;
use warifu_protocol::{Blob, Challenge, Name};

use super::access::Applications;
use super::links::{Link, LinkKey};
use super::logins::Logins;
use super::metrics::Metrics;
use crate::shared::api::{self, with_fallbacks};
use crate::shared::body::Bodies;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::login::Offer;
use crate::shared::login_steps::{BEGIN, url};
use crate::shared::sessions::Agent;

/// A gateway.
pub(super) struct Gateway {
    pub(super) url: String,
    /// The origin of the agent on a holder's machine.
    pub(super) agent_url: String,
    pub(super) applications: Arc<Applications>,
    pub(super) facilities: BTreeMap<Name, Facility>,
    pub(super) link_key: LinkKey,
    pub(super) logins: Mutex<Logins<Offer>>,
    pub(super) metrics: Metrics,
    /// Receives the requests of agents, which are all small.
    pub(super) bodies: Bodies,
    /// Time at which a refusal was last logged.
    pub(super) logged: Mutex<Option<Instant>>,
}

/// One facility's terminal. It shares no state with any other.
pub(super) struct Facility {
    pub(super) agent: Arc<Agent>,
    pub(super) api: Router,
    /// Names the facility in the log.
    pub(super) span: Span,
}

impl Facility {
    pub(super) fn new(agent: Agent) -> Self {
        let (span, agent) = (tracing::error_span!("facility", id = %agent.config.facility), Arc::new(agent));
        Self { api: with_fallbacks(api::routes(Arc::clone(&agent))), agent, span }
    }
}

impl Gateway {
    pub(super) fn facility(&self, id: &Name) -> Result<&Facility, ErrorBody> {
        self.facilities.get(id).ok_or_else(|| ErrorBody::new(Code::FacilityRefused))
    }

    pub(super) fn login_url(&self, application: &Name, facility: &Name, holder: &Name, hours: u64) -> String {
        let (application, facility, holder) = (application.clone(), facility.clone(), holder.clone());
        let link = Link { application, facility, holder, hours, issued: now(), nonce: Challenge::new(rand::random()) };
        url(&self.url, BEGIN, &[("link", &self.link_key.seal(&link))])
    }

    /// Checks that a card is the holder's, and returns the statement that it is to sign.
    pub(super) async fn offer(&self, id: &Name, holder: &Name, hours: u64, card: Blob) -> Result<Offer, ErrorBody> {
        let Facility { agent, span, .. } = self.facility(id)?;
        let card = warifu_api::CardShown { card_certificate: card, intermediates: Vec::new() };
        let offer = async { agent.offer(&*agent.holder(holder)?, hours, card, agent.check_clock().await?).await };
        offer.await.inspect_err(|failure| {
            tracing::warn!(parent: span, %holder, code = failure.code, detail = failure.detail_for_log(), "a login failed");
            self.metrics.count_login(id, &failure.code);
        })
    }

    /// Opens the session of an offer that the card has signed.
    pub(super) async fn accept(
        &self,
        id: &Name,
        holder: &Name,
        offer: Offer,
        signature: Blob,
    ) -> Result<(), ErrorBody> {
        let Facility { agent, span, .. } = self.facility(id)?;
        let outcome = agent.accept(holder, offer, signature).instrument(span.clone()).await;
        self.metrics.count_login(id, outcome.as_ref().err().map_or("opened", |failure| &failure.code));
        outcome
    }

    /// Counts a request that did not get as far as a facility.
    pub(super) fn record_refusal(&self, failure: &ErrorBody) {
        self.metrics.count_refusal(&failure.code);
        let mut logged = self.logged.lock();
        if logged.is_none_or(|at| at.elapsed() >= LOG_PAUSE) {
            *logged = Some(Instant::now());
            tracing::warn!(code = failure.code, "refused a request");
        }
    }
}

/// Anybody on the network can cause refusals, and must not fill the log with them.
const LOG_PAUSE: Duration = Duration::from_secs(10);
