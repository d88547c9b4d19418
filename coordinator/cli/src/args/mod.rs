//! Groups of arguments that several commands share.

mod card;
mod connection;
mod key_files;
mod order;
mod passphrase;
mod stop;

pub(crate) use card::{CardArgs, CardKind, prompt_pin};
pub(crate) use connection::ConnectionArgs;
pub(crate) use key_files::{RsaKeyArgs, key_passphrase};
pub(crate) use order::{OrderArgs, applied_text, approval_question, print_outcomes};
pub(crate) use passphrase::PassphraseArgs;
pub(crate) use stop::StopArgs;
