//! The format of a trial card's file, and the encryption of the key in it.

use serde::{Deserialize, Serialize};
use warifu_protocol::{AuthenticatorKind, Blob};
use zeroize::Zeroizing;

use super::card::PIN_TRIES;
use crate::card::algorithm::{CardAlgorithm, CardPublicKey};
use crate::card::error::CardError;
use crate::card::interface::CERTIFICATE_SIZE_MAX;
use crate::card::pin::{Pin, PinShape};
use crate::files::from_json;
use crate::kdf::{Kdf, Sealed};

/// The file's content. The counter is unprotected: anybody who can write the file controls the card, which is why it is
/// for trials only.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Envelope {
    notice: String,
    format: Format,
    /// Absent for the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kdf: Option<Kdf>,
    pub(super) kind: AuthenticatorKind,
    pub(super) algorithm: CardAlgorithm,
    pub(super) tries_left: u32,
    pub(super) spki: Blob,
    /// Empty until the card is certified.
    pub(super) certificate: Blob,
    salt: Blob,
    nonce: Blob,
    sealed_private_key: Blob,
}

impl Envelope {
    /// Encrypts the PKCS#8 private key under the PIN.
    pub(super) fn seal(
        kind: AuthenticatorKind,
        algorithm: CardAlgorithm,
        spki: &[u8],
        private_key: &[u8],
        pin: &Pin,
    ) -> Result<Self, CardError> {
        let sealed =
            Sealed::new(Kdf::for_trials(), private_key, pin.as_str().as_bytes(), &bound(kind, algorithm, spki));
        let Sealed { kdf, salt, nonce, key } =
            sealed.ok_or(CardError::Crypto { doing: "encrypting the card's key" })?;
        Ok(Self {
            notice: NOTICE.to_owned(),
            format: Format::V1,
            kdf: Some(kdf).filter(|kdf| *kdf != Kdf::default()),
            kind,
            algorithm,
            tries_left: PIN_TRIES,
            spki: spki.into(),
            certificate: Blob::default(),
            salt,
            nonce,
            sealed_private_key: key,
        })
    }

    /// Decrypts the private key; `None` for a wrong PIN, or when anything that the encryption binds was changed.
    pub(super) fn unseal(&self, pin: &Pin) -> Option<Zeroizing<Vec<u8>>> {
        self.sealed().open(pin.as_str().as_bytes(), &bound(self.kind, self.algorithm, self.spki.as_slice()))
    }

    /// Reads a file's bytes; the error says what is wrong with them.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, String> {
        if bytes.len() > ENVELOPE_SIZE_MAX {
            return Err(format!("it is larger than {ENVELOPE_SIZE_MAX} bytes"));
        }
        let envelope: Self = from_json(bytes)?;
        let key = CardPublicKey::from_spki(envelope.spki.as_slice()).map_err(|e| e.to_string())?;
        if key.algorithm() != envelope.algorithm {
            return Err("its key does not match its algorithm".into());
        }
        if envelope.tries_left > PIN_TRIES {
            return Err(format!("it has more than {PIN_TRIES} tries left"));
        }
        envelope.sealed().check_lengths()?;
        if envelope.certificate.len() > CERTIFICATE_SIZE_MAX {
            return Err(format!("its certificate is larger than {CERTIFICATE_SIZE_MAX} bytes"));
        }
        Ok(envelope)
    }

    pub(super) fn pin_shape(&self) -> PinShape {
        match PinShape::of_certificate(self.certificate.as_slice()) {
            PinShape::SignaturePassword => PinShape::SignaturePassword,
            PinShape::FourDigits | PinShape::Ascii => PinShape::of_kind(self.kind),
        }
    }

    pub(super) fn certificate(self) -> Option<Vec<u8>> {
        Some(self.certificate.0).filter(|certificate| !certificate.is_empty())
    }

    fn sealed(&self) -> Sealed {
        let (salt, nonce, key) = (self.salt.clone(), self.nonce.clone(), self.sealed_private_key.clone());
        Sealed { kdf: self.kdf.unwrap_or_default(), salt, nonce, key }
    }
}

/// Binds the card's kind to its key, so that editing the file cannot turn a `mnc` into a `hpki_card`. The tag separates
/// this encryption from every other.
fn bound(kind: AuthenticatorKind, algorithm: CardAlgorithm, spki: &[u8]) -> impl Serialize {
    ("warifu-trial-card-key-v1", kind, algorithm, spki)
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Format {
    #[serde(rename = "warifu-trial-card-v1")]
    V1,
}

/// Largest card file read, in bytes: the largest certificate and an RSA key in base64, and room to spare.
pub(super) const ENVELOPE_SIZE_MAX: usize = 32 * 1024;

/// The warning at the top of the file.
const NOTICE: &str = "TRIAL CARD: for trials only. It stands in for a real card and is no more secure than this file.";
