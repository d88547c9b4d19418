//! Groups of arguments that several commands share.

mod card;
mod connection;
mod key_files;
mod order;
mod passphrase;
mod stop;

pub use card::{CardArgs, CardKind, prompt_pin};
pub use connection::ConnectionArgs;
pub use key_files::{RsaKeyArgs, key_passphrase};
pub use order::{OrderArgs, applied_text, approval_question, print_outcomes};
pub use passphrase::PassphraseArgs;
pub use stop::StopArgs;
