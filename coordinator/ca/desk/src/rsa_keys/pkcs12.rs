//! PKCS#12, the containers of keys and certificates that Windows, Java and OpenSSL export (`.p12`, `.pfx`).

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use aws_lc_rs::{hmac, pbkdf2};
use const_oid::ObjectIdentifier;
use const_oid::db::{rfc5911, rfc5912};
use der::asn1::{AnyRef, OctetStringRef};
use der::{Decode as _, Sequence, Tag, TagNumber, Tagged as _};
use pkcs5::pbes2::Pbkdf2Prf;
use pkcs8::PrivateKeyInfo;
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use pkcs12::{PKCS_12_CERT_BAG_OID, PKCS_12_KEY_BAG_OID, PKCS_12_PKCS8_KEY_BAG_OID, PKCS_12_X509_CERT_OID};
use sha1::Sha1;
use sha2::{Sha224, Sha256, Sha384, Sha512};
use spki::AlgorithmIdentifierRef;
use warifu_client::files::ber;
use zeroize::Zeroizing;

use super::content::Content;
use super::error::{FilePart, KeyFileError};
use super::passphrase::{Encoded, Passphrase};
use super::sealed::{self, Pbkdf2, Sealed};

/// `PFX` of RFC 7292, section 4. The crate `pkcs12` has these types too, and copies keys into buffers that are not
/// zeroized.
#[derive(Sequence)]
pub(super) struct Container<'a> {
    version: u8,
    safe: ContentInfo<'a>,
    mac: Option<Mac<'a>>,
}

#[derive(Sequence)]
struct ContentInfo<'a> {
    kind: ObjectIdentifier,
    #[asn1(context_specific = "0", tag_mode = "EXPLICIT")]
    content: AnyRef<'a>,
}

#[derive(Sequence)]
struct Mac<'a> {
    digest: Digest<'a>,
    salt: OctetStringRef<'a>,
    #[asn1(default = "one")]
    rounds: u32,
}

const fn one() -> u32 {
    1
}

#[derive(Sequence)]
struct Digest<'a> {
    algorithm: AlgorithmIdentifierRef<'a>,
    value: OctetStringRef<'a>,
}

/// `PBMAC1-params` of RFC 8018, appendix A.5, which RFC 9579 puts in the place of the digest's algorithm.
#[derive(Sequence)]
struct Pbmac1<'a> {
    derivation: AlgorithmIdentifierRef<'a>,
    authentication: AlgorithmIdentifierRef<'a>,
}

const PBMAC1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.5.14");
/// From the output of SHA-1 to a block of SHA-512. Any passphrase would soon fit a shorter key.
const PBMAC1_KEY_BYTES: RangeInclusive<u16> = 20..=128;

/// `EncryptedData` of RFC 5652, section 8.
#[derive(Sequence)]
struct EncryptedData<'a> {
    version: u8,
    content: EncryptedContent<'a>,
    attributes: Option<AnyRef<'a>>,
}

#[derive(Sequence)]
struct EncryptedContent<'a> {
    kind: ObjectIdentifier,
    algorithm: AlgorithmIdentifierRef<'a>,
    /// A byte string under the tag `[0]`, whole or in pieces.
    data: AnyRef<'a>,
}

#[derive(Sequence)]
struct Bag<'a> {
    kind: ObjectIdentifier,
    #[asn1(context_specific = "0", tag_mode = "EXPLICIT")]
    value: AnyRef<'a>,
    attributes: Option<AnyRef<'a>>,
}

#[derive(Sequence)]
struct CertificateBag<'a> {
    kind: ObjectIdentifier,
    #[asn1(context_specific = "0", tag_mode = "EXPLICIT")]
    value: OctetStringRef<'a>,
}

impl Container<'_> {
    /// Adds the keys and certificates of the container.
    pub(super) fn read(&self, passphrase: Option<&Passphrase>, found: &mut Content) -> Result<(), KeyFileError> {
        if self.safe.kind != rfc5911::ID_DATA {
            return Err(KeyFileError::cipher(self.safe.kind));
        }
        let safe: OctetStringRef<'_> = self.safe.content.decode_as().map_err(damaged)?;
        if let Some(mac) = &self.mac {
            passphrase.ok_or(KeyFileError::Encrypted)?.try_encodings(|encoded| mac.check(safe.as_bytes(), encoded))?;
        }
        let safe = normal(safe.as_bytes())?;
        for part in Vec::<ContentInfo<'_>>::from_der(&safe).map_err(damaged)? {
            match part.kind {
                rfc5911::ID_DATA => {
                    let bags: OctetStringRef<'_> = part.content.decode_as().map_err(damaged)?;
                    read_bags(&normal(bags.as_bytes())?, passphrase, found)?;
                }
                rfc5911::ID_ENCRYPTED_DATA => {
                    let EncryptedData { content, .. } = part.content.decode_as().map_err(damaged)?;
                    let bags = sealed::open(&content.algorithm, &content.bytes()?, passphrase)?;
                    read_bags(&bags, passphrase, found)?;
                }
                algorithm => return Err(KeyFileError::cipher(algorithm)),
            }
        }
        Ok(())
    }
}

fn read_bags(bags: &[u8], passphrase: Option<&Passphrase>, found: &mut Content) -> Result<(), KeyFileError> {
    for bag in Vec::<Bag<'_>>::from_der(bags).map_err(damaged)? {
        match bag.kind {
            PKCS_12_KEY_BAG_OID => found.add_key(&bag.value.decode_as::<PrivateKeyInfo<'_>>().map_err(damaged)?)?,
            PKCS_12_PKCS8_KEY_BAG_OID => {
                found.add_sealed(&bag.value.decode_as::<Sealed<'_>>().map_err(damaged)?, passphrase)?
            }
            PKCS_12_CERT_BAG_OID => {
                let CertificateBag { kind, value } = bag.value.decode_as().map_err(damaged)?;
                if kind == PKCS_12_X509_CERT_OID {
                    found.certificates.push(value.as_bytes().to_vec());
                }
            }
            // CRLs and passwords.
            _ => {}
        }
    }
    Ok(())
}

impl EncryptedContent<'_> {
    fn bytes(&self) -> Result<Zeroizing<Vec<u8>>, KeyFileError> {
        match self.data.tag() {
            Tag::ContextSpecific { number: TagNumber::N0, constructed: false } => {
                Ok(Zeroizing::new(self.data.value().to_vec()))
            }
            Tag::ContextSpecific { number: TagNumber::N0, constructed: true } => {
                ber::join(self.data.value()).ok_or_else(container)
            }
            _ => Err(container()),
        }
    }
}

impl Mac<'_> {
    /// Verifies the MAC, which fails for a wrong passphrase or a damaged container.
    fn check(&self, data: &[u8], passphrase: &Encoded) -> Result<(), KeyFileError> {
        let key = match self.digest.algorithm {
            AlgorithmIdentifierRef { oid: PBMAC1, parameters: Some(parameters) } => {
                parameters.decode_as::<Pbmac1<'_>>().map_err(damaged)?.key(passphrase)?
            }
            _ => self.key(passphrase)?,
        };
        hmac::verify(&key, data, self.digest.value.as_bytes()).map_err(|_| KeyFileError::WrongPassphrase)
    }

    /// The key by PKCS#12's own derivation.
    fn key(&self, passphrase: &Encoded) -> Result<hmac::Key, KeyFileError> {
        let rounds = sealed::checked_rounds(self.rounds)?;
        let (passphrase, salt, kind) = (&passphrase.wide, self.salt.as_bytes(), Pkcs12KeyType::Mac);
        let (algorithm, key) = match self.digest.algorithm.oid {
            rfc5912::ID_SHA_1 => {
                (hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, derive_key::<Sha1>(passphrase, salt, kind, rounds, 20))
            }
            rfc5912::ID_SHA_224 => (hmac::HMAC_SHA224, derive_key::<Sha224>(passphrase, salt, kind, rounds, 28)),
            rfc5912::ID_SHA_256 => (hmac::HMAC_SHA256, derive_key::<Sha256>(passphrase, salt, kind, rounds, 32)),
            rfc5912::ID_SHA_384 => (hmac::HMAC_SHA384, derive_key::<Sha384>(passphrase, salt, kind, rounds, 48)),
            rfc5912::ID_SHA_512 => (hmac::HMAC_SHA512, derive_key::<Sha512>(passphrase, salt, kind, rounds, 64)),
            algorithm => return Err(KeyFileError::cipher(algorithm)),
        };
        Ok(hmac::Key::new(algorithm, &Zeroizing::new(key)))
    }
}

impl Pbmac1<'_> {
    fn key(&self, passphrase: &Encoded) -> Result<hmac::Key, KeyFileError> {
        let algorithms = |function| match sealed::hmac_function(function)? {
            Pbkdf2Prf::HmacWithSha1 => Ok((pbkdf2::PBKDF2_HMAC_SHA1, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY)),
            Pbkdf2Prf::HmacWithSha256 => Ok((pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256)),
            Pbkdf2Prf::HmacWithSha384 => Ok((pbkdf2::PBKDF2_HMAC_SHA384, hmac::HMAC_SHA384)),
            Pbkdf2Prf::HmacWithSha512 => Ok((pbkdf2::PBKDF2_HMAC_SHA512, hmac::HMAC_SHA512)),
            _ => Err(KeyFileError::cipher(function)),
        };
        let parameters = Pbkdf2::of(&self.derivation)?;
        let ((derivation, _), (_, mac)) = (algorithms(parameters.function())?, algorithms(self.authentication.oid)?);
        let length = parameters.key_bytes.filter(|bytes| PBMAC1_KEY_BYTES.contains(bytes)).ok_or_else(container)?;
        let rounds = NonZeroU32::new(parameters.rounds).ok_or_else(container)?;
        let mut key = Zeroizing::new(vec![0; length.into()]);
        pbkdf2::derive(derivation, rounds, parameters.salt.as_bytes(), &passphrase.bytes, &mut key);
        Ok(hmac::Key::new(mac, &key))
    }
}

fn normal(ber: &[u8]) -> Result<Zeroizing<Vec<u8>>, KeyFileError> {
    ber::to_der(ber).ok_or_else(container)
}

fn damaged(_: der::Error) -> KeyFileError {
    container()
}

fn container() -> KeyFileError {
    KeyFileError::Damaged { what: FilePart::Structure("PKCS#12") }
}
