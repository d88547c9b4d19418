//! What auditors learn about keys from the registry.

use warifu_protocol::audit_query::{CREDENTIALS_ASKED_MAX, KeyHistory, KnownKey};
use warifu_protocol::generation::PROOFS_ASKED_MAX;
use warifu_protocol::renewal::CredentialKeys;
use warifu_protocol::wire::CredentialView;
use warifu_protocol::{CredentialChange, CredentialEvent, CredentialId, Origin, Sha256};

use super::rows;
use crate::registry::{KeyReads as _, Registry as _, StateStore, StateStoreError};

/// Finds a key by its identifier, also after a switch or its destruction.
pub fn known_key(state: &impl StateStore, key: Sha256) -> Result<Option<KnownKey>, StateStoreError> {
    let Some(credential) = state.credential_with_key(key.as_bytes())? else { return Ok(None) };
    let Some(record) = state.credential(credential)? else { return Ok(None) };
    let keys = state.credential_keys(credential)?;
    let mut unused = keys.next.iter().chain(&keys.cancelled);
    let (origin, since) = if let Some(former) = keys.former.iter().find(|former| former.key == key) {
        (former.origin.clone(), (former.handle != credential).then_some(former.since))
    } else if let Some(next) = unused.find(|next| next.generated.is_some_and(|generated| generated.key == key)) {
        (Origin::Generated, Some(next.since))
    } else {
        (record.origin, keys.since)
    };
    // A first key dates from the enrolment.
    let enrolment = state.history(credential)?.into_iter().find(|event| event.change == CredentialChange::Enrolled);
    let since = since.or_else(|| enrolment.map(|event| event.at));
    Ok(Some(KnownKey { credential, holder: record.holder, origin, since }))
}

/// Returns one page of credentials with their keys, which is empty after the last. It ends with the credential that
/// brings it to [`PROOFS_ASKED_MAX`] certificates.
pub fn keys_of_credentials(
    state: &impl StateStore,
    after: Option<CredentialId>,
) -> Result<Vec<(CredentialView, CredentialKeys)>, StateStoreError> {
    let stores = state.store_numbers()?;
    let mut page = Vec::new();
    let mut certificates = 0;
    for (credential, record) in state.credentials(after, PROOFS_ASKED_MAX)? {
        let keys = state.credential_keys(credential)?;
        certificates += 1 + keys.former.len();
        page.push((record.view(credential, &stores), keys));
        if certificates >= PROOFS_ASKED_MAX {
            break;
        }
    }
    Ok(page)
}

/// Returns one page of histories, which is empty after the last.
pub fn key_histories(state: &impl StateStore, after: Option<CredentialId>) -> Result<Vec<KeyHistory>, StateStoreError> {
    let listed = |event: &CredentialEvent| match event.change {
        CredentialChange::CertificateListed { certificate } => Some((certificate, event.at)),
        _ => None,
    };
    let mut page = Vec::new();
    for (credential, record) in state.credentials(after, CREDENTIALS_ASKED_MAX)? {
        let events = state.history(credential)?;
        let mut of_key_in_use =
            events.iter().rev().take_while(|event| !matches!(event.change, CredentialChange::KeySwitched { .. }));
        page.push(KeyHistory {
            credential,
            name: rows::holder(state, credential)?.map(|row| row.name().to_owned()).unwrap_or_default(),
            holder: record.holder,
            is_refreshed: of_key_in_use.any(|event| matches!(event.change, CredentialChange::Refreshed { .. })),
            listed: events.iter().filter_map(listed).collect(),
        });
    }
    Ok(page)
}
