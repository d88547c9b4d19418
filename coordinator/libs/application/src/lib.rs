//! A holder's application for a credential: the file, its CMS signature, and the HTTP interface of the registrar that
//! receives it. `coordinator/ca/registrar/README.md` specifies the file.
//!
//! [`Applicant::fill_in`] has the card sign its binding, and [`cms::sign`] has the card's signature key sign the file.
//! [`RegistrarClient`] hands both in.

mod anchor;
mod application;
mod ca_request;
mod client;
pub mod cms;
mod dossier;
mod doubt;
mod findings;
mod licence;
mod messages;
mod notices;
mod queue;
mod receipt;
mod refusal;
mod revocation;
mod signer;
mod withdrawn;

#[cfg(test)]
mod tests;

pub use anchor::SignerAnchor;
pub use application::{APPLICATION_BYTES_MAX, Applicant, Application, FieldError};
pub use ca_request::{CaProblem, CaRequest, CaRequestPage, CaTask};
pub use client::{RegistrarClient, RegistrarError};
pub use dossier::{Dossier, DossierPage, Issued, LicenceAnswer, LicenceSource, LicenceVerdict, Task};
pub use doubt::Doubt;
pub use findings::{EarlierRevocation, Findings, Hindrance, Hold, Leftover, Outlook, RenewedKey, UnusedCertificate};
pub use licence::{Licence, LicenceError, RegistrationNumber};
pub use messages::{
    ApplicationStatus, CHECKS_MAX, Decision, Erasure, ErasurePage, GivenTerms, HolderAnswer, KeyTerms, LicenceFinding,
    LicencePage, LicenceRow, Listed, ORIGINALS_MAX, OfficerVerdict, Originals, OriginalsQuery, SignedDecision, Stage,
    Submission,
};
pub use notices::{ContactAnswer, UnsentNotice, UnsentNotices};
pub use queue::Queue;
pub use receipt::ReceiptNumber;
pub use refusal::{Reason, Refusal};
pub use revocation::{CrlReason, REVOCATION_BYTES_MAX, Revocation, RevocationFault, SignedRevocation};
pub use signer::{ApplicationSigner, Identity, JPKI_NAMES, SignerKind};
pub use warifu_client::time::{Date, DateError};
pub use warifu_pki::folding::name_forms;
pub use withdrawn::{WITHDRAWN_MAX, WithdrawnLicences};
