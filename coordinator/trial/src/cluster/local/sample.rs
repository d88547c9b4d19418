//! The first signature of a cluster that a trial set-up has prepared and somebody else runs.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::Serialize;
use warifu_agent::{AgentConfig, HolderConfig};
use warifu_client::card::CardAlgorithm;
use warifu_client::clock::now;
use warifu_client::cluster::load_genesis;
use warifu_client::files::{self, MODE_PERSONAL, MODE_PUBLIC};
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_document::sample;
use warifu_protocol::wire::ObjectRef;
use warifu_protocol::{CredentialId, DocumentKind, Name, ObjectVersion, OrderCommand, SubjectFields};
use warifu_setup::{ClientRole, GENESIS_FILE, Mode, SETUP_FILE, Setup, client_key};

use super::{CoordinatorProcess, Daemon, LocalCluster, write_toml};
use crate::cluster::clients::{ClientFiles, ClientIdentity};
use crate::cluster::desk::NewHolder;
use crate::cluster::error::LocalClusterError;
use crate::cluster::holder::Holder;
use crate::cluster::officers::{Officers, PASSPHRASE_FILE};
use crate::cluster::readiness::{POLL_DEADLINE, cannot_sign, lacks_nodes, wait_for};
use crate::cluster::setup::{HPKI_DIRECTORY, HTTPS_CA_FILE, JPKI_DIRECTORY, officer_file, open_officer};
use crate::pki::{TrialHpki, TrialJpki};

/// The doctor's directory. It gets this name only when the enrolment is complete.
const DOCTOR: &str = "doctor";
const UNFINISHED_DOCTOR: &str = ".doctor";
const CREDENTIAL_FILE: &str = "credential.json";
const CREDENTIAL_BYTES_MAX: usize = 1024;
const SESSION_FILE: &str = "session.json";
const AGENT_FILE: &str = "agent.toml";
/// The agent has a terminal of its own, because a login ends the holder's earlier session at the same terminal.
const AGENT_TERMINAL_FILE: &str = "agent-terminal.key";
/// The agent's default port.
const AGENT_PORT: u16 = 18750;

/// A signed and verified prescription.
#[derive(Clone, Debug, Serialize)]
pub struct Sample {
    pub credential: CredentialId,
    /// The subject of the doctor's certificate.
    pub signer: String,
    /// The suite of the doctor's key, such as `rsa-2048`.
    pub suite: String,
    pub prescription: PathBuf,
    /// The CA certificate that verifies the prescription.
    pub trust: PathBuf,
    /// The configuration of an agent that signs for the doctor.
    pub agent: PathBuf,
}

/// Loads fresh CRLs, enrols a doctor with an RSA key unless an earlier call has, signs a prescription and verifies it.
///
/// `urls` replace the coordinators' addresses of the set-up file, unless there are none. The cluster has the time
/// `wait` to become ready.
///
/// # Errors
/// [`LocalClusterError::NoTrial`], [`LocalClusterError::Unavailable`], or the cluster's refusal.
pub async fn sign_sample(
    directory: &Path,
    urls: &[String],
    wait: Duration,
    progress: fn(&str),
) -> Result<Sample, LocalClusterError> {
    let (cluster, facility) = attach(directory, urls)?;
    let (home, deadline) = (directory.join(DOCTOR), (Instant::now() + wait, wait));
    let _lock = files::try_lock_beside(&home)?.ok_or_else(|| LocalClusterError::Busy { path: directory.to_owned() })?;
    let body = cluster.genesis().body();
    // A new RSA key is dealt to every node. Signing needs a threshold, and an order needs a majority.
    let needed =
        if home.exists() { usize::from(body.threshold.0).max(body.nodes.len() / 2 + 1) } else { body.nodes.len() };
    progress("waiting for the nodes");
    wait_for(&cluster, deadline, |status| lacks_nodes(status, needed)).await?;
    progress("loading the CRLs");
    cluster.publish_crls(now().0).await?;
    wait_for(&cluster, deadline, cannot_sign).await?;
    if !home.exists() {
        progress("enrolling a doctor");
        enrol(&cluster, &facility).await?;
    }

    progress("signing a prescription");
    let credential = files::read_json(&home.join(CREDENTIAL_FILE), "credential id", CREDENTIAL_BYTES_MAX)?;
    let doctor = Holder::open(&home, credential, facility, LocalCluster::CLIENT_CLINIC)?;
    let session_file = home.join(SESSION_FILE);
    if session_file.exists() {
        // An interrupted run left it. The login below ends its session.
        files::remove(&session_file)?;
    }
    let mut session = doctor.log_in(&cluster, &session_file, KeyKind::Ed25519, 1).await?;
    let signed = session.sign(sample::new_prescription_on(now()), DocumentKind::Prescription).await?;
    session.log_out().await?;

    let (prescription, trust) = (home.join("prescription.xml"), directory.join(HPKI_DIRECTORY).join("ca.crt"));
    files::replace(&prescription, signed.xml.as_bytes(), MODE_PERSONAL)?;
    if !cluster.verdict(signed.xml.as_bytes())?.valid {
        return Err(LocalClusterError::Unverified { path: prescription });
    }
    let suite = signed.certificate.key().suite().map(|suite| suite.to_string()).unwrap_or_default();
    let signer = signed.certificate.subject().to_string();
    Ok(Sample { credential, signer, suite, prescription, trust, agent: home.join(AGENT_FILE) })
}

/// Opens the trial's directory, and returns the cluster with a facility of its first platform. Somebody else runs its
/// daemons, so it must not be started.
fn attach(directory: &Path, urls: &[String]) -> Result<(LocalCluster, Name), LocalClusterError> {
    if ![SETUP_FILE, GENESIS_FILE, PASSPHRASE_FILE].iter().all(|name| directory.join(name).exists()) {
        return Err(LocalClusterError::NoTrial { path: directory.to_owned() });
    }
    let genesis = load_genesis(&directory.join(GENESIS_FILE))?;
    let setup = Setup::read(&directory.join(SETUP_FILE), Mode::Trial(genesis.body().anchors.clone()))?;
    let client = |name, role| {
        let remedy = "add one, and repeat the trial set-up";
        let absent = || setup.refuse("clients", format!("no client has the role `{}`", ClientRole::word(role)), remedy);
        let (own, client) = setup.clients.iter().find(|(_, client)| client.role == role).ok_or_else(absent)?;
        let files = ClientFiles::at(&directory.join(own.as_str()), own.as_str());
        Ok::<_, LocalClusterError>((
            ClientIdentity { name, spki: client_key(&files.certificate)?, files },
            client.facilities.first().cloned(),
        ))
    };
    let desk = match (client(LocalCluster::CLIENT_CA, ClientRole::Ca), setup.officers.keys().next()) {
        // In a strict cluster, each officer is a client.
        (Err(_), Some(officer)) if genesis.body().is_strict() => {
            let files = ClientFiles::at(&directory.join(officer.as_str()), &format!("{officer}.tls"));
            ClientIdentity { name: LocalCluster::CLIENT_CA, spki: client_key(&files.certificate)?, files }
        }
        (named, _) => named?.0,
    };
    let (clinic, facility) = client(LocalCluster::CLIENT_CLINIC, ClientRole::Platform)?;
    let officers = Officers {
        keys: setup.officers.keys().map(|name| open_officer(directory, name)).collect::<Result<_, _>>()?,
        files: setup.officers.keys().map(|name| officer_file(directory, name)).collect(),
        passphrase_file: directory.join(PASSPHRASE_FILE),
    };
    let url = if urls.is_empty() { setup.urls().join(",") } else { urls.join(",") };
    let (daemon, ca) = (Daemon::at(directory.to_owned()), directory.join(HTTPS_CA_FILE));
    let cluster = LocalCluster {
        directory: directory.to_owned(),
        program: PathBuf::new(),
        genesis,
        officers,
        hpki: TrialHpki::load(&directory.join(HPKI_DIRECTORY))?,
        jpki: TrialJpki::load(&directory.join(JPKI_DIRECTORY))?,
        clients: vec![desk, clinic],
        nodes: BTreeMap::new(),
        coordinators: vec![CoordinatorProcess { daemon, url, ca }],
        responders: Vec::new(),
    };
    Ok((cluster, facility.expect("a checked set-up file has no platform without facilities")))
}

/// Enrols a doctor with a card and two terminals. After an interruption it starts afresh, with another holder.
async fn enrol(cluster: &LocalCluster, facility: &Name) -> Result<(), LocalClusterError> {
    let home = cluster.directory().join(UNFINISHED_DOCTOR);
    if home.exists() {
        fs::remove_dir_all(&home).map_err(|source| files::system("remove", &home, source))?;
    }
    let client = cluster.client(LocalCluster::CLIENT_CA, POLL_DEADLINE)?;
    if client.object_version(&ObjectRef::Facility(facility.clone())).await? == ObjectVersion(0) {
        cluster.order(OrderCommand::EnrolFacility { facility: facility.clone() }, None).await?;
    }
    let (own, agents) = (TerminalKey::generate(KeyKind::Ed25519)?, TerminalKey::generate(KeyKind::Ed25519)?);
    for terminal in [&own, &agents] {
        cluster.enrol_terminal(facility, terminal.terminal, terminal.public()).await?;
    }
    let number = now().0;
    let holder = NewHolder {
        holder: format!("trial-doctor-{number}").parse().expect("a name"),
        subject: SubjectFields::new("JP", None, "TRIAL Ishi", format!("TRIAL-{number}")).expect("a valid subject"),
    };
    let credential = cluster.import_new_key(&holder).await?;
    cluster.certify(credential, &["Medical Doctor"]).await?;
    let (client, algorithm) = (LocalCluster::CLIENT_CLINIC, CardAlgorithm::RsaSha256);
    let doctor = Holder::equip(cluster, &home, credential, facility.as_str(), client, algorithm, own)?;
    cluster.bind(credential, &mut doctor.card()?, &doctor.pin()?).await?;

    agents.save(&home.join(AGENT_TERMINAL_FILE))?;
    write_toml(&home.join(AGENT_FILE), &agent_config(cluster, &doctor))?;
    files::write_new(&home.join("prescription.csv"), sample::prescription_data_on(now()).as_bytes(), MODE_PUBLIC)?;
    files::write_new(&home.join(CREDENTIAL_FILE), &files::json_bytes(&credential), MODE_PUBLIC)?;
    Ok(files::move_to(&home, &cluster.directory().join(DOCTOR))?)
}

/// Returns the agent's configuration, with paths that are relative to the doctor's directory.
fn agent_config(cluster: &LocalCluster, doctor: &Holder) -> AgentConfig {
    let own = |path: &Path| PathBuf::from(path.file_name().unwrap_or_default());
    let holder = HolderConfig {
        card: own(&doctor.card_file),
        trial_pin_file: Some(own(&doctor.pin_file)),
        ..doctor.at_agent("dr-1", Some("試験　医師"))
    };
    let mut config = cluster.agent_config(Path::new(""), Path::new(AGENT_TERMINAL_FILE), vec![holder]);
    config.listen.set_port(AGENT_PORT);
    config.facility = doctor.facility.clone();
    let coordinators = &mut config.coordinators;
    coordinators.urls = cluster.url().split(',').map(str::to_owned).collect();
    for path in [&mut config.genesis, &mut coordinators.ca, &mut coordinators.certificate, &mut coordinators.key] {
        *path = Path::new("..").join(path.strip_prefix(cluster.directory()).unwrap_or(path));
    }
    config
}
