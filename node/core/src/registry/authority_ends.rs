//! The ends of the signing CAs. A holder's signatures are invalid after her CA's end, whatever her own certificate says.
//!
//! They follow from the pinned CAs and the stored intermediate ones, and are stored so that no row of a list parses those.

use std::collections::BTreeMap;

use warifu_pki::{Certificate, TrustAnchor, signing_authority_ends};
use warifu_protocol::{SpkiHash, UnixMillis};

use super::old_rules::Rule;
use super::reader::{Registry as _, encode, read, scan_prefix, table};
use super::records::CertificateRecord;
use super::store::{Overlay, StateStore, StateStoreError};

pub(crate) type AuthorityEnds = BTreeMap<SpkiHash, UnixMillis>;

pub(crate) fn authority_ends(state: &impl StateStore) -> Result<AuthorityEnds, StateStoreError> {
    Ok(read(state, &[table::AUTHORITY_ENDS])?.unwrap_or_default())
}

/// Returns the last second in which a holder's certificate and those of its CAs are all valid.
pub(crate) fn path_end(
    state: &impl StateStore,
    certificate: &CertificateRecord,
) -> Result<UnixMillis, StateStoreError> {
    let own = certificate.not_after;
    Ok(authority_ends(state)?.get(&certificate.issuer).map_or(own, |end| own.min(*end)))
}

/// Computes the ends again if a command may have changed them. Each node's start counts, because one follows a founding,
/// an upgrade and a recovery.
pub(super) fn follow_changes<S: StateStore>(before: &S, trial: &mut Overlay<'_, S>) -> Result<(), StateStoreError> {
    let mut is_changed = false;
    for table in [table::CLUSTER, table::INTERMEDIATE, table::LOG_VERSION, table::NODE] {
        for (key, value) in trial.changes().range(vec![table]..vec![table + 1]) {
            is_changed |= before.get(key)? != *value;
        }
    }
    if !is_changed || !Rule::AuthorityEnds.holds(&*trial)? {
        return Ok(());
    }
    let stored = scan_prefix(&*trial, &[table::INTERMEDIATE], usize::MAX)?;
    let intermediates = Vec::from_iter(stored.iter().filter_map(|(_, der)| Certificate::parse(der).ok()));
    let ends = signing_authority_ends(&TrustAnchor::usable(trial.cluster()?.node_anchors()), &intermediates);
    if ends != authority_ends(&*trial)? {
        trial.put(vec![table::AUTHORITY_ENDS], encode(&ends));
    }
    Ok(())
}
