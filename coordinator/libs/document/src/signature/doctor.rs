//! The doctor's signature in a dispensing.

use warifu_pki::Certificate;

use super::check::{Findings, check_signature};
use super::problem::SignatureProblem;
use crate::{DocumentError, SignaturePlace, XmlDocument};

/// The reason why a pharmacist should not sign a dispensing: it does not contain a prescription that a doctor signed.
#[derive(Debug, thiserror::Error)]
pub enum PrescriptionProblem {
    /// The dispensing is not built as the format has it.
    #[error("the prescription in the dispensing cannot be found")]
    Document {
        #[from]
        source: DocumentError,
    },
    /// There is no signature, or not where it belongs.
    #[error("the prescription in the dispensing is not signed by a doctor")]
    NotSigned,
    /// There is one that does not hold, or that is not checked here.
    #[error("the doctor's signature in the dispensing {}", if source.is_form() { "has a form that Warifu cannot check" } else { "is invalid" })]
    Signature {
        #[source]
        source: SignatureProblem,
    },
}

impl PrescriptionProblem {
    /// Returns true if a pharmacist may take the responsibility for it. She never may for a missing or wrong signature.
    #[must_use]
    pub const fn can_be_waived(&self) -> bool {
        use SignatureProblem::{HcRole, Issuer, KeyUsage, Role, Validity};
        match self {
            Self::Signature { source: Role { .. } | HcRole { .. } | KeyUsage | Validity { .. } | Issuer { .. } } => {
                true
            }
            Self::Signature { source } => source.is_form(),
            Self::Document { .. } | Self::NotSigned => false,
        }
    }
}

/// Checks the doctor's signature in a dispensing as `warifu verify` does, at the time that it claims, and returns her
/// certificate for [`check_doctor_issuer`].
///
/// # Errors
///
/// Fails if the prescription cannot be found or is unsigned, or if its signature is invalid or cannot be checked.
pub fn check_prescription_inside(xml: &[u8]) -> Result<Option<Certificate>, PrescriptionProblem> {
    let document = XmlDocument::parse(xml)?;
    let place = SignaturePlace::ReferencedPrescription;
    let signature = document.signature_at(place)?.ok_or(PrescriptionProblem::NotSigned)?;
    let mut findings = Findings::default();
    let wrong = |source| PrescriptionProblem::Signature { source };
    check_signature(&document, place, signature, None, &mut findings).map_err(wrong)?;
    Ok(findings.certificate)
}

/// Checks the doctor's certificate against those of `authorities` that it names as its issuer. Doctors have
/// certificates of other CAs as well, of which nothing is known here.
///
/// # Errors
///
/// Fails if there are such CAs, and none of them has issued it.
pub fn check_doctor_issuer(certificate: &Certificate, authorities: &[Certificate]) -> Result<(), PrescriptionProblem> {
    // Generations of a CA share one name.
    let is_named = |authority: &&Certificate| {
        let ids = (certificate.authority_key_id(), authority.subject_key_id());
        certificate.issuer() == authority.subject() && !matches!(ids, (Some(named), Some(own)) if named != own)
    };
    let mut outcome = Ok(());
    for authority in authorities.iter().filter(is_named) {
        match certificate.verify_signature(authority.key()) {
            Ok(()) => return Ok(()),
            Err(source) => outcome = Err(SignatureProblem::Issuer { source }),
        }
    }
    outcome.map_err(|source| PrescriptionProblem::Signature { source })
}
