//! TLS for HTTPS: a CA for the coordinator's certificate, and client certificates, which are pinned by their keys.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, KeyPair};
use warifu_client::connection::Connection;
use warifu_client::files::{self, MODE_PUBLIC, MODE_SECRET};
use warifu_protocol::SpkiHash;
use zeroize::Zeroizing;

use super::error::LocalClusterError;
use crate::pki::named;

/// Files of one client.
#[derive(Clone, Debug)]
pub struct ClientFiles {
    /// PEM of the certificate.
    pub certificate: PathBuf,
    /// PEM of the private key.
    pub key: PathBuf,
}

impl ClientFiles {
    /// Names the files of the client `name` in a directory.
    pub(super) fn at(directory: &Path, name: &str) -> Self {
        Self { certificate: directory.join(format!("{name}.pem")), key: directory.join(format!("{name}.key")) }
    }

    /// Creates a key and a self-signed certificate.
    ///
    /// # Errors
    /// [`LocalClusterError::Certificate`] or [`LocalClusterError::File`].
    pub(super) fn create(&self, name: &str) -> Result<(), LocalClusterError> {
        let failed = |source| LocalClusterError::Certificate { whom: name.to_owned(), source };
        let key = KeyPair::generate().map_err(failed)?;
        let mut params = CertificateParams::default();
        params.distinguished_name = named(name);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = params.self_signed(&key).map_err(failed)?;
        files::write_new(&self.certificate, certificate.pem().as_bytes(), MODE_PUBLIC)?;
        files::write_new(&self.key, Zeroizing::new(key.serialize_pem()).as_bytes(), MODE_SECRET)?;
        Ok(())
    }
}

/// A client that the coordinator knows.
#[derive(Clone, Debug)]
pub struct ClientIdentity {
    pub name: &'static str,
    /// SHA-256 of its key.
    pub spki: SpkiHash,
    /// Its files.
    pub files: ClientFiles,
}

impl ClientIdentity {
    /// Returns this client's connection to the server at `url`, which `ca` verifies.
    #[must_use]
    pub fn connection(&self, url: &str, ca: &Path, timeout: Duration) -> Connection {
        Connection {
            url: Some(url.to_owned()),
            ca: Some(ca.to_owned()),
            certificate: Some(self.files.certificate.clone()),
            key: Some(self.files.key.clone()),
            proxy: None,
            timeout,
        }
    }
}
