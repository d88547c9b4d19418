//! The requests of agents. A machine has no key, so a ticket with its verifier, or a card's signature, authorizes
//! each. Without one, no request reaches a coordinator.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::routing::{MethodRouter, post};
use axum::{Json, Router};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::Instrument as _;
use warifu_client::card::CardPublicKey;
use warifu_client::clock::now;
use warifu_client::handover::{HandoverPlace, HandoverRequest};
use warifu_protocol::facts::Answers;
use warifu_protocol::{Blob, CardClosing, Name, NodeSigned, Sha256, card_closing_message};

use super::logins::LoginStatus;
use super::state::Gateway;
use super::tenants::Facility;
use crate::shared::cards::card_hash;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::handover_steps::{HANDOVER, HANDOVER_FIELDS, HandoverFields, log_in_first};
use crate::shared::login::LoginOffer;
use crate::shared::login_steps::{
    CLOSING, CardSession, FIELDS, Fields, FieldsRequest, GatewayStatus, Next, Nonce, SESSIONS, SIGNATURE, STATUS,
    SessionsRequest, SignatureRequest,
};
use crate::shared::server::run_to_completion;

pub(super) fn routes() -> Router<Arc<Gateway>> {
    Router::new()
        .route(FIELDS, route(fields))
        .route(SIGNATURE, route(|gateway, request| std::future::ready(signature(&gateway, request))))
        .route(SESSIONS, route(|gateway, request| std::future::ready(Ok(sessions(&gateway, &request)))))
        .route(
            STATUS,
            route(|gateway, ()| {
                std::future::ready(Ok(GatewayStatus { is_ready: gateway.reasons().is_empty(), now: now() }))
            }),
        )
        .route(CLOSING, route(|gateway, closing| run_to_completion(close(gateway, closing))))
        .route(HANDOVER_FIELDS, route(|gateway, request| std::future::ready(handover_fields(&gateway, &request))))
        .route(HANDOVER, route(handover))
}

/// Reads a request for `handle`, and responds with its result.
fn route<Q, A, F>(handle: fn(Arc<Gateway>, Q) -> F) -> MethodRouter<Arc<Gateway>>
where
    Q: DeserializeOwned + Send + 'static,
    A: Serialize + Send + 'static,
    F: Future<Output = Result<A, ErrorBody>> + Send + 'static,
{
    post(move |State(gateway): State<Arc<Gateway>>, body: Body| async move {
        let outcome = async {
            let received = tokio::time::timeout(BODY_DEADLINE, gateway.bodies.receive(body, BODY_BYTES_MAX)).await;
            let request = received.map_err(|_| ErrorBody::new(Code::Malformed))??.json()?;
            handle(Arc::clone(&gateway), request).await
        };
        Json(outcome.await.inspect_err(|failure| gateway.record_refusal(failure)))
    })
}

async fn fields(gateway: Arc<Gateway>, request: FieldsRequest) -> Result<Next, ErrorBody> {
    let FieldsRequest { ticket, verifier, facility, card_certificate } = request;
    let view = |offer: &LoginOffer| (offer.statement.clone(), offer.signer.clone(), offer.details.clone());
    let of_card = |offer: &LoginOffer| (offer.card.card_certificate == card_certificate).then(|| view(offer));
    let status = gateway.logins.lock().status(ticket, verifier, &facility, of_card, now())?;
    let (link, (statement, signer, details)) = match status {
        LoginStatus::Signed(code) => return Ok(Next::Finish(code)),
        LoginStatus::Offered(link, viewed) => (link, viewed),
        LoginStatus::NewCard(link) => {
            let offer = gateway.offer(&link.facility, &link.holder, link.hours, card_certificate.clone()).await?;
            (link, gateway.logins.lock().offer(ticket, offer, of_card, now())?)
        }
    };
    let (has_handover, waiting_cards) = (details.handover_ends.is_some(), details.waiting_cards);
    Ok(Next::Sign(Fields { statement, signer, application: link.application, has_handover, waiting_cards }))
}

fn signature(gateway: &Gateway, request: SignatureRequest) -> Result<Nonce, ErrorBody> {
    let (SignatureRequest { ticket, verifier, card_signature }, code) = (request, Nonce::random());
    let is_valid = |offer: &LoginOffer, signature: &Blob| {
        verifies(&offer.card.card_certificate, &offer.statement.message(), signature)
    };
    gateway.logins.lock().sign(ticket, verifier, card_signature, is_valid, code, now())?;
    Ok(code)
}

fn sessions(gateway: &Gateway, request: &SessionsRequest) -> Vec<CardSession> {
    let tenants = gateway.tenants();
    let asked = tenants.facilities.iter().filter(|(id, _)| request.facilities.contains(id));
    asked.flat_map(|(_, facility)| opened_by(facility, request.card)).map(|(_, session)| session).collect()
}

/// Logs the holder out as an application does, so that it works while the cluster is unreachable.
async fn close(gateway: Arc<Gateway>, closing: CardClosing) -> Result<(), ErrorBody> {
    let CardClosing { session, card_certificate, card_signature } = closing;
    if !verifies(&card_certificate, &card_closing_message(session), &card_signature) {
        return Err(ErrorBody::with_detail(Code::CardRefused, "the card's signature does not verify"));
    }
    let card = card_hash(&card_certificate);
    for facility in gateway.tenants().facilities.values() {
        if let Some((holder, _)) = opened_by(facility, card).into_iter().find(|(_, open)| open.session == session) {
            return facility.agent.log_out(&holder).instrument(facility.span.clone()).await;
        }
    }
    Err(ErrorBody::with_detail(Code::CardRefused, "this card has no such open session"))
}

fn handover_fields(gateway: &Gateway, request: &SessionsRequest) -> Result<HandoverFields, ErrorBody> {
    let fields_at = |(id, facility): (&Name, &Facility)| {
        let (holder, _) = opened_by(facility, request.card).pop()?;
        let agent = &facility.agent;
        let signer = agent.holder(&holder).ok()?.signer.current()?;
        let chain = agent.roster.chain();
        Some(HandoverFields {
            place: HandoverPlace {
                credential: signer.credential,
                facility: id.clone(),
                terminal: agent.terminal.terminal,
            },
            name: signer.display_name(),
            roster: chain.orders().to_vec(),
            consents: chain.consents().to_vec(),
        })
    };
    let tenants = gateway.tenants();
    tenants
        .facilities
        .iter()
        .filter(|(id, _)| request.facilities.contains(id))
        .find_map(fields_at)
        .ok_or_else(log_in_first)
}

async fn handover(gateway: Arc<Gateway>, request: HandoverRequest) -> Result<Vec<NodeSigned<Answers>>, ErrorBody> {
    let certificate = &request.card.card_certificate;
    let facility = gateway.facility(&request.statement.facility)?;
    if opened_by(&facility, card_hash(certificate)).is_empty() {
        return Err(log_in_first());
    }
    if !verifies(certificate, &request.statement.message(), &request.card_signature) {
        return Err(ErrorBody::with_detail(Code::CardRefused, "the card has not signed this statement"));
    }
    facility.agent.send_handover(request).instrument(facility.span.clone()).await
}

/// Returns the sessions that a card has opened at a facility, each with its holder.
fn opened_by(facility: &Facility, card: Sha256) -> Vec<(Name, CardSession)> {
    let mut found = Vec::new();
    for state in facility.agent.holders() {
        for open in
            state.core.lock().sessions().iter().filter(|open| open.files.card == Some(card) && !open.is_expired(now()))
        {
            let (facility, not_after) = (open.statement.facility.clone(), open.statement.not_after);
            found.push((state.config.name.clone(), CardSession { session: open.id, facility, not_after }));
        }
    }
    found
}

fn verifies(certificate: &Blob, message: &[u8], signature: &Blob) -> bool {
    CardPublicKey::from_certificate(certificate.as_slice()).is_ok_and(|key| key.verifies(message, signature.as_slice()))
}

/// A certificate and a signature in base64.
const BODY_BYTES_MAX: usize = 32 * 1024;
/// Anybody on the network can send a body, and must not hold a connection by sending it slowly.
const BODY_DEADLINE: Duration = Duration::from_secs(10);
