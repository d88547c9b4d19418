//! The gateways in this machine's settings, and requests to them.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use warifu_api::{ApiClient, ApiError};
use warifu_client::clock::now;
use warifu_client::files;
use warifu_protocol::Name;
use warifu_protocol::limits::STATEMENT_AGE_MILLIS_MAX;

use crate::agent::checkup::{Finding, Part, check_card, check_clock};
use crate::agent::pin_forms::{PinForms, Readers, Repeat};
use crate::shared::cards::Cards;
use crate::shared::config::{GatewayEntry, PEM_BYTES_MAX, proxy_of};
use crate::shared::error::AgentError;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::error_texts::Message;
use crate::shared::login_steps::{GatewayStatus, Nonce, STATUS};
use crate::shared::roster::Roster;

/// The state of the pages for gateways.
pub(crate) struct Relay {
    pub(crate) roster: Arc<Roster>,
    pub(super) gateways: Vec<Gateway>,
    pub(crate) readers: Arc<Readers>,
    /// A login results in the code that completes it.
    pub(super) logins: PinForms<Nonce>,
    /// A logout results in the number of sessions that it ended, and the failures of gateways.
    pub(super) logouts: PinForms<(usize, Vec<ErrorBody>)>,
    pub(crate) cards: Cards,
}

/// A gateway that the settings name.
pub(super) struct Gateway {
    pub(super) entry: GatewayEntry,
    ca_pem: Vec<u8>,
    proxy: Option<warifu_api::Proxy>,
}

impl Relay {
    pub(crate) fn new(roster: Arc<Roster>, cards: Cards, entries: Vec<GatewayEntry>) -> Result<Self, AgentError> {
        let open = |entry: GatewayEntry| {
            let ca_pem = files::read_as_pem(&entry.ca, "gateway's CA certificate", PEM_BYTES_MAX)?;
            let gateway = Gateway { ca_pem, proxy: proxy_of(entry.proxy.as_deref())?, entry };
            gateway.client()?;
            Ok(gateway)
        };
        let gateways = entries.into_iter().map(open).collect::<Result<_, AgentError>>()?;
        let readers = Arc::default();
        let logins = PinForms::new(&readers, Repeat::WhileRunning);
        let logouts = PinForms::new(&readers, Repeat::WhileRunning);
        Ok(Self { roster, gateways, readers, logins, logouts, cards })
    }

    /// Returns the gateway with this URL, if the settings name it for this facility.
    pub(super) fn gateway(&self, url: &str, facility: &Name) -> Result<&Gateway, ErrorBody> {
        let is_named = |gateway: &&Gateway| gateway.entry.url == url && gateway.entry.facilities.contains(facility);
        self.gateways.iter().find(is_named).ok_or_else(|| ErrorBody::new(Code::GatewayRefused))
    }

    /// Checks everything that a login at a gateway needs of this machine.
    pub(crate) async fn check(&self) -> Vec<Finding> {
        let (gateways, ahead_millis) = self.check_gateways().await;
        let clock = check_clock(ahead_millis, |ahead| ahead.unsigned_abs() > STATEMENT_AGE_MILLIS_MAX / 2);
        [check_card(self.cards.0.clone()).await, gateways, vec![clock]].concat()
    }

    /// Also returns the milliseconds by which this machine's clock is ahead of a gateway's.
    pub(crate) async fn check_gateways(&self) -> (Vec<Finding>, Option<i64>) {
        let (findings, clocks): (_, Vec<_>) =
            join_all(self.gateways.iter().map(Gateway::check)).await.into_iter().unzip();
        (findings, clocks.into_iter().flatten().next())
    }
}

impl Gateway {
    /// Returns a facility's name for a page. It comes from this machine's settings, so no gateway can imitate it.
    pub(super) fn name_of(&self, facility: &Name) -> String {
        self.entry
            .labels
            .get(facility)
            .or(self.entry.label.as_ref())
            .map_or_else(|| facility.to_string(), |label| format!("{label} ({facility})"))
    }

    async fn check(&self) -> (Finding, Option<i64>) {
        let url = &self.entry.url;
        let ask = async {
            let status = self.ask::<GatewayStatus>(STATUS, &()).await?;
            let unready = ErrorBody::with_detail(Code::GatewayUnreachable, format!("{url} is not ready"))
                .with_message(Message::Outage);
            Ok((
                Part::Network.found(status.is_ready.then(|| url.clone()).ok_or(unready)),
                now().0.checked_signed_diff(status.now.0),
            ))
        };
        let silent = |_| Err(ErrorBody::with_detail(Code::GatewayUnreachable, format!("{url} does not respond")));
        tokio::time::timeout(CHECK_DEADLINE, ask)
            .await
            .unwrap_or_else(silent)
            .unwrap_or_else(|failure| (Part::Network.found(Err(failure)), None))
    }

    /// Each request has a new connection, since requests are rare and pooled connections break while a machine sleeps.
    fn client(&self) -> Result<ApiClient, ApiError> {
        ApiClient::anonymous(self.entry.url.clone(), self.ca_pem.clone(), REQUEST_DEADLINE, self.proxy.clone())
    }

    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        path: &str,
        request: &(impl Serialize + Sync),
    ) -> Result<T, ErrorBody> {
        let unreachable = |reason: String| {
            tracing::warn!(gateway = self.entry.url, reason, "a request to a gateway failed");
            ErrorBody::with_detail(Code::GatewayUnreachable, format!("{}: {reason}", self.entry.url))
        };
        let response = async { self.client()?.post::<_, Value>(path, request).await }.await;
        // The client's own messages speak of a coordinator.
        let response = response.map_err(|error| match error {
            ApiError::Unreachable { reason, .. } => unreachable(reason),
            ApiError::Deadline { deadline, .. } => unreachable(format!("no response within {deadline:?}")),
            ApiError::Unexpected { status, .. } => unreachable(format!("an unexpected response with status {status}")),
            error => unreachable(error.to_string()),
        })?;
        serde_json::from_value::<Result<T, ErrorBody>>(response).map_err(|error| unreachable(error.to_string()))?
    }
}

/// Longer than a gateway needs to look a card up at a second coordinator.
const REQUEST_DEADLINE: Duration = Duration::from_secs(40);
/// A person waits for the page that shows a check.
const CHECK_DEADLINE: Duration = Duration::from_secs(5);
