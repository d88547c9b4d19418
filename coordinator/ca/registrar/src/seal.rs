//! Encryption of records at rest, and keyed hashes by which they are found.

use std::path::Path;

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hmac;
use serde::Serialize;
use serde::de::DeserializeOwned;
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_protocol::ClusterId;
use zeroize::Zeroizing;

/// The keys of one store. They are derived from the sealing key and the cluster's identifier.
pub(crate) struct Sealer {
    records: RandomizedNonceKey,
    tags: hmac::Key,
}

const KEY_BYTES: usize = 32;
const WHAT: &str = "sealing key";
const KEY_FILE_BYTES_MAX: usize = 1024;

impl Sealer {
    /// Writes a new sealing key.
    pub(crate) fn generate(path: &Path) -> Result<(), FileError> {
        let key = Zeroizing::new(rand::random::<[u8; KEY_BYTES]>());
        files::write_new(path, Zeroizing::new(hex::encode(key.as_slice())).as_bytes(), MODE_SECRET)
    }

    pub(crate) fn load(path: &Path, cluster: ClusterId) -> Result<Self, FileError> {
        let (text, mut key) =
            (files::read_secret_text(path, WHAT, KEY_FILE_BYTES_MAX)?, Zeroizing::new([0; KEY_BYTES]));
        hex::decode_to_slice(text.trim_ascii(), key.as_mut_slice())
            .map_err(|_| files::malformed(path, WHAT, "it must have 64 hexadecimal digits"))?;
        let root = hmac::Key::new(hmac::HMAC_SHA256, key.as_slice());
        let derive = |purpose: &str| hmac::sign(&root, format!("warifu-registrar-v1 {purpose} {cluster}").as_bytes());
        Ok(Self {
            records: RandomizedNonceKey::new(&AES_256_GCM_SIV, derive("records").as_ref()).expect("32 bytes are a key"),
            tags: hmac::Key::new(hmac::HMAC_SHA256, derive("tags").as_ref()),
        })
    }

    /// Encrypts a value for one place in the store, so that it cannot be moved to another.
    pub(crate) fn seal(&self, place: &str, value: &impl Serialize) -> Vec<u8> {
        let mut bytes = serde_json::to_vec(value).expect("records serialize to JSON");
        let nonce = self.records.seal_in_place_append_tag(Aad::from(place), &mut bytes).expect("a record is short");
        [nonce.as_ref().as_slice(), &bytes].concat()
    }

    /// Returns `None` if the key is wrong, or the record was changed or moved.
    pub(crate) fn open<T: DeserializeOwned>(&self, place: &str, sealed: &[u8]) -> Option<T> {
        let (nonce, bytes) = sealed.split_at_checked(NONCE_LEN)?;
        let (nonce, mut bytes) = (Nonce::try_assume_unique_for_key(nonce).ok()?, Zeroizing::new(bytes.to_vec()));
        serde_json::from_slice(self.records.open_in_place(nonce, Aad::from(place), &mut bytes).ok()?).ok()
    }

    /// Returns a hash by which a value can be looked up, but not guessed without the key.
    pub(crate) fn tag(&self, text: &str) -> Vec<u8> {
        hmac::sign(&self.tags, text.as_bytes()).as_ref().to_vec()
    }
}
