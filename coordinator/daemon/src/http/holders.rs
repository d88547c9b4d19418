//! Handlers with which a platform finds the credentials of holders at its facilities.
//!
//! A holder makes a credential visible to a platform by logging in at one of its facilities. From then on the platform
//! can find it by the holder's identifier. Otherwise the platform needs the certificate of a bound card, which a reader
//! returns without a PIN.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use warifu_api::{CardShown, HolderCredential, Problem, ProblemCode};
use warifu_pki::{Certificate, TrustAnchor, named_issuers, serial_digest, signing_authority_ends};
use warifu_protocol::limits::INTERMEDIATES_MAX;
use warifu_protocol::wire::{CredentialSelector, CredentialView, HolderView, Read};
use warifu_protocol::{Blob, Fault, Name, Refusal, SpkiHash, UnixMillis};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Caller, Platform};
use super::problem_response::Reply;
use crate::clock::wall_now;

/// Finds the credential that a card opens sessions for, from the card's certificate. No PIN is needed.
#[utoipa::path(post, path = "/v1/credentials/by-card", tag = "platform", request_body = CardShown,
    responses((status = 200, body = HolderCredential)))]
pub(super) async fn credential_by_card(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    body: UnreadBody,
) -> Reply<HolderCredential> {
    let Received { value: shown, .. } = body.json::<CardShown>(&app, &caller.client).await?;
    Ok(Json(seen(&app, bound(&app, &shown).await?.credential).await))
}

/// A card that is bound, or about to be.
pub(super) struct BoundCard {
    pub(super) card: Certificate,
    pub(super) issuer: SpkiHash,
    pub(super) credential: CredentialView,
}

pub(super) async fn bound(app: &App, shown: &CardShown) -> Result<BoundCard, Problem> {
    let card = parse(shown.card_certificate.as_slice())?;
    for issuer in issuers(app, &card, shown).await? {
        if let Some(view) = find(app, CredentialSelector::Card(serial_digest(issuer, card.serial()))).await?
            && is_card_of(&card, &view.credential)
        {
            app.ocsp.note_bound(card.hash(), view.credential.credential);
            return Ok(BoundCard { card, issuer, credential: view.credential });
        }
    }
    let detail = "this card is not bound to any credential; use another card of the holder, or ask the CA's desk to bind this \
         one";
    Err(Problem::of(404, ProblemCode::CardUnknown, Fault::Card, detail))
}

/// Returns the credential of a holder who has logged in at one of the client's facilities within the last year.
#[utoipa::path(get, path = "/v1/holders/{holder}/credential", tag = "platform", params(("holder" = Name, Path)),
    responses((status = 200, body = HolderCredential)))]
pub(super) async fn credential_of_holder(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    Path(holder): Path<Name>,
) -> Reply<HolderCredential> {
    let (view, now) = (find(&app, CredentialSelector::Holder(holder.clone())).await?, wall_now());
    let works_here = |view: &HolderView| {
        view.workplaces.iter().any(|place| place.counts_at(now) && caller.client.has_facility(&place.facility))
    };
    match view.filter(|view| works_here(view)) {
        Some(view) => Ok(Json(seen(&app, view.credential).await)),
        None => {
            let detail = format!(
                "no holder {holder} has logged in at a facility of this client within the last year; look the \
                 credential up by the holder's card, or correct the identifier"
            );
            Err(Problem::of(404, ProblemCode::HolderUnknown, Fault::Request, detail).into())
        }
    }
}

async fn find(app: &App, whose: CredentialSelector) -> Result<Option<Box<HolderView>>, Problem> {
    app.nodes.read(Read::CredentialOf(whose)).await
}

fn parse(der: &[u8]) -> Result<Certificate, Problem> {
    Certificate::parse(der).map_err(|error| Problem::from(&Refusal::CardRefused { reason: error.to_string() }))
}

/// Returns the keys that may have issued the card. Generations of a CA share a name.
async fn issuers(app: &App, card: &Certificate, shown: &CardShown) -> Result<Vec<SpkiHash>, Problem> {
    if shown.intermediates.len() > INTERMEDIATES_MAX {
        let (what, limit) = ("intermediate certificates".to_owned(), INTERMEDIATES_MAX as u64);
        return Err(Problem::from(&Refusal::TooLarge { what, limit }));
    }
    let intermediates = if shown.intermediates.is_empty() {
        app.views.intermediates(&shown.card_certificate).await?
    } else {
        shown.intermediates.clone()
    };
    let mut authorities = intermediates.iter().map(|der| parse(der.as_slice())).collect::<Result<Vec<_>, _>>()?;
    let cluster = app.nodes.cluster();
    authorities
        .extend(cluster.node_anchors().filter_map(|entry| Certificate::parse(entry.certificate.as_slice()).ok()));
    let issuers = named_issuers(card, &authorities);
    if issuers.is_empty() {
        let reason = format!("its issuer `{}` is not a CA that the cluster knows", card.issuer());
        return Err(Problem::from(&Refusal::CardRefused { reason }));
    }
    Ok(issuers)
}

/// Issuer and serial can be guessed, so that the whole certificate has to be the bound one.
fn is_card_of(card: &Certificate, credential: &CredentialView) -> bool {
    let (bound, pending) = (&credential.authenticators, &credential.pending);
    bound
        .iter()
        .map(|bound| bound.card)
        .chain(pending.iter().map(|pending| pending.card))
        .any(|known| known == card.hash())
}

/// Returns the last second in which a holder's certificate and those of its CAs are all valid.
fn path_end(app: &App, certificate: &Certificate, intermediates: &[Blob]) -> UnixMillis {
    let anchors = TrustAnchor::usable(app.nodes.cluster().node_anchors());
    let intermediates = Vec::from_iter(intermediates.iter().filter_map(|der| Certificate::parse(der.as_slice()).ok()));
    let ends = signing_authority_ends(&anchors, &intermediates);
    let issuers = named_issuers(certificate, anchors.iter().map(|anchor| &anchor.certificate).chain(&intermediates));
    let own = certificate.not_after();
    issuers.iter().filter_map(|issuer| ends.get(issuer)).max().map_or(own, |end| own.min(*end))
}

async fn seen(app: &App, view: CredentialView) -> HolderCredential {
    let certificates = match &view.certificate {
        Some(own) => app.views.intermediates(own).await.ok().map(|above| [vec![own.clone()], above].concat()),
        None => None,
    };
    let certificate = view.certificate.and_then(|der| Certificate::parse(der.as_slice()).ok());
    let above = certificates.as_ref().map_or(&[][..], |all| &all[1..]);
    HolderCredential {
        credential: view.credential,
        holder: view.holder,
        state: view.state.into(),
        certificate_ends: certificate.as_ref().map(|certificate| path_end(app, certificate, above)),
        common_name: certificate
            .as_ref()
            .and_then(|certificate| certificate.subject().common_name())
            .map(str::to_owned),
        suite: certificate.as_ref().and_then(|certificate| certificate.key().suite()).map(|suite| suite.to_string()),
        certificates,
        waiting_cards: Vec::from_iter(
            view.pending.iter().map(|one| warifu_api::WaitingCard { card: one.card, effective_at: one.effective_at }),
        ),
    }
}
