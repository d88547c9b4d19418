//! Checks of certificates against the pinned anchors, and the active CRLs and stored OCSP answers in the state.

use warifu_protocol::limits::{INTERMEDIATES_MAX, SIGNATURE_BYTES_MAX};
use warifu_protocol::{AnchorKind, AuthenticatorKind, Blob, Refusal, Sha256, SpkiHash};

use super::context::{ApplyAbort, Context};
use super::crl::lookup::covering;
use super::crl::serials::is_listed;
use super::ocsp;
use super::records::CrlRecord;
use super::refusals::{malformed, too_large};
use super::store::{StateStore, StateStoreError};
pub(super) use warifu_pki::serial_digest;
use warifu_pki::{
    Certificate, CertificateSerial, ListedAt, TrustAnchor, VerifiedPath, generation_name, parse_authority,
    verify_card_signature, verify_path,
};
use warifu_protocol::printable::error_chain;

/// A card's signature with all that is needed to check it.
pub(super) struct Evidence<'a> {
    pub(super) kind: AuthenticatorKind,
    pub(super) certificate: &'a [u8],
    pub(super) intermediates: &'a [Blob],
    pub(super) message: &'a [u8],
    pub(super) signature: &'a [u8],
}

/// A card that passed every check.
pub(super) struct CheckedCard {
    pub(super) certificate: Certificate,
    pub(super) serial_digest: Sha256,
    pub(super) issuer: SpkiHash,
}

/// Checks a card's chain, validity, profile, revocation and signature. The caller checks that the card is bound.
pub(super) fn check<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    evidence: &Evidence<'_>,
) -> Result<CheckedCard, ApplyAbort> {
    let refused = |error: &dyn std::error::Error| Refusal::CardRefused { reason: error_chain(error) };
    if evidence.signature.len() > SIGNATURE_BYTES_MAX {
        return Err(too_large("the card's signature", SIGNATURE_BYTES_MAX).into());
    }
    // Only parsing and the card's signature can be skipped. Path and revocation depend on the state and the time.
    let verified = context.verified.and_then(|card| card.certificate_for(context.profile(), evidence));
    let certificate = match verified {
        Some(certificate) => certificate.clone(),
        None => Certificate::parse_in(context.profile(), evidence.certificate).map_err(|error| refused(&error))?,
    };
    let intermediates = parse_all(context, evidence.intermediates, |error| refused(error))?;
    let kind = evidence.kind.anchor_kind();
    let anchors = anchors(context, kind)?;
    let path =
        verify_path(&certificate, &intermediates, &anchors, kind, context.now).map_err(|error| refused(&error))?;
    if intermediate_revoked(state, context, &path)? {
        return Err(Refusal::CardRefused { reason: "its CA's certificate is revoked".to_owned() }.into());
    }
    let issuer = path.issuer();
    let serial_digest = serial_digest(issuer.spki_hash(), certificate.serial());
    check_status(state, context, &certificate, issuer, serial_digest)?;
    if verified.is_none() && verify_card_signature(certificate.key(), evidence.message, evidence.signature).is_err() {
        return Err(Refusal::CardSignatureInvalid.into());
    }
    Ok(CheckedCard { issuer: issuer.spki_hash(), certificate, serial_digest })
}

/// Returns the serial of the card that signed, without checking anything.
pub(super) fn serial_of(context: &Context<'_>, evidence: &Evidence<'_>) -> Result<CertificateSerial, Refusal> {
    match context.verified.and_then(|card| card.certificate_for(context.profile(), evidence)) {
        Some(certificate) => Ok(*certificate.serial()),
        None => Certificate::parse_in(context.profile(), evidence.certificate)
            .map(|certificate| *certificate.serial())
            .map_err(|error| Refusal::CardRefused { reason: error_chain(&error) }),
    }
}

/// Checks a card's revocation. Only the source that is pinned for its CA shows that it is good, but a revocation from
/// either source counts.
fn check_status<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    card: &Certificate,
    issuer: &Certificate,
    serial_digest: Sha256,
) -> Result<(), ApplyAbort> {
    let (cluster, ca) = (context.cluster, issuer.spki_hash());
    let is_revoked = if cluster.ocsp_responders(ca).is_some() {
        let is_listed = lists_card(state, covering(state, ca, &ListedAt::of(card))?, serial_digest)?;
        if !is_listed {
            ocsp::stored::check_good(state, cluster, (ca, serial_digest), context.now)?;
        }
        is_listed
    } else {
        ocsp::stored::answer_of(state, cluster, ca, serial_digest)?.is_some()
            || is_revoked(state, context, card, issuer, serial_digest)?
    };
    if is_revoked { Err(Refusal::CardRevoked.into()) } else { Ok(()) }
}

/// Returns true if one of these CRLs, fresh or not, lists the card.
pub(super) fn lists_card(
    state: &impl StateStore,
    crls: Vec<(Sha256, CrlRecord)>,
    serial_digest: Sha256,
) -> Result<bool, StateStoreError> {
    for (series, crl) in crls {
        if is_listed(state, series, crl.revoked, serial_digest)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether the CA between end entity and anchor, where there is one, is on a list of the anchor. Fails closed, like
/// [`is_revoked`].
pub(super) fn intermediate_revoked<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    path: &VerifiedPath<'_>,
) -> Result<bool, ApplyAbort> {
    match path.intermediate() {
        Some(intermediate) => authority_revoked(state, context, intermediate, &path.anchor().certificate),
        None => Ok(false),
    }
}

/// Whether an intermediate CA's certificate is on a list of the anchor that issued it.
pub(super) fn authority_revoked<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    intermediate: &Certificate,
    anchor: &Certificate,
) -> Result<bool, ApplyAbort> {
    let digest = serial_digest(anchor.spki_hash(), intermediate.serial());
    is_revoked(state, context, intermediate, anchor, digest)
}

/// Whether the certificate is on any of its issuer's lists that cover it. Fails closed: no fresh list among them is a
/// refusal.
pub(super) fn is_revoked<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    certificate: &Certificate,
    issuer: &Certificate,
    serial_digest: Sha256,
) -> Result<bool, ApplyAbort> {
    let named = || issuer_of_list(context, certificate, issuer);
    let mut answer = Err(());
    let mut is_stale = false;
    for (series, record) in covering(state, issuer.spki_hash(), &ListedAt::of(certificate))? {
        // A stale CRL still proves a revocation. Only a fresh one proves that there is none.
        if is_listed(state, series, record.revoked, serial_digest)? {
            return Ok(true);
        }
        if context.now <= record.fresh_until(&context.cluster.policy) {
            answer = Ok(false);
        } else {
            is_stale = true;
        }
    }
    let refusal =
        |()| if is_stale { Refusal::CrlStale { issuer: named() } } else { Refusal::CrlMissing { issuer: named() } };
    Ok(answer.map_err(refusal)?)
}

/// Names a CRL by its issuer and, if the certificate names one, by its distribution point.
fn issuer_of_list(context: &Context<'_>, certificate: &Certificate, issuer: &Certificate) -> String {
    let points = certificate.published_at();
    let subject = generation_name(&context.cluster.anchors, &issuer.subject().to_string(), issuer.spki_hash());
    if points.is_empty() { subject } else { format!("{subject} for the distribution point {}", points.join(", ")) }
}

/// The pinned anchors of one kind.
pub(super) fn anchors(context: &Context<'_>, kind: AnchorKind) -> Result<Vec<TrustAnchor>, Refusal> {
    context
        .cluster
        .anchors
        .iter()
        .filter(|entry| entry.kind == kind)
        .map(|entry| {
            TrustAnchor::from_entry_in(context.profile(), entry)
                .map_err(|error| malformed("a pinned anchor", &error_chain(&error)))
        })
        .collect()
}

pub(super) fn parse_all(
    context: &Context<'_>,
    ders: &[Blob],
    refused: impl Fn(&dyn std::error::Error) -> Refusal,
) -> Result<Vec<Certificate>, Refusal> {
    if ders.len() > INTERMEDIATES_MAX {
        return Err(too_large("the number of intermediate certificates", INTERMEDIATES_MAX));
    }
    ders.iter().map(|der| parse_authority(context.profile(), der.as_slice()).map_err(|error| refused(&error))).collect()
}
