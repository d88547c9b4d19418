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
        let detail = &doctors.detail;
        let unknown = match doctors.trust {
            TrustReport::Chained { .. } if doctors.valid => None,
            _ if detail.checks.revocation == Check::Failed => return Err(object(Concern::Revoked, &doctors.problem)),
            _ if !detail.is_only_unknown => return Err(object(Concern::Unverified, &doctors.problem)),
            _ if lists_issuers => return Err(object(Concern::IssuerUnknown, &doctors.problem)),
            _ => Some(Concern::IssuerUnknown),
        };
        let stops = |concern: &Concern| match concern {
            Concern::ExpiredUnproven | Concern::RevokedUnproven => true,
            Concern::TestPolicy => !detail.allows_test_policy,
            _ => false,
        };
        let concerns = detail.concerns.iter().copied();
        let Some(concern) = concerns.clone().rfind(stops) else {
            return Ok(unknown.into_iter().chain(concerns).collect());
        };
        let timestamp =
            detail.timestamps.problem.as_ref().map(|problem| format!(" The timestamp is not verified: {problem}"));
        Err(Objection { concern, detail: doctors.warning(concern).en + &timestamp.unwrap_or_default() })
    }
}
