//! Holders' certificates that a CA has put on hold (RFC 5280 section 5.3.1). Unlike a revocation, a hold can be
//! released, and officers can then resume the credential.

use std::collections::BTreeSet;

use warifu_pki::{Certificate, Crl, ListedAt, RevocationReason, serial_digest};
use warifu_protocol::{Sha256, SpkiHash};

use super::lookup::covering;
use super::serials::is_listed;
use crate::registry::context::Context;
use crate::registry::old_rules::StampRule;
use crate::registry::reader::{Registry as _, key, scan_prefix, table};
use crate::registry::records::{CertificateRecord, SerialOwner};
use crate::registry::store::{Overlay, StateStore, StateStoreError};
use crate::registry::switch;

/// Records the holds of a CRL that becomes active, and forgets those that it turns into revocations.
pub(super) fn record<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    issuer: SpkiHash,
    crl: &Crl,
) -> Result<(), StateStoreError> {
    if !context.stamp.has(StampRule::HoldsReleased) {
        return Ok(());
    }
    let held = scan_prefix(state, &key(table::CERTIFICATE_HELD, &[issuer.as_ref()]), usize::MAX)?;
    let held: BTreeSet<Vec<u8>> = held.into_iter().map(|(key, _)| key).collect();
    for entry in crl.revoked() {
        let is_hold = entry.reason == Some(RevocationReason::CertificateHold);
        if !is_hold && held.is_empty() {
            continue;
        }
        let digest = serial_digest(issuer, &entry.serial);
        let record = key(table::CERTIFICATE_HELD, &[issuer.as_ref(), digest.as_ref()]);
        match (is_hold, held.contains(&record)) {
            (false, true) => {
                state.delete(record);
                switch::note_revocation(state, context.now, digest)?;
            }
            (true, false) if matches!(state.serial_owner(digest)?, Some(SerialOwner::Certificate(_))) => {
                state.put(record, Vec::new());
            }
            _ => {}
        }
    }
    Ok(())
}

/// Returns true if a holder's certificate was last listed as on hold.
pub(in crate::registry) fn is_held<S: StateStore>(
    state: &S,
    issuer: SpkiHash,
    digest: Sha256,
) -> Result<bool, StateStoreError> {
    Ok(state.get(&key(table::CERTIFICATE_HELD, &[issuer.as_ref(), digest.as_ref()]))?.is_some())
}

/// Ends the hold of a certificate if a fresh CRL covers it and no CRL lists it. Returns whether it did.
pub(in crate::registry) fn release<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    installed: &CertificateRecord,
) -> Result<bool, StateStoreError> {
    let certificate = Certificate::parse(installed.der.as_slice()).ok();
    let Some(certificate) = certificate.filter(|_| context.stamp.has(StampRule::HoldsReleased)) else {
        return Ok(false);
    };
    let digest = serial_digest(installed.issuer, certificate.serial());
    let record = key(table::CERTIFICATE_HELD, &[installed.issuer.as_ref(), digest.as_ref()]);
    if state.get(&record)?.is_none() {
        return Ok(false);
    }
    let mut is_fresh = false;
    for (series, crl) in covering(state, installed.issuer, &ListedAt::of(&certificate))? {
        if is_listed(state, series, crl.revoked, digest)? {
            return Ok(false);
        }
        is_fresh |= context.now <= crl.fresh_until(&context.cluster.policy);
    }
    if is_fresh {
        state.delete(record);
    }
    Ok(is_fresh)
}
