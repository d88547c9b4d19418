//! The client certificate with which an officer's machine reaches the coordinators.

use std::path::Path;

use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair};
use warifu_client::files::{self, MODE_PUBLIC, MODE_SECRET};
use warifu_protocol::Name;
use zeroize::Zeroizing;

use super::error::FoundingError;

/// The files of this officer's TLS identity, which lie beside the officer's key file.
#[derive(Clone, Copy, Debug)]
pub struct OfficerClient<'a>(pub &'a Name);

impl OfficerClient<'_> {
    #[must_use]
    pub fn certificate_name(self) -> String {
        format!("{}.tls.pem", self.0)
    }

    #[must_use]
    pub fn key_name(self) -> String {
        format!("{}.tls.key", self.0)
    }

    /// Creates a key and a self-signed certificate. It keeps an earlier pair, which the coordinators may know already.
    ///
    /// # Errors
    /// [`FoundingError::File`], also if only one of the files exists, or [`FoundingError::ClientCertificate`].
    pub fn create_beside(self, officer_key: &Path) -> Result<(), FoundingError> {
        let certificate_file = officer_key.with_file_name(self.certificate_name());
        let key_file = officer_key.with_file_name(self.key_name());
        if certificate_file.exists() {
            return if key_file.exists() { Ok(()) } else { Err(files::exists(&certificate_file).into()) };
        }
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, self.0.as_str());
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = params.self_signed(&key)?;
        files::write_new(&key_file, Zeroizing::new(key.serialize_pem()).as_bytes(), MODE_SECRET)?;
        Ok(files::write_new(&certificate_file, certificate.pem().as_bytes(), MODE_PUBLIC)?)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn officer_certificate_never_gets_another_key() {
        let directory = tempfile::tempdir().expect("a directory");
        let create = || OfficerClient(&warifu_testkit::name("op-1")).create_beside(&directory.path().join("op-1.key"));
        let key_file = directory.path().join("op-1.tls.key");
        create().expect("a new pair");
        let key = fs::read(&key_file).expect("a key");
        create().expect("a repetition");
        assert_eq!(fs::read(&key_file).expect("a key"), key);

        fs::remove_file(&key_file).expect("the key is lost");
        assert!(create().expect_err("half a pair").to_string().contains("op-1.tls.pem"));
        assert!(!key_file.exists());
    }
}
