//! A cluster of real processes with one physician who has logged in.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use warifu_client::card::CardAlgorithm;
use warifu_client::keys::{KeyKind, OfficerKeyFile, Passphrase, TerminalKey};
use warifu_document::sample;
use warifu_protocol::limits::SESSION_SIGNATURES_MAX;
use warifu_protocol::{CredentialId, KeyRules, OrderCommand, Policy, SubjectFields};
use warifu_testkit::proxy::Mesh;
use warifu_threshold::rsa::{KeySize, SecretKey};
use warifu_trial::cluster::{Holder, LocalCluster, LocalClusterOptions, NewHolder, Officers, OpenSession, document_id};

use crate::command::Progress;
use crate::load::{Load, Numbers};
use crate::site::Bulk;

pub(crate) const NODES: u8 = 5;
pub(crate) const THRESHOLD: u8 = 3;
/// Elections and confirmations on a busy machine take some seconds.
const READY_DEADLINE: Duration = Duration::from_secs(120);
/// Open sessions of one physician, below what the policy allows.
const SESSIONS_OF_ONE: u32 = 12;
/// A load has request numbers for so long, as far as [`LOAD_SESSIONS_MAX`] go.
const LOAD_SECONDS: u32 = 3_600;
/// Sessions of 10,000 documents: at 50 a second, almost an hour.
const LOAD_SESSIONS_MAX: u32 = 16;
/// What the coordinator is told beside its usual configuration: its limit per client would be what is measured
/// otherwise.
const UNLIMITED: &str = "\n[limits]\nrequests_per_second = 100000\nrequests_burst = 100000\n";

pub(crate) struct Fixture {
    pub(crate) cluster: LocalCluster,
    /// The proxies between the daemons, if the fixture keeps them.
    pub(crate) mesh: Option<Mesh>,
    /// The physician who logs in.
    pub(crate) doctor: Holder,
    sessions: u32,
    doctors: u32,
    /// Sessions of the present doctor.
    of_doctor: u32,
    /// The size of doctors' RSA keys. Without one, they have Ed25519 keys.
    rsa_size: Option<KeySize>,
}

impl Fixture {
    /// Founds a cluster that pins the signing CA, as in the recorded figures, and in which a majority signs. Its
    /// configurations may be changed before [`Self::open`].
    pub(crate) async fn found(directory: &Path, program: &Path, nodes: u8) -> anyhow::Result<LocalCluster> {
        let options = Self::options(directory, program, nodes, nodes / 2 + 1);
        Self::found_with(LocalClusterOptions { pins_root: false, ..options }, 1).await
    }

    /// Returns the options for a cluster under HPKI's root that allows every kind of key.
    pub(crate) fn options(directory: &Path, program: &Path, nodes: u8, threshold: u8) -> LocalClusterOptions {
        LocalClusterOptions {
            policy: Policy { session_signatures_max: SESSION_SIGNATURES_MAX, ..Policy::default() },
            pins_root: true,
            ..LocalClusterOptions::new(directory.to_owned(), program.to_owned(), nodes, threshold)
                .allowing(KeyRules::ALLOW_ALL)
        }
    }

    pub(crate) async fn found_with(options: LocalClusterOptions, coordinators: u8) -> anyhow::Result<LocalCluster> {
        let cluster = tokio::task::spawn_blocking(move || {
            anyhow::Ok(LocalCluster::found_with_coordinators(&options, coordinators)?)
        })
        .await??;
        for directory in (0..coordinators.into()).filter_map(|place| cluster.coordinator_directory(place)) {
            append(&directory.join("config.toml"), UNLIMITED)?;
        }
        Ok(cluster)
    }

    /// Starts a founded cluster; enrols, certifies and binds.
    pub(crate) async fn open(mut cluster: LocalCluster) -> anyhow::Result<Self> {
        start_with_clinic(&mut cluster).await?;
        let doctor = physician(&cluster, "doctor", None).await?;
        Ok(Self { cluster, mesh: None, doctor, sessions: 0, doctors: 1, of_doctor: 0, rsa_size: None })
    }

    /// From now on other physicians log in, who have RSA-2048 keys.
    pub(crate) async fn take_rsa_doctor(&mut self) -> anyhow::Result<()> {
        self.take_rsa_doctor_of(KeySize::Rsa2048).await
    }

    pub(crate) async fn take_rsa_doctor_of(&mut self, size: KeySize) -> anyhow::Result<()> {
        self.rsa_size = Some(size);
        self.take_next_doctor().await
    }

    async fn take_next_doctor(&mut self) -> anyhow::Result<()> {
        self.doctors += 1;
        let name = &format!("doctor-{}", self.doctors);
        (self.doctor, self.of_doctor) = (physician(&self.cluster, name, self.rsa_size).await?, 0);
        Ok(())
    }

    /// From now on the holder of this key logs in.
    pub(crate) async fn take_doctor(&mut self, name: &str, credential: CredentialId) -> anyhow::Result<()> {
        (self.doctor, self.of_doctor) = (equip(&self.cluster, name, credential).await?, 0);
        Ok(())
    }

    /// A further physician of the same clinic, with a terminal and a card.
    pub(crate) async fn physician(&self, name: &str) -> anyhow::Result<Holder> {
        physician(&self.cluster, name, None).await
    }

    /// Several sessions, for a load that is longer than one. Another physician takes over once this one has had many,
    /// because the cluster limits the open sessions of a credential.
    pub(crate) async fn log_in_often(&mut self, count: usize) -> anyhow::Result<Vec<OpenSession>> {
        let mut sessions = Vec::with_capacity(count);
        for _ in 0..count {
            if self.of_doctor >= SESSIONS_OF_ONE {
                self.take_next_doctor().await?;
            }
            sessions.push(self.log_in().await?);
        }
        Ok(sessions)
    }

    /// The request numbers of so many new sessions.
    pub(crate) async fn numbers(&mut self, sessions: usize) -> anyhow::Result<Numbers> {
        Numbers::of(self.log_in_often(sessions).await?)
    }

    /// Has the present physician sign so many documents a second.
    pub(crate) async fn start_load(&mut self, rate: u32) -> anyhow::Result<Load> {
        let sessions = (rate * LOAD_SECONDS).div_ceil(SESSION_SIGNATURES_MAX).min(LOAD_SESSIONS_MAX);
        Ok(Load::start(self.numbers(sessions as usize).await?, rate))
    }

    pub(crate) fn bulk(&self, progress: Progress, deadline: Duration) -> Bulk<'_> {
        Bulk { cluster: &self.cluster, progress, deadline }
    }

    /// A fresh session for as many documents as a session may sign, at a terminal of its own: another at the same one
    /// would take its place.
    pub(crate) async fn log_in(&mut self) -> anyhow::Result<OpenSession> {
        self.doctor.terminal = enrol_terminal(&self.cluster).await?;
        self.sessions += 1;
        self.of_doctor += 1;
        let file = self.cluster.directory().join("doctor").join(format!("session-{}.json", self.sessions));
        Ok(self.doctor.log_in(&self.cluster, &file, KeyKind::Ed25519, SESSION_SIGNATURES_MAX).await?)
    }
}

/// Starts a founded cluster, loads its first CRLs and enrols the clinic.
pub async fn start_with_clinic(cluster: &mut LocalCluster) -> anyhow::Result<()> {
    cluster.start()?;
    cluster.wait_ready(READY_DEADLINE).await?;
    cluster.publish_crls(1).await?;
    cluster.order(OrderCommand::EnrolFacility { facility: LocalCluster::CLINIC.parse()? }, None).await?;
    Ok(())
}

/// Opens the officers' keys once more, for a task that cannot borrow the cluster.
pub(crate) fn reopen_officers(cluster: &LocalCluster) -> anyhow::Result<Officers> {
    let (files, passphrase_file) = (cluster.officers.files.clone(), cluster.officers.passphrase_file.clone());
    let passphrase = Passphrase::read(&passphrase_file)?;
    let keys = files.iter().map(|file| OfficerKeyFile::read(file)?.open(&passphrase)).collect::<Result<_, _>>()?;
    Ok(Officers { keys, files, passphrase_file })
}

pub(crate) fn append(config: &Path, text: &str) -> anyhow::Result<()> {
    let mut file =
        OpenOptions::new().append(true).open(config).with_context(|| format!("cannot open {}", config.display()))?;
    Ok(file.write_all(text.as_bytes())?)
}

async fn enrol_terminal(cluster: &LocalCluster) -> anyhow::Result<TerminalKey> {
    let terminal = TerminalKey::generate(KeyKind::Ed25519)?;
    cluster.enrol_terminal(&LocalCluster::CLINIC.parse()?, terminal.terminal, terminal.public()).await?;
    Ok(terminal)
}

/// Returns a holder for a trial, whose identifier and serial number have this name in them.
pub fn new_holder(name: &str) -> anyhow::Result<NewHolder> {
    let subject = SubjectFields::new("JP", None, "TRIAL Ishi", format!("TRIAL-{name}"))?;
    Ok(NewHolder { holder: format!("trial-{name}").parse()?, subject })
}

/// Makes a physician who can log in, with an imported RSA key of this size, or else with an Ed25519 key.
pub async fn physician(cluster: &LocalCluster, name: &str, rsa_size: Option<KeySize>) -> anyhow::Result<Holder> {
    let credential = if let Some(size) = rsa_size {
        let generate = move || SecretKey::generate(size, &mut rand::rngs::OsRng);
        cluster.import(&new_holder(name)?, tokio::task::spawn_blocking(generate).await?).await?
    } else {
        cluster.enrol(&[new_holder(name)?]).await?[0]
    };
    equip(cluster, name, credential).await
}

/// Certifies a credential, and binds a new card to it.
async fn equip(cluster: &LocalCluster, name: &str, credential: CredentialId) -> anyhow::Result<Holder> {
    cluster.certify(credential, &["Medical Doctor"]).await?;
    let holder = give_card(cluster, name, credential, CardAlgorithm::RsaSha256).await?;
    cluster.bind(credential, &mut holder.card()?, &holder.pin()?).await?;
    Ok(holder)
}

/// Gives a credential's holder a terminal at the clinic, and a card that is not bound yet, in the directory `name`.
pub(crate) async fn give_card(
    cluster: &LocalCluster,
    name: &str,
    credential: CredentialId,
    algorithm: CardAlgorithm,
) -> anyhow::Result<Holder> {
    let (directory, terminal) = (cluster.directory().join(name), enrol_terminal(cluster).await?);
    let (clinic, client) = (LocalCluster::CLINIC, LocalCluster::CLIENT_CLINIC);
    Ok(Holder::equip(cluster, &directory, credential, clinic, client, algorithm, terminal)?)
}

/// Returns the sample prescription under a new identifier.
pub(crate) fn new_prescription() -> String {
    sample::prescription(document_id().as_str())
}
