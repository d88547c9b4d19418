//! The instructions that `quickstart --keep` prints.

use std::path::Path;

use warifu_trial::cluster::{LocalCluster, TrialGateway};

use super::agent::TrialAgent;
use super::gateway::DIRECTORY;
use super::scenario::{SIGNED_DIRECTORY, TRUST_FILE, Trial};
use super::shell::word;
use crate::examples::{CLOUD_EHR_FILE, DOCTOR, PHARMACIST};

/// Returns commands that can be pasted into a shell unchanged.
pub(super) fn text(trial: &Trial, agent: &TrialAgent, gateway: &TrialGateway, program: &Path) -> String {
    let cluster = &trial.cluster;
    let (url, directory, program) = (cluster.url(), cluster.directory(), word(program));
    let inside = |path: &str| word(&directory.join(path));
    let client = |client: &str| {
        let files = &cluster.identity(client).files;
        (word(&files.certificate), word(&files.key))
    };
    let ca = word(&cluster.ca_file());
    let connection =
        |(certificate, key): &(String, String)| format!("--api {url} --ca {ca} --cert {certificate} --key {key}");
    let (clinic, operations) = (client(LocalCluster::CLIENT_CLINIC), client(LocalCluster::CLIENT_OPERATIONS));
    let (at_clinic, at_operations) = (connection(&clinic), connection(&operations));
    let (registrar, desk) = (&trial.registry.files, connection(&client(LocalCluster::CLIENT_CA)));
    let at_registrar = format!("--registrar {} --registrar-ca {} {desk}", registrar.url, word(&registrar.ca_file));
    let doctor = &trial.doctor;
    let (session, signed) = (inside("my-session.json"), inside(&format!("{SIGNED_DIRECTORY}/mine.xml")));
    let login = format!(
        "{program} terminal login --credential {} --facility {} --terminal-key {} --genesis {} --card {} --pin-file {} --max 100 --out {session} {at_clinic}",
        doctor.credential,
        doctor.facility,
        word(&doctor.terminal_file),
        word(&cluster.genesis_file()),
        word(&doctor.card_file),
        word(&doctor.pin_file),
    );
    let agent_url = format!("http://{}", agent.serving.address);
    let (token, config, data) = (word(&agent.token), word(&agent.config_file), word(&agent.data));
    let signed_by_agent = inside(&format!("{SIGNED_DIRECTORY}/by-agent.xml"));
    let (gateway_url, origin, example) = (&gateway.config.url, &gateway.origin, inside(DIRECTORY));
    let pin = doctor.pin_file.display();
    let genesis = word(&cluster.genesis_file());
    let as_auditor = format!(
        "--genesis {genesis} --officer {} --passphrase-file {} {}",
        inside("officers/auditor.key"),
        word(&cluster.officers.passphrase_file),
        connection(&client(LocalCluster::CLIENT_CA)),
    );
    let [evidence, report] = ["mine.evidence", "today.html"].map(|name| inside(&format!("{SIGNED_DIRECTORY}/{name}")));
    format!(
        "The cluster stays up until Ctrl-C.\n\
         coordinator   {url}\n\
         clinic        {} {}\n\
         operations    {} {}\n\
         the agent     {agent_url}/ (open it in a browser)\n\
         the gateway   {gateway_url}\n\
         Sign a prescription through the agent, as a clinic's software does:\n  \
         curl --fail-with-body -sS --noproxy '*' {agent_url}/v1/sign -H \"Authorization: Bearer $(cat {token})\" \
         -d \"{{\\\"holder\\\":\\\"{DOCTOR}\\\",\\\"id\\\":\\\"visit-1\\\",\\\"csv\\\":\\\"$(base64 < {data} | tr -d '\\n')\\\"}}\"\n  \
         {program} terminal sign {data} {signed_by_agent} --holder {DOCTOR} --agent {config}\n\
         Run a cloud EHR that signs through the gateway:\n  \
         (cd {example} && python3 {CLOUD_EHR_FILE} {gateway_url} {origin} trial-doctor)\n\
         Open {origin}/, press Sign, accept the gateway's trial certificate, and type the PIN in {pin}\n\
         Show the cluster's status:\n  {program} status {at_operations}\n  curl --noproxy '*' --cacert {ca} --cert {} --key {} {url}/v1/status\n\
         List the credentials:\n  {program} credential list {at_operations}\n\
         List the applications:\n  {program} registrar list --all {at_registrar}\n\
         Log in as the doctor, sign a prescription, log out:\n  {login}\n  \
         {program} terminal sign {} --session {session} --kind prescription --out {signed} {at_clinic}\n  \
         {program} verify {signed} {}\n  \
         {program} terminal logout --session {session} {at_clinic}\n\
         As an auditor, list the doctor's signatures, prove the one above, and write a report:\n  \
         {program} audit search --holder trial-doctor --kind signature {as_auditor}\n  \
         {program} audit prove {signed} --out {evidence} {as_auditor}\n  \
         {program} audit verify {evidence} --document {signed} --genesis {genesis}\n  \
         {program} audit report --from yesterday --to now --out {report} {as_auditor}\n\
         The pharmacy's software names {PHARMACIST} at the agent, and trial-pharmacist at the gateway, with pharmacy.token\n\
         The pharmacist is credential {} at facility {}; everything lies in {}",
        clinic.0,
        clinic.1,
        operations.0,
        operations.1,
        operations.0,
        operations.1,
        inside(UNSIGNED_FILE),
        super::report::trust_options(&directory.join(SIGNED_DIRECTORY).join(TRUST_FILE)),
        trial.pharmacist.credential,
        trial.pharmacist.facility,
        directory.display(),
    )
}

/// An unsigned sample for the person to sign.
pub(super) const UNSIGNED_FILE: &str = "unsigned-prescription.xml";
