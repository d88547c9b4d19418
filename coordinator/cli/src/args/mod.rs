//! Groups of arguments that several commands share.

mod card;
mod connection;
mod passphrase;

pub use card::{CardArgs, prompt_pin};
pub use connection::ConnectionArgs;
pub use passphrase::PassphraseArgs;
