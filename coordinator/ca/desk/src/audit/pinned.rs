//! The check of a file's roster against the roster pin.

use warifu_client::cluster::{RosterError, Trust};
use warifu_client::error::chain;
use warifu_pages::{Text, text};
use warifu_protocol::ConsentsFile;
use warifu_report::{Check, SignedReport, Verdict, Verification, is_report};

use super::Auditor;
use super::evidence::{Absence, Evidence, unpinned_caveat, verify_either};

impl Auditor {
    /// Verifies evidence or a proof of absence, under the roster and the pin with which this auditor reads.
    #[must_use]
    pub fn verify_evidence(&self, file: &[u8], document: &[u8]) -> Verification {
        let mut verification = verify_either(file, document, self.genesis(), Some(self.cluster()));
        add_pin_check(&mut verification, file, &self.trust);
        verification
    }
}

/// Adds that check to the verification of evidence or of a report, if a pin is set and the file can be read.
pub fn add_pin_check(verification: &mut Verification, file: &[u8], trust: &Trust) {
    let Some(pin) = trust.pin else { return };
    let orders = match is_report(file) {
        true => SignedReport::read(file).ok().map(|(signed, _)| signed.report.roster_orders),
        false => Evidence::parse(file).ok().map(|evidence| evidence.cluster_orders),
    };
    let of_absence = || {
        let Absence { cluster_orders, consents, .. } = Absence::parse(file)?.ok()?;
        Some(trust.newest(cluster_orders, ConsentsFile { consents }).map(drop))
    };
    let (verdict, Text { ja, en }) = match orders.map(|orders| trust.check_recorded(&orders)).or_else(of_absence) {
        None => return,
        Some(Ok(())) => (
            Verdict::Proved,
            text!(
                "ファイルの名簿は、名簿のピン {pin} と一致します。",
                "the file's roster agrees with the roster pin {pin}"
            ),
        ),
        Some(Err(RosterError::Pin(error))) => (
            Verdict::Incomplete,
            text!(
                "名簿のピンを確認できません。現在の名簿と拠点の同意を指定して、検証し直してください。",
                "{error}; verify again with the current roster and its consents"
            ),
        ),
        Some(Err(error)) => {
            let reason = chain(&error);
            (
                Verdict::Refuted,
                text!(
                    "ファイルの名簿は、ジェネシスまたは手元の名簿と矛盾します。",
                    "the file's roster is refused: {reason}"
                ),
            )
        }
    };
    if verdict == Verdict::Proved {
        verification.checks.retain(|check| *check != unpinned_caveat());
    }
    verification.verdict = verification.verdict.max(verdict);
    verification.checks.push(Check { name: "pin".to_owned(), verdict, reason: en, japanese: Some(ja) });
}
