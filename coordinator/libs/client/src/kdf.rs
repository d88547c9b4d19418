//! The encryption of a private key under a passphrase or a PIN.

use std::num::NonZeroU32;

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::pbkdf2::{PBKDF2_HMAC_SHA256, derive};
use serde::{Deserialize, Serialize};
use warifu_protocol::Blob;
use zeroize::Zeroizing;

/// NIST SP 800-132 section 5.1 asks for 16 at least.
const SALT_BYTES: usize = 16;

/// The cost of each guess. A file names the one that it was written with.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Kdf {
    /// As OWASP advises.
    #[default]
    #[serde(rename = "pbkdf2-hmac-sha256-600000")]
    Full,
    /// For tests, which unlock thousands of trial keys.
    #[serde(rename = "pbkdf2-hmac-sha256-2048")]
    Cheap,
}

impl Kdf {
    /// The environment variable that selects [`Self::Cheap`] for trials, in a debug build only.
    pub const CHEAP_VARIABLE: &str = "WARIFU_TEST_CHEAP_KDF";

    /// Returns the cost for a new trial card or trial officer.
    #[must_use]
    pub fn for_trials() -> Self {
        if cfg!(debug_assertions) && std::env::var_os(Self::CHEAP_VARIABLE).is_some() {
            Self::Cheap
        } else {
            Self::Full
        }
    }

    fn derive(self, salt: &[u8], secret: &[u8]) -> Option<RandomizedNonceKey> {
        let iterations = match self {
            Self::Full => 600_000,
            Self::Cheap => 2_048,
        };
        let mut key = Zeroizing::new([0; 32]);
        derive(PBKDF2_HMAC_SHA256, NonZeroU32::new(iterations)?, salt, secret, &mut *key);
        RandomizedNonceKey::new(&AES_256_GCM_SIV, &*key).ok()
    }
}

/// An encrypted private key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Sealed {
    pub(crate) kdf: Kdf,
    pub(crate) salt: Blob,
    pub(crate) nonce: Blob,
    pub(crate) key: Blob,
}

impl Sealed {
    /// Encrypts `key`, so that it opens only with the same `bound` data. Returns `None` if the library fails.
    pub(crate) fn new(kdf: Kdf, key: &[u8], passphrase: &[u8], bound: &impl Serialize) -> Option<Self> {
        let mut salt = vec![0; SALT_BYTES];
        aws_lc_rs::rand::fill(&mut salt).ok()?;
        // Full capacity from the start: appending the tag must not leave a copy of the key behind.
        let mut buffer = Zeroizing::new(Vec::with_capacity(key.len() + AES_256_GCM_SIV.tag_len()));
        buffer.extend_from_slice(key);
        let nonce = kdf.derive(&salt, passphrase)?.seal_in_place_append_tag(aad(bound), &mut *buffer).ok()?;
        Some(Self { kdf, salt: Blob(salt), nonce: Blob(nonce.as_ref().to_vec()), key: Blob(buffer.to_vec()) })
    }

    /// Returns `None` for a wrong passphrase, or if the bound data was changed.
    pub(crate) fn open(&self, passphrase: &[u8], bound: &impl Serialize) -> Option<Zeroizing<Vec<u8>>> {
        let nonce = Nonce::try_assume_unique_for_key(self.nonce.as_slice()).ok()?;
        let mut buffer = Zeroizing::new(self.key.0.clone());
        let size = self
            .kdf
            .derive(self.salt.as_slice(), passphrase)?
            .open_in_place(nonce, aad(bound), &mut buffer)
            .ok()?
            .len();
        buffer.truncate(size);
        Some(buffer)
    }

    pub(crate) fn check_lengths(&self) -> Result<(), &'static str> {
        let fits = self.salt.len() == SALT_BYTES && self.nonce.len() == NONCE_LEN;
        if fits { Ok(()) } else { Err("its salt or nonce has the wrong length") }
    }
}

fn aad(bound: &impl Serialize) -> Aad<Vec<u8>> {
    Aad::from(serde_json::to_vec(bound).expect("the bound data serializes to JSON"))
}
