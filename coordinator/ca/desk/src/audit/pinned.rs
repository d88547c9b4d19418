//! The check of a file's roster against the roster pin.

use warifu_client::cluster::{RosterError, Trust};
use warifu_client::error::chain;
use warifu_pages::{Text, text};
use warifu_protocol::RosterFile;
use warifu_report::{Check, ReportVerdict, SignedReport, Verification, is_report};

use super::Auditor;
use super::evidence::{Absence, Evidence, verify_either};

impl Auditor {
    /// Verifies evidence or a proof of absence, under the roster and the pin with which this auditor reads.
    #[must_use]
    pub fn verify_evidence(&self, file: &[u8], document: &[u8]) -> Verification {
        let mut verification = verify_either(file, document, self.genesis(), Some(self.cluster()));
        add_pin_check(&mut verification, file, &self.trust);
        verification
    }
}

/// Adds that check to the verification of evidence or of a report, if the file can be read.
pub fn add_pin_check(verification: &mut Verification, file: &[u8], trust: &Trust) {
    let pin = trust.pin;
    let Some(RosterFile { orders, consents }) = roster_in(file) else { return };
    let (verdict, Text { ja, en }) = match trust.newest_of_stored(orders, &consents) {
        // The file's own checks have compared it with the genesis already.
        Ok(_) | Err(RosterError::Chain(_)) if !trust.has_own_pin() => return,
        Ok(_) => (
            ReportVerdict::Proved,
            text!(
                "ファイルの構成情報は、構成情報のピン {pin} と一致します。",
                "the file's roster agrees with the roster pin {pin}"
            ),
        ),
        Err(RosterError::Pin(error)) => (
            ReportVerdict::Incomplete,
            text!(
                "構成情報のピンを確認できません。現在の構成情報と拠点の同意を指定して、検証し直してください。",
                "{error}; verify again with the current roster and its consents"
            ),
        ),
        Err(error) => {
            let reason = chain(&error);
            (
                ReportVerdict::Refuted,
                text!(
                    "ファイルの構成情報は、ジェネシスまたは手元の構成情報と矛盾します。",
                    "the file's roster is refused: {reason}"
                ),
            )
        }
    };
    if verdict == ReportVerdict::Proved {
        verification.checks.retain(|check| !check.is_warning());
    }
    verification.verdict = verification.verdict.max(verdict);
    verification.checks.push(Check { name: "pin".to_owned(), verdict, reason: en, japanese: Some(ja) });
}

fn roster_in(file: &[u8]) -> Option<RosterFile> {
    if is_report(file) {
        let (SignedReport { report, .. }, _) = SignedReport::read(file).ok()?;
        return Some(RosterFile { consents: report.roster_consents().to_vec(), orders: report.roster_orders });
    }
    if let Some(absence) = Absence::parse(file) {
        let Absence { cluster_orders, consents, .. } = absence.ok()?;
        return Some(RosterFile { orders: cluster_orders, consents });
    }
    let Evidence { cluster_orders, consents, .. } = Evidence::parse(file).ok()?;
    Some(RosterFile { orders: cluster_orders, consents: consents.unwrap_or_default() })
}
