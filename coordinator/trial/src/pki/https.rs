//! The HTTPS certificates of trial coordinators. Their CA's key is never saved.

use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use warifu_client::files::{MODE_PUBLIC, MODE_SECRET};
use zeroize::Zeroizing;

use super::error::TrialPkiError;
use super::files::write_new;

/// A CA for HTTPS certificates.
pub(crate) struct HttpsCa {
    issuer: Issuer<'static, KeyPair>,
    /// The PEM of its own certificate.
    pub(crate) certificate: String,
}

impl HttpsCa {
    pub(crate) fn new() -> Result<Self, TrialPkiError> {
        let key = KeyPair::generate().map_err(failed)?;
        let mut params = CertificateParams::default();
        params.distinguished_name = named("warifu local TRIAL CA");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let certificate = params.self_signed(&key).map_err(failed)?.pem();
        Ok(Self { issuer: Issuer::new(params, key), certificate })
    }

    /// Writes a new key, and its certificate for these DNS names and addresses.
    pub(crate) fn issue(&self, names: &[String], certificate: &Path, key: &Path) -> Result<(), TrialPkiError> {
        let own_key = KeyPair::generate().map_err(failed)?;
        let mut params = CertificateParams::new(names).map_err(failed)?;
        params.distinguished_name = named("warifu TRIAL coordinator");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        // Strict verifiers, such as Python's, refuse a certificate without it.
        params.use_authority_key_identifier_extension = true;
        let issued = params.signed_by(&own_key, &self.issuer).map_err(failed)?;
        write_new(key, Zeroizing::new(own_key.serialize_pem()).as_bytes(), MODE_SECRET)?;
        write_new(certificate, issued.pem().as_bytes(), MODE_PUBLIC)
    }
}

/// Writes the certificate of a CA (`ca`), and a certificate for these DNS names and addresses (`certificate`) with its
/// key (`key`).
///
/// # Errors
///
/// [`TrialPkiError::Make`] if a name cannot be encoded in a certificate, [`TrialPkiError::File`] if a file already
/// exists or cannot be written.
pub fn create_https(names: &[String], ca: &Path, certificate: &Path, key: &Path) -> Result<(), TrialPkiError> {
    let authority = HttpsCa::new()?;
    authority.issue(names, certificate, key)?;
    write_new(ca, authority.certificate.as_bytes(), MODE_PUBLIC)
}

const fn failed(source: rcgen::Error) -> TrialPkiError {
    TrialPkiError::Make { what: "certificate for these names", source }
}

pub(crate) fn named(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}
