//! The holder's name in Japanese, which HPKI puts into the subjectAltName extension.

use const_oid::db::rfc4519::CN;
use der::Decode as _;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use super::name::text_of;

/// Returns the common names of the directory names in a certificate's subjectAltName. They are for display and search
/// only, so an unreadable certificate or extension has none.
#[must_use]
pub fn alternative_names(certificate: &[u8]) -> Vec<String> {
    let certificate = x509_cert::Certificate::from_der(certificate).ok();
    let extension = certificate.and_then(|certificate| certificate.tbs_certificate.get::<SubjectAltName>().ok()?);
    let mut found = Vec::new();
    for name in extension.map(|(_, names)| names.0).unwrap_or_default() {
        if let GeneralName::DirectoryName(name) = name {
            let attributes = name.0.iter().flat_map(|relative| relative.0.iter());
            found.extend(attributes.filter(|one| one.oid == CN).filter_map(|one| text_of(&one.value)));
        }
    }
    found
}
