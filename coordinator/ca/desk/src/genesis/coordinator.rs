//! The identity of a new coordinator.

use std::path::Path;

use warifu_client::files;
use warifu_client::keys::{KeyKind, LocalKey};
use warifu_protocol::transport::TlsIdentity;
use warifu_protocol::{CoordinatorEntry, Name};

use super::error::FoundingError;

/// Creates `identity.pem` and `identity.key` in a directory, and returns the coordinator's entry for the genesis.
///
/// # Errors
/// [`FoundingError::File`] or [`FoundingError::Identity`], also when the files exist.
pub fn new_coordinator(directory: &Path, id: Name) -> Result<CoordinatorEntry, FoundingError> {
    files::make_directory(directory)?;
    let tls = TlsIdentity::generate()?;
    tls.save(&directory.join("identity.pem"), &directory.join("identity.key"))?;
    // A coordinator signs nothing, so the private key is discarded. Its TLS key identifies it.
    let identity = LocalKey::generate(KeyKind::Ed25519)?.public();
    Ok(CoordinatorEntry { id, tls_spki: tls.spki_hash(), identity })
}
