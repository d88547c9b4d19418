//! Activation of a complete CRL: it is compared with the active one, stored, and applied to everything that it revokes.

use std::collections::BTreeSet;

use warifu_pki::{Certificate, Crl, pinned_certificates};
use warifu_protocol::{CredentialId, Refusal, Sha256, SpkiHash};

use super::issuers::{Issuer, Voucher, refused};
use super::{holds, last_numbers, lookup, serials};
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::handover::voiding;
use crate::registry::old_rules::Rule;
use crate::registry::reader::{Registry, encode, key, read, table};
use crate::registry::records::{CredentialRecord, CrlRecord, SerialOwner};
use crate::registry::recovery::{CRL_TO_RELOAD, had_newer_crl};
use crate::registry::store::{Overlay, StateStore};
use crate::registry::{bindings, cards, credentials, sessions, switch};
use warifu_protocol::printable::error_chain;

/// Parses a CRL under the profile of its entry's version.
pub(in crate::registry) fn read_list(context: &Context<'_>, der: &[u8]) -> Result<Crl, Refusal> {
    Crl::parse_in(context.profile(), der).map_err(|error| refused(&error_chain(&error)))
}

/// Activates a CRL whose signature by this CA has been verified, also for each key that is pinned with it as its signer.
pub(in crate::registry) fn take<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    crl: &Crl,
    signer: &Issuer,
) -> Result<(), ApplyAbort> {
    take_for(state, context, crl, signer)?;
    let cluster = context.cluster;
    for ca in cluster.status_sources.iter().map(|source| source.ca) {
        if signer.voucher.is_none()
            && cluster.crl_signer(ca) == Some(signer.certificate.spki_hash())
            && let Some((_, certificate)) = pinned_certificates(&cluster.anchors)
                .find(|(_, other)| other.spki_hash() == ca && other.subject() == signer.certificate.subject())
        {
            take_for(state, context, &crl.for_generation(ca), &Issuer { certificate, voucher: None })?;
        }
    }
    Ok(())
}

fn take_for<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    crl: &Crl,
    Issuer { certificate: issuer, voucher }: &Issuer,
) -> Result<(), ApplyAbort> {
    let policy = &context.cluster.policy;
    crl.freshness(context.now, policy.crl_age_millis_max, policy.clock_skew_millis_max)
        .map_err(|error| refused(&error_chain(&error)))?;
    let place = (issuer.spki_hash(), crl.series());
    // An older CRL is validly signed too, and would undo the revocations since.
    if let Some(active) = read::<_, CrlRecord>(state, &lookup::list_key(place.0, place.1))?
        && let number = lookup::crl_number(state, place.1, &active)?
        && (crl.number() < number || (crl.number() == number && active.hash != CRL_TO_RELOAD))
    {
        return Err(Refusal::CrlOlder.into());
    }
    if had_newer_crl(state, place, crl)? {
        return Err(Refusal::CrlOlder.into());
    }
    last_numbers::check(state, place, crl)?;
    if let Some(Voucher { serial_digest, anchor, .. }) = voucher {
        crate::registry::intermediates::remember(state, issuer, *anchor)?;
        // The first record lets a later CRL of the anchor revoke this CA. An earlier revocation ends, because the
        // voucher shows that no CRL lists the CA's present certificate.
        state.put(key(table::SERIAL, &[serial_digest.as_ref()]), encode(&SerialOwner::Authority(issuer.spki_hash())));
        state.delete(key(table::AUTHORITY_REVOKED, &[issuer.spki_hash().as_ref()]));
    }
    let record = CrlRecord {
        issuer: issuer.subject().to_string(),
        hash: crl.hash(),
        number: crl.number().to_u64().unwrap_or(u64::MAX),
        scope: crl.scope().clone(),
        vouched_by: voucher.as_ref().map(|voucher| voucher.anchor),
        this_update: crl.this_update(),
        next_update: crl.next_update(),
        revoked: crl.revoked().len() as u64,
    };
    lookup::keep(state, context, place, &record, crl.number())?;
    if let Some(Voucher { listed, .. }) = voucher
        && lookup::crl_tally(state)?.is_some()
    {
        state.put(key(table::AUTHORITY_LISTED, &[issuer.spki_hash().as_ref()]), encode(listed));
    }
    super::signers::record(state, context, issuer.spki_hash(), &record, crl)?;
    holds::record(state, context, issuer.spki_hash(), crl)?;
    replace_serials(state, context, issuer, crl)?;
    super::compromises::mark(state, context, issuer.spki_hash(), &record, crl)
}

fn replace_serials<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    issuer: &Certificate,
    crl: &Crl,
) -> Result<(), ApplyAbort> {
    let digests = crl.revoked().map(|entry| cards::serial_digest(issuer.spki_hash(), &entry.serial)).collect();
    let mut listed_cards = BTreeSet::new();
    for digest in serials::replace(state, crl.series(), digests)? {
        match state.serial_owner(digest)? {
            Some(SerialOwner::Certificate(credential)) => {
                suspend(state, credential, issuer, digest)?;
                if !holds::is_held(state, issuer.spki_hash(), digest)? {
                    switch::note_revocation(state, context.now, digest)?;
                }
            }
            Some(SerialOwner::Card(credential)) => {
                listed_cards.insert(digest);
                bindings::end_revoked_card(state, credential, digest)?;
            }
            Some(SerialOwner::Authority(spki)) => end_authority(state, spki)?,
            None => {}
        }
    }
    Ok(voiding::follow_crl(state, context, (issuer.spki_hash(), crl), listed_cards)?)
}

/// Suspends the credential unless it has another certificate than the revoked one by now.
fn suspend<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    issuer: &Certificate,
    revoked: Sha256,
) -> Result<(), ApplyAbort> {
    if let Some(mut credential) = state.credential(id)?
        && credential.is_certified()
        && is_its_certificate(&credential, issuer, revoked)
        && (is_its_issuer(&credential, issuer) || !Rule::ListedIssuer.holds(state)?)
    {
        // A CRL only suspends, so that one forged or mistaken CRL cannot end a key for good.
        credential.certificate_listed = true;
        credential.settle();
        credentials::write_changed(state, id, credential);
        sessions::close_all(state, id, None)?;
    }
    Ok(())
}

/// A new CA may give a holder the serial that her old certificate had.
fn is_its_issuer(credential: &CredentialRecord, issuer: &Certificate) -> bool {
    credential.certificate.as_ref().is_some_and(|installed| installed.issuer == issuer.spki_hash())
}

fn is_its_certificate(credential: &CredentialRecord, issuer: &Certificate, digest: Sha256) -> bool {
    let installed = credential.certificate.as_ref().and_then(|record| Certificate::parse(record.der.as_slice()).ok());
    installed.is_some_and(|certificate| cards::serial_digest(issuer.spki_hash(), certificate.serial()) == digest)
}

/// Nothing that the CA issued counts from now on: nodes refuse its cards and certificates in open sessions, and without
/// its lists no session is opened.
fn end_authority<S: StateStore>(state: &mut Overlay<'_, S>, authority: SpkiHash) -> Result<(), ApplyAbort> {
    state.put(key(table::AUTHORITY_REVOKED, &[authority.as_ref()]), Vec::new());
    last_numbers::record(state, authority)?;
    for series in lookup::forget_all(state, authority)? {
        serials::forget(state, series)?;
    }
    Ok(())
}
