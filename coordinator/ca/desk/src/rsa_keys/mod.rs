//! Reading of existing RSA keys for import: from PKCS#1, PKCS#8 and PKCS#12, each with its holder and, if there is one,
//! its certificate.
//!
//! Files are read twice. The first pass checks every key and keeps only what is public, so that every fault is named
//! at once; the [`KeyStore`] reads the keys of one order again when it is dealt. It keeps the bytes of a pipe.
//!
//! # Security
//! Every buffer that held a key is zeroized: the file's bytes, its text and its decrypted form. The ciphers and key
//! derivations of legacy containers may leave data on the stack, so the process should exit soon after it has held a
//! key.

mod assign;
mod batch;
mod beside;
mod certificates;
mod content;
mod error;
mod files;
mod in_memory;
mod old_ciphers;
mod passphrase;
mod pkcs12;
mod reason;
mod sealed;
mod store;
#[cfg(all(test, unix))]
mod tests;

use std::path::PathBuf;

pub use batch::{KeyBatch, KeyFiles};
pub use error::{CipherName, FilePart, KeyFault, KeyFileError, OtherKey, Place, RsaKeyError};
pub(crate) use files::in_parallel;
pub use in_memory::KeysInMemory;
pub(crate) use in_memory::key_to_deal;
pub use passphrase::{KeyPassphrase, KeyPassphraseError};
pub use reason::{KeyReason, KnownCredential, PathCertificate};
pub use store::KeyStore;
use warifu_protocol::{Blob, Name, SubjectFields, UnixMillis};
use warifu_threshold::rsa::PublicKey;

use crate::lists::JapaneseNames;

/// A key to deal, and its holder.
pub struct KeyToImport {
    /// The CA's identifier of the holder.
    pub holder: Name,
    /// The subject of the existing or future certificate.
    pub subject: SubjectFields,
    /// The public key. The private key has passed every check that needs no other key.
    pub key: PublicKey,
    /// Hashes of its two primes.
    pub(crate) primes: [[u8; 32]; 2],
    /// The index of a known modulus that shares a prime factor with this key.
    pub shares_prime_with: Option<usize>,
    /// The start of validity of a renewed certificate in these files that is not valid yet.
    pub renewal: Option<UnixMillis>,
    /// The certificate of this key, DER.
    pub certificate: Option<Blob>,
    /// The certificate's chain, the issuer's first; without a root.
    pub intermediates: Vec<Blob>,
    /// Her names in kanji and kana, if the holder list has them.
    pub names: Option<JapaneseNames>,
    /// The file that the key was in, for messages.
    pub source: PathBuf,
}
