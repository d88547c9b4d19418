//! The state that the gateway's handlers share.

use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;
use warifu_client::clock::now;
use warifu_protocol::transport::KnownKeys;
use warifu_protocol::{Blob, Challenge, Name, SpkiHash};

use super::health::Health;
use super::links::{Link, LinkKey};
use super::logins::Logins;
use super::metrics::Metrics;
use super::tenants::{Facility, Tenants};
use crate::shared::activity::RefusalLog;
use crate::shared::body::Bodies;
use crate::shared::closings::Closings;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::login::LoginOffer;
use crate::shared::login_steps::{BEGIN, url};

/// A gateway.
pub(super) struct Gateway {
    pub(super) url: String,
    /// The origin of the agent on a holder's machine.
    pub(super) agent_url: String,
    pub(super) tenants: RwLock<Arc<Tenants>>,
    /// The logouts of facilities that have left.
    pub(super) closings: Closings,
    pub(super) health: Health,
    pub(super) stopping: CancellationToken,
    pub(super) link_key: LinkKey,
    pub(super) logins: Mutex<Logins<LoginOffer>>,
    pub(super) metrics: Metrics,
    /// Receives the requests of agents, which are all small.
    pub(super) bodies: Bodies,
    pub(super) log: RefusalLog,
}

impl KnownKeys for Gateway {
    fn knows(&self, spki: &SpkiHash) -> bool {
        self.tenants().applications.knows(spki)
    }
}

impl Gateway {
    pub(super) fn tenants(&self) -> Arc<Tenants> {
        Arc::clone(&self.tenants.read())
    }

    /// Returns the reasons why the gateway cannot sign, of which there are none while it is ready.
    pub(super) fn reasons(&self) -> Vec<String> {
        let stopping = self.stopping.is_cancelled().then(|| "the gateway is stopping".to_owned());
        let tenants = self.tenants();
        let own = tenants.disk_failure().into_iter().chain(tenants.common.roster.missing_ca());
        stopping.into_iter().chain(self.health.reasons(now())).chain(own).collect()
    }

    pub(super) fn facility(&self, id: &Name) -> Result<Facility, ErrorBody> {
        self.tenants().facilities.get(id).cloned().ok_or_else(|| ErrorBody::new(Code::FacilityRefused))
    }

    pub(super) fn login_url(&self, application: &Name, facility: &Name, holder: &Name, hours: u64) -> String {
        let (application, facility, holder) = (application.clone(), facility.clone(), holder.clone());
        let link = Link { application, facility, holder, hours, issued: now(), nonce: Challenge::new(rand::random()) };
        url(&self.url, BEGIN, &[("link", &self.link_key.seal(&link))])
    }

    /// Checks that a card is the holder's, and returns the statement that it is to sign.
    pub(super) async fn offer(
        &self,
        id: &Name,
        holder: &Name,
        hours: u64,
        card: Blob,
    ) -> Result<LoginOffer, ErrorBody> {
        let Facility { agent, span, .. } = &self.facility(id)?;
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
        offer: LoginOffer,
        signature: Blob,
    ) -> Result<(), ErrorBody> {
        let Facility { agent, span, .. } = &self.facility(id)?;
        let outcome = agent.accept(holder, offer, signature).instrument(span.clone()).await;
        self.metrics.count_login(id, outcome.as_ref().err().map_or("opened", |failure| &failure.code));
        outcome
    }

    /// Counts a request that did not get as far as a facility.
    pub(super) fn record_refusal(&self, failure: &ErrorBody) {
        self.metrics.count_refusal(&failure.code);
        self.log.add(failure, None);
    }
}
