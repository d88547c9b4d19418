//! `years`: the life of keys of both suites on a real cluster, by the commands of the runbooks and under load. Holders
//! are enrolled in bulk; a site loses its disk and is repaired, and the lost disk comes back; every key is refreshed;
//! all five sites are replaced, one after the other; a key is revoked and destroyed; and with two sites stopped, every
//! key signs.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Parser;
use serde::Deserialize;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use warifu::keys::KeyKind;
use warifu::local_cluster::{Holder, LocalCluster};
use warifu_document::sample;
use warifu_pki::{CertificateKey, verify_csr};
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::{DocumentKind, NodeId, OfficerRole};

use crate::command::{ClusterOptions, Progress};
use crate::commands::text;
use crate::fixture::{NODES, THRESHOLD, document_id};
use crate::scenario::{Rates, Report, Scenario};
use crate::site::{self, FOLLOW_DEADLINE};

/// Lives through what happens to keys over years, on five real sites and a coordinator, while prescriptions are signed
/// without a pause.
///
/// Exit code 1 if a step did not hold or a document was not signed.
#[derive(Debug, Clone, Parser)]
#[command(name = "years", version)]
#[command(after_help = "Examples:\n  years --dir /var/tmp\n  years --credentials 20 --rsa-keys 5 --rate 5 --json")]
pub struct Options {
    /// Ed25519 keys to generate, beside those of the physicians who sign.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub credentials: u32,
    /// RSA keys to import, beside that of a physician who signs.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(0..=10_000))]
    pub rsa_keys: u32,
    /// Documents a second, each at its own instant whether or not those before are signed. A fifth of them, rounded
    /// up, are signed with an RSA key.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=500))]
    pub rate: u32,
    /// Seconds for which the lost disk is tried when it is found again.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=120))]
    pub old_disk: u64,
    /// Program, directory and output.
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// How often a change is looked for.
const POLL: Duration = Duration::from_millis(200);
/// Between a fault and what is done about it.
const QUIET: Duration = Duration::from_secs(5);
/// The site that loses its disk.
const LOSER: u8 = 5;
/// One document in so many is signed with an RSA key.
const RSA_EVERY: u32 = 5;

/// What `warifu receipts verify --json` says.
#[derive(Debug, Deserialize)]
struct Proof {
    level: String,
    nodes: Vec<NodeId>,
    needed: usize,
    gone: Vec<NodeId>,
    not_gone: Vec<NodeId>,
}

pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let rsa = options.rate.div_ceil(RSA_EVERY);
    let rates = Rates { ed25519: options.rate - rsa, rsa };
    Scenario::run(Progress("years"), &options.cluster, rates, None, async |scenario| live(scenario, options).await)
        .await
}

async fn live(scenario: &mut Scenario, options: &Options) -> anyhow::Result<()> {
    let condemned = &scenario.fixture.physician("condemned").await?;
    let loser = NodeId::new(LOSER).expect("a node id");
    let (count, batch) = (options.credentials, CEREMONY_CREDENTIALS_MAX as u32);

    let enrol = async |scenario: &mut Scenario| {
        let credentials = scenario.bulk(batch).enrol(0, count).await?;
        Ok(format!("{} keys made by {NODES} sites, whole nowhere", credentials.len()))
    };
    scenario.step(&format!("enrol {count} holders by batch key generation"), enrol).await?;
    scenario.import_rsa_keys(0, options.rsa_keys).await?;

    let mut epochs = BTreeMap::new();
    let lose = async |scenario: &mut Scenario| {
        epochs = scenario.bulk(batch).epochs().await?;
        let lost = site::lose_disk(&mut scenario.fixture.cluster, loser)?;
        sleep(QUIET).await;
        Ok(format!("killed; {} is gone", lost.display()))
    };
    scenario.step(&format!("site {loser} loses its disk under load"), lose).await?;
    let admit = async |scenario: &mut Scenario| {
        site::replace_store(&mut scenario.fixture.cluster, &scenario.commands, loser).await?;
        scenario.fixture.cluster.wait_ready(FOLLOW_DEADLINE).await?;
        Ok("confirmed under new keys".to_owned())
    };
    scenario.step(&format!("admit site {loser} on an empty store, by order of two security officers"), admit).await?;
    scenario
        .step(&format!("repair the shares of site {loser}"), async |scenario| scenario.repaired(loser).await)
        .await?;
    let name = "the keys that the lost disk had are refreshed without an order, so that its shares are worth nothing";
    scenario.step(name, async |scenario| scenario.refreshed(&epochs, NODES.into()).await).await?;
    let find =
        async |scenario: &mut Scenario| scenario.find_old_disk(loser, Duration::from_secs(options.old_disk)).await;
    scenario.step(&format!("site {loser}'s lost disk is found and started"), find).await?;

    let refresh = async |scenario: &mut Scenario| {
        let epochs = scenario.bulk(batch).epochs().await?;
        scenario.commands.approved(OfficerRole::SecurityOfficer, &["credential", "refresh-all"]).await?;
        scenario.refreshed(&epochs, NODES.into()).await
    };
    scenario.step("refresh every key, by one order of two security officers", refresh).await?;

    for founder in 1..=NODES {
        let [leaver, comer] = [founder, founder + NODES].map(|id| NodeId::new(id).expect("a node id"));
        replace_site(scenario, leaver, comer).await?;
    }

    scenario
        .step("revoke the key of a physician who is signing", async |scenario| scenario.revoke(condemned).await)
        .await?;
    scenario.step("destroy it at every site", async |scenario| scenario.destroy(condemned).await).await?;
    let stop = async |scenario: &mut Scenario| {
        let stopped: Vec<NodeId> = scenario.fixture.cluster.running().take((NODES - THRESHOLD).into()).collect();
        block_in_place(|| stopped.iter().for_each(|node| scenario.fixture.cluster.stop_node(*node)));
        scenario.sign_with_every_key().await
    };
    scenario.step(&format!("stop all sites but {THRESHOLD}, and sign with every key"), stop).await
}

/// The old site leaves first: with one site more, t would not be a majority.
async fn replace_site(scenario: &mut Scenario, leaver: NodeId, comer: NodeId) -> anyhow::Result<()> {
    let staying = scenario.fixture.cluster.running().filter(|node| *node != leaver);
    let consenting: Vec<NodeId> = staying.take(THRESHOLD.into()).collect();
    let epochs = scenario.bulk(1).epochs().await?;
    let take_out = async |scenario: &mut Scenario| {
        site::remove_site(&mut scenario.fixture.cluster, &scenario.commands, leaver, &consenting).await?;
        scenario.fixture.cluster.wait_ready(FOLLOW_DEADLINE).await?;
        Ok(format!("the sites are {}", scenario.without(leaver).await?.join(", ")))
    };
    scenario.step(&format!("take site {leaver} out, with the consent of {THRESHOLD} sites"), take_out).await?;
    let name = "the keys that it held are refreshed without an order, so that its shares are worth nothing";
    scenario.step(name, async |scenario| scenario.refreshed(&epochs, usize::from(NODES) - 1).await).await?;
    let take_in = async |scenario: &mut Scenario| {
        site::add_site(&mut scenario.fixture.cluster, &scenario.commands, comer, &consenting).await?;
        scenario.fixture.cluster.wait_ready(FOLLOW_DEADLINE).await?;
        scenario.repaired(comer).await
    };
    scenario.step(&format!("take site {comer} in, with the consent of {THRESHOLD} sites"), take_in).await
}

impl Scenario {
    /// Has each live key sign its certificate request, which needs no card, and verifies the signature.
    async fn sign_with_every_key(&self) -> anyhow::Result<String> {
        let client = self.fixture.cluster.client(LocalCluster::CLIENT_CA, FOLLOW_DEADLINE)?;
        let (credentials, mut rsa) = (self.bulk(1).epochs().await?, 0);
        for credential in credentials.keys() {
            let csr = client.csr(*credential).await.with_context(|| format!("key {credential} does not sign"))?;
            let (_, key) = verify_csr(csr.der.as_slice()).with_context(|| format!("key {credential} signs wrongly"))?;
            rsa += usize::from(matches!(key, CertificateKey::Rsa { .. }));
        }
        Ok(format!("{rsa} RSA keys and {} Ed25519 keys have signed", credentials.len() - rsa))
    }

    /// Waits until the coordinator has followed a site's removal; the sites that are left.
    async fn without(&self, gone: NodeId) -> anyhow::Result<Vec<String>> {
        let client = self.fixture.cluster.client(LocalCluster::CLIENT_OPERATIONS, FOLLOW_DEADLINE)?;
        let end = Instant::now() + FOLLOW_DEADLINE;
        loop {
            let nodes = client.status().await?.nodes;
            if nodes.iter().all(|report| report.node != gone) {
                return Ok(nodes.iter().map(|report| report.node.to_string()).collect());
            }
            ensure!(Instant::now() < end, "the coordinator still knows site {gone} after {FOLLOW_DEADLINE:?}");
            sleep(POLL).await;
        }
    }

    async fn revoke(&self, condemned: &Holder) -> anyhow::Result<String> {
        let cluster = &self.fixture.cluster;
        let file = cluster.directory().join("condemned-session.json");
        let mut session = condemned.log_in(cluster, &file, KeyKind::Ed25519, 10).await?;
        let signed = session.sign(sample::prescription(&document_id()), DocumentKind::Prescription).await;
        signed.context("it signs before")?;
        let receipts = cluster.directory().join("revoked.json");
        let revoke = ["credential", "revoke", &condemned.credential.to_string(), "--receipts", text(&receipts)?];
        self.commands.approved(OfficerRole::Operator, &revoke).await?;
        let refused = session.sign(sample::prescription(&document_id()), DocumentKind::Prescription).await;
        let refusal = refused.err().context("it signed after its revocation was acknowledged")?;
        let proof = self.verified(&receipts).await?;
        let (given, needed) = (proof.nodes.len(), proof.needed);
        ensure!(given >= needed, "the receipts prove too little: {proof:?}");
        Ok(format!("{given} of {needed} receipts that are needed, verified offline\nits next document: {refusal:#}"))
    }

    async fn destroy(&self, condemned: &Holder) -> anyhow::Result<String> {
        let certificate = self.fixture.cluster.directory().join("destroyed.json");
        let destroy = ["credential", "destroy", &condemned.credential.to_string(), "--receipts", text(&certificate)?];
        self.commands.approved(OfficerRole::SecurityOfficer, &destroy).await?;
        let proof = self.verified(&certificate).await?;
        let (gone, level) = (proof.gone.len(), &proof.level);
        ensure!(
            proof.not_gone.is_empty() && gone == usize::from(NODES),
            "the certificate proves too little: {proof:?}"
        );
        Ok(format!("all {gone} sites say that nothing is left; certificate verified offline, level `{level}`"))
    }

    /// Verifies a file of receipts without the cluster: only the genesis and the exported roster are read.
    async fn verified(&self, receipts: &std::path::Path) -> anyhow::Result<Proof> {
        let (genesis, roster) = (self.fixture.cluster.genesis_file(), self.fixture.cluster.roster_file());
        let verify =
            ["receipts", "verify", text(receipts)?, "--genesis", text(&genesis)?, "--roster", text(&roster)?, "--json"];
        let said = self.commands.warifu(&verify).await?;
        serde_json::from_str(&said).with_context(|| format!("not the JSON that was expected: {said}"))
    }

    async fn find_old_disk(&self, node: NodeId, time: Duration) -> anyhow::Result<String> {
        let disk = site::start_old_disk(&self.fixture.cluster, &self.commands, &self.program, node, time).await?;
        ensure!(!disk.confirmed, "the node on its old disk was confirmed");
        ensure!(disk.shares_given == 0, "the node on its old disk gave {} signature shares", disk.shares_given);
        let is_told = disk.ended || disk.words.contains("do not let this node in");
        ensure!(is_told, "the node on its old disk does not say why it is refused: {}", disk.words);
        let end = if disk.ended { "it ended by itself" } else { "it stayed up, unconfirmed" };
        Ok(format!("no signature share; {end}: {}", disk.words))
    }
}
