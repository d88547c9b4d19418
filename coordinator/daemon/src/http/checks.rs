//! The checks that a terminal makes before it asks for a PIN or relies on a prescription. They authorize nothing.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use warifu_api::{
    CardAnswer, CardShown, Problem, ProblemCode, RevocationsBody, SignersAnswer, TerminalShown, TerminalsAnswer,
    TerminalsBody,
};
use warifu_pki::Certificate;
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, LOOKUP_KEYS_MAX, Lookup};
use warifu_protocol::wire::{AuthenticatorView, PendingView, Read};
use warifu_protocol::{Fault, UnixMillis};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Caller, Platform};
use super::holders::{BoundCard, bound};
use super::problem_response::{ProblemResponse, Reply, malformed};
use super::reads::sound_queries;
use crate::clock::wall_now;

/// Checks that holders can log in at these terminals through this client.
#[utoipa::path(post, path = "/v1/checks/terminals", tag = "platform", request_body = TerminalsBody,
    responses((status = 200, body = TerminalsAnswer)))]
pub(super) async fn check_terminals(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    body: UnreadBody,
) -> Reply<TerminalsAnswer> {
    let Received { value, .. } = body.json::<TerminalsBody>(&app, &caller.client).await?;
    if value.terminals.len() > LOOKUP_KEYS_MAX {
        return Err(malformed(format!("the request may name at most {LOOKUP_KEYS_MAX} terminals")).into());
    }
    let query = DirectoryQuery::TerminalsById(value.terminals.iter().map(|shown| shown.terminal).collect());
    let Some(DirectoryAnswer::Terminals { rows, .. }) = app.nodes.read(Read::Directory(query)).await? else {
        return Err(unanswered());
    };
    let client = &caller.client;
    let problem = |TerminalShown { facility, terminal, key }: &TerminalShown| {
        if !client.has_facility(facility) {
            let name = &client.name;
            return Some(format!(
                "the coordinator does not list facility {facility} for client {name}; ask the CA's desk"
            ));
        }
        let fault = match rows.iter().find(|row| row.terminal == *terminal && row.facility == *facility) {
            None => "is not enrolled there",
            Some(row) if row.key != *key => "is enrolled with another key",
            Some(row) if row.facility_ended => "has ended with the facility",
            Some(row) if row.retired => "is retired",
            Some(_) => return None,
        };
        Some(format!("terminal {terminal} of facility {facility} {fault}; ask the CA's desk"))
    };
    Ok(Json(TerminalsAnswer { problems: value.terminals.iter().map(problem).collect() }))
}

/// Checks that a bound card can log in, provided that its credential is active. No PIN is needed.
#[utoipa::path(post, path = "/v1/checks/card", tag = "platform", request_body = CardShown,
    responses((status = 200, body = CardAnswer)))]
pub(super) async fn check_card(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    body: UnreadBody,
) -> Reply<CardAnswer> {
    let Received { value, .. } = body.json::<CardShown>(&app, &caller.client).await?;
    let BoundCard { card, issuer, credential } = bound(&app, &value).await?;
    let (is_listed, row) = tokio::try_join!(
        app.ocsp.check_card(&value.card_certificate, issuer),
        app.nodes.read(Read::Directory(DirectoryQuery::LookUp(vec![Lookup::Credential(credential.credential)]))),
    )?;
    let (Some(is_listed), Some(DirectoryAnswer::Found(rows))) = (is_listed, row) else {
        return Err(unanswered());
    };
    let problem = if is_listed {
        Some("the card's issuer has revoked it")
    } else {
        card_problem(&card, &credential.authenticators, &credential.pending, wall_now())
    };
    let name = rows.into_iter().flatten().find_map(|row| row.kanji);
    let pending = credential.pending.iter().find(|pending| pending.card == card.hash() && problem == Some(PENDING));
    let usable_from = pending.map(|pending| pending.effective_at);
    Ok(Json(CardAnswer { problem: problem.map(str::to_owned), name, usable_from }))
}

const PENDING: &str = "the card's binding has not taken effect yet";

fn card_problem(
    card: &Certificate,
    bound: &[AuthenticatorView],
    pending: &[PendingView],
    now: UnixMillis,
) -> Option<&'static str> {
    if !card.is_valid_at(now) {
        Some("the card's certificate is outside its validity period")
    } else if bound.iter().any(|bound| bound.card == card.hash() && bound.suspended) {
        Some("the CA has suspended the card")
    } else if pending.iter().any(|pending| pending.card == card.hash() && now < pending.effective_at) {
        Some(PENDING)
    } else {
        None
    }
}

/// Looks signing certificates up in the active CRLs.
#[utoipa::path(post, path = "/v1/checks/signers", tag = "platform", request_body = RevocationsBody,
    responses((status = 200, body = SignersAnswer)))]
pub(super) async fn check_signers(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    body: UnreadBody,
) -> Reply<SignersAnswer> {
    let Received { value, .. } = body.json::<RevocationsBody>(&app, &caller.client).await?;
    let results = app.nodes.read(Read::SignerRevocations(sound_queries(value)?)).await?;
    Ok(Json(SignersAnswer { results: results.ok_or_else(unanswered)? }))
}

fn unanswered() -> ProblemResponse {
    Problem::of(503, ProblemCode::Busy, Fault::Cluster, "the nodes cannot answer yet; try again").into()
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{AnchorKind, AuthenticatorKind};
    use warifu_testkit::{Ca, Card, DAY, NOW};

    use super::*;

    #[test]
    fn card_passes_after_notice_period_until_expiry() {
        let card = Card::rsa(&Ca::new(AnchorKind::JpkiUserAuthentication, "Cards"), 1, |_| {});
        let card = Certificate::parse(card.der.as_slice()).expect("a certificate");
        let pending = [PendingView {
            card: card.hash(),
            kind: AuthenticatorKind::MyNumberCard,
            effective_at: NOW.plus(1),
            order: [1; 16].into(),
        }];
        let passes =
            [NOW, NOW.plus(1), card.not_after().plus(DAY)].map(|now| card_problem(&card, &[], &pending, now).is_none());
        assert_eq!(passes, [false, true, false]);
    }
}
