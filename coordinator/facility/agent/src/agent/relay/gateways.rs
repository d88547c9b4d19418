//! The gateways in this machine's settings, and requests to them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::task::block_in_place;
use warifu_api::{ApiClient, ApiError};
use warifu_client::files;
use warifu_pages::forms::Forms;
use warifu_protocol::{ClusterRecord, Name};

use crate::shared::cards::present;
use crate::shared::config::{GatewayEntry, PEM_BYTES_MAX, proxy_of};
use crate::shared::error::AgentError;
use crate::shared::error_body::{Code, ErrorBody};

/// The state of the pages for gateways.
pub(crate) struct Relay {
    pub(super) cluster: ClusterRecord,
    pub(super) gateways: Vec<Gateway>,
    pub(super) forms: Forms,
    /// Held while a submitted form is handled, so that a double click sees the outcome of the first.
    pub(super) submission: tokio::sync::Mutex<()>,
    cards: Vec<PathBuf>,
}

/// A gateway that the settings name.
pub(super) struct Gateway {
    pub(super) entry: GatewayEntry,
    ca_pem: Vec<u8>,
    proxy: Option<warifu_api::Proxy>,
}

impl Relay {
    pub(crate) fn new(
        cluster: ClusterRecord,
        cards: Vec<PathBuf>,
        entries: Vec<GatewayEntry>,
    ) -> Result<Self, AgentError> {
        let open = |entry: GatewayEntry| {
            let ca_pem = files::read_as_pem(&entry.ca, "gateway's CA certificate", PEM_BYTES_MAX)?;
            let gateway = Gateway { ca_pem, proxy: proxy_of(entry.proxy.as_deref())?, entry };
            gateway.client()?;
            Ok(gateway)
        };
        let gateways = entries.into_iter().map(open).collect::<Result<_, AgentError>>()?;
        Ok(Self { cluster, gateways, forms: Forms::default(), submission: tokio::sync::Mutex::new(()), cards })
    }

    /// Returns the gateway with this URL, if the settings name it for this facility.
    pub(super) fn gateway(&self, url: &str, facility: &Name) -> Result<&Gateway, ErrorBody> {
        let is_named = |gateway: &&Gateway| gateway.entry.url == url && gateway.entry.facilities.contains(facility);
        self.gateways.iter().find(is_named).ok_or_else(|| ErrorBody::new(Code::GatewayRefused))
    }

    /// Returns the name or file of the card on the reader.
    pub(super) fn card(&self) -> &Path {
        block_in_place(|| present(&self.cards))
    }
}

impl Gateway {
    /// Returns a facility's name for a page. It comes from this machine's settings, so no gateway can imitate it.
    pub(super) fn name_of(&self, facility: &Name) -> String {
        self.entry.label.as_ref().map_or_else(|| facility.to_string(), |label| format!("{label} ({facility})"))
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
