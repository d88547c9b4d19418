//! What a description takes from outside the order.

use crate::directory::HolderRow;
use crate::{Blob, ClusterRecord, CredentialId, Enrolment, Note, Policy, SessionId, Statement, UnixMillis};

/// What the reader's program knows beside the order. Each default knows nothing, which is enough for English. A program
/// that shows Japanese implements every method.
pub trait Sources {
    /// Returns the cluster as it is before the order.
    fn cluster(&self) -> Option<&ClusterRecord> {
        None
    }

    /// Reads a certificate, or says why it is unreadable. Returns `None` if the program has no parser.
    fn certificate(&self, _der: &Blob) -> Option<Result<CertificateFacts, String>> {
        None
    }

    fn holder(&self, _credential: CredentialId) -> Option<KnownHolder<'_>> {
        None
    }

    fn session(&self, _session: SessionId) -> Option<&Statement> {
        None
    }

    /// Translates a note that the product itself has written.
    fn japanese_note(&self, note: &Note) -> String {
        note.to_string()
    }

    /// Names the licence that an hcRole stands for.
    fn japanese_licence(&self, role: &str) -> String {
        role.to_owned()
    }

    /// Returns a line for each setting of a policy, except its approvals.
    fn japanese_settings(&self, _policy: &Policy) -> Vec<String> {
        Vec::new()
    }
}

/// The sources of a reader who has only the order.
pub struct NoSources;

impl Sources for NoSources {}

impl Sources for ClusterRecord {
    fn cluster(&self) -> Option<&ClusterRecord> {
        Some(self)
    }
}

/// The holder of a credential, by who vouches for her.
pub enum KnownHolder<'a> {
    /// The sites have signed this row.
    Signed(&'a HolderRow),
    /// Only a coordinator says so.
    Unsigned(&'a HolderRow),
    /// Another order on the same page enrols her.
    Enrolling(&'a Enrolment),
}

/// The fields of a certificate that an officer reads. They are neither verified nor escaped.
pub struct CertificateFacts {
    pub subject: String,
    pub issuer: String,
    pub not_before: UnixMillis,
    pub not_after: UnixMillis,
    /// Its hcRoles, or the reason why they are unreadable.
    pub roles: Result<Vec<String>, String>,
}
