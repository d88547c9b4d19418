//! Revocations of signing certificates, as a pharmacy needs them. A routine revocation leaves earlier prescriptions
//! valid, so its date is kept.

use std::collections::BTreeMap;

use warifu_pki::{Certificate, Crl, ListedAt, serial_digest};
use warifu_protocol::limits::REVOCATION_QUERIES_MAX;
use warifu_protocol::wire::{RevocationQuery, SignerRevocation};
use warifu_protocol::{AnchorKind, ClusterRecord, SpkiHash};

use super::lookup::covering;
use super::serials::is_listed;
use crate::registry::context::Context;
use crate::registry::old_rules::{Rule, StampRule};
use crate::registry::reader::{Registry as _, encode, key, read, scan_prefix, table};
use crate::registry::records::CrlRecord;
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Records the routine revocations of a CRL that becomes active. It writes only those that have changed.
pub(super) fn record<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    issuer: SpkiHash,
    record: &CrlRecord,
    crl: &Crl,
) -> Result<(), StateStoreError> {
    if !context.stamp.has(StampRule::RoutineRevocations) || !is_of_signers(context.cluster, issuer, record) {
        return Ok(());
    }
    let prefix = key(table::ROUTINE_REVOCATION, &[crl.series().as_ref()]);
    let mut earlier = BTreeMap::from_iter(scan_prefix(state, &prefix, usize::MAX)?);
    let keeps_ends = Rule::RoutineEnds.holds(state)?;
    for entry in crl.revoked() {
        let end = if keeps_ends { entry.effect.routine_end() } else { entry.routine_since() };
        let Some(since) = end.as_ref().map(encode) else { continue };
        let place =
            key(table::ROUTINE_REVOCATION, &[crl.series().as_ref(), serial_digest(issuer, &entry.serial).as_ref()]);
        if earlier.remove(&place).as_ref() != Some(&since) {
            state.put(place, since);
        }
    }
    earlier.into_keys().for_each(|place| state.delete(place));
    Ok(())
}

/// Looks certificates up in the CRLs of the signing CAs. Those of cards' CAs are not for platforms. Returns `None` for
/// too many queries or a malformed certificate.
pub fn signer_revocations<S: StateStore>(
    state: &S,
    queries: &[RevocationQuery],
) -> Result<Option<Vec<SignerRevocation>>, StateStoreError> {
    if queries.len() > REVOCATION_QUERIES_MAX {
        return Ok(None);
    }
    let (cluster, mut all) = (state.cluster()?, Vec::new());
    for RevocationQuery { certificate, issuer } in queries {
        let Ok(certificate) = Certificate::parse(certificate.as_slice()) else { return Ok(None) };
        let (digest, mut found) = (serial_digest(*issuer, certificate.serial()), SignerRevocation::default());
        for (series, record) in covering(state, *issuer, &ListedAt::of(&certificate))? {
            if is_of_signers(&cluster, *issuer, &record) {
                found = found.and(SignerRevocation {
                    listed: is_listed(state, series, record.revoked, digest)?,
                    routine_since: read(state, &key(table::ROUTINE_REVOCATION, &[series.as_ref(), digest.as_ref()]))?,
                    fresh_until: Some(record.fresh_until(&cluster.policy)),
                });
            }
        }
        all.push(found);
    }
    Ok(Some(all))
}

pub(super) fn is_of_signers(cluster: &ClusterRecord, issuer: SpkiHash, record: &CrlRecord) -> bool {
    let signing = cluster.anchors.iter().filter(|anchor| anchor.kind == AnchorKind::HpkiSigning);
    signing
        .filter_map(|anchor| Certificate::parse(anchor.certificate.as_slice()).ok())
        .any(|anchor| anchor.spki_hash() == record.vouched_by.unwrap_or(issuer))
}
