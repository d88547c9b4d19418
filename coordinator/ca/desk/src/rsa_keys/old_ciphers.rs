//! Password-based encryption from before PBES2: PKCS#12's own, PBES1, and OpenSSL's traditional PEM. It is only read.

use aes::{Aes128, Aes192, Aes256};
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipher, BlockDecryptMut, KeyInit, KeyIvInit as _};
use der::Sequence;
use der::asn1::{AnyRef, ObjectIdentifier, OctetStringRef};
use des::{Des, TdesEde2, TdesEde3};
use md5::{Digest as _, Md5};
use pkcs5::pbes1::PBE_WITH_MD5_AND_DES_CBC_OID;
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use pkcs12::{
    PKCS_12_PBE_WITH_SHAAND2_KEY_TRIPLE_DES_CBC, PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC,
    PKCS_12_PBE_WITH_SHAAND128_BIT_RC2_CBC, PKCS_12_PBEWITH_SHAAND40_BIT_RC2_CBC,
};
use rc2::Rc2;
use sha1::Sha1;
use zeroize::Zeroizing;

use super::error::{CipherName, KeyFileError};
use super::passphrase::Encoded;
use super::sealed::{OLD_BLOCK_BYTES, checked_rounds, damaged};

/// Decrypts in place with a key and an IV, and returns the length.
type Cipher = fn(&[u8], &[u8], &mut [u8]) -> Result<usize, KeyFileError>;

/// `pkcs-12PbeParams` of RFC 7292, appendix C, and `PBEParameter` of RFC 8018, appendix A.3.
#[derive(Sequence)]
struct Parameters<'a> {
    salt: OctetStringRef<'a>,
    rounds: u32,
}

/// Decrypts in place by the scheme with this identifier, and returns the length.
pub(super) fn open_pbe(
    scheme: ObjectIdentifier,
    parameters: AnyRef<'_>,
    buffer: &mut [u8],
    passphrase: &Encoded,
) -> Result<usize, KeyFileError> {
    let (cipher, key_bytes): (Cipher, usize) = match scheme {
        PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC => (cbc::<TdesEde3>, 24),
        PKCS_12_PBE_WITH_SHAAND2_KEY_TRIPLE_DES_CBC => (cbc::<TdesEde2>, 16),
        PKCS_12_PBE_WITH_SHAAND128_BIT_RC2_CBC => (cbc::<Rc2>, 16),
        PKCS_12_PBEWITH_SHAAND40_BIT_RC2_CBC => (cbc::<Rc2>, 5),
        // The default of `openssl pkcs8 -topk8` before version 1.1.
        PBE_WITH_MD5_AND_DES_CBC_OID => (cbc::<Des>, 8),
        other => return Err(KeyFileError::cipher(other)),
    };
    let Parameters { salt, rounds } = parameters.decode_as().map_err(|_| damaged())?;
    let (salt, rounds) = (salt.as_bytes(), checked_rounds(rounds)?);
    if scheme == PBE_WITH_MD5_AND_DES_CBC_OID {
        let derived = derive_by_md5(&passphrase.bytes, salt, rounds, key_bytes + OLD_BLOCK_BYTES);
        let (key, vector) = derived.split_at(key_bytes);
        return cipher(key, vector, buffer);
    }
    let derive = |kind, length| Zeroizing::new(derive_key::<Sha1>(&passphrase.wide, salt, kind, rounds, length));
    cipher(&derive(Pkcs12KeyType::EncryptionKey, key_bytes), &derive(Pkcs12KeyType::Iv, OLD_BLOCK_BYTES), buffer)
}

/// Decrypts in place the body of a PEM block with this `DEK-Info`, and returns the length.
pub(super) fn open_pem(dek_info: &str, buffer: &mut [u8], passphrase: &Encoded) -> Result<usize, KeyFileError> {
    let (name, vector) = dek_info.split_once(',').ok_or_else(damaged)?;
    let (cipher, key_bytes): (Cipher, usize) = match name {
        "AES-128-CBC" => (cbc::<Aes128>, 16),
        "AES-192-CBC" => (cbc::<Aes192>, 24),
        "AES-256-CBC" => (cbc::<Aes256>, 32),
        "DES-EDE3-CBC" => (cbc::<TdesEde3>, 24),
        "DES-CBC" => (cbc::<Des>, 8),
        other => return Err(KeyFileError::Cipher { algorithm: CipherName::Named(other.to_owned()) }),
    };
    let vector = hex::decode(vector.trim()).map_err(|_| damaged())?;
    let salt = vector.get(..OLD_BLOCK_BYTES).ok_or_else(damaged)?;
    cipher(&derive_by_md5(&passphrase.bytes, salt, 1, key_bytes), &vector, buffer)
}

/// OpenSSL's `EVP_BytesToKey`, whose first block is PBKDF1.
fn derive_by_md5(passphrase: &[u8], salt: &[u8], rounds: i32, length: usize) -> Zeroizing<Vec<u8>> {
    let mut derived = Zeroizing::new(Vec::with_capacity(length + Md5::output_size()));
    while derived.len() < length {
        let previous = &derived[derived.len().saturating_sub(Md5::output_size())..];
        let first = Md5::new().chain_update(previous).chain_update(passphrase).chain_update(salt).finalize();
        derived.extend_from_slice(&(1..rounds).fold(first, |block, _| Md5::digest(block)));
    }
    derived.truncate(length);
    derived
}

fn cbc<C: BlockCipher + BlockDecryptMut + KeyInit>(
    key: &[u8],
    vector: &[u8],
    buffer: &mut [u8],
) -> Result<usize, KeyFileError> {
    let cipher = cbc::Decryptor::<C>::new_from_slices(key, vector).map_err(|_| damaged())?;
    Ok(cipher.decrypt_padded_mut::<Pkcs7>(buffer).map_err(|_| KeyFileError::WrongPassphrase)?.len())
}
