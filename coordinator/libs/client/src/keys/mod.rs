//! The keys of officers, terminals and sessions, which are stored in files on this machine.

mod japanese;
mod local;
mod officer;
mod passphrase;
mod terminal;

pub use crate::kdf::Kdf;
pub(crate) use local::danger_plain;
pub use local::{KeyKind, LocalKey, LocalKeyError};
pub use officer::{OfficerKey, OfficerKeyError, OfficerKeyFile, decision_message};
pub use passphrase::{Passphrase, PassphraseError};
pub use terminal::TerminalKey;
