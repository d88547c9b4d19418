//! The quickstart's steps, from an empty directory to the evidence for a signed prescription.

#![expect(clippy::result_large_err, reason = "the first error ends the trial")]

use std::path::{Path, PathBuf};
use std::time::Duration;

use warifu_client::card::CardAlgorithm;
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_PERSONAL};
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_document::{DOCUMENT_FILE_BYTES_MAX, Embedding, sample, to_utf8};
use warifu_protocol::{CredentialId, DocumentKind, NodeId, RequestHash, SubjectFields};
use warifu_trial::cluster::{Holder, LocalCluster, LocalClusterError, LocalClusterOptions, NewHolder, OpenSession};
use warifu_trial::cluster::{LoadSummary, RATE, SECONDS_MAX, document_id, rounded};

use super::application::{self, Registry};
use super::audit;
use super::error::QuickstartError;
use super::key_progress::KeyProgress;
use super::outage::{self, Recovery};
use super::report::Recorder;

/// The inputs of the scenario.
pub(super) struct ScenarioInputs {
    pub(super) options: LocalClusterOptions,
    /// True if the sites can generate RSA keys.
    pub(super) can_generate: bool,
    /// The prescription to sign and its path, or `None` for the sample.
    pub(super) document: Option<(PathBuf, String)>,
    /// The path of the signed prescription, or `None` for the cluster's directory.
    pub(super) out: Option<PathBuf>,
}

/// The cluster after the scenario, still running.
pub(super) struct Trial {
    pub(super) cluster: LocalCluster,
    pub(super) doctor: Holder,
    pub(super) pharmacist: Holder,
    pub(super) registry: Registry,
    /// The failure of the outage or the audit. All earlier steps succeeded.
    pub(super) failure: Option<QuickstartError>,
}

/// Reads a prescription. Rejects one that the coordinator would refuse, or that has no place for the national service's
/// id.
pub(super) fn read_prescription(path: &Path) -> Result<String, QuickstartError> {
    let file = files::read(path, "prescription", DOCUMENT_FILE_BYTES_MAX)?;
    let refused = |source| QuickstartError::Document { path: path.to_owned(), source };
    let embedding =
        Embedding::new(to_utf8(&file).map_err(refused)?.into_owned(), DocumentKind::Prescription).map_err(refused)?;
    embedding.check(RequestHash::new([0; RequestHash::LEN])).map_err(refused)?;
    sample::register(embedding.xml(), &document_id()).map_err(refused)?;
    Ok(embedding.into_xml())
}

/// Runs the scenario step by step.
pub(super) async fn run_scenario(plan: ScenarioInputs, recorder: &mut Recorder) -> Result<Trial, QuickstartError> {
    let (n, t) = (plan.options.nodes, plan.options.threshold);
    let options = plan.options.clone();
    let found = async move {
        tokio::task::spawn_blocking(move || LocalCluster::found_with_auditor(&options).map_err(QuickstartError::from))
            .await
            .expect("founding does not panic")
    };
    let mut cluster = recorder
        .step("make keys, trial CAs and genesis", found, |cluster: &LocalCluster| {
            format!("{t} of {n}, strict cluster {}…", &cluster.genesis().cluster().to_string()[..12])
        })
        .await?;
    let start = async {
        cluster.share_the_machine()?;
        cluster.keep_journals()?;
        cluster.start()?;
        cluster.wait_ready(READY_DEADLINE).await
    };
    recorder.step("start the processes", start, |()| format!("{n} nodes and 1 coordinator, all confirmed")).await?;

    let terminals = (TerminalKey::generate(KeyKind::Ed25519), TerminalKey::generate(KeyKind::P256));
    let (clinic, pharmacy) =
        (terminals.0.map_err(LocalClusterError::from)?, terminals.1.map_err(LocalClusterError::from)?);
    recorder
        .step("bring in revocation lists, facilities and terminals", prepare(&cluster, &clinic, &pharmacy), |()| {
            "2 CRLs, 2 facilities, 2 terminals".to_owned()
        })
        .await?;
    let (doctor, pharmacist) = enrol(&cluster, plan.can_generate, recorder).await?;
    let certify = async {
        cluster.certify(doctor, &["Medical Doctor"]).await?;
        cluster.certify(pharmacist, &["Pharmacist"]).await
    };
    recorder.step("sign CSRs, certify and install", certify, |()| "Medical Doctor, Pharmacist".to_owned()).await?;
    let (doctor, pharmacist) = recorder
        .step("make trial cards and bind them", bind(&cluster, doctor, pharmacist, clinic, pharmacy), |_| {
            "RSA-2048 and P-384, 2 operators each".to_owned()
        })
        .await?;
    let (mut writing, mut dispensing) = recorder
        .step("log in with the cards' PINs", log_in(&cluster, &doctor, &pharmacist), |_| {
            "2 sessions, cards checked by OCSP".to_owned()
        })
        .await?;

    let signed_directory = cluster.directory().join(SIGNED_DIRECTORY);
    files::make_directory(&signed_directory)?;
    let trust = signed_directory.join(TRUST_FILE);
    cluster.write_trust_anchor(&trust)?;
    recorder.report.trust = Some(trust);

    let path = plan.out.clone().unwrap_or_else(|| signed_directory.join("prescription.xml"));
    let (xml, file) = match &plan.document {
        // Nothing is made up in a person's own document.
        Some((_, xml)) => (xml.clone(), SignedFile::AsSigned(&path)),
        None => (sample::new_prescription_on(now()), SignedFile::Registered(&path)),
    };
    let signing = sign(&cluster, &mut writing, xml, DocumentKind::Prescription, file);
    let (prescription, _) = recorder.step("sign and verify the prescription", signing, |(_, by)| by.clone()).await?;
    recorder.report.prescription = Some(path.clone());
    let prescription_file = path;
    let xml = sample::new_dispensing(&prescription).map_err(QuickstartError::Dispensing)?;
    let path = signed_directory.join("dispensing.xml");
    let signing = sign(&cluster, &mut dispensing, xml, DocumentKind::Dispensing, SignedFile::Registered(&path));
    recorder.step("sign and verify the dispensing", signing, |(_, by)| by.clone()).await?;
    recorder.report.dispensing = Some(path);

    let registry = application::start_registrar(&cluster, &plan.options.program)?;
    if plan.can_generate {
        admit_dentist(&cluster, &registry, &doctor.terminal_file, recorder).await?;
    }

    let survived = recorder
        .step("kill the leader and more under load, restart", outage::run(&mut cluster, writing), |outage| {
            format!("killed {}", list(&outage.killed))
        })
        .await;
    let outcome = match survived.and_then(|outage| note_outage(recorder, outage.summary, outage.back)) {
        Ok(()) => audit::run(&cluster, &prescription_file, &signed_directory, recorder).await,
        failed => failed,
    };
    Ok(Trial { cluster, doctor, pharmacist, registry, failure: outcome.err() })
}

/// Takes a dentist from her application to her first prescription.
async fn admit_dentist(
    cluster: &LocalCluster,
    registry: &Registry,
    terminal: &Path,
    recorder: &mut Recorder,
) -> Result<(), QuickstartError> {
    let (dentist, dossier) = recorder
        .step(
            "a dentist applies with her trial card",
            application::apply(cluster, registry, terminal),
            |(_, dossier)| {
                let (id, licence) = (dossier.short_id(), dossier.licence.verdict.texts().1);
                format!("application {id}…, JPKI signature valid\nlicence register: {licence}")
            },
        )
        .await?;
    recorder
        .step("officers accept, each asked once", application::accept(cluster, registry, dossier), |status| {
            format!("RSA-2048 key, certificate, card: {}\nnever whole: made by the nodes", status.stage.texts().1)
        })
        .await?;
    let first_prescription = async {
        let file = cluster.directory().join("dentist").join("session.json");
        let mut session = dentist.log_in(cluster, &file, KeyKind::Ed25519, SPARE_SIGNATURES).await?;
        let signed = session.sign(sample::new_prescription_on(now()), DocumentKind::Prescription).await?;
        must_verify(cluster, &signed.xml, DocumentKind::Prescription)?;
        Ok::<_, QuickstartError>(signed.certificate)
    };
    recorder
        .step("the dentist logs in and signs", first_prescription, |certificate| {
            format!("valid, by {}\n{}", certificate.hc_roles().unwrap_or_default().join(", "), certificate.subject())
        })
        .await?;
    Ok(())
}

/// Adds the outage's figures to the report and checks them: first the documents, then the nodes.
fn note_outage(recorder: &mut Recorder, summary: LoadSummary, back: Recovery) -> Result<(), QuickstartError> {
    let mut row = |step: &str, seconds: f64, result: String| {
        recorder.report.steps.push(super::report::Step { step: step.to_owned(), seconds, result });
    };
    row(
        &format!("  load of {} documents/s", summary.rate),
        summary.outage_seconds,
        format!(
            "attempted {}, failed {}, retried {}\nsigned during the outage {}, longest gap {:.0} ms\nlatency p50 \
             {:.0} ms, p99 {:.0} ms",
            summary.attempted,
            summary.failed,
            summary.retried,
            summary.signed_during_outage,
            summary.longest_gap_millis,
            summary.latency_p50_millis,
            summary.latency_p99_millis
        ),
    );
    for (node, time) in back.times {
        row(&format!("  node {node} gives shares again"), rounded(time), "yes".to_owned());
    }
    recorder.report.outage = Some(summary.clone());
    if let Some(first) = summary.first_failure {
        return Err(QuickstartError::LoadFailed { failed: summary.failed, attempted: summary.attempted, first });
    }
    if summary.signed_during_outage == 0 {
        return Err(QuickstartError::NothingSigned);
    }
    back.failure.map_or(Ok(()), Err)
}

async fn prepare(
    cluster: &LocalCluster,
    clinic: &TerminalKey,
    pharmacy: &TerminalKey,
) -> Result<(), LocalClusterError> {
    cluster.publish_crls(1).await?;
    for (facility, terminal) in [(LocalCluster::CLINIC, clinic), (LocalCluster::PHARMACY, pharmacy)] {
        let facility = facility.parse().expect("the facilities' names are names");
        cluster.enrol_facility(&facility, terminal.terminal, terminal.public()).await?;
    }
    Ok(())
}

/// Shows two origins of a key, and returns the doctor's credential and the pharmacist's.
async fn enrol(
    cluster: &LocalCluster,
    can_generate: bool,
    recorder: &mut Recorder,
) -> Result<(CredentialId, CredentialId), QuickstartError> {
    let holder = |id: &str, name: &str, number: &str| NewHolder {
        holder: id.parse().expect("the holders' identifiers are names"),
        subject: SubjectFields::new("JP", None, name, number).expect("the holders' subjects are subjects"),
    };
    let (n, doctor) = (cluster.genesis().body().nodes.len(), holder("trial-doctor", "TRIAL Ishi", "TRIAL-0001"));
    let doctor = if can_generate {
        let result = |_: &_| format!("RSA-2048, never whole: made by {n} nodes\nproof of origin verified");
        let progress = KeyProgress::start();
        recorder.step("generate the doctor's key at the sites", cluster.generate(&doctor, &progress), result).await?
    } else {
        let result = |_: &_| "RSA-2048, once whole: these t and n\ncannot generate RSA keys".to_owned();
        recorder.step("import the doctor's key", cluster.import_new_key(&doctor), result).await?
    };
    let pharmacist = holder("trial-pharmacist", "TRIAL Yakuzaishi", "TRIAL-0002");
    let pharmacist = recorder
        .step("import the pharmacist's key", cluster.import_new_key(&pharmacist), |_| {
            "RSA-2048, split into shares".to_owned()
        })
        .await?;
    Ok((doctor, pharmacist))
}

async fn bind(
    cluster: &LocalCluster,
    doctor: CredentialId,
    pharmacist: CredentialId,
    clinic: TerminalKey,
    pharmacy: TerminalKey,
) -> Result<(Holder, Holder), LocalClusterError> {
    let directory = |name: &str| cluster.directory().join(name);
    let (at_clinic, at_pharmacy) = (LocalCluster::CLINIC, LocalCluster::PHARMACY);
    let (rsa, ecdsa) = (CardAlgorithm::RsaSha256, CardAlgorithm::EcdsaP384Sha384);
    let doctor =
        Holder::equip(cluster, &directory("doctor"), doctor, at_clinic, LocalCluster::CLIENT_CLINIC, rsa, clinic)?;
    let pharmacist = Holder::equip(
        cluster,
        &directory("pharmacist"),
        pharmacist,
        at_pharmacy,
        LocalCluster::CLIENT_PHARMACY,
        ecdsa,
        pharmacy,
    )?;
    for holder in [&doctor, &pharmacist] {
        cluster.bind(holder.credential, &mut holder.card()?, &holder.pin()?).await?;
    }
    Ok((doctor, pharmacist))
}

async fn log_in(
    cluster: &LocalCluster,
    doctor: &Holder,
    pharmacist: &Holder,
) -> Result<(OpenSession, OpenSession), LocalClusterError> {
    let file = |name: &str| cluster.directory().join(name).join("session.json");
    let writing =
        doctor.log_in(cluster, &file("doctor"), KeyKind::Ed25519, RATE * SECONDS_MAX + SPARE_SIGNATURES).await?;
    let dispensing = pharmacist.log_in(cluster, &file("pharmacist"), KeyKind::P256, SPARE_SIGNATURES).await?;
    Ok((writing, dispensing))
}

/// The form in which a signed document is saved.
enum SignedFile<'a> {
    /// The document as it comes back.
    AsSigned(&'a Path),
    /// The same with the id of the national service.
    Registered(&'a Path),
}

/// Signs and verifies a document, puts in the id that the national service gives it afterwards, verifies it again, and
/// writes one of the two. Returns it with its id, and who signed it.
async fn sign(
    cluster: &LocalCluster,
    session: &mut OpenSession,
    xml: String,
    kind: DocumentKind,
    file: SignedFile<'_>,
) -> Result<(String, String), QuickstartError> {
    let signed = session.sign(xml, kind).await?;
    let count = must_verify(cluster, &signed.xml, kind)?;
    let id = document_id();
    let registered =
        sample::register(&signed.xml, &id).map_err(|source| QuickstartError::Unregistered { kind, source })?;
    must_verify(cluster, &registered, kind)?;
    let (path, written) = match file {
        SignedFile::AsSigned(path) => (path, &signed.xml),
        SignedFile::Registered(path) => (path, &registered),
    };
    files::write_new(path, written.as_bytes(), MODE_PERSONAL)?;
    let roles = signed.certificate.hc_roles().unwrap_or_default().join(", ");
    let signer = signed.certificate.subject().to_string();
    let later = if registered == signed.xml {
        String::new()
    } else {
        format!("\nstill valid after the national service adds its id:\n{id}")
    };
    Ok((registered, format!("{count} signature(s) valid, by {roles}\n{signer}{later}")))
}

/// Verifies a document under the trial CA; returns the number of its signatures.
fn must_verify(cluster: &LocalCluster, xml: &str, kind: DocumentKind) -> Result<usize, QuickstartError> {
    let report = cluster.verdict(xml.as_bytes())?;
    if report.valid {
        return Ok(report.signatures.len());
    }
    let problems = report.signatures.iter().filter_map(|signature| signature.problem.clone());
    let problem = report.problem.into_iter().chain(problems).collect::<Vec<_>>().join("; ");
    Err(QuickstartError::Invalid { kind, problem })
}

fn list(nodes: &[NodeId]) -> String {
    let names: Vec<String> = nodes
        .iter()
        .enumerate()
        .map(|(index, node)| if index == 0 { format!("{node} (leader)") } else { node.to_string() })
        .collect();
    names.join(", ")
}

/// Directory of the signed documents, the audit's files and what checks them; it stays when the rest is removed.
pub(super) const SIGNED_DIRECTORY: &str = "signed";
/// The trial CA's certificate, in that directory.
pub(super) const TRUST_FILE: &str = "trial-hpki-ca.pem";
/// Elections and confirmations take some seconds, and more than 30 on an overloaded machine.
const READY_DEADLINE: Duration = Duration::from_secs(120);
/// Signatures that a session allows in addition to the load: the scenario's, and the user's with `--keep`.
const SPARE_SIGNATURES: u32 = 200;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::console::Console;

    #[test]
    fn failed_outage_step_is_reported_as_error() {
        let good = LoadSummary { rate: RATE, attempted: 400, signed_during_outage: 1, ..LoadSummary::default() };
        let failed = LoadSummary { failed: 1, first_failure: Some("signers-unavailable".to_owned()), ..good };
        let idle = LoadSummary { signed_during_outage: 0, ..good.clone() };
        let (not_signed, none) = (
            "1 of 400 documents were not signed; the first: signers-unavailable",
            "no document was signed while nodes were down",
        );
        let away = "node 3 was restarted but gave no signature share again: no route";
        let rows = [
            (good.clone(), false, None),
            (failed.clone(), false, Some(not_signed)),
            (idle, false, Some(none)),
            (good, true, Some(away)),
            // A document that failed is the worse of the two.
            (failed, true, Some(not_signed)),
        ];
        let node = |id| NodeId::new(id).expect("a node id");
        for (summary, stays_away, expected) in rows {
            let failure = stays_away.then(|| QuickstartError::NotBack { node: node(3), state: "no route".to_owned() });
            let back = Recovery { times: BTreeMap::from([(node(2), Duration::from_millis(1500))]), failure };
            let mut recorder = Recorder::new(Console::new(true));
            let outcome = note_outage(&mut recorder, summary.clone(), back).map_err(|error| error.to_string());
            assert_eq!(outcome.err().as_deref(), expected);
            let steps: Vec<(&str, f64)> =
                recorder.report.steps.iter().map(|step| (step.step.trim(), step.seconds)).collect();
            assert_eq!(steps, [("load of 25 documents/s", 0.0), ("node 2 gives shares again", 1.5)]);
            assert_eq!(recorder.report.outage, Some(summary));
        }
    }
}
