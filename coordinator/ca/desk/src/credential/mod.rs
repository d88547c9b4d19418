//! Requests about credentials: enrolment, import of keys, and binding of cards.

mod binding;
mod error;
mod import_checks;
mod import_report;
mod import_rsa;
mod known_keys;
mod requests;
mod seed;

pub use binding::{CardPosition, agree, bind_command, card_of, obstacle_to_binding, with_notice};
pub use error::CredentialError;
#[cfg(all(test, unix))]
pub(crate) use import_checks::check_certificate;
pub use import_report::{ImportStatus, ImportedFile, statuses};
pub use import_rsa::{ClusterCheck, Examination, check_crls_again, examine};
#[cfg(test)]
pub(crate) use known_keys::KnownKeys;
pub use requests::NewNames;
pub(crate) use requests::find_enrolled;
pub use seed::{SEED_FILE_BYTES_MAX, SplitKey, split_seed};
