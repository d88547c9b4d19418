//! Adds an officer's attestation to a report.

use warifu_client::clock::now;
use warifu_client::keys::OfficerKey;
use warifu_report::{Answers, Party, SignedReport};

use super::error::ReportError;

/// Signs a report that was just prepared, so that the custodian can tell that its findings were not edited.
pub fn sign_as_preparer(report: &mut SignedReport, key: &OfficerKey) -> Result<(), ReportError> {
    attest(report, Party::Preparer, Answers::default(), key)
}

/// Signs a party's answers together with the report and its earlier attestations. The caller must have checked those
/// with [`SignedReport::check`].
pub fn attest(report: &mut SignedReport, party: Party, answers: Answers, key: &OfficerKey) -> Result<(), ReportError> {
    let body = report.draft(party, key.officer(), answers, now())?;
    let signature = key.sign_attestation(body.digest())?;
    Ok(report.add(body, signature)?)
}
