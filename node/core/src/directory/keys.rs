//! What auditors learn about keys from the registry.

use warifu_protocol::audit_query::{CREDENTIALS_ASKED_MAX, KeyHistory, KnownKey};
use warifu_protocol::{CredentialChange, CredentialEvent, CredentialId, Sha256};

use super::rows;
use crate::registry::{Registry as _, StateStore, StateStoreError};

/// Finds a key by its identifier, also after its destruction.
pub fn known_key(state: &impl StateStore, key: Sha256) -> Result<Option<KnownKey>, StateStoreError> {
    let Some(credential) = state.credential_with_key(key.as_bytes())? else { return Ok(None) };
    let since = state
        .history(credential)?
        .iter()
        .find(|event| event.change == CredentialChange::Enrolled)
        .map(|event| event.at);
    Ok(state.credential(credential)?.map(|record| KnownKey {
        credential,
        holder: record.holder,
        origin: record.origin,
        since,
    }))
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
        page.push(KeyHistory {
            credential,
            name: rows::holder(state, credential)?.map(|row| row.name().to_owned()).unwrap_or_default(),
            holder: record.holder,
            is_refreshed: events.iter().any(|event| matches!(event.change, CredentialChange::Refreshed { .. })),
            listed: events.iter().filter_map(listed).collect(),
        });
    }
    Ok(page)
}
