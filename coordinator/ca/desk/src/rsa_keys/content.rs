//! Parsing of the keys and certificates in one file, in any supported format.

use cms::content_info::ContentInfo;
use const_oid::ObjectIdentifier;
use const_oid::db::rfc5912::{ID_DSA, ID_EC_PUBLIC_KEY, ID_RSASSA_PSS, RSA_ENCRYPTION};
use const_oid::db::rfc8410::ID_ED_25519;
use der::Decode as _;
use der::asn1::{AnyRef, OctetStringRef};
use pkcs1::RsaPrivateKey;
use pkcs8::PrivateKeyInfo;
use sha2::{Digest as _, Sha256};
use warifu_client::files::{ber, certificates_in_der};
use warifu_protocol::der_or_pem;
use warifu_threshold::rsa::SecretKey;
use x509_cert::Certificate;

use super::error::{FilePart, KeyFileError, OtherKey};
use super::old_ciphers;
use super::passphrase::Passphrase;
use super::pkcs12::Container;
use super::sealed::{self, Sealed};

/// The first bytes of a DER sequence of 256 bytes to 64 KiB, which covers every supported key.
const LONG_DER: [u8; 2] = [0x30, 0x82];

/// Keys and certificates of one file.
#[derive(Default)]
pub(super) struct Content {
    pub(super) keys: Vec<RsaKey>,
    /// DER, in the order of the file.
    pub(super) certificates: Vec<Vec<u8>>,
}

/// Makes the hash of a prime differ from any secret that other software derives from it. Kept hashes depend on it.
const PRIME_TAG: &[u8] = b"warifu-prime-hash-v1";

/// An RSA key that the cluster supports.
pub(super) struct RsaKey {
    pub(super) secret: SecretKey,
    /// Digests of its primes, by which a prime in two keys is found without comparing each key with each other.
    pub(super) primes: [[u8; 32]; 2],
}

impl Content {
    /// Reads a file's bytes: PKCS#1, PKCS#8, PKCS#12, PKCS#7 and certificates, as PEM or DER.
    pub(super) fn read(bytes: &[u8], passphrase: Option<&Passphrase>) -> Result<Self, KeyFileError> {
        let mut found = Self::default();
        for block in der_or_pem::read(bytes)? {
            let Some(label) = block.label else {
                match ber::to_der(&block.der) {
                    Some(der) => found.add_object(&der, passphrase)?,
                    None if block.der.starts_with(&LONG_DER) => {
                        return Err(KeyFileError::Damaged { what: FilePart::Structure("DER") });
                    }
                    None => return Err(KeyFileError::Nothing),
                }
                return Ok(found);
            };
            let der = match &block.encryption {
                Some(dek_info) => sealed::decrypt(&block.der, passphrase, |buffer, encoded| {
                    old_ciphers::open_pem(dek_info, buffer, encoded)
                })?,
                None => block.der,
            };
            match label.as_str() {
                "CERTIFICATE" | "X509 CERTIFICATE" | "PKCS7" | "PKCS #7 SIGNED DATA" | "CMS" => {
                    found.add_certificates(&der)?
                }
                "PRIVATE KEY" | "ENCRYPTED PRIVATE KEY" | "RSA PRIVATE KEY" | "PKCS12" => {
                    found.add_object(&der, passphrase).map_err(|error| match error {
                        KeyFileError::Nothing => {
                            KeyFileError::Damaged { what: FilePart::PemBlock { label: label.clone() } }
                        }
                        error => error,
                    })?;
                }
                label if label.ends_with("PRIVATE KEY") => {
                    return Err(KeyFileError::OtherKey { kind: OtherKey::PemBlock { label: label.to_owned() } });
                }
                // Requests, parameters, public keys.
                _ => {}
            }
        }
        if found.keys.is_empty() && found.certificates.is_empty() { Err(KeyFileError::Nothing) } else { Ok(found) }
    }

    /// Adds the keys and certificates of one DER object.
    fn add_object(&mut self, der: &[u8], passphrase: Option<&Passphrase>) -> Result<(), KeyFileError> {
        if let Ok(key) = PrivateKeyInfo::from_der(der) {
            self.add_key(&key)
        } else if RsaPrivateKey::from_der(der).is_ok() {
            self.add_rsa(der)
        } else if let Ok(sealed) = Sealed::from_der(der) {
            self.add_sealed(&sealed, passphrase)
        } else if let Ok(container) = Container::from_der(der) {
            container.read(passphrase, self)
        } else if Certificate::from_der(der).is_ok() || ContentInfo::from_der(der).is_ok() {
            self.add_certificates(der)
        } else if is_sec1(der) {
            Err(other_key(ID_EC_PUBLIC_KEY))
        } else {
            Err(KeyFileError::Nothing)
        }
    }

    /// Adds one certificate, or those of a PKCS#7 file.
    fn add_certificates(&mut self, der: &[u8]) -> Result<(), KeyFileError> {
        self.certificates.extend(
            certificates_in_der(der).map_err(|_| KeyFileError::Damaged { what: FilePart::Structure("PKCS#7") })?,
        );
        Ok(())
    }

    pub(super) fn add_sealed(
        &mut self,
        sealed: &Sealed<'_>,
        passphrase: Option<&Passphrase>,
    ) -> Result<(), KeyFileError> {
        let der = sealed::open(&sealed.algorithm, sealed.data.as_bytes(), passphrase)?;
        self.add_key(&PrivateKeyInfo::from_der(&der).map_err(|_| KeyFileError::WrongPassphrase)?)
    }

    pub(super) fn add_key(&mut self, key: &PrivateKeyInfo<'_>) -> Result<(), KeyFileError> {
        match key.algorithm.oid {
            RSA_ENCRYPTION => self.add_rsa(key.private_key),
            other => Err(other_key(other)),
        }
    }

    fn add_rsa(&mut self, pkcs1: &[u8]) -> Result<(), KeyFileError> {
        let secret = SecretKey::from_der(pkcs1)?;
        let read = RsaPrivateKey::from_der(pkcs1)
            .map_err(|_| KeyFileError::Damaged { what: FilePart::Structure("RSA PRIVATE KEY") })?;
        let primes = [read.prime1, read.prime2]
            .map(|prime| Sha256::new_with_prefix(PRIME_TAG).chain_update(prime.as_bytes()).finalize().into());
        self.keys.push(RsaKey { secret, primes });
        Ok(())
    }
}

/// Returns true if this is `ECPrivateKey` of RFC 5915.
fn is_sec1(der: &[u8]) -> bool {
    let begins = |any: AnyRef<'_>| {
        any.sequence(|reader| {
            let key = (u8::decode(reader)?, OctetStringRef::decode(reader)?);
            while Option::<AnyRef<'_>>::decode(reader)?.is_some() {}
            Ok(key.0 == 1)
        })
    };
    AnyRef::from_der(der).and_then(begins).unwrap_or(false)
}

/// Returns the error for a key of another algorithm.
fn other_key(algorithm: ObjectIdentifier) -> KeyFileError {
    let kind = match algorithm {
        ID_ED_25519 => return KeyFileError::Ed25519Key,
        ID_EC_PUBLIC_KEY => OtherKey::EllipticCurve,
        ID_RSASSA_PSS => OtherKey::RsaPss,
        ID_DSA => OtherKey::Dsa,
        other => OtherKey::Algorithm(other),
    };
    KeyFileError::OtherKey { kind }
}
