//! The derivation of a file's encryption key from a passphrase or a PIN.

use std::num::NonZeroU32;

use aws_lc_rs::aead::{AES_256_GCM_SIV, RandomizedNonceKey};
use aws_lc_rs::pbkdf2::{PBKDF2_HMAC_SHA256, derive};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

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

    pub(crate) fn derive(self, salt: &[u8], secret: &[u8]) -> Option<RandomizedNonceKey> {
        let iterations = match self {
            Self::Full => 600_000,
            Self::Cheap => 2_048,
        };
        let mut key = Zeroizing::new([0; 32]);
        derive(PBKDF2_HMAC_SHA256, NonZeroU32::new(iterations)?, salt, secret, &mut *key);
        RandomizedNonceKey::new(&AES_256_GCM_SIV, &*key).ok()
    }
}
