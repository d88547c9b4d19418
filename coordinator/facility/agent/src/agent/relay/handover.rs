//! The requests to a gateway for a handover.

use futures::future::join_all;
use warifu_client::handover::{HandoverPlace, HandoverRequest};
use warifu_protocol::facts::Answers;
use warifu_protocol::{NodeSigned, RosterChain, Sha256};

use super::gateways::{Gateway, Relay};
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::handover_steps::{HANDOVER, HANDOVER_FIELDS, HandoverFields, log_in_first};
use crate::shared::login_steps::SessionsRequest;

/// A gateway at which a card is logged in.
pub(crate) struct GatewayLogin {
    pub(crate) url: String,
    pub(crate) place: HandoverPlace,
    pub(crate) name: String,
    /// The gateway's roster, which continues this machine's.
    pub(crate) chain: RosterChain,
}

impl Relay {
    /// Finds a gateway at which this card is logged in.
    pub(crate) async fn login_of(&self, card: Sha256) -> Result<GatewayLogin, ErrorBody> {
        let mut failure = log_in_first();
        let asked = Vec::from_iter(self.gateways.iter().map(|gateway| self.login_at(gateway, card)));
        for found in join_all(asked).await {
            match found {
                Ok(login) => return Ok(login),
                Err(other) if other.is(Code::LoginNeeded) => {}
                Err(other) => failure = other,
            }
        }
        Err(failure)
    }

    async fn login_at(&self, gateway: &Gateway, card: Sha256) -> Result<GatewayLogin, ErrorBody> {
        let url = gateway.entry.url.clone();
        let request = SessionsRequest { card, facilities: gateway.entry.facilities.clone() };
        let HandoverFields { place, name, roster, consents } = gateway.ask(HANDOVER_FIELDS, &request).await?;
        self.gateway(&url, &place.facility)?;
        let chain = self.roster.followed.relayed(roster, &consents);
        let chain =
            chain.map_err(|failure| ErrorBody::with_detail(Code::Refused, format!("the gateway {url} {failure}")))?;
        Ok(GatewayLogin { url, place, name, chain })
    }

    /// Sends a card's statement through a gateway, and returns the nodes' signed answers.
    pub(crate) async fn send_handover(
        &self,
        url: &str,
        request: &HandoverRequest,
    ) -> Result<Vec<NodeSigned<Answers>>, ErrorBody> {
        let answers = self.gateway(url, &request.statement.facility)?.ask(HANDOVER, request).await;
        // The gateway may have passed the statement on before it fell silent.
        answers.map_err(|failure| {
            if failure.is(Code::GatewayUnreachable) {
                ErrorBody { detail: failure.detail, ..ErrorBody::new(Code::OutcomeUnknown) }
            } else {
                failure
            }
        })
    }
}
