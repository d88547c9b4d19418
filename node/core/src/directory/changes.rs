//! The changes of the registry that the index must follow.

use std::collections::BTreeSet;

use warifu_protocol::CredentialId;
use warifu_protocol::card_status::StatusSource;

use crate::registry::{
    AuthorityEnds, Changes, Pairs, SerialOwner, StateStore, StateStoreError, authority_ends, changed_serials, decode,
    key, prefix_end, searches_all_crls, status_sources, table,
};

/// What all entries of the index depend on. It changes a few times in a cluster's life.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Basis {
    searches_all_crls: bool,
    revoked_authorities: Pairs,
    status_sources: Vec<StatusSource>,
    authority_ends: AuthorityEnds,
}

impl Basis {
    pub(super) fn of(state: &impl StateStore) -> Result<Self, StateStoreError> {
        Ok(Self {
            searches_all_crls: searches_all_crls(state)?,
            status_sources: status_sources(state)?,
            authority_ends: authority_ends(state)?,
            revoked_authorities: state.scan(
                &[table::AUTHORITY_REVOKED],
                &[table::AUTHORITY_REVOKED + 1],
                usize::MAX,
            )?,
        })
    }
}

/// Returns the credentials whose entries these changes affect. `before` does not have the changes yet.
///
/// It reads the changed blocks of a CRL, and at most one record for each serial that came or went.
pub fn changed_credentials(before: &impl StateStore, changes: &Changes) -> Result<Vec<CredentialId>, StateStoreError> {
    let keys_in = |table: u8| changes.range(vec![table]..vec![table + 1]).map(|(key, _)| key);
    let own = [table::CREDENTIAL, table::HOLDER_NAMES, table::CREDENTIAL_KEYS, table::HISTORY, table::STOP_RECORD];
    let ids = own.into_iter().flat_map(keys_in).filter_map(|key| key.last_chunk().copied().map(CredentialId::new));
    let mut changed = BTreeSet::from_iter(ids);

    // A CRL changes no record of a card or of an ended credential.
    let listed = changed_serials(before, changes)?;
    let by_digest = [table::CARD_VALIDITY, table::CARD_ANSWER, table::CERTIFICATE_HELD, table::CRL_ENTRY];
    let by_digest = by_digest.into_iter().flat_map(keys_in);
    let digests = by_digest.filter_map(|key| key.last_chunk::<32>()).map(|digest| &digest[..]);
    for digest in digests.chain(listed.iter().map(|short| &short[..])) {
        let prefix = key(table::SERIAL, &[digest]);
        for (_, owner) in before.scan(&prefix, &prefix_end(&prefix), 1)? {
            if let SerialOwner::Card(id) | SerialOwner::Certificate(id) = decode::<SerialOwner>(&owner)? {
                changed.insert(id);
            }
        }
    }
    Ok(changed.into_iter().collect())
}
