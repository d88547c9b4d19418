//! The quickstart's last steps: an auditor proves the prescription and writes the report.

use std::path::Path;
use std::time::Duration;

use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::files::{self, MODE_PERSONAL, MODE_PUBLIC};
use warifu_desk::Silent;
use warifu_desk::audit::evidence::{ReportVerdict, prove, verify};
use warifu_desk::audit::{Auditor, report};
use warifu_document::DOCUMENT_FILE_BYTES_MAX;
use warifu_protocol::OfficerRole;
use warifu_report::{Period, Tally};
use warifu_trial::cluster::LocalCluster;

use super::error::QuickstartError;
use super::report::Recorder;

/// Long enough for a busy machine.
const CALL_DEADLINE: Duration = Duration::from_secs(60);

/// Writes the evidence for `prescription`, the genesis that verifies it, and the report into `directory`.
pub(super) async fn run(
    cluster: &LocalCluster,
    prescription: &Path,
    directory: &Path,
    recorder: &mut Recorder,
) -> Result<(), QuickstartError> {
    let [evidence, genesis, page] =
        ["prescription.evidence", "genesis.toml", "report.html"].map(|name| directory.join(name));
    files::write_new(&genesis, cluster.genesis().document().to_toml().as_bytes(), MODE_PUBLIC)?;
    let proving = async {
        let auditor = auditor(cluster).await?;
        let lines = write_evidence(&auditor, prescription, &evidence).await?;
        Ok::<_, QuickstartError>((auditor, lines))
    };
    let (auditor, story) =
        recorder.step("prove the prescription, verify the proof", proving, |_| "proved".to_owned()).await?;
    (recorder.report.evidence, recorder.report.genesis, recorder.report.story) = (Some(evidence), Some(genesis), story);
    let tally = |tally: &Tally| format!("criteria: {tally}");
    recorder.step("write the assessor's report", write_report(&auditor, &page), tally).await?;
    recorder.report.report = Some(page);
    Ok(())
}

async fn auditor(cluster: &LocalCluster) -> Result<Auditor, QuickstartError> {
    let officer = cluster.officers.of_role(OfficerRole::Auditor, 1).next();
    let (genesis, client) = (cluster.genesis(), cluster.client(LocalCluster::CLIENT_CA, CALL_DEADLINE)?);
    let officer = officer.expect("the quickstart's cluster has an auditor");
    Ok(Auditor::of_officer(&Trust::founded(genesis.clone()), client, officer).await?)
}

/// Returns the lines of the verification.
async fn write_evidence(auditor: &Auditor, prescription: &Path, path: &Path) -> Result<Vec<String>, QuickstartError> {
    let document = files::read(prescription, "prescription", DOCUMENT_FILE_BYTES_MAX)?;
    let evidence = prove(auditor, &document, &Silent).await?.to_bytes();
    files::write_new(path, &evidence, MODE_PERSONAL)?;
    let verification = verify(&evidence, &document, auditor.genesis());
    match verification.checks.iter().find(|check| check.verdict != ReportVerdict::Proved) {
        Some(check) => Err(QuickstartError::Unproved { reason: check.reason.clone() }),
        None => Ok(verification.lines()),
    }
}

async fn write_report(auditor: &Auditor, path: &Path) -> Result<Tally, QuickstartError> {
    let period = Period { from: auditor.genesis().body().created, to: now() };
    let signed = report::prepare(auditor, period, &Silent).await?;
    files::write_new(path, signed.to_html().as_bytes(), MODE_PERSONAL)?;
    Ok(signed.report.tally())
}
