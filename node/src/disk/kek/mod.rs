//! Sealing of secrets at rest: share records are encrypted under a record key, which is wrapped by a key-encryption key
//! (KEK) generation.
//!
//! A generation is the unit of shredding: when it is destroyed, every record sealed under it is noise, wherever copies
//! of it are.

mod file_kek;
mod moving;
mod pkcs11_kek;
mod provider;
mod sealer;
mod softhsm;
mod token_key;
mod token_nonce;

pub use file_kek::FileKek;
pub(crate) use moving::MovingKek;
pub use pkcs11_kek::{Pkcs11Kek, TokenTrial};
pub use provider::{KekError, KekGeneration, KekProvider, RECORD_KEY_LEN, WrappedKey};
pub(crate) use sealer::Cipher;
pub use sealer::{FreshKey, RecordSealer, SealError};
pub use token_key::TokenMethod;
