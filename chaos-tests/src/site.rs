//! Operations on nodes and their keys: bulk enrolment, loss and replacement of a disk, repair and refresh.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use tokio::time::Instant;
use warifu_api::limits::CREDENTIALS_PAGE_MAX;
use warifu_api::{ApiClient, ApiError, CredentialView};
use warifu_client::clock::now;
use warifu_desk::crl::crl_command;
use warifu_node::disk::config::NodeConfig;
use warifu_pki::CertificateSerial;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::wire::{CredentialState, NodeStatus};
use warifu_protocol::{CredentialId, Enrolment, Epoch, NodeId, OfficerRole, OrderCommand, SubjectFields};
use warifu_testkit::Wait;
use warifu_trial::cluster::{EXIT_WITH_STDIN, LocalCluster, NODE_COMMAND, NewHolder, Process, status_at};

use crate::command::Progress;
use crate::commands::{approved, consented, warifu, warifu_node};
use crate::nodes::{POLL, metric};

/// How often all credentials are listed, once a node has counted what it lacks, and before.
const LIST_PAUSE: Duration = Duration::from_secs(1);
const LIST_PAUSE_UNCOUNTED: Duration = Duration::from_secs(5);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
const ANSWER_DEADLINE: Duration = Duration::from_secs(15);
/// Ceremonies that are ordered before the first of them has ended: one computes while the messages of the other travel.
/// More would wait and come to their deadlines.
const ORDERED_MAX: usize = 2;
/// Time for consensus and all nodes to follow a changed roster.
pub(crate) const FOLLOW_DEADLINE: Duration = Duration::from_secs(120);
/// What a node's data directory is called once it is lost.
const LOST: &str = "lost-data";
/// The directory of its keys after that.
const NEW_KEYS: &str = "keys-2";

/// Whoever has bulk work done, and how long it may take.
pub(crate) struct Bulk<'a> {
    pub(crate) cluster: &'a LocalCluster,
    pub(crate) progress: Progress,
    pub(crate) deadline: Duration,
}

impl Bulk<'_> {
    /// Enrols `count` holders in ceremonies of `batch`, a few at a time, and waits until the last
    /// credential of each has a key: all of one ceremony change at once.
    pub(crate) async fn enrol(&self, count: u32, batch: u32) -> anyhow::Result<Vec<CredentialId>> {
        let enrolment = |number: u32| Ok(numbered_holder("bulk", number.into())?.enrolment());
        let all = (0..count).map(enrolment).collect::<anyhow::Result<Vec<_>>>()?;
        let (client, end) = (self.client()?, Instant::now() + self.deadline);
        let (mut waiting, mut running) = (all.chunks(batch as usize), Vec::<&[Enrolment]>::new());
        let (mut done, mut told) = (Vec::new(), Instant::now());
        while done.len() < all.len() {
            if running.len() < ORDERED_MAX
                && let Some(batch) = waiting.next()
            {
                self.cluster.order(OrderCommand::Enrol { enrolments: batch.to_vec() }, None).await?;
                running.push(batch);
                continue;
            }
            for batch in std::mem::take(&mut running) {
                let last = batch.last().context("a ceremony of nothing")?.credential;
                if asked(&client, last, end).await?.state == CredentialState::Generating {
                    running.push(batch);
                } else {
                    done.extend(batch.iter().map(|one| one.credential));
                }
            }
            if told.elapsed() >= PROGRESS_INTERVAL {
                told = Instant::now();
                self.progress.tell(&format!("keys generated: {} of {count}", done.len()))?;
            }
            ensure!(Instant::now() < end, "keys generated: {} of {count} after {:?}", done.len(), self.deadline);
            if running.len() >= ORDERED_MAX || waiting.len() == 0 {
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(done)
    }

    /// Waits until `sites` sites hold shares of a newer epoch than `before` of every credential in it.
    pub(crate) async fn until_refreshed(
        &self,
        before: &BTreeMap<CredentialId, Epoch>,
        sites: usize,
    ) -> anyhow::Result<u32> {
        let first = self.cluster.running().next().context("no node is running")?;
        let is_done = |view: &CredentialView| {
            before.get(&view.credential).is_none_or(|epoch| view.epoch > *epoch && view.holders.len() >= sites)
        };
        self.until_all("keys to be refreshed", first, "warifu_node_refreshes_due", is_done).await?;
        Ok(u32::try_from(before.len())?)
    }

    /// The epoch of every key that lives.
    pub(crate) async fn epochs(&self) -> anyhow::Result<BTreeMap<CredentialId, Epoch>> {
        let all = credentials(&self.client()?).await?;
        Ok(all.iter().filter(|view| needs_shares(view)).map(|view| (view.credential, view.epoch)).collect())
    }

    /// Waits until this node has been given a share of every key that lives.
    pub(crate) async fn until_repaired(&self, node: NodeId) -> anyhow::Result<u32> {
        let is_done = |view: &CredentialView| view.holders.contains(&node);
        self.until_all("shares that are missing", node, "warifu_node_shares_missing", is_done).await
    }

    /// Waits until the log says of every key that lives that it is done. What a node counts is cheap to ask, and may be
    /// nothing because it has not counted yet; what the log says counts, and is dear.
    async fn until_all(
        &self,
        what: &str,
        node: NodeId,
        gauge: &str,
        is_done: impl Fn(&CredentialView) -> bool,
    ) -> anyhow::Result<u32> {
        let (client, end) = (self.client()?, Instant::now() + self.deadline);
        let (mut told, mut counted, mut listed) = (Instant::now(), false, None::<Instant>);
        loop {
            let left = metric(self.cluster, node, gauge).await.unwrap_or_default();
            counted |= left >= 1.0;
            let pause = if counted { LIST_PAUSE } else { LIST_PAUSE_UNCOUNTED };
            if left < 1.0 && listed.is_none_or(|at| at.elapsed() >= pause) {
                let living: Vec<CredentialView> =
                    credentials(&client).await?.into_iter().filter(needs_shares).collect();
                if living.iter().all(&is_done) {
                    return Ok(u32::try_from(living.len())?);
                }
                listed = Some(Instant::now());
            }
            if told.elapsed() >= PROGRESS_INTERVAL {
                told = Instant::now();
                self.progress.tell(&format!("{what}: {left}"))?;
            }
            ensure!(Instant::now() < end, "{what}: {left} as node {node} counts them, after {:?}", self.deadline);
            tokio::time::sleep(POLL).await;
        }
    }

    fn client(&self) -> anyhow::Result<ApiClient> {
        Ok(self.cluster.client(LocalCluster::CLIENT_CA, ANSWER_DEADLINE)?)
    }
}

/// Makes RSA keys with certificates, and imports them with one command. Returns that command's keys per second.
pub(crate) async fn import_rsa_keys(cluster: &LocalCluster, name: &str, keys: u32) -> anyhow::Result<f64> {
    let directory = cluster.directory().join(name);
    std::fs::create_dir(&directory)?;
    // One after the other, since the cluster may sign meanwhile.
    let deposit = |number| anyhow::Ok(cluster.deposit_second_key(&directory, &format!("{name}-{number}"))?);
    tokio::task::block_in_place(|| (0..keys).try_for_each(deposit))?;
    let begun = Instant::now();
    approved(cluster, OfficerRole::SecurityOfficer, &format!("credential import --rsa-key {name}")).await?;
    Ok(f64::from(keys) / begun.elapsed().as_secs_f64())
}

/// Brings in a CRL of the cards' CA that has about this size and revokes no card in use.
pub(crate) async fn bring_large_crl(cluster: &LocalCluster, bytes: u32) -> anyhow::Result<()> {
    const ENTRY_BYTES: u32 = 35;
    let serial = |card: u32| CertificateSerial::new(&(1 << 120 | u128::from(card)).to_be_bytes());
    let revoked = (0..bytes / ENTRY_BYTES).map(serial).collect::<Result<Vec<_>, _>>()?;
    // The time is a number above that of every earlier CRL.
    let der = cluster.jpki.crl(now().0, &revoked, now().minus(60_000), now().plus(DAY_MILLIS))?;
    cluster.order(crl_command(&der, None)?, Some(&der)).await?;
    Ok(())
}

/// Kills a node and takes its disk and keys away. Where they are is returned.
pub(crate) fn lose_disk(cluster: &mut LocalCluster, node: NodeId) -> anyhow::Result<PathBuf> {
    cluster.kill_node(node);
    let directory = cluster.node_directory(node);
    let lost = directory.join(LOST);
    std::fs::rename(directory.join("data"), &lost)?;
    Ok(lost)
}

/// Brings a site that lost its disk back on an empty store with new keys, by order, with the commands that the runbook
/// gives.
pub(crate) async fn replace_store(cluster: &mut LocalCluster, node: NodeId) -> anyhow::Result<()> {
    let address = &cluster.genesis().node(node).context("a founder")?.address;
    let paths = format!("--replace node-{node}/data --genesis genesis.toml --dir node-{node}/{NEW_KEYS}");
    let entry = warifu_node(cluster, &format!("init {paths} --id {node} --address {address}")).await?;
    std::fs::write(cluster.node_directory(node).join("replacement.toml"), entry)?;
    let replace = format!("roster replace-store node-{node}/replacement.toml");
    consented(cluster, &replace, &format!("replace-{node}.json"), &consenting_sites(cluster).await?).await?;
    export_roster(cluster).await?;
    cluster.configure_node(node, |config| {
        config.node.keys = NEW_KEYS.into();
        config.node.roster = Some("../roster.json".into());
    })?;
    cluster.start_node(node)?;
    Ok(())
}

/// Returns t confirmed nodes. Another fault may have stopped or cut off the rest.
async fn consenting_sites(cluster: &LocalCluster) -> anyhow::Result<Vec<NodeId>> {
    let needed = usize::from(cluster.genesis().body().threshold.0);
    let wait = Wait::at_most(FOLLOW_DEADLINE).every(POLL);
    loop {
        let mut sites = Vec::new();
        for site in cluster.running() {
            if cluster.node_status(site).await.is_some_and(|status| status.confirmed) {
                sites.push(site);
            }
            if sites.len() == needed {
                return Ok(sites);
            }
        }
        wait.pause().await.with_context(|| format!("only {} of {needed} sites can consent", sites.len()))?;
    }
}

/// Takes a further site in, with the consent of `t` others.
pub(crate) async fn add_site(cluster: &mut LocalCluster, node: NodeId, consenting: &[NodeId]) -> anyhow::Result<()> {
    cluster.add_site(node)?;
    let add = format!("roster add-node node-{node}/entry.toml");
    consented(cluster, &add, &format!("add-{node}.json"), consenting).await?;
    export_roster(cluster).await?;
    cluster.start_node(node)?;
    Ok(())
}

/// Takes a site out, with the consent of `t` others, and ends its process.
pub(crate) async fn remove_site(cluster: &mut LocalCluster, node: NodeId, consenting: &[NodeId]) -> anyhow::Result<()> {
    consented(cluster, &format!("roster remove-node {node}"), &format!("remove-{node}.json"), consenting).await?;
    cluster.forget_node(node);
    export_roster(cluster).await
}

async fn export_roster(cluster: &LocalCluster) -> anyhow::Result<()> {
    warifu(cluster, "roster export --out roster.json").await.map(drop)
}

/// Starts a node on its lost disk with its old keys, beside the cluster, and watches it for `time`. It must stay
/// unconfirmed, give no share and say why. Returns what became of it.
pub(crate) async fn start_old_disk(cluster: &LocalCluster, node: NodeId, time: Duration) -> anyhow::Result<String> {
    let directory = cluster.node_directory(node);
    let mut old = NodeConfig::from_toml(&std::fs::read_to_string(directory.join("config.toml"))?)?;
    (old.node.data, old.node.keys, old.node.roster) = (LOST.into(), "keys".into(), None);
    old.listen.quic.set_port(0);
    old.listen.http.set_port(0);
    let (config, log) = (directory.join("config-old.toml"), directory.join("log-old"));
    std::fs::write(&config, toml::to_string_pretty(&old)?)?;
    let arguments = [NODE_COMMAND.as_ref(), "--config".as_ref(), config.as_path(), EXIT_WITH_STDIN.as_ref()];
    let mut process = Process::start(format!("node {node} on its old disk"), cluster.program(), &arguments, &log)?;
    let (end, mut words) = (Instant::now() + time, String::new());
    while Instant::now() < end {
        if let Err(ended) = process.check() {
            return Ok(format!("it exited: {ended}"));
        }
        if let Some(status) = status_at(&directory.join(LOST).join("admin.sock")).await {
            check_old_disk(node, &status)?;
            words = status.reasons.join("; ");
        }
        tokio::time::sleep(POLL).await;
    }
    let is_told = words.contains("do not admit this node");
    ensure!(is_told, "node {node} on its old disk does not report why it is refused: {words}");
    Ok(format!("it stayed up, unconfirmed: {words}"))
}

/// Fails if a node that runs on an old disk has been confirmed, or has signed.
pub(crate) fn check_old_disk(node: NodeId, status: &NodeStatus) -> anyhow::Result<()> {
    ensure!(!status.confirmed, "node {node} was confirmed on its old disk");
    ensure!(status.shares_given == 0, "node {node} gave {} signature shares on its old disk", status.shares_given);
    Ok(())
}

async fn credentials(client: &ApiClient) -> anyhow::Result<Vec<CredentialView>> {
    let (mut all, mut after) = (Vec::new(), None);
    loop {
        let page = client.credentials(after, CREDENTIALS_PAGE_MAX).await?;
        all.extend(page.credentials);
        after = page.next;
        if after.is_none() {
            return Ok(all);
        }
    }
}

/// One credential, however busy the cluster is.
async fn asked(client: &ApiClient, credential: CredentialId, end: Instant) -> anyhow::Result<CredentialView> {
    loop {
        match client.credential(credential).await {
            Ok(view) => return Ok(view),
            Err(error) if is_refused(&error) || Instant::now() >= end => bail!(error),
            Err(_) => tokio::time::sleep(POLL).await,
        }
    }
}

/// A problem of the caller's, which asking again does not mend.
fn is_refused(error: &ApiError) -> bool {
    error.problem().is_some_and(|problem| problem.status < 500)
}

fn needs_shares(view: &CredentialView) -> bool {
    !matches!(
        view.state.known(),
        Some(CredentialState::Generating | CredentialState::Revoked | CredentialState::Destroyed)
    )
}

/// Somebody whose name is a word and a number.
pub(crate) fn numbered_holder(word: &str, number: u64) -> anyhow::Result<NewHolder> {
    let subject = SubjectFields::new("JP", None, "TRIAL Ishi", format!("{}-{number:06}", word.to_uppercase()))?;
    Ok(NewHolder { holder: format!("{word}-{number}").parse()?, subject })
}
