//! `years`: the life of keys on a real cluster, by the commands of the runbooks and under load. Holders are enrolled in
//! bulk; a site loses its disk, is replaced by order and repaired; every key is refreshed; a site goes and another
//! comes; a key is revoked and destroyed; and the lost disk comes back.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Parser;
use serde::Deserialize;
use tokio::time::{Instant, sleep};
use warifu::keys::KeyKind;
use warifu::local_cluster::{Holder, LocalCluster};
use warifu_document::sample;
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::{DocumentKind, NodeId, OfficerRole};

use crate::command::{ClusterOptions, Progress};
use crate::commands::text;
use crate::scene::{NODES, THRESHOLD, document_id};
use crate::site::{self, FOLLOW_DEADLINE};
use crate::story::{Report, Story};

/// Lives through what happens to keys over years, on five real sites and a coordinator, while prescriptions are signed
/// without a pause.
///
/// Exit code 1 if a step did not hold or a document was not signed.
#[derive(Debug, Clone, Parser)]
#[command(name = "years", version)]
#[command(after_help = "Examples:\n  years --dir /var/tmp\n  years --credentials 20 --rate 5 --json")]
pub struct Options {
    /// Credentials to enrol, beside those of two physicians who sign.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub credentials: u32,
    /// Documents a second, each at its own instant whether or not those before are signed.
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
/// The site that loses its disk, the one that goes for good, and the one that comes for it.
const LOSER: u8 = 5;
const LEAVER: u8 = 4;
const COMER: u8 = 6;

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
    Story::tell(Progress("years"), &options.cluster, options.rate, None, async |story| live(story, options).await).await
}

async fn live(story: &mut Story, options: &Options) -> anyhow::Result<()> {
    let condemned = &story.scene.physician("condemned").await?;
    let [loser, leaver, comer] = [LOSER, LEAVER, COMER].map(|id| NodeId::new(id).expect("a node id"));
    let consenting: Vec<NodeId> = (1..=THRESHOLD).filter_map(NodeId::new).collect();
    let (count, batch) = (options.credentials, CEREMONY_CREDENTIALS_MAX as u32);

    let enrol = async |story: &mut Story| {
        let credentials = story.bulk(batch).enrol(0, count).await?;
        Ok(format!("{} keys made by {NODES} sites, whole nowhere", credentials.len()))
    };
    story.step(&format!("enrol {count} holders by batch key generation"), enrol).await?;

    let mut epochs = BTreeMap::new();
    let lose = async |story: &mut Story| {
        epochs = story.bulk(batch).epochs().await?;
        let lost = site::lose_disk(&mut story.scene.cluster, loser)?;
        sleep(QUIET).await;
        Ok(format!("killed; {} is gone", lost.display()))
    };
    story.step(&format!("site {loser} loses its disk under load"), lose).await?;
    let admit = async |story: &mut Story| {
        site::replace_store(&mut story.scene.cluster, &story.commands, loser).await?;
        story.scene.cluster.wait_ready(FOLLOW_DEADLINE).await?;
        Ok("confirmed under new keys".to_owned())
    };
    story.step(&format!("admit site {loser} on an empty store, by order of two security officers"), admit).await?;
    story.step(&format!("repair the shares of site {loser}"), async |story| story.repaired(loser).await).await?;
    let name = "the keys that the lost disk had are refreshed without an order, so that its shares are worth nothing";
    story.step(name, async |story| story.refreshed(&epochs, NODES.into()).await).await?;

    let refresh = async |story: &mut Story| {
        let epochs = story.bulk(batch).epochs().await?;
        story.commands.approved(OfficerRole::SecurityOfficer, &["credential", "refresh-all"]).await?;
        story.refreshed(&epochs, NODES.into()).await
    };
    story.step("refresh every key, by one order of two security officers", refresh).await?;

    let take_out = async |story: &mut Story| {
        epochs = story.bulk(batch).epochs().await?;
        site::remove_site(&mut story.scene.cluster, &story.commands, leaver, &consenting).await?;
        story.scene.cluster.wait_ready(FOLLOW_DEADLINE).await?;
        Ok(format!("the sites are {}", story.without(leaver).await?.join(", ")))
    };
    story.step(&format!("take site {leaver} out, with the consent of {THRESHOLD} sites"), take_out).await?;
    let name = "the keys that it held are refreshed without an order, so that its shares are worth nothing";
    story.step(name, async |story| story.refreshed(&epochs, usize::from(NODES) - 1).await).await?;
    let take_in = async |story: &mut Story| {
        site::add_site(&mut story.scene.cluster, &story.commands, comer, &consenting).await?;
        story.scene.cluster.wait_ready(FOLLOW_DEADLINE).await?;
        story.repaired(comer).await
    };
    story.step(&format!("take site {comer} in, with the consent of {THRESHOLD} sites"), take_in).await?;

    story.step("revoke the key of a physician who is signing", async |story| story.revoke(condemned).await).await?;
    story.step("destroy it at every site", async |story| story.destroy(condemned).await).await?;
    let find = async |story: &mut Story| story.find_old_disk(loser, Duration::from_secs(options.old_disk)).await;
    story.step(&format!("site {loser}'s lost disk is found and started"), find).await
}

impl Story {
    /// Waits until the coordinator has followed a site's removal; the sites that are left.
    async fn without(&self, gone: NodeId) -> anyhow::Result<Vec<String>> {
        let client = self.scene.cluster.client(LocalCluster::CLIENT_OPERATIONS, FOLLOW_DEADLINE)?;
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
        let cluster = &self.scene.cluster;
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
        let certificate = self.scene.cluster.directory().join("destroyed.json");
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
        let (genesis, roster) = (self.scene.cluster.genesis_file(), self.scene.cluster.roster_file());
        let verify =
            ["receipts", "verify", text(receipts)?, "--genesis", text(&genesis)?, "--roster", text(&roster)?, "--json"];
        let said = self.commands.warifu(&verify).await?;
        serde_json::from_str(&said).with_context(|| format!("not the JSON that was expected: {said}"))
    }

    async fn find_old_disk(&self, node: NodeId, time: Duration) -> anyhow::Result<String> {
        let disk = site::start_old_disk(&self.scene.cluster, &self.commands, &self.program, node, time).await?;
        ensure!(!disk.confirmed, "the node on its old disk was confirmed");
        ensure!(disk.shares_given == 0, "the node on its old disk gave {} signature shares", disk.shares_given);
        let is_told = disk.ended || disk.words.contains("do not let this node in");
        ensure!(is_told, "the node on its old disk does not say why it is refused: {}", disk.words);
        let end = if disk.ended { "it ended by itself" } else { "it stayed up, unconfirmed" };
        Ok(format!("no signature share; {end}: {}", disk.words))
    }
}
