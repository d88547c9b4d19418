//! The keys that a CRL calls compromised.
//!
//! Every CRL of a signing CA is read whole, and not only its new entries. An entry may have changed its reason, may be
//! older than the rule, or may have marked a key after the point of a recovery.

use warifu_pki::{Certificate, Crl, Profile, RevocationEffect, RevocationReason, RevokedEntry, serial_digest};
use warifu_protocol::stop_reason::{CompromiseEntry, KeyMark, MarkSource, UnknownKey};
use warifu_protocol::{CredentialId, Sha256, SpkiHash};

use super::signers::is_of_signers;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::old_rules::Rule;
use crate::registry::records::{CrlRecord, SerialOwner};
use crate::registry::store::{Overlay, StateStore, StateStoreError};
use crate::registry::{KeyReads as _, Registry as _, credentials, marks, past_of};

/// Marks the keys of the certificates that a CRL lists for keyCompromise. An entry acts once.
pub(super) fn mark<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    issuer: SpkiHash,
    record: &CrlRecord,
    crl: &Crl,
) -> Result<(), ApplyAbort> {
    if !Rule::CrlMarks.holds(state)? || !is_of_signers(context.cluster, issuer, record) {
        return Ok(());
    }
    for revoked in crl.revoked().filter(|revoked| is_key_compromise(revoked)) {
        let digest = serial_digest(issuer, &revoked.serial);
        let Some(SerialOwner::Certificate(id)) = state.serial_owner(digest)? else { continue };
        let mut stops = marks::stop_record(&*state, id)?;
        let unknown = stops.unknown_keys.iter().map(|unknown| &unknown.entry);
        if stops.marks.iter().filter_map(KeyMark::entry).chain(unknown).any(|seen| seen.digest == digest) {
            continue;
        }
        let entry = CompromiseEntry { digest, serial: revoked.serial.as_bytes().into() };
        if let Some(key) = certified_key(&*state, id, digest)? {
            marks::mark(state, id, key, MarkSource::Crl(entry), context.now)?;
        } else {
            // The certificate is no longer kept and may have been for the key in use, so the credential is suspended.
            stops.unknown_keys.push(UnknownKey { entry, is_open: true });
            marks::write(state, id, &stops);
            credentials::suspend_if_alive(state, id)?;
        }
    }
    Ok(())
}

/// The effect counts every entry of a serial, so an earlier hold hides nothing. An authority's leak is not the holder's.
fn is_key_compromise(revoked: &RevokedEntry) -> bool {
    revoked.effect == RevocationEffect::Compromise
        && !matches!(revoked.reason, Some(RevocationReason::CaCompromise | RevocationReason::AaCompromise))
}

/// Returns the key of one of the credential's certificates. Those that were replaced before version 5 are not kept.
fn certified_key<S: StateStore>(
    state: &S,
    id: CredentialId,
    digest: Sha256,
) -> Result<Option<Sha256>, StateStoreError> {
    let Some(credential) = state.credential(id)? else { return Ok(None) };
    let keys = state.credential_keys(id)?;
    if keys.former.is_empty() {
        return Ok(credential.key_id());
    }
    let past = past_of(state, id)?;
    let replaced = past.certificates.iter().map(|one| (one.key, &one.record));
    let mut all = credential.certificate.iter().map(|installed| (keys.in_use, installed)).chain(replaced);
    let found = all.find(|(_, record)| {
        let der = record.der.as_slice();
        let parsed = Certificate::parse(der).or_else(|_| Certificate::parse_in(Profile::First, der));
        parsed.is_ok_and(|certificate| serial_digest(record.issuer, certificate.serial()) == digest)
    });
    let Some((handle, _)) = found else { return Ok(None) };
    Ok(state.key_record(handle)?.and_then(|record| record.key_id()))
}
