//! Reading of TLS private keys in the formats that CAs and tools produce.

use rustls::pki_types::PrivateKeyDer;
use warifu_protocol::der_or_pem::{self, Object};

/// Reads an unencrypted private key: DER, or PEM with any surrounding text.
///
/// # Errors
/// The message names what the file contains instead, and what to do.
pub fn read_tls_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let objects = der_or_pem::read(file).map_err(|error| error.to_string())?;
    let is_key = |object: &&Object| object.label.as_ref().is_none_or(|label| label.ends_with("PRIVATE KEY"));
    let Some(key) = objects.iter().find(is_key) else {
        let other = objects.into_iter().find_map(|object| object.label).unwrap_or_default();
        return Err(format!("the file contains a {} but no private key", other.to_lowercase()));
    };
    if key.encryption.is_some() || key.label.as_deref() == Some("ENCRYPTED PRIVATE KEY") {
        return Err(ENCRYPTED.to_owned());
    }
    PrivateKeyDer::try_from(key.der.to_vec()).map_err(|_| ENCRYPTED_OR_OTHER.to_owned())
}

const ENCRYPTED: &str = "the key is encrypted, and Warifu does not prompt for its passphrase; decrypt it with `openssl pkey -in FILE -out \
     NEW`, and make the new file readable only by its owner";
const ENCRYPTED_OR_OTHER: &str = "the file is not an unencrypted private key in DER; extract the key from a .pfx or .p12 file with `openssl pkcs12 \
     -in FILE -noenc`, or decrypt it with `openssl pkey -in FILE -out NEW`";

#[cfg(test)]
mod tests {
    use super::*;

    /// The frame of an Ed25519 key in PKCS#8.
    const PKCS8: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

    #[test]
    fn key_is_read_in_any_saved_format() {
        let der = [PKCS8, &[7; 32]].concat();
        let pem = pem::encode(&pem::Pem::new("PRIVATE KEY", der.clone()));
        let marked = format!("\u{feff}{pem}");
        let forms: [Vec<u8>; 4] = [
            der.clone(),
            format!("\u{feff}Bag Attributes\r\n{pem}").into(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            [b"Stra\xdfe\n", pem.as_bytes()].concat(),
        ];
        for form in forms {
            assert_eq!(read_tls_key(&form).expect("a key").secret_der(), der, "{form:x?}");
        }
        let sealed = pem::encode(&pem::Pem::new("ENCRYPTED PRIVATE KEY", der.clone()));
        let certificate = pem::encode(&pem::Pem::new("CERTIFICATE", der));
        for (file, said) in [
            (sealed.as_bytes(), "is encrypted"),
            (certificate.as_bytes(), "contains a certificate"),
            (b"\x30\x03\x02\x01\x03", "pkcs12"),
            (b"hello", "neither DER nor PEM"),
        ] {
            let error = read_tls_key(file).expect_err(said);
            assert!(error.contains(said), "{error}");
        }
    }
}
