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
    names_and_serial(certificate).0
}

/// As [`alternative_names`], with the serial number in hexadecimal digits without leading zeros.
#[must_use]
pub fn names_and_serial(certificate: &[u8]) -> (Vec<String>, String) {
    let Ok(certificate) = x509_cert::Certificate::from_der(certificate) else { return Default::default() };
    let serial = certificate.tbs_certificate.serial_number.to_string().replace(':', "");
    let extension = certificate.tbs_certificate.get::<SubjectAltName>().ok().flatten();
    let mut found = Vec::new();
    for name in extension.map(|(_, names)| names.0).unwrap_or_default() {
        if let GeneralName::DirectoryName(name) = name {
            let attributes = name.0.iter().flat_map(|relative| relative.0.iter());
            found.extend(attributes.filter(|one| one.oid == CN).filter_map(|one| text_of(&one.value)));
        }
    }
    (found, serial.trim_start_matches('0').to_ascii_lowercase())
}
