//! Real processes: a coordinator and its nodes, used as platforms, holders and officers use them.

mod absent_site;
mod acknowledged;
mod agent;
mod applications;
mod audit_report;
mod audit_search;
mod browser;
mod censor;
mod commands;
mod coordinators;
mod crls;
mod daemon_checks;
mod desk_reads;
mod desk_renewal;
mod drain;
mod evidence;
mod faketime;
mod former_keys;
mod generation;
mod hammer;
mod holders;
mod holds;
mod import;
mod inbox;
mod invitation;
mod lies;
mod next_key_stops;
mod ocsp;
mod partition;
mod readiness;
mod recovery;
mod refresh;
mod reports_by_ca;
mod rogue_coordinator;
mod rsa_keys;
mod same_acts;
mod sessions;
mod setup;
mod stopping;
mod strict;
mod terminal;
mod token;
mod versions;
mod week;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context as _, ensure};
use serde_json::Value;
use tokio::sync::Mutex;
use warifu_client::card::CardAlgorithm;
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_document::sample;
use warifu_pki::CertificateSerial;
use warifu_protocol::directory::Naming;
use warifu_protocol::genesis::FORMAT_LEGACY;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::{CredentialId, KeyRules, OrderCommand, Policy, SubjectFields, Threshold};
use warifu_testkit::{cluster_directory, trial_ca_keys, trial_key};
use warifu_threshold::rsa::SecretKey;
use warifu_trial::cluster::{Holder, LocalCluster, LocalClusterOptions, NewHolder, OpenSession};
use warifu_trial::pki::{CaKeys, RevocationReason, Revoked, list_times};

use crate::support::command::WARIFU;

/// Time for every process to start and be confirmed on a busy machine.
const READY: Duration = Duration::from_secs(90);
/// As far as a policy may let clocks lie apart: a request that is sent again is not too old for it on a busy machine.
const PATIENT_SKEW_MILLIS: u64 = 5 * 60 * 1000;
/// The cluster's t and n: small, since these tests are about the edges and not about losses.
const THRESHOLD: Threshold = Threshold(2);
const NODES: u8 = 3;
/// The holders' keys that the test kit has. Further ones are generated.
const STORED_KEYS: usize = 14;
const DOCTOR: &str = "Medical Doctor";
/// Serializes the tests in which no document may fail. Each kills processes under load, and a small machine cannot run
/// two such loads.
static ALONE: Mutex<()> = Mutex::const_new(());

/// A running cluster with CRLs and both facilities' terminals enrolled.
struct Running {
    cluster: LocalCluster,
    directory: tempfile::TempDir,
    /// Files of the terminals' keys.
    clinic: PathBuf,
    pharmacy: PathBuf,
    /// The kind of key that holders get: RSA, unless a test is about Ed25519.
    algorithm: KeyAlgorithm,
    keys_used: AtomicUsize,
}

async fn running() -> anyhow::Result<Running> {
    running_under(Policy::default()).await
}

/// Starts a cluster that has not been converted yet, and so takes no key.
async fn running_legacy() -> anyhow::Result<Running> {
    let (directory, options) = Running::options(NODES, THRESHOLD.0)?;
    Running::start(found_legacy(&options)?, directory).await
}

/// Founds a cluster, and gives it the genesis of a legacy one, which no command writes.
fn found_legacy(options: &LocalClusterOptions) -> anyhow::Result<LocalCluster> {
    let mut cluster = LocalCluster::found(options)?;
    cluster.amend_genesis(|genesis| {
        (genesis.format, genesis.key_rules, genesis.policy) = (FORMAT_LEGACY, None, options.policy.clone());
        genesis.anchors.retain(|anchor| !anchor.kind.is_for_applicants());
    })?;
    Ok(cluster)
}

/// As [`running`], with HPKI's root pinned instead of the signing CA.
async fn running_under_the_root() -> anyhow::Result<Running> {
    let (directory, options) = Running::options(NODES, THRESHOLD.0)?;
    Running::start(LocalCluster::found(&LocalClusterOptions { pins_root: true, ..options })?, directory).await
}

/// A policy under which a request may be sent again for a long time.
fn patient() -> Policy {
    Policy { clock_skew_millis_max: PATIENT_SKEW_MILLIS, ..Policy::default() }
}

async fn running_under(policy: Policy) -> anyhow::Result<Running> {
    running_with_coordinators(1, policy).await
}

async fn running_with_coordinators(count: u8, policy: Policy) -> anyhow::Result<Running> {
    let (directory, options) = Running::options(NODES, THRESHOLD.0)?;
    let options = LocalClusterOptions { policy, ..options };
    Running::start(LocalCluster::found_with_coordinators(&options, count)?, directory).await
}

/// Replaces a text in a file.
fn replace_in(path: &Path, from: &str, to: &str) -> io::Result<()> {
    fs::write(path, fs::read_to_string(path)?.replace(from, to))
}

/// A document with an id of its own.
fn prescription(number: u32) -> String {
    sample::prescription(&format!("1439e0c5-7c1d-4512-861d-{number:012}"))
}

/// Changes a configuration file.
fn edit_toml(path: &Path, change: impl FnOnce(&mut toml::Table)) -> anyhow::Result<()> {
    let mut table = fs::read_to_string(path)?.parse()?;
    change(&mut table);
    Ok(fs::write(path, table.to_string())?)
}

impl Running {
    /// Returns a new directory and the options to found a cluster in it, which allows the cheap kinds of key.
    fn options(nodes: u8, threshold: u8) -> anyhow::Result<(tempfile::TempDir, LocalClusterOptions)> {
        let directory = cluster_directory()?;
        let program = PathBuf::from(WARIFU);
        let options = LocalClusterOptions::new(directory.path().join("cluster"), program, nodes, threshold);
        let options = LocalClusterOptions { ca_keys: CaKeys(trial_ca_keys()), ..options };
        Ok((directory, options.allowing(KeyRules::ALLOW_ALL)))
    }

    /// Starts a founded cluster and uploads CRLs and enrols terminals.
    async fn start(mut cluster: LocalCluster, directory: tempfile::TempDir) -> anyhow::Result<Self> {
        cluster.start()?;
        cluster.wait_ready(READY).await?;
        cluster.publish_crls(1).await?;
        let (clinic, pharmacy) =
            (directory.path().join("clinic-terminal.key"), directory.path().join("pharmacy-terminal.key"));
        for (facility, file, kind) in
            [(LocalCluster::CLINIC, &clinic, KeyKind::Ed25519), (LocalCluster::PHARMACY, &pharmacy, KeyKind::P256)]
        {
            let terminal = TerminalKey::generate(kind)?;
            terminal.save(file)?;
            cluster.enrol_facility(&facility.parse()?, terminal.terminal, terminal.public()).await?;
        }
        Ok(Self { cluster, directory, clinic, pharmacy, algorithm: KeyAlgorithm::Rsa, keys_used: AtomicUsize::new(0) })
    }

    fn path(&self, file: impl AsRef<Path>) -> PathBuf {
        self.directory.path().join(file)
    }

    fn write(&self, file: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
        fs::write(self.path(file), content)
    }

    fn read(&self, file: impl AsRef<Path>) -> io::Result<String> {
        fs::read_to_string(self.path(file))
    }

    fn read_json(&self, file: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&self.read(file)?)?)
    }

    /// Returns a file of the first coordinator.
    fn coordinator_file(&self, name: &str) -> PathBuf {
        self.cluster.coordinator_directory(0).expect("a cluster has a coordinator").join(name)
    }

    /// Returns the address of the first coordinator's metrics and health pages.
    fn coordinator_http(&self) -> anyhow::Result<SocketAddr> {
        let config: toml::Table = fs::read_to_string(self.coordinator_file("config.toml"))?.parse()?;
        Ok(config["metrics"].as_str().context("an address")?.parse()?)
    }

    async fn load_crl(&self, crl: &[u8]) -> anyhow::Result<()> {
        Ok(self.cluster.order(warifu_desk::crl::crl_command(crl, None)?, Some(crl)).await.map(drop)?)
    }

    /// Returns the CRL that says that this card was renewed.
    fn superseding_crl(&self, serial: CertificateSerial) -> anyhow::Result<Vec<u8>> {
        let (from, until) = list_times(warifu_client::clock::now());
        let entry = Revoked { serial, since: from, reason: RevocationReason::Superseded };
        Ok(self.cluster.jpki.authority().dated_crl(None, 2, &[entry], from, until)?)
    }

    fn must_be_valid(&self, document: impl AsRef<[u8]>) -> anyhow::Result<()> {
        let report = self.cluster.verdict(document.as_ref())?;
        ensure!(report.valid, "{report}");
        Ok(())
    }

    /// Opens a session, and keeps it in this file.
    async fn log_in(&self, holder: &Holder, file: &str, signatures: u32) -> anyhow::Result<OpenSession> {
        Ok(holder.log_in(&self.cluster, &self.path(file), KeyKind::Ed25519, signatures).await?)
    }

    fn unused_key(&self) -> SecretKey {
        match self.keys_used.fetch_add(1, Ordering::Relaxed) {
            number @ ..STORED_KEYS => trial_key(number),
            _ => SecretKey::generate(warifu_threshold::rsa::KeySize::Rsa2048, &mut rand::rngs::OsRng),
        }
    }

    /// Gives a holder a key, and returns her credential.
    async fn enrolled(&self, holder: &str, name: &str, serial: &str) -> anyhow::Result<CredentialId> {
        let holder = NewHolder { holder: holder.parse()?, subject: SubjectFields::new("JP", None, name, serial)? };
        Ok(match self.algorithm {
            KeyAlgorithm::Rsa => self.cluster.import(&holder, self.unused_key()).await?,
            KeyAlgorithm::Ed25519 => self.cluster.enrol(&[holder]).await?[0],
        })
    }

    async fn record_name(&self, credential: CredentialId, kanji: &str) -> anyhow::Result<()> {
        let names = vec![Naming::Holder { credential, kanji: Some(kanji.parse()?), kana: None }];
        Ok(self.cluster.order(OrderCommand::RecordNames { names, with_keys: false }, None).await.map(drop)?)
    }

    /// Enrols and certifies one holder.
    async fn certified(&self, name: &str, role: &str) -> anyhow::Result<CredentialId> {
        let credential = self.enrolled(name, &format!("TRIAL {name}"), name).await?;
        self.cluster.certify(credential, &[role]).await?;
        Ok(credential)
    }

    /// Enrols, certifies and equips one holder with a bound trial card.
    async fn holder(&self, name: &str, role: &str) -> anyhow::Result<Holder> {
        let credential = self.certified(name, role).await?;
        match role {
            "Pharmacist" => self.bound(self.equip_at(LocalCluster::PHARMACY, name, credential)?).await,
            _ => self.with_card(name, credential).await,
        }
    }

    /// As [`Self::equip`], and binds the card.
    async fn with_card(&self, directory: &str, credential: CredentialId) -> anyhow::Result<Holder> {
        self.bound(self.equip(directory, credential)?).await
    }

    async fn bound(&self, holder: Holder) -> anyhow::Result<Holder> {
        self.cluster.bind(holder.credential, &mut holder.card()?, &holder.pin()?).await?;
        Ok(holder)
    }

    /// Makes a trial card in this directory, for a holder at the clinic's terminal.
    fn equip(&self, directory: &str, credential: CredentialId) -> anyhow::Result<Holder> {
        self.equip_at(LocalCluster::CLINIC, directory, credential)
    }

    fn equip_at(&self, facility: &str, directory: &str, credential: CredentialId) -> anyhow::Result<Holder> {
        let (client, terminal) = match facility {
            LocalCluster::PHARMACY => (LocalCluster::CLIENT_PHARMACY, &self.pharmacy),
            _ => (LocalCluster::CLIENT_CLINIC, &self.clinic),
        };
        let (algorithm, terminal) = (CardAlgorithm::EcdsaP384Sha384, TerminalKey::load(terminal)?);
        Ok(Holder::equip(&self.cluster, &self.path(directory), credential, facility, client, algorithm, terminal)?)
    }
}
