//! The interface to providers of the key-encryption key (KEK).

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// Length of a record key in bytes: AES-256.
pub const RECORD_KEY_LEN: usize = 32;

/// The generation of the KEK that sealed a record. The first is 1; a rotation makes the next.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct KekGeneration(pub u32);

impl fmt::Display for KekGeneration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A record key as it is stored: encrypted by the KEK, useless without it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WrappedKey(pub Vec<u8>);

/// Wraps and unwraps record keys. Used at start and at rotation only, never per record, so it may be slow and may
/// block.
pub trait KekProvider: Send + Sync {
    /// The generations that are here and not destroyed.
    ///
    /// # Errors
    /// [`KekError`].
    fn generations(&self) -> Result<BTreeSet<KekGeneration>, KekError>;

    /// Makes the next generation, with a number above `above` and above every one that is here: no number is given
    /// twice.
    ///
    /// # Errors
    /// [`KekError`].
    fn create(&self, above: KekGeneration) -> Result<KekGeneration, KekError>;

    /// Encrypts a record key under a generation. `context` must be given again to unwrap.
    ///
    /// # Errors
    /// [`KekError::UnknownGeneration`] and others.
    fn wrap(
        &self,
        generation: KekGeneration,
        key: &[u8; RECORD_KEY_LEN],
        context: &[u8],
    ) -> Result<WrappedKey, KekError>;

    /// Decrypts a record key that was wrapped under `generation` with the same context.
    ///
    /// # Errors
    /// [`KekError::UnknownGeneration`] if it is destroyed or was never here, [`KekError::Unwrap`] if key, context or
    /// bytes are not the ones.
    fn unwrap(
        &self,
        generation: KekGeneration,
        wrapped: &WrappedKey,
        context: &[u8],
    ) -> Result<Zeroizing<[u8; RECORD_KEY_LEN]>, KekError>;

    /// Looks whether generations can be made and destroyed here, as far as that can be told without doing it.
    ///
    /// # Errors
    /// [`KekError::Unwritable`].
    fn check_writable(&self) -> Result<(), KekError> {
        Ok(())
    }

    /// Whether [`KekProvider::destroy`] provably leaves no copy. False for anything on a file system.
    fn proves_destruction(&self) -> bool;

    /// Destroys a generation. The newest one that is here stays.
    ///
    /// # Errors
    /// [`KekError::Current`] for the newest, [`KekError::UnknownGeneration`] if it is not here.
    fn destroy(&self, generation: KekGeneration) -> Result<(), KekError>;
}

/// A key-encryption key that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KekError {
    /// A key file cannot be read or written.
    #[error("KEK file {}", path.display())]
    File {
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// Others can read the file, so the key may be known.
    #[error("{} has mode {mode:03o}; it must be 0600: if others may have read it, change the key or PIN", path.display())]
    Exposed {
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// A key file is not 32 bytes, or a PIN file is no such thing.
    #[error("{} has an invalid size of {len} bytes; restore it from its backup", path.display())]
    Malformed {
        path: PathBuf,
        /// Its length in bytes.
        len: usize,
    },
    /// There is no key at all.
    #[error("no KEK in {}: mount that directory, or correct `kek.directory`; for a node that has never had a KEK, `found` generates one", path.display())]
    Missing {
        /// Which directory.
        path: PathBuf,
    },
    /// The generation is not here.
    #[error("KEK generation {generation} was not found: it was destroyed, or belongs to another machine")]
    UnknownGeneration { generation: KekGeneration },
    /// The newest generation is in use.
    #[error("KEK generation {generation} is the newest one; rotate before destroying it")]
    Current { generation: KekGeneration },
    /// The wrapped key was not made by this KEK for this purpose, or was changed.
    #[error(
        "the local KEK generation {generation} is not the one that sealed this record: it belongs to another node, or was modified; restore this node's own KEK"
    )]
    Unwrap { generation: KekGeneration },
    /// The PKCS#11 module is not there or is none.
    #[error("the PKCS#11 module {} cannot be loaded", path.display())]
    Module {
        path: PathBuf,
        /// What the loader said.
        source: Box<cryptoki::error::Error>,
    },
    /// The token cannot generate or use a KEK.
    #[error(
        "the token `{token}` has neither AES-GCM, nor AES key wrap with padding, nor RSA signatures: enable the mechanisms that runbooks/kek.md names, or use another token"
    )]
    Mechanisms { token: String },
    /// The settings claim more than the module gives.
    #[error("the PKCS#11 module {} {remedy}", path.display())]
    Misdescribed { path: PathBuf, remedy: &'static str },
    /// A trial would risk locking the token.
    #[error(
        "one more wrong PIN would lock the token `{token}`, so it was not tried: compare the PIN file with your records"
    )]
    LastPinAttempt { token: String },
    /// No token of that label.
    #[error("token `{token}` was not found: attach it, or correct kek.token")]
    TokenAbsent {
        /// Its label.
        token: String,
    },
    /// Keys may be there, and none can be made or destroyed.
    #[error("{place} is not writable ({reason}); give the service write access, see runbooks/kek.md")]
    Unwritable {
        /// The directory or the token.
        place: String,
        /// What the system or the token said.
        reason: String,
    },
    /// An earlier call has not come back.
    #[error("the token `{token}` has not responded to an earlier request yet")]
    TokenBusy {
        /// Its label.
        token: String,
    },
    /// The token refused the PIN.
    #[error("the token refused the PIN in {}; to avoid locking the token, the node does not retry until the file changes", path.display())]
    PinRefused { path: PathBuf },
    /// The token or its module failed. The library's own words for its code would call a TPM that is away unrecoverable.
    #[error(
        "{doing} failed with {code:?}: check that the token or TPM is there, and that the node's user may reach it"
    )]
    Token {
        /// The operation that failed.
        doing: &'static str,
        /// What the module said.
        code: Box<cryptoki::error::Error>,
    },
    /// A key in the token must not be used.
    #[error("the token's key `{label}` cannot be a KEK: {reason}")]
    Unfit { label: String, reason: String },
    /// The cryptographic library or its random generator failed.
    #[error("the cryptographic library failed")]
    Library,
}
