//! The certificates of CAs below a pinned root. Neither a card nor a signed document carries them, so terminals get them
//! from here. They confer no trust: whoever uses one verifies the path.

use warifu_pki::path::names_issuer;
use warifu_pki::{Certificate, TrustAnchor};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::INTERMEDIATES_MAX;
use warifu_protocol::{Blob, SpkiHash};

use super::old_rules::Rule;
use super::reader::{Registry, key, scan_prefix, table};
use super::store::{Overlay, StateStore, StateStoreError};

/// The keys under one CA's name that a lookup finds. A CA changes its key every few years.
const GENERATIONS_MAX: usize = 256;

/// Stores a CA's certificate that was just verified under this anchor, in place of an earlier one for the same keys.
pub(super) fn remember<S: StateStore>(
    state: &mut Overlay<'_, S>,
    authority: &Certificate,
    anchor: SpkiHash,
) -> Result<(), StateStoreError> {
    if Rule::Intermediates.holds(state)? {
        let name = sha256(authority.subject().der());
        let place = key(table::INTERMEDIATE, &[&name, authority.spki_hash().as_ref(), anchor.as_ref()]);
        state.put(place, authority.der().to_vec());
    }
    Ok(())
}

/// Returns the certificates that a pinned CA gave to this certificate's issuer, or `None` if it is unreadable.
///
/// # Errors
/// When the store fails.
pub fn intermediates_of<S: StateStore>(state: &S, der: &Blob) -> Result<Option<Vec<Blob>>, StateStoreError> {
    let Ok(certificate) = Certificate::parse(der.as_slice()) else { return Ok(None) };
    let anchors = TrustAnchor::usable(state.cluster()?.node_anchors());
    let prefix = key(table::INTERMEDIATE, &[&sha256(certificate.issuer().der())]);
    let stored = scan_prefix(state, &prefix, GENERATIONS_MAX)?;
    let found = stored
        .iter()
        .filter_map(|(_, der)| Certificate::parse(der).ok())
        .filter(|authority| names_issuer(&certificate, authority))
        .filter(|authority| anchors.iter().any(|anchor| names_issuer(authority, &anchor.certificate)));
    Ok(Some(found.take(INTERMEDIATES_MAX).map(|authority| Blob::from(authority.der())).collect()))
}
