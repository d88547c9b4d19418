//! The decision to dispense a prescription.

use warifu_protocol::DocumentKind;

use super::checks::{Check, Concern};
use super::report::{Report, TrustReport};

/// The reason not to sign a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Objection {
    pub concern: Concern,
    pub detail: String,
}

impl Report {
    /// Judges the doctor's signature in a dispensing record, and returns the concerns that do not stop it. Unless the
    /// user `lists_issuers`, an unknown issuer is one of those, because it may be any other HPKI CA.
    pub fn before_dispensing(&self, lists_issuers: bool) -> Result<Vec<Concern>, Objection> {
        let object =
            |concern, problem: &Option<String>| Objection { concern, detail: problem.clone().unwrap_or_default() };
        let doctors = self.signatures.iter().find(|signature| signature.kind == DocumentKind::Prescription);
        let doctors = doctors.ok_or_else(|| object(Concern::Unverified, &self.problem))?;
        let concerns = doctors.detail.concerns.clone();
        let concern = match doctors.trust {
            TrustReport::Chained { .. } if doctors.valid => return Ok(concerns),
            _ if doctors.detail.checks.revocation == Check::Failed => Concern::Revoked,
            _ if doctors.detail.names_trusted_issuer => Concern::Unverified,
            TrustReport::Refused { .. } if lists_issuers => Concern::IssuerUnknown,
            TrustReport::Refused { .. } => return Ok([vec![Concern::IssuerUnknown], concerns].concat()),
            _ => Concern::Unverified,
        };
        Err(object(concern, &doctors.problem))
    }
}
