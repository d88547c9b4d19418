//! Signatures that a holder's card makes.

use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED, UnparsedPublicKey};
use der::asn1::UintRef;
use der::{Decode, Sequence};

use super::certificate_key::{CertificateKey, SignatureAlgorithm};

/// Bytes of one P-384 coordinate or scalar.
const P384_SCALAR_LEN: usize = 48;
/// Bytes of a P-384 signature in the wire form `r || s`, as PKCS#11 tokens give it.
pub const ECDSA_P384_RAW_LEN: usize = 2 * P384_SCALAR_LEN;

/// Why a card's signature is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CardSignatureError {
    /// A key that cards do not have.
    #[error("the card's certificate has a {kind} key; only RSA and P-384 keys are accepted for cards")]
    KeyKind { kind: &'static str },
    /// The wrong number of bytes for the key.
    #[error("the card's signature has {len} bytes, but its key produces signatures of {expected} bytes")]
    Length { len: usize, expected: usize },
    /// Wrong key, changed statement, or another padding or hash.
    #[error("the card's signature does not verify")]
    Invalid,
    /// Not DER of two integers of the curve.
    #[error("the ECDSA signature is not a DER encoding of two P-384 scalars")]
    NotEcdsaDer,
}

/// `ECDSA-Sig-Value`, RFC 5480 appendix A.
#[derive(Sequence)]
struct EcdsaSignature<'a> {
    r: UintRef<'a>,
    s: UintRef<'a>,
}

/// Verifies a card's signature over `message` (not over a digest of it) under its certificate's key.
///
/// The key decides the algorithm, so a sender cannot choose a weaker one. Today's cards sign with RSASSA-PKCS1-v1_5 and
/// SHA-256: a signature is as long as the modulus and its padding is compared whole, so no trailing garbage or other
/// hash passes. The next My Number Cards sign with ECDSA on P-384 and SHA-384, in [`ECDSA_P384_RAW_LEN`] bytes `r || s`.
///
/// # Errors
///
/// [`CardSignatureError`] says whether key, length or signature is wrong.
///
/// # Security
///
/// ECDSA signatures are malleable (`s` and `n − s` both verify): the caller must recognise a used statement by the
/// statement, never by its signature.
pub fn verify_card_signature(key: &CertificateKey, message: &[u8], signature: &[u8]) -> Result<(), CardSignatureError> {
    match key {
        CertificateKey::Rsa { bits, .. } => {
            let expected = bits.div_ceil(8);
            if signature.len() != expected {
                return Err(CardSignatureError::Length { len: signature.len(), expected });
            }
            key.verify(SignatureAlgorithm::RsaPkcs1Sha256, message, signature).map_err(|_| CardSignatureError::Invalid)
        }
        CertificateKey::EcdsaP384(point) => {
            if signature.len() != ECDSA_P384_RAW_LEN {
                return Err(CardSignatureError::Length { len: signature.len(), expected: ECDSA_P384_RAW_LEN });
            }
            UnparsedPublicKey::new(&ECDSA_P384_SHA384_FIXED, point)
                .verify(message, signature)
                .map_err(|_| CardSignatureError::Invalid)
        }
        CertificateKey::EcdsaP256(_) | CertificateKey::EcdsaP521(_) | CertificateKey::Ed25519(_) => {
            Err(CardSignatureError::KeyKind { kind: key.kind() })
        }
    }
}

/// Turns a DER `ECDSA-Sig-Value` of a P-384 signer into the wire form, for tokens and libraries that give DER.
///
/// # Errors
///
/// [`CardSignatureError::NotEcdsaDer`] when it is not DER of two integers of at most 48 bytes.
pub fn ecdsa_p384_raw_from_der(der: &[u8]) -> Result<[u8; ECDSA_P384_RAW_LEN], CardSignatureError> {
    let signature = EcdsaSignature::from_der(der).map_err(|_| CardSignatureError::NotEcdsaDer)?;
    let mut raw = [0; ECDSA_P384_RAW_LEN];
    let (r, s) = raw.split_at_mut(P384_SCALAR_LEN);
    for (slot, scalar) in [(r, signature.r.as_bytes()), (s, signature.s.as_bytes())] {
        let start = P384_SCALAR_LEN.checked_sub(scalar.len()).ok_or(CardSignatureError::NotEcdsaDer)?;
        slot.get_mut(start..).ok_or(CardSignatureError::NotEcdsaDer)?.copy_from_slice(scalar);
    }
    Ok(raw)
}
