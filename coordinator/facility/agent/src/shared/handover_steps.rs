//! A terminal's part in a handover, and the messages by which a card on another machine uses a gateway for it.
//!
//! The code stays on the card's machine, which also checks the nodes' signatures itself. A gateway serves only a card
//! that is logged in there.

use serde::{Deserialize, Serialize};
use tokio::task::block_in_place;
use warifu_client::handover::{HandoverPlace, HandoverRequest};
use warifu_protocol::facts::Answers;
use warifu_protocol::handover::HandoverAction;
use warifu_protocol::{Consent, NodeSigned, Order};

use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::error_texts::Message;
use crate::shared::sessions::Agent;

/// Takes a `SessionsRequest`, and returns the [`HandoverFields`].
pub(crate) const HANDOVER_FIELDS: &str = "/agent/handover-fields";
/// Takes a [`HandoverRequest`], and returns the nodes' signed answers.
pub(crate) const HANDOVER: &str = "/agent/handover";

/// What the card's machine needs to write a statement, and to check the answers.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HandoverFields {
    pub(crate) place: HandoverPlace,
    /// The holder's name for the page.
    pub(crate) name: String,
    pub(crate) roster: Vec<Order>,
    pub(crate) consents: Vec<NodeSigned<Consent>>,
}

impl Agent {
    /// Sends a card's statement as this terminal, and returns the nodes' signed answers.
    pub(crate) async fn send_handover(&self, request: HandoverRequest) -> Result<Vec<NodeSigned<Answers>>, ErrorBody> {
        self.roster.check_now(&self.coordinators).await;
        let statement = &request.statement;
        tracing::info!(credential = %statement.credential, kind = statement.kind(), "a card signed a handover statement");
        let chain = self.roster.chain();
        let answers = request.clone().send(&self.terminal, &self.coordinators, &chain).await?;
        if let HandoverAction::CancelCard { card } = statement.action
            && request.is_applied(&chain, &answers)
        {
            block_in_place(|| self.holders().for_each(|state| state.signer.note_cancelled(card)));
        }
        Ok(answers)
    }
}

pub(crate) fn log_in_first() -> ErrorBody {
    ErrorBody::new(Code::LoginNeeded).with_message(Message::LogInFirst)
}
