//! Revocation queries against the active CRLs and the stored OCSP answers, for clients that check certificates before they write an order.

use warifu_pki::{Certificate, KeyUsage, ListedAt, serial_digest};
use warifu_protocol::credential_history::CrlListing;
use warifu_protocol::limits::REVOCATION_QUERIES_MAX;
use warifu_protocol::wire::{RevocationQuery, RevocationView};
use warifu_protocol::{ClusterRecord, SpkiHash};

use super::holds::is_held;
use super::lookup::covering;
use super::serials::is_listed;
use crate::registry::ocsp::stored::status_of;
use crate::registry::{Registry as _, StateStore, StateStoreError};

/// One view for each query; `None` for too many queries, or a certificate that cannot be read.
///
/// # Errors
/// When the store fails.
pub fn revocation_views<S: StateStore>(
    state: &S,
    queries: &[RevocationQuery],
) -> Result<Option<Vec<RevocationView>>, StateStoreError> {
    if queries.len() > REVOCATION_QUERIES_MAX {
        return Ok(None);
    }
    let cluster = state.cluster()?;
    queries.iter().map(|query| revocation_view(state, &cluster, query)).collect()
}

/// Returns `None` for a certificate that cannot be read.
pub(crate) fn revocation_view(
    state: &impl StateStore,
    cluster: &ClusterRecord,
    RevocationQuery { certificate, issuer }: &RevocationQuery,
) -> Result<Option<RevocationView>, StateStoreError> {
    let Ok(certificate) = Certificate::parse(certificate.as_slice()) else { return Ok(None) };
    let digest = serial_digest(*issuer, certificate.serial());
    let mut view = RevocationView { listed: false, fresh_until: None };
    for (series, record) in covering(state, *issuer, &ListedAt::of(&certificate))? {
        view.listed |= is_listed(state, series, record.revoked, digest)?;
        view.fresh_until = view.fresh_until.max(Some(record.fresh_until(&cluster.policy)));
    }
    let (is_revoked, answer_until) = status_of(state, cluster, *issuer, digest)?;
    view.listed |= is_revoked;
    // The same key may issue signing certificates, which go by CRLs.
    if cluster.ocsp_responders(*issuer).is_some() && certificate.key_usage() == Some(KeyUsage::DIGITAL_SIGNATURE) {
        view.fresh_until = answer_until;
    }
    Ok(Some(view))
}

/// Looks a holder's certificate up in the active CRLs, fresh or not.
pub(crate) fn crl_listing(
    state: &impl StateStore,
    issuer: SpkiHash,
    certificate: &Certificate,
) -> Result<CrlListing, StateStoreError> {
    let digest = serial_digest(issuer, certificate.serial());
    for (series, record) in covering(state, issuer, &ListedAt::of(certificate))? {
        if is_listed(state, series, record.revoked, digest)? {
            return Ok(if is_held(state, issuer, digest)? { CrlListing::Held } else { CrlListing::Revoked });
        }
    }
    Ok(if state.authority_revoked(issuer)? { CrlListing::Revoked } else { CrlListing::Unlisted })
}
