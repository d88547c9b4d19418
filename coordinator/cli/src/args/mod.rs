//! Groups of arguments that several commands share.

mod batch;
mod card;
mod connection;
mod inbox;
mod key_files;
mod order;
mod output;
mod passphrase;
mod registrar;
mod rows;
mod stop;
mod time;
mod trust;
mod verdict;

pub(crate) use batch::{BatchArgs, ListArgs};
pub(crate) use card::{CardArgs, CardKind, prompt_pin};
pub(crate) use connection::{ConnectionArgs, OfficerConnectionArgs};
pub(crate) use inbox::{conclude, print_items};
pub(crate) use key_files::{RsaKeyArgs, key_passphrase};
pub(crate) use order::{
    OrderArgs, announce_suspension, applied_text, approval_question, print_outcomes, print_reviews, warn_unstopped,
};
pub(crate) use output::check_new_file;
pub(crate) use passphrase::PassphraseArgs;
pub(crate) use registrar::RegistrarArgs;
pub(crate) use rows::RowsArgs;
pub(crate) use stop::StopArgs;
pub(crate) use time::{end_time, month, start_time};
pub(crate) use trust::{RosterPinArg, TrustArgs, required_genesis};
pub(crate) use verdict::VerdictArgs;
