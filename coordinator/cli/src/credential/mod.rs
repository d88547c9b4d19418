//! `warifu credential`, `facility`, `crl` and `session`: what the CA's desk does.

mod args;
mod binding;
mod crl_list;
mod crl_sources;
mod crls;
mod enrol;
mod error;
mod facility;
mod import;
mod import_checks;
mod import_report;
mod import_rsa;
mod renewal;
mod rsa_keys;
mod view;
mod watch;

pub use args::{CardKind, CredentialCommand, run};
pub use binding::{agree, bind_command, with_notice};
pub use crls::{CrlCommand, crl_command, run_crl};
pub use error::CredentialError;
pub use facility::{FacilityCommand, SessionCommand, run_facility, run_session};
pub use import::{ImportArgs, ImportError};
pub(crate) use import_report::{ImportedFile, report_import};
pub use rsa_keys::{KeyBatch, KeyFault, KeyStore, KeyToImport, RsaKeyArgs, RsaKeyError};
