//! The decision to sign a document: the verdict on the prescription in it, and the names that it has.

use warifu_protocol::DocumentKind;

use super::checks::{Check, Checks, Concern, Warning};
use super::report::{Report, SignatureReport, Verdict};
use super::waivers::{Waiver, Waivers};

const ASK_PRESCRIBER: (&str, &str) = ("処方元に確認してください。", "Ask the prescribing facility.");

/// What the signer takes the responsibility for, in one document.
#[derive(Debug, Clone, Copy, Default)]
pub struct Overrides {
    /// These checks may have failed, or not have been made.
    pub named: Waivers,
    /// A document that names somebody else only gets a warning.
    pub allow_mismatch: bool,
}

/// Whether a document may be signed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decision {
    /// The warnings for the signed document.
    pub concerns: Vec<Concern>,
    /// The checks that would have stopped it without the signer's word.
    pub waived: Waivers,
    pub objection: Option<Objection>,
}

/// The reason not to sign a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Objection {
    pub concern: Concern,
    /// The further reasons, of which the signer must know before she waives them.
    others: Vec<Concern>,
    /// The verdict on the enclosed prescription, if the fault is in that.
    pub verdict: Option<Verdict>,
    pub detail: Option<String>,
    /// What the signer would have to waive. It is empty if no waiver helps. It names a check only if that has failed, so
    /// that it covers no failure which is found later.
    pub waive: Waivers,
}

impl Decision {
    /// Decides on a document that raises these concerns. A dispensing record comes with the report on its signatures.
    #[must_use]
    pub fn of(mut concerns: Vec<Concern>, report: Option<&Report>, overrides: Overrides) -> Self {
        let (mut open, mut waived, mut reasons, mut enclosed) = (Vec::new(), Vec::new(), Vec::new(), None);
        // Signing refuses what is no dispensing record, and names its fault.
        if let Some(report) = report.filter(|report| report.kind == Some(DocumentKind::Dispensing)) {
            let doctors = match report.doctors_signature() {
                Ok(doctors) => *enclosed.insert(doctors),
                Err(detail) => {
                    let (concern, verdict, waive) =
                        (Concern::WrongSignature, Some(Verdict::Invalid), Waivers::default());
                    let objection = Some(Objection { concern, others: Vec::new(), verdict, detail, waive });
                    return Self { concerns, waived: waive, objection };
                }
            };
            for (name, check) in doctors.checks.by_name() {
                match check {
                    Check::Passed => {}
                    _ if overrides.named.has(name) => waived.push(name),
                    Check::Failed => open.push(name),
                    _ if overrides.named.has(Waiver::Unverified) => waived.push(name),
                    _ => open.push(Waiver::Unverified),
                }
            }
            let cause = doctors.cause();
            reasons.extend(cause.filter(|_| !open.is_empty()));
            let of_signature = doctors.detail.concerns.iter().copied().filter(|concern| Some(*concern) != cause);
            concerns.splice(0..0, cause.into_iter().chain(of_signature));
        }
        for (concern, name) in concerns.iter().filter_map(|concern| Some((*concern, concern.waiver()?))) {
            if overrides.named.has(name) {
                waived.push(name);
            } else if !overrides.allow_mismatch {
                open.push(name);
                reasons.push(concern);
            }
        }
        let objection = reasons.split_first().map(|(&concern, others)| {
            let doctors = enclosed.filter(|_| concern.waiver().is_none_or(|name| name == Waiver::Doctor));
            Objection {
                concern,
                others: others.to_vec(),
                verdict: doctors.map(|doctors| doctors.verdict),
                detail: doctors.map(|doctors| doctors.explain(concern)),
                waive: Waivers::from_iter(open).and(overrides.named),
            }
        });
        Self { concerns, waived: Waivers::from_iter(waived), objection }
    }

    /// Returns true if a check of the doctor's signature was waived, which the coordinator must be told.
    #[must_use]
    pub fn waives_prescription(&self) -> bool {
        Checks::default().by_name().into_iter().any(|(check, _)| self.waived.has(check))
    }
}

impl Objection {
    /// Returns the message, which says who can mend the cause, and names the waiver.
    #[must_use]
    pub fn message(&self) -> Warning {
        let (mut message, waive) = (Warning::from(self.concern), self.waive);
        // A pharmacist cannot mend a difference inside the doctor's prescription.
        let is_prescribers = self.verdict.is_some() && self.concern.waiver().is_some();
        let (ja, en) = if is_prescribers { ASK_PRESCRIBER } else { self.concern.remedy() };
        let others = self.others.iter().map(|other| (other.texts()[1], other.texts()[2]));
        for (ja, en) in [(ja, en)].into_iter().chain(others) {
            message.ja += ja;
            message.en += &format!(" {en}");
        }
        if !waive.is_empty() {
            message.ja += &format!("署名者の責任でこの文書に限り署名するには、次の確認を免除します: {waive}。");
            message.en += &format!(" To sign this one document on the signer's own responsibility, waive: {waive}.");
        }
        message
    }
}

impl Report {
    /// Returns the doctor's signature, unless it is missing or wrong.
    fn doctors_signature(&self) -> Result<&SignatureReport, Option<String>> {
        let found = self.signatures.iter().find(|signature| signature.kind == DocumentKind::Prescription);
        match found.filter(|_| !self.has_stray_signature) {
            Some(wrong) if wrong.checks.signature == Check::Failed => Err(wrong.problem.clone()),
            Some(doctors) => Ok(doctors),
            None => Err(self.problem.clone()),
        }
    }
}

impl SignatureReport {
    /// Returns the gravest reason why the signature is not valid.
    fn cause(&self) -> Option<Concern> {
        let Checks { signature, chain, role, revocation } = self.checks;
        let raised = |concern| (concern, self.has_concern(concern));
        let causes = [
            (Concern::Revoked, revocation == Check::Failed),
            (Concern::TestPolicy, chain == Check::Failed && self.has_concern(Concern::TestPolicy)),
            (Concern::NoDoctor, role == Check::Failed),
            (Concern::FormUnsupported, signature == Check::NotChecked),
            (Concern::IssuerUnknown, self.detail.is_only_unknown),
            (Concern::Unverified, self.verdict == Verdict::Invalid),
            raised(Concern::RevokedUnproven),
            raised(Concern::ExpiredUnproven),
            raised(Concern::RevocationNotChecked),
            (Concern::Unverified, true),
        ];
        causes.into_iter().find(|(_, is_so)| *is_so && !self.valid).map(|(concern, _)| concern)
    }

    fn explain(&self, concern: Concern) -> String {
        let timestamp =
            self.timestamps.problem.as_ref().map(|problem| format!(" The timestamp is not verified: {problem}"));
        self.problem.clone().unwrap_or_else(|| self.warning(concern).en + &timestamp.unwrap_or_default())
    }
}

impl Concern {
    /// Returns the comparison that has found this difference.
    const fn waiver(self) -> Option<Waiver> {
        Some(match self {
            Self::SignerDiffers => Waiver::Doctor,
            Self::PharmacistDiffers => Waiver::Pharmacist,
            Self::FacilityDiffers | Self::PharmacyDiffers => Waiver::Facility,
            Self::PatientDiffers => Waiver::Patient,
            Self::PrescriptionDiffers => Waiver::Prescription,
            _ => return None,
        })
    }

    /// Returns who can do what about it, in Japanese and in English.
    const fn remedy(self) -> (&'static str, &'static str) {
        match self {
            Self::IssuerUnknown => (
                "正規の認証局であれば、薬局のシステム管理者がその証明書を追加し、再起動します。",
                "If that CA is genuine, the pharmacy's administrator can add its certificate and restart.",
            ),
            Self::RevocationNotChecked => (
                "1分後にもう一度試してください。続く場合は、薬局のシステム管理者が認証局の失効リスト（CRL）を取得できるようにします。",
                "Try again in a minute. If this lasts, the pharmacy's administrator must make the CA's CRL available.",
            ),
            Self::ExpiredUnproven | Self::RevokedUnproven => (
                "電子処方箋管理サービスから取得した処方箋を使ってください。そのタイムスタンプの認証局は、薬局のシステム管理者が追加できます。",
                "Use the national service's copy. The pharmacy's administrator can add the CA of its timestamp.",
            ),
            _ if self.waiver().is_some() => {
                ("文書と、ログインしている署名者を確認してください。", "Check the document, and who is logged in.")
            }
            _ => ASK_PRESCRIBER,
        }
    }
}
