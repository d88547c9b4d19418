//! RSA keys as CAs have them, read to be dealt to the sites: from PKCS#1, PKCS#8 and PKCS#12, each with its holder
//! and, where there is one, its certificate.
//!
//! Files are read twice. The first pass checks every key and keeps only what is public, so that every fault is named
//! at once; the [`KeyStore`] reads the keys of one order again when it is dealt.
//!
//! # Security
//! What a key stood in is wiped: the file, its text and its decrypted form. What the ciphers and derivations of old
//! containers leave on the stack is not, so the process should end soon after it has held a key.

mod assign;
mod batch;
mod ber;
mod certificates;
mod content;
mod error;
mod files;
mod in_memory;
mod old_ciphers;
mod passphrase;
mod pkcs12;
mod sealed;
mod store;
#[cfg(all(test, unix))]
mod tests;

use std::path::PathBuf;

pub use batch::{KeyBatch, KeyFiles};
pub use error::{KeyFault, RsaKeyError};
pub use in_memory::KeysInMemory;
pub(crate) use in_memory::key_to_deal;
pub use passphrase::KeyPassphrase;
pub use store::KeyStore;
use warifu_protocol::{Blob, Name, SubjectFields, UnixMillis};
use warifu_threshold::rsa::PublicKey;

/// A key to deal, and whose it is.
pub struct KeyToImport {
    /// The CA's identifier of the holder.
    pub holder: Name,
    /// Whom the certificate names, or is to name.
    pub subject: SubjectFields,
    /// The public half. The whole key has passed every check that needs no other key.
    pub key: PublicKey,
    /// Which of the known moduli has a prime in common with it.
    pub shares_prime_with: Option<usize>,
    /// When another certificate of it in these files begins, which is not in force yet.
    pub renewal: Option<UnixMillis>,
    /// The certificate of this key, DER.
    pub certificate: Option<Blob>,
    /// CA certificates that lead up from it, the issuer's first; without a root.
    pub intermediates: Vec<Blob>,
    /// The file that the key was in, for messages.
    pub source: PathBuf,
}
