//! Splitting a file into its certificates or CRLs, so that a damaged one does not hide the others.

use cms::cert::CertificateChoices;
use cms::content_info::ContentInfo;
use cms::signed_data::SignedData;
use der::{Decode as _, Encode as _};
use warifu_protocol::CrlSet;
use x509_cert::crl::CertificateList;

use super::pem::{self, Block, PemFault};

/// A file with more objects is refused. JPKI has fewer than 2,000 CRLs.
pub(crate) const OBJECTS_MAX: usize = 65_536;
const JAVA_KEY_STORE: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];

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
    let damaged = |reason: &str| vec![Object::Damaged(reason.to_owned())];
    if bytes.starts_with(&JAVA_KEY_STORE) {
        return damaged("it is a Java key store; export the certificate from it with keytool -exportcert -rfc");
    }
    let found = if bytes.first() == Some(&super::DER_SEQUENCE) {
        Vec::from_iter(values(bytes).flat_map(|der| of_der(der, kind)).take(OBJECTS_MAX + 1))
    } else {
        Vec::from_iter(pem::each_block(bytes).flat_map(|block| of_block(block, kind)).take(OBJECTS_MAX + 1))
    };
    if found.len() > OBJECTS_MAX {
        return damaged(&format!("it has more than {OBJECTS_MAX} objects"));
    }
    if !found.is_empty() {
        return found;
    }
    match pem::bare(bytes) {
        Some(der) => split(&der, kind),
        None if pem::is_web_page(bytes) => damaged("it is a web page"),
        None => damaged("it is neither DER nor PEM"),
    }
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

fn of_block(block: Result<Block, PemFault>, kind: Kind) -> Vec<Object> {
    vec![match block {
        Err(PemFault::CutOff { label }) => Object::Damaged(format!("its PEM block `{label}` has no END line")),
        Err(PemFault::Damaged { label }) => Object::Damaged(format!("its PEM block `{label}` is damaged")),
        Ok(Block { label, der, .. }) => match (kind, label.as_str()) {
            (Kind::Certificate, "PKCS7" | "PKCS #7 SIGNED DATA" | "CMS") => return of_der(&der, kind),
            // OpenSSL appends its trust settings to the certificate.
            (Kind::Certificate, "TRUSTED CERTIFICATE") => {
                Object::Wanted(values(&der).next().unwrap_or_default().to_vec())
            }
            (Kind::Certificate, label) if label.ends_with("CERTIFICATE") => Object::Wanted(der.to_vec()),
            (Kind::Crl, "X509 CRL" | "CRL") => Object::Wanted(der.to_vec()),
            _ => Object::Other(format!("it holds a PEM {label}")),
        },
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
