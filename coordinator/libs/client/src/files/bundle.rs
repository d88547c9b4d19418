//! Splitting a file into its certificates or CRLs, so that a damaged one does not hide the others.

use cms::cert::CertificateChoices;
use cms::content_info::ContentInfo;
use cms::signed_data::SignedData;
use der::{Decode as _, Encode as _};
use warifu_protocol::CrlSet;
use warifu_protocol::der_or_pem::{self, OBJECTS_MAX, ReadError};
use x509_cert::crl::CertificateList;

/// What the reader of a file looks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Certificate,
    Crl,
}

/// A part of a file.
pub(crate) enum Object {
    /// DER that has not been parsed yet.
    Wanted(Vec<u8>),
    /// The description of an object of another kind.
    Other(String),
    /// The reason why it cannot be read.
    Damaged(String),
}

/// Returns the objects of DER, PEM, base64 or PKCS#7 in their order. There is at least one.
pub(crate) fn split(bytes: &[u8], kind: Kind) -> Vec<Object> {
    let mut found = Vec::new();
    for object in der_or_pem::read_each(bytes) {
        match object {
            Err(error) => found.push(Object::Damaged(error.to_string())),
            Ok(der_or_pem::Object { label: Some(label), der, .. }) => found.extend(of_block(&label, &der, kind)),
            Ok(object) => found.extend(values(&object.der).flat_map(|der| of_der(der, kind)).take(OBJECTS_MAX + 1)),
        }
    }
    if found.len() > OBJECTS_MAX { vec![Object::Damaged(ReadError::TooMany.to_string())] } else { found }
}

/// Returns DER values that follow each other. What is left comes last, for the parser to refuse.
fn values(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let whole = CrlSet::object_len(bytes).and_then(|length| bytes.split_at_checked(length));
        let (value, rest) = whole.unwrap_or((bytes, &[]));
        bytes = rest.trim_ascii_start();
        (!value.is_empty()).then_some(value)
    })
}

fn of_der(der: &[u8], kind: Kind) -> Vec<Object> {
    vec![match kind {
        Kind::Crl if x509_cert::Certificate::from_der(der).is_ok() => {
            Object::Other("it holds a certificate".to_owned())
        }
        Kind::Crl => Object::Wanted(der.to_vec()),
        Kind::Certificate if CertificateList::from_der(der).is_ok() => Object::Other("it holds a CRL".to_owned()),
        Kind::Certificate => match certificates_in_der(der) {
            Ok(all) => return all.into_iter().map(Object::Wanted).collect(),
            Err(reason) => Object::Damaged(reason),
        },
    }]
}

fn of_block(label: &str, der: &[u8], kind: Kind) -> Vec<Object> {
    vec![match (kind, label) {
        (Kind::Certificate, "PKCS7" | "PKCS #7 SIGNED DATA" | "CMS") => return of_der(der, kind),
        // OpenSSL appends its trust settings to the certificate.
        (Kind::Certificate, "TRUSTED CERTIFICATE") => Object::Wanted(values(der).next().unwrap_or_default().to_vec()),
        (Kind::Certificate, label) if label.ends_with("CERTIFICATE") => Object::Wanted(der.to_vec()),
        (Kind::Crl, "X509 CRL" | "CRL") => Object::Wanted(der.to_vec()),
        _ => Object::Other(format!("it holds a PEM {label}")),
    }]
}

/// Returns a certificate, or those of a PKCS#7 file.
pub fn certificates_in_der(der: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let Ok(content) = ContentInfo::from_der(der) else { return Ok(vec![der.to_vec()]) };
    let damaged = |_| "its PKCS#7 is damaged".to_owned();
    let signed = content.content.to_der().and_then(|content| SignedData::from_der(&content)).map_err(damaged)?;
    let choices = signed.certificates.map(|set| set.0.into_vec()).unwrap_or_default();
    let certificate = |choice: &CertificateChoices| match choice {
        CertificateChoices::Certificate(certificate) => certificate.to_der().ok(),
        CertificateChoices::Other(_) => None,
    };
    let found: Vec<Vec<u8>> = choices.iter().filter_map(certificate).collect();
    if found.is_empty() { Err("its PKCS#7 has no certificate".to_owned()) } else { Ok(found) }
}
