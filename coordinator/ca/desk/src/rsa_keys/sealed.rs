//! Password-based encryption, as it protects keys and containers.

use der::Sequence;
use der::asn1::{AnyRef, ObjectIdentifier, OctetStringRef};
use pkcs5::pbes2::{self, EncryptionScheme, Kdf, Pbkdf2Params, Pbkdf2Prf};
use spki::AlgorithmIdentifierRef;
use warifu_client::files::ber;
use zeroize::Zeroizing;

use super::error::{FilePart, KeyFileError};
use super::old_ciphers;
use super::passphrase::{Encoded, Passphrase};

/// The maximum iteration count, which takes several seconds. Common tools write 2,048 to 1,000,000.
pub(super) const ROUNDS_MAX: u32 = 10_000_000;
/// The maximum memory for scrypt. OpenSSL allows 32 MiB.
const SCRYPT_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// Bytes of a block of RC2 and of Triple DES.
pub(super) const OLD_BLOCK_BYTES: usize = 8;
const DES_CBC: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.14.3.2.7");

/// An encrypted key, alone (PKCS#8's `EncryptedPrivateKeyInfo`) or in a container.
#[derive(Sequence)]
pub(super) struct Sealed<'a> {
    pub(super) algorithm: AlgorithmIdentifierRef<'a>,
    pub(super) data: OctetStringRef<'a>,
}

/// `PBES2-params` of RFC 8018, appendix A.4.
#[derive(Sequence)]
struct Pbes2<'a> {
    derivation: AlgorithmIdentifierRef<'a>,
    encryption: AlgorithmIdentifierRef<'a>,
}

/// `PBKDF2-params` of RFC 8018, appendix A.2. The library's own type refuses a function without parameters, as NSS
/// writes it.
#[derive(Sequence)]
pub(super) struct Pbkdf2<'a> {
    pub(super) salt: OctetStringRef<'a>,
    pub(super) rounds: u32,
    pub(super) key_bytes: Option<u16>,
    function: Option<AlgorithmIdentifierRef<'a>>,
}

impl<'a> Pbkdf2<'a> {
    pub(super) fn of(derivation: &AlgorithmIdentifierRef<'a>) -> Result<Self, KeyFileError> {
        if derivation.oid != pbes2::PBKDF2_OID {
            return Err(KeyFileError::cipher(derivation.oid));
        }
        let parameters: Self = derivation.parameters.and_then(|any| any.decode_as().ok()).ok_or_else(damaged)?;
        checked_rounds(parameters.rounds)?;
        Ok(parameters)
    }

    pub(super) fn function(&self) -> ObjectIdentifier {
        self.function.map_or(pbes2::HMAC_WITH_SHA1_OID, |function| function.oid)
    }
}

/// Decrypts a key or the bags of a container, and returns them as DER.
pub(super) fn open(
    algorithm: &AlgorithmIdentifierRef<'_>,
    data: &[u8],
    passphrase: Option<&Passphrase>,
) -> Result<Zeroizing<Vec<u8>>, KeyFileError> {
    let parameters = algorithm.parameters.ok_or_else(|| KeyFileError::cipher(algorithm.oid))?;
    decrypt(data, passphrase, |buffer, passphrase| match algorithm.oid {
        pbes2::PBES2_OID => open_pbes2(parameters, buffer, passphrase),
        other => old_ciphers::open_pbe(other, parameters, buffer, passphrase),
    })
}

/// Runs `cipher`, which decrypts in place and returns the length, with each encoding of the passphrase.
pub(super) fn decrypt(
    data: &[u8],
    passphrase: Option<&Passphrase>,
    cipher: impl Fn(&mut [u8], &Encoded) -> Result<usize, KeyFileError>,
) -> Result<Zeroizing<Vec<u8>>, KeyFileError> {
    passphrase.ok_or(KeyFileError::Encrypted)?.try_encodings(|passphrase| {
        let mut buffer = Zeroizing::new(data.to_vec());
        let length = cipher(&mut buffer, passphrase)?;
        buffer.truncate(length);
        // One wrong passphrase in 256 yields valid padding.
        ber::to_der(&buffer).ok_or(KeyFileError::WrongPassphrase)
    })
}

fn open_pbes2(parameters: AnyRef<'_>, buffer: &mut [u8], passphrase: &Encoded) -> Result<usize, KeyFileError> {
    let Pbes2 { derivation, encryption } = parameters.decode_as().map_err(|_| damaged())?;
    // The library slices the IV without checking its length.
    if [pbes2::DES_EDE3_CBC_OID, DES_CBC].contains(&encryption.oid) {
        let vector = encryption.parameters.and_then(|vector| vector.decode_as::<OctetStringRef<'_>>().ok());
        vector.filter(|vector| vector.as_bytes().len() == OLD_BLOCK_BYTES).ok_or_else(damaged)?;
    }
    let encryption = EncryptionScheme::try_from(encryption).map_err(|_| KeyFileError::cipher(encryption.oid))?;
    match (pbes2::Parameters { kdf: key_derivation(derivation)?, encryption })
        .decrypt_in_place(&passphrase.bytes, buffer)
    {
        Ok(plain) => Ok(plain.len()),
        Err(pkcs5::Error::EncryptFailed) => Err(KeyFileError::WrongPassphrase),
        Err(_) => Err(damaged()),
    }
}

fn key_derivation(derivation: AlgorithmIdentifierRef<'_>) -> Result<Kdf<'_>, KeyFileError> {
    if let Ok(Kdf::Scrypt(scrypt)) = Kdf::try_from(derivation) {
        let bytes = u64::from(scrypt.block_size).saturating_mul(128).saturating_mul(scrypt.cost_parameter);
        let is_too_slow = bytes.saturating_mul(scrypt.parallelization.into()) > SCRYPT_BYTES_MAX;
        return if is_too_slow { Err(KeyFileError::TooSlow) } else { Ok(Kdf::Scrypt(scrypt)) };
    }
    let parameters = Pbkdf2::of(&derivation)?;
    let prf = hmac_function(parameters.function())?;
    // The cipher says how long its key is.
    Ok(Kdf::Pbkdf2(Pbkdf2Params {
        salt: parameters.salt.as_bytes(),
        iteration_count: parameters.rounds,
        key_length: None,
        prf,
    }))
}

/// The HMAC that an identifier names.
pub(super) fn hmac_function(oid: ObjectIdentifier) -> Result<Pbkdf2Prf, KeyFileError> {
    Pbkdf2Prf::try_from(AlgorithmIdentifierRef { oid, parameters: Some(AnyRef::NULL) })
        .map_err(|_| KeyFileError::cipher(oid))
}

/// Rounds of a key derivation, within their bounds.
pub(super) fn checked_rounds(rounds: u32) -> Result<i32, KeyFileError> {
    if rounds > ROUNDS_MAX {
        return Err(KeyFileError::TooSlow);
    }
    i32::try_from(rounds).ok().filter(|rounds| *rounds > 0).ok_or_else(damaged)
}

pub(super) fn damaged() -> KeyFileError {
    KeyFileError::Damaged { what: FilePart::Encryption }
}
