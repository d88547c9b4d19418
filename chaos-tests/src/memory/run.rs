//! The life of two keys, with a search after each step.

use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
use warifu_desk::Silent;
use warifu_protocol::{CredentialId, NodeId, OrderCommand};
use warifu_testkit::until;
use warifu_trial::cluster::{LocalCluster, OpenSession};

use super::finds::report_finds;
use super::secrets::{Secret, Stored, keks, pause};
use super::seeds::PossibleSeeds;
use crate::command::{ClusterOptions, Progress};
use crate::fixture::{Fixture, new_holder};
use crate::load::request::sign;
use crate::report::Report;

const PROGRESS: Progress = Progress("memory");
const NODES: u8 = 3;
const THRESHOLD: u8 = 2;
/// Signatures with each key in each epoch.
const SIGNATURES: u32 = 12;
const GENERATION_DEADLINE: Duration = Duration::from_secs(30 * 60);
/// Memory is copied during a generation, at intervals that grow by this much.
const COPY_INTERVAL: Duration = Duration::from_millis(100);
/// Time for the slowest node to end a step.
const SETTLING: Duration = Duration::from_secs(2);

/// Search the memory of a trial cluster's nodes for secrets, after a generation, a refresh and a destruction.
///
/// The exit code is 1 if a node has 8 bytes of a secret that it must not have, or if a control is not found. Nodes forbid
/// debuggers, so the tool needs root with CAP_SYS_PTRACE.
#[derive(Debug, Clone, Parser)]
#[command(name = "memory", version, after_help = "Example:\n  chaos memory --program target/release/warifu")]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) cluster: ClusterOptions,
}

pub(crate) async fn run(options: &Options) -> anyhow::Result<Report> {
    Ok(Report::of(PROGRESS, async |report| live(options, report).await).await)
}

async fn live(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let directory = options.cluster.common.working_directory(PROGRESS)?;
    PROGRESS.tell("founding a cluster")?;
    let program = options.cluster.program()?;
    let founding = Fixture::options(&directory.path().join("cluster"), &program, NODES, THRESHOLD);
    let mut cluster = Fixture::found_with(founding, 1).await?;
    cluster.share_the_machine()?;
    let mut searcher = Searcher { secrets: vec![plant(&mut cluster)], report };
    let mut fixture = Fixture::open(cluster).await?;
    let ed25519 = fixture.doctor.credential;

    PROGRESS.tell("generating an RSA key")?;
    let generation = tokio::time::timeout(GENERATION_DEADLINE, Box::pin(generate(&fixture.cluster)));
    let (rsa, possible) = generation.await.context("the nodes found no key in time")??;
    searcher.secrets.extend(Stored::read(&fixture.cluster, rsa).await?.generation_secrets(&possible)?);
    searcher.secrets.extend(keks(&fixture.cluster)?);
    searcher.learn_shares(&fixture.cluster, rsa, ed25519).await?;
    searcher.search(&fixture.cluster, "the generation").await?;

    let mut sessions = vec![fixture.log_in().await?];
    fixture.take_doctor("generated", rsa).await?;
    sessions.push(fixture.log_in().await?);
    let cluster = &fixture.cluster;
    sign_in_each(&mut sessions).await?;
    searcher.search(cluster, "signing").await?;

    cluster.order(OrderCommand::RefreshAll { held_by: None }, None).await?;
    searcher.await_shredding(cluster).await?;
    searcher.learn_shares(cluster, rsa, ed25519).await?;
    searcher.search(cluster, "the refresh").await?;

    sign_in_each(&mut sessions).await?;
    for credential in [rsa, ed25519] {
        cluster.order(OrderCommand::Destroy { credential }, None).await?;
    }
    searcher.await_shredding(cluster).await?;
    searcher.search(cluster, "the destruction").await
}

/// Puts a random text into each node's environment, which is on its first stack. The search gets it reversed.
fn plant(cluster: &mut LocalCluster) -> Secret {
    let text = hex::encode(rand::random::<[u8; 16]>());
    let holders = Vec::from_iter((1..=NODES).filter_map(NodeId::new));
    for node in &holders {
        cluster.set_node_environment(*node, vec![("PLANTED_CONTROL".into(), text.as_str().into())]);
    }
    Secret { name: "planted control".to_owned(), bytes: text.bytes().rev().collect(), holders, is_control: true }
}

async fn generate(cluster: &LocalCluster) -> anyhow::Result<(CredentialId, PossibleSeeds)> {
    let holder = new_holder("generated")?;
    let mut generation = Box::pin(cluster.generate(&holder, &Silent));
    let mut possible = PossibleSeeds::default();
    let mut interval = COPY_INTERVAL;
    loop {
        if let Ok(credential) = tokio::time::timeout(interval, &mut generation).await {
            return Ok((credential?, possible));
        }
        // Any t nodes have all seeds.
        for node in cluster.running().take(usize::from(THRESHOLD)) {
            let memory = pause(cluster, node)?.memory()?;
            possible.add(&memory);
        }
        interval += COPY_INTERVAL;
    }
}

async fn sign_in_each(sessions: &mut [OpenSession]) -> anyhow::Result<()> {
    for session in sessions {
        let first = session.file.take_seqs(SIGNATURES, warifu_client::clock::now())?;
        for seq in first..first + SIGNATURES {
            sign(session, seq, 1).await?;
        }
    }
    Ok(())
}

struct Searcher<'a> {
    /// The planted control is the first.
    secrets: Vec<Secret>,
    report: &'a mut Report,
}

impl Searcher<'_> {
    async fn learn_shares(
        &mut self,
        cluster: &LocalCluster,
        rsa: CredentialId,
        ed25519: CredentialId,
    ) -> anyhow::Result<()> {
        self.secrets.extend(Stored::read(cluster, rsa).await?.rsa_shares()?);
        self.secrets.extend(Stored::read(cluster, ed25519).await?.ed25519_shares()?);
        Ok(())
    }

    /// Waits until each node has destroyed its key-encryption key. From then on it may have no earlier secret.
    async fn await_shredding(&mut self, cluster: &LocalCluster) -> anyhow::Result<()> {
        let is_new = |kek: &Secret| self.secrets.iter().all(|known| known.name != kek.name);
        until("the nodes shred their old shares", async || Ok(keks(cluster)?.iter().all(is_new))).await?;
        for secret in &mut self.secrets[1..] {
            secret.holders.clear();
        }
        self.secrets.extend(keks(cluster)?);
        Ok(())
    }

    async fn search(&mut self, cluster: &LocalCluster, after: &'static str) -> anyhow::Result<()> {
        tokio::time::sleep(SETTLING).await;
        for node in cluster.running() {
            let memory = pause(cluster, node)?.memory()?;
            self.report.section(format!("node {node} after {after}"));
            report_finds(node, &memory, &self.secrets, self.report);
        }
        Ok(())
    }
}
