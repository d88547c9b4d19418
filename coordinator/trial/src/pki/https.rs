//! The HTTPS certificate of a trial coordinator. Its CA issues only this certificate, and its key is then discarded.

use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use warifu_client::files::{MODE_PUBLIC, MODE_SECRET};
use zeroize::Zeroizing;

use super::error::TrialPkiError;
use super::files::write_new;

/// Writes the certificate of a CA (`ca`), and a certificate for these DNS names and addresses (`certificate`) with its
/// key (`key`).
///
/// # Errors
///
/// [`TrialPkiError::Make`] if a name cannot be encoded in a certificate, [`TrialPkiError::File`] if a file already
/// exists or cannot be written.
pub fn create_https(names: &[String], ca: &Path, certificate: &Path, key: &Path) -> Result<(), TrialPkiError> {
    let failed = |source| TrialPkiError::Make { what: "certificate for these names", source };
    let ca_key = KeyPair::generate().map_err(failed)?;
    let mut ca_params = CertificateParams::default();
    ca_params.distinguished_name = named("warifu local TRIAL CA");
    ca_params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca_params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let ca_certificate = ca_params.self_signed(&ca_key).map_err(failed)?;
    let own_key = KeyPair::generate().map_err(failed)?;
    let mut params = CertificateParams::new(names).map_err(failed)?;
    params.distinguished_name = named("warifu TRIAL coordinator");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let issued = params.signed_by(&own_key, &Issuer::new(ca_params, ca_key)).map_err(failed)?;
    write_new(key, Zeroizing::new(own_key.serialize_pem()).as_bytes(), MODE_SECRET)?;
    write_new(certificate, issued.pem().as_bytes(), MODE_PUBLIC)?;
    write_new(ca, ca_certificate.pem().as_bytes(), MODE_PUBLIC)
}

fn named(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}
