//! `years`: the life of keys of both suites on a real cluster, by the commands of the runbooks and under load. Holders
//! are enrolled in bulk; a site loses its disk and is repaired, and the lost disk comes back; a key is switched
//! and a card handed over; all five sites are replaced, one after the other; every key is refreshed; a key is revoked and
//! destroyed; and with two sites stopped, every key signs.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Parser;
use serde::Deserialize;
use tokio::task::block_in_place;
use tokio::time::sleep;
use warifu_client::keys::KeyKind;
use warifu_pki::{CertificateKey, verify_csr};
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::renewal::NextKeyOrder;
use warifu_protocol::{DocumentKind, NodeId, OfficerRole};
use warifu_testkit::Wait;
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::{Holder, LocalCluster};

use crate::command::{ClusterOptions, Progress};
use crate::commands::{approved, warifu};
use crate::fixture::{Fixture, NODES, THRESHOLD, new_prescription};
use crate::key_queue::approve_again;
use crate::ledger::{self, Extent};
use crate::nodes::POLL;
use crate::renewal::{Cardholder, prepare_switch};
use crate::report::Report;
use crate::site::{self, FOLLOW_DEADLINE};
use crate::story::Story;

/// Run years of key life-cycle events on five real nodes and a coordinator, while prescriptions are signed without a
/// pause.
///
/// The exit code is 1 if a step failed or a document was not signed.
#[derive(Debug, Clone, Parser)]
#[command(name = "years", version)]
#[command(
    after_help = "Examples:\n  chaos years --dir /var/tmp\n  chaos years --credentials 20 --rsa-keys 5 --rate 5 --json\n  chaos years --ledger"
)]
pub(crate) struct Options {
    /// Number of Ed25519 keys to generate, in addition to those of the physicians who sign.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    credentials: u32,
    /// Number of RSA keys to import, in addition to that of a physician who signs.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(0..=10_000))]
    rsa_keys: u32,
    /// Documents per second, sent on schedule without waiting for earlier ones. A fifth of them, rounded up, are signed
    /// with an RSA key.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=500))]
    rate: u32,
    /// Seconds for which a node runs on the lost disk after it is found again.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=120))]
    old_disk: u64,
    /// Sign without load, keep a ledger of all that is done, and compare the audit with it after each phase.
    #[arg(long, value_name = "EXTENT", num_args = 0..=1, default_missing_value = "whole")]
    #[arg(conflicts_with_all = ["credentials", "rsa_keys", "rate", "old_disk"])]
    ledger: Option<Extent>,
    /// Program, directory and output.
    #[command(flatten)]
    pub(crate) cluster: ClusterOptions,
}

const PROGRESS: Progress = Progress("years");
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

pub(crate) async fn run(options: &Options) -> anyhow::Result<Report> {
    let (directory, program) = (options.cluster.common.working_directory(PROGRESS)?, options.cluster.program()?);
    let work = async |report: &mut Report| {
        if let Some(extent) = options.ledger {
            return ledger::run(directory.path(), &program, extent, report).await;
        }
        report.section("founding a cluster");
        let founding = Fixture::options(directory.path(), &program, NODES, THRESHOLD);
        let mut fixture = Fixture::open(Fixture::found_with(founding, 1).await?).await?;
        let (rsa_rate, mut loads) = (options.rate.div_ceil(RSA_EVERY), Vec::new());
        if options.rate > rsa_rate {
            loads.push(fixture.start_load(options.rate - rsa_rate).await?);
        }
        fixture.take_rsa_doctor().await?;
        loads.push(fixture.start_load(rsa_rate).await?);
        Story::new(fixture, report).run(loads, async |story| live(story, options).await).await
    };
    Ok(Report::of(PROGRESS, work).await)
}

async fn live(story: &mut Story<'_>, options: &Options) -> anyhow::Result<()> {
    let condemned = &story.fixture.physician("condemned").await?;
    let loser = NodeId::new(LOSER).expect("a node id");
    story.enrol(options.credentials, CEREMONY_CREDENTIALS_MAX as u32).await?;
    story.import_rsa_keys(options.rsa_keys).await?;

    let mut epochs = BTreeMap::new();
    let lose = async |story: &mut Story<'_>| {
        epochs = story.bulk().epochs().await?;
        let lost = site::lose_disk(&mut story.fixture.cluster, loser)?;
        sleep(QUIET).await;
        Ok(format!("killed; {} is gone", lost.display()))
    };
    story.step(&format!("node {loser} loses its disk under load"), lose).await?;
    let mut next = None;
    let order = async |story: &mut Story<'_>| {
        next = Some(story.fixture.cluster.order_next_key(story.fixture.doctor.credential, KeySize::Rsa2048).await?);
        Ok(format!("it waits in the queue for node {loser}"))
    };
    story.step("order a next key for a physician who is signing", order).await?;
    let next = &next.context("the step has ordered a key")?;
    story.readmit(loser, &epochs).await?;
    let find = async |story: &mut Story<'_>| {
        let end = site::start_old_disk(&story.fixture.cluster, loser, Duration::from_secs(options.old_disk)).await?;
        Ok(format!("no signature share; {end}"))
    };
    story.step(&format!("node {loser}'s lost disk is found and started"), find).await?;

    story.step("hand a renewed card over", async |story| story.hand_over().await).await?;
    story
        .step("approve the next key again, generate it and switch to it", async |story| story.switch(next).await)
        .await?;

    for founder in 1..=NODES {
        let [leaver, comer] = [founder, founder + NODES].map(|id| NodeId::new(id).expect("a node id"));
        replace_site(story, leaver, comer).await?;
    }

    // The last site has spent its day's KEK rotation on the former key. The rotation after a refresh allows another.
    let refresh = async |story: &mut Story<'_>| {
        let epochs = story.bulk().epochs().await?;
        approved(&story.fixture.cluster, OfficerRole::SecurityOfficer, "credential refresh-all").await?;
        story.refreshed(&epochs, NODES.into()).await
    };
    story.step("refresh every key, by one order of two security officers", refresh).await?;

    story.step("revoke the key of a physician who is signing", async |story| story.revoke(condemned).await).await?;
    story.step("destroy it at every node", async |story| story.destroy(condemned).await).await?;
    let stop = async |story: &mut Story<'_>| {
        let stopped: Vec<NodeId> = story.fixture.cluster.running().take((NODES - THRESHOLD).into()).collect();
        block_in_place(|| stopped.iter().for_each(|node| story.fixture.cluster.stop_node(*node)));
        story.sign_with_every_key().await
    };
    story.step(&format!("stop all but {THRESHOLD} nodes, and sign with every key"), stop).await
}

/// The old site leaves first: with one site more, t would not be a majority.
async fn replace_site(story: &mut Story<'_>, leaver: NodeId, comer: NodeId) -> anyhow::Result<()> {
    let staying = story.fixture.cluster.running().filter(|node| *node != leaver);
    let consenting: Vec<NodeId> = staying.take(THRESHOLD.into()).collect();
    let epochs = story.bulk().epochs().await?;
    let take_out = async |story: &mut Story<'_>| {
        site::remove_site(&mut story.fixture.cluster, leaver, &consenting).await?;
        story.fixture.cluster.wait_ready(FOLLOW_DEADLINE).await?;
        Ok(format!("the nodes are {}", story.without(leaver).await?.join(", ")))
    };
    story.step(&format!("remove node {leaver}, with the consent of {THRESHOLD} sites"), take_out).await?;
    let name = "the keys that it held are refreshed without an order, which makes its shares useless";
    story.step(name, async |story| story.refreshed(&epochs, usize::from(NODES) - 1).await).await?;
    let take_in = async |story: &mut Story<'_>| {
        site::add_site(&mut story.fixture.cluster, comer, &consenting).await?;
        story.fixture.cluster.wait_ready(FOLLOW_DEADLINE).await?;
        story.repaired(comer).await
    };
    story.step(&format!("add node {comer}, with the consent of {THRESHOLD} sites"), take_in).await
}

impl Story<'_> {
    async fn hand_over(&self) -> anyhow::Result<String> {
        let cluster = &self.fixture.cluster;
        let mut cardholder = Cardholder::enrol(&self.fixture).await?;
        cluster.order(cardholder.prepare_binding(cluster).await?, None).await?;
        cardholder.try_cards(cluster).await?;
        Ok("the new card signs, and the old one cannot log in".to_owned())
    }

    async fn switch(&self, next: &NextKeyOrder) -> anyhow::Result<String> {
        let cluster = &self.fixture.cluster;
        ensure!(approve_again(cluster).await? == 1, "the next key did not wait for a new approval");
        cluster.order(prepare_switch(cluster, next).await?, None).await?;
        let desk = cluster.desk(FOLLOW_DEADLINE);
        let wait = Wait::at_most(FOLLOW_DEADLINE).every(POLL);
        // The first key has its credential's identifier as its handle.
        while desk.sites()?.key_receipts(next.credential, next.credential).await?.len() < usize::from(NODES) {
            wait.pause().await.context("not every node attests that the former key is gone")?;
        }
        Ok(format!("its proof of origin is verified, and all {NODES} nodes attest that the former key is gone"))
    }

    /// Has each live key sign its certificate request, which needs no card, and verifies the signature.
    async fn sign_with_every_key(&self) -> anyhow::Result<String> {
        let client = self.fixture.cluster.client(LocalCluster::CLIENT_CA, FOLLOW_DEADLINE)?;
        let (credentials, mut rsa) = (self.bulk().epochs().await?, 0);
        for credential in credentials.keys() {
            let csr = client.csr(*credential).await.with_context(|| format!("key {credential} does not sign"))?;
            let (_, key) = verify_csr(csr.der.as_slice())
                .with_context(|| format!("key {credential} produces an invalid signature"))?;
            rsa += usize::from(matches!(key, CertificateKey::Rsa { .. }));
        }
        Ok(format!("{rsa} RSA keys and {} Ed25519 keys have signed", credentials.len() - rsa))
    }

    /// Waits until the coordinator has followed a site's removal; the sites that are left.
    async fn without(&self, gone: NodeId) -> anyhow::Result<Vec<String>> {
        let client = self.fixture.cluster.client(LocalCluster::CLIENT_OPERATIONS, FOLLOW_DEADLINE)?;
        let wait = Wait::at_most(FOLLOW_DEADLINE).every(POLL);
        loop {
            let nodes = client.status().await?.nodes;
            if nodes.iter().all(|report| report.node != gone) {
                return Ok(nodes.iter().map(|report| report.node.to_string()).collect());
            }
            wait.pause().await.with_context(|| format!("the coordinator still knows node {gone}"))?;
        }
    }

    async fn revoke(&self, condemned: &Holder) -> anyhow::Result<String> {
        let cluster = &self.fixture.cluster;
        let file = cluster.directory().join("condemned-session.json");
        let mut session = condemned.log_in(cluster, &file, KeyKind::Ed25519, 10).await?;
        let signed = session.sign(new_prescription(), DocumentKind::Prescription).await;
        signed.context("the key must sign before its revocation")?;
        let revoke = format!("credential revoke {} --receipts revoked.json", condemned.credential);
        approved(cluster, OfficerRole::Operator, &revoke).await?;
        let refused = session.sign(new_prescription(), DocumentKind::Prescription).await;
        let refusal = refused.err().context("it signed after its revocation was acknowledged")?;
        let proof = self.verified("revoked.json").await?;
        let (given, needed) = (proof.nodes.len(), proof.needed);
        ensure!(given >= needed, "the receipts prove too little: {proof:?}");
        Ok(format!("receipts: {given} verified offline, {needed} needed\nits next document: {refusal:#}"))
    }

    async fn destroy(&self, condemned: &Holder) -> anyhow::Result<String> {
        let destroy = format!("credential destroy {} --receipts destroyed.json", condemned.credential);
        approved(&self.fixture.cluster, OfficerRole::SecurityOfficer, &destroy).await?;
        let proof = self.verified("destroyed.json").await?;
        let (gone, level) = (proof.gone.len(), &proof.level);
        ensure!(
            proof.not_gone.is_empty() && gone == usize::from(NODES),
            "the certificate proves too little: {proof:?}"
        );
        Ok(format!("all {gone} nodes attest that nothing is left; certificate verified offline, level `{level}`"))
    }

    /// Verifies a file of receipts without the cluster: only the genesis and the exported roster are read.
    async fn verified(&self, receipts: &str) -> anyhow::Result<Proof> {
        let verify = format!("receipts verify {receipts} --genesis genesis.toml --roster roster.json --json");
        let said = warifu(&self.fixture.cluster, &verify).await?;
        serde_json::from_str(&said).with_context(|| format!("the output is not the expected JSON: {said}"))
    }
}
