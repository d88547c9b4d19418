//! Certificate files as CAs, Windows and older tools write them: PEM with any leading text, DER or PKCS#7, with one or
//! several certificates.

use std::path::Path;

use warifu_pki::Certificate;

use super::bundle::{self, Kind, Object};
use super::{FileError, malformed, read};
use crate::error::chain;

/// Reads all certificates of a file, in their order; there is at least one.
///
/// # Errors
/// As [`read`], and [`FileError::Malformed`], which says what the file holds instead.
pub fn read_certificates(path: &Path) -> Result<Vec<Certificate>, FileError> {
    parse_certificates(&read(path, WHAT, CERTIFICATES_BYTES_MAX)?).map_err(|reason| malformed(path, WHAT, &reason))
}

/// As [`read_certificates`], for the content of a file.
pub fn parse_certificates(bytes: &[u8]) -> Result<Vec<Certificate>, String> {
    let parse = |der: &Vec<u8>| {
        Certificate::parse(der).map_err(|error| format!("a certificate in it is invalid: {}", chain(&error)))
    };
    certificates(bytes)?.iter().map(parse).collect()
}

/// As [`read_certificates`], without parsing them. This is for TLS, whose CAs use other algorithms than HPKI.
pub fn read_certificates_der(path: &Path) -> Result<Vec<Vec<u8>>, FileError> {
    certificates(&read(path, WHAT, CERTIFICATES_BYTES_MAX)?).map_err(|reason| malformed(path, WHAT, &reason))
}

/// As [`read_certificates_der`], for the content of a file.
pub fn parse_certificates_der(bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    certificates(bytes)
}

/// Reads a holder's certificate; certificates of CAs beside it are left out.
///
/// # Errors
/// As [`read_certificates`], and [`FileError::Malformed`] when there is none or more than one.
pub fn read_holders_certificate(path: &Path) -> Result<Certificate, FileError> {
    only(path, |certificate| !certificate.is_ca(), "of a holder")
}

/// Reads a CA's certificate; holders' certificates beside it are left out.
///
/// # Errors
/// As [`read_certificates`], and [`FileError::Malformed`] when there is none or more than one.
pub fn read_authority(path: &Path) -> Result<Certificate, FileError> {
    only(path, Certificate::is_ca, "of a CA")
}

/// Reads the certificates of a file and returns them as PEM, which TLS requires. Other content is returned unchanged,
/// for the TLS library to reject.
pub fn read_as_pem(path: &Path, what: &'static str, limit: usize) -> Result<Vec<u8>, FileError> {
    let bytes = read(path, what, limit)?;
    let encode = |der: &Vec<u8>| pem::encode(&pem::Pem::new("CERTIFICATE", der.as_slice()));
    Ok(certificates(&bytes).map_or(bytes, |found| found.iter().map(encode).collect::<String>().into()))
}

fn only(path: &Path, is_wanted: impl Fn(&Certificate) -> bool, whose: &str) -> Result<Certificate, FileError> {
    let all = read_certificates(path)?;
    let mut wanted: Vec<&Certificate> = all.iter().filter(|certificate| is_wanted(certificate)).collect();
    // Duplicates count once.
    wanted.dedup_by_key(|certificate| certificate.hash());
    match wanted[..] {
        [one] => Ok(one.clone()),
        [] => {
            let other = all.first().map(|certificate| certificate.subject().to_string()).unwrap_or_default();
            Err(malformed(path, WHAT, &format!("it has no certificate {whose}; its first certificate is for {other}")))
        }
        _ => {
            let names: Vec<String> = wanted.iter().map(|certificate| certificate.subject().to_string()).collect();
            let reason = format!(
                "it has {} certificates {whose}; use a file with only one of them: {}",
                wanted.len(),
                names.join("; ")
            );
            Err(malformed(path, WHAT, &reason))
        }
    }
}

/// Returns the DER of each certificate, or a description of what the file holds instead.
fn certificates(bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let (mut found, mut other) = (Vec::new(), None);
    for object in bundle::split(bytes, Kind::Certificate) {
        match object {
            Object::Wanted(der) => found.push(der),
            Object::Other(description) => other = other.or(Some(description)),
            Object::Damaged(reason) => return Err(reason),
        }
    }
    other.filter(|_| found.is_empty()).map_or(Ok(found), Err)
}

const WHAT: &str = "certificate";
/// Largest file of certificates; a bundle of all HPKI CAs has a few ten KiB.
pub const CERTIFICATES_BYTES_MAX: usize = 1024 * 1024;

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::process::Command;

    use base64::Engine as _;
    use warifu_protocol::AnchorKind;
    use warifu_testkit::Ca;

    use super::*;

    struct Place(tempfile::TempDir);

    impl Place {
        fn put(&self, name: &str, content: &[u8]) -> PathBuf {
            let path = self.0.path().join(name);
            std::fs::write(&path, content).expect("writes");
            path
        }
    }

    /// A CA, its root and a holder.
    fn chain_of_three() -> (Vec<u8>, Vec<u8>, Vec<u8>) {
        let root = Ca::new(AnchorKind::HpkiSigning, "Root");
        let ca = root.under(2, "Signing CA", |_| {});
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key");
        let mut params = rcgen::CertificateParams::default();
        params.distinguished_name.push(rcgen::DnType::CommonName, "Haruka Minami");
        let holder = params.self_signed(&key).expect("a certificate");
        (ca.anchor().certificate.0, root.anchor().certificate.0, holder.der().to_vec())
    }

    fn pem(label: &str, der: &[u8]) -> String {
        pem::encode(&pem::Pem::new(label, der))
    }

    #[test]
    fn certificates_load_from_common_file_formats() {
        let place = Place(tempfile::tempdir().expect("a temporary directory"));
        let (ca, root, holder) = chain_of_three();
        let (ca_pem, holder_pem) = (pem("CERTIFICATE", &ca), pem("CERTIFICATE", &holder));
        let utf16: Vec<u8> = format!("\u{feff}{holder_pem}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let bare = base64::engine::general_purpose::STANDARD.encode(&holder);
        let forms: [(&str, Vec<u8>); 8] = [
            ("der", holder.clone()),
            ("bare", format!("\u{feff}{}\r\n{}", &bare[..64], &bare[64..]).into()),
            ("a CA's first", [ca_pem.as_str(), holder_pem.as_str()].concat().into()),
            ("a CA's last", [holder_pem.as_str(), pem("CERTIFICATE", &root).as_str()].concat().into()),
            (
                "text before",
                format!("Certificate:\r\n    Data:\r\n        Version: 3\r\n{}", holder_pem.replace('\n', "\r\n"))
                    .into(),
            ),
            ("utf-16", utf16),
            ("an old label", pem("X509 CERTIFICATE", &holder).into()),
            ("trusted", pem("TRUSTED CERTIFICATE", &[holder.as_slice(), &[0x30, 0]].concat()).into()),
        ];
        for (name, content) in forms {
            let path = place.put(name, &content);
            assert_eq!(read_holders_certificate(&path).expect(name).der(), holder, "{name}");
            let text = read_as_pem(&path, WHAT, CERTIFICATES_BYTES_MAX).expect("reads");
            assert!(String::from_utf8_lossy(&text).replace('\r', "").contains(&holder_pem.replace('\r', "")), "{name}");
        }
        let bundle = place.put("bundle", [ca_pem.as_str(), holder_pem.as_str()].concat().as_bytes());
        assert_eq!(read_authority(&bundle).expect("the CA's").der(), ca);
    }

    #[test]
    #[ignore = "needs openssl"]
    fn a_certificate_is_read_from_pkcs7() {
        let place = Place(tempfile::tempdir().expect("a temporary directory"));
        let (ca, _, holder) = chain_of_three();
        let bundle = place.put("bundle", [pem("CERTIFICATE", &ca), pem("CERTIFICATE", &holder)].concat().as_bytes());
        let openssl =
            Command::new("openssl").args(["crl2pkcs7", "-nocrl", "-outform", "DER", "-certfile"]).arg(&bundle).output();
        let bundle = place.put("p7b", &openssl.expect("openssl").stdout);
        assert_eq!(read_holders_certificate(&bundle).expect("PKCS#7").der(), holder);
    }

    #[test]
    fn what_holds_no_certificate_or_too_many_is_named() {
        let place = Place(tempfile::tempdir().expect("a temporary directory"));
        let (ca, root, holder) = chain_of_three();
        let [ca, root] = [ca, root].map(|der| pem("CERTIFICATE", &der));
        let rows: [(Vec<u8>, &str); 6] = [
            (Vec::new(), "neither DER"),
            (b"hello".to_vec(), "neither DER"),
            (pem("PRIVATE KEY", &[0x30, 0]).into(), "PEM PRIVATE KEY"),
            (pem("CERTIFICATE", &[0x30, 1, 0]).into(), "is invalid"),
            (vec![0xfe, 0xed, 0xfe, 0xed, 0, 0], "Java key store"),
            (pem("CERTIFICATE", &holder).into(), "is for CN=Haruka Minami"),
        ];
        for (content, expected) in rows {
            let said = read_authority(&place.put("file", &content)).expect_err(expected).to_string();
            assert!(said.contains(expected), "{said}");
        }
        let said = read_authority(&place.put("two", [ca, root].concat().as_bytes())).expect_err("two").to_string();
        assert!(said.contains("it has 2 certificates of a CA; use a file with only one of them: CN="), "{said}");
    }
}
