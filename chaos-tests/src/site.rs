//! Operations on nodes and their keys: bulk enrolment, loss and replacement of a disk, repair and refresh.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use tokio::time::Instant;
use warifu_api::limits::CREDENTIALS_PAGE_MAX;
use warifu_api::{ApiClient, ApiError, CredentialView};
use warifu_client::clock::now;
use warifu_desk::crl::crl_command;
use warifu_node::daemon::admin::AdminReply;
use warifu_pki::CertificateSerial;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Enrolment, Epoch, NodeId, OfficerRole, OrderCommand, SubjectFields};
use warifu_trial::cluster::{LocalCluster, NODE_COMMAND, NewHolder, Process};

use crate::command::Progress;
use crate::commands::{Commands, text};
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
/// What a node's data and keys are called once they are lost.
const LOST: &str = "lost-data";

/// Whoever has bulk work done, and how long it may take.
pub(crate) struct Bulk<'a> {
    pub(crate) cluster: &'a LocalCluster,
    pub(crate) progress: Progress,
    /// Credentials in one ceremony.
    pub(crate) batch: usize,
    pub(crate) deadline: Duration,
}

impl Bulk<'_> {
    /// Enrols `count` holders, a few ceremonies at a time, and waits until the last
    /// credential of each has a key: all of one ceremony change at once.
    pub(crate) async fn enrol(&self, count: u32) -> anyhow::Result<Vec<CredentialId>> {
        let enrolment = |number: u32| Ok(numbered_holder("bulk", number.into())?.enrolment());
        let all = (0..count).map(enrolment).collect::<anyhow::Result<Vec<_>>>()?;
        let (client, end) = (self.client()?, Instant::now() + self.deadline);
        let (mut waiting, mut running) = (all.chunks(self.batch), Vec::<&[Enrolment]>::new());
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
pub(crate) async fn import_rsa_keys(
    cluster: &LocalCluster,
    commands: &Commands,
    name: &str,
    keys: u32,
) -> anyhow::Result<f64> {
    let directory = cluster.directory().join(name);
    std::fs::create_dir(&directory)?;
    // One after the other, since the cluster may sign meanwhile.
    let deposit = |number| anyhow::Ok(cluster.deposit_second_key(&directory, &format!("{name}-{number}"))?);
    tokio::task::block_in_place(|| (0..keys).try_for_each(deposit))?;
    let begun = Instant::now();
    commands.approved(OfficerRole::SecurityOfficer, &["credential", "import", "--rsa-key", text(&directory)?]).await?;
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
pub(crate) async fn replace_store(cluster: &mut LocalCluster, commands: &Commands, node: NodeId) -> anyhow::Result<()> {
    let directory = cluster.node_directory(node);
    let address = cluster.genesis().node(node).context("a founder")?.address.clone();
    let (data, keys, genesis, id) =
        (directory.join("data"), directory.join("keys-2"), cluster.genesis_file(), node.to_string());
    let (data, keys, genesis) = (text(&data)?, text(&keys)?, text(&genesis)?);
    let init = ["init", "--replace", data, "--genesis", genesis, "--dir", keys, "--id", &id, "--address", &address];
    let entry = commands.node(&init).await?;
    let file = directory.join("replacement.toml");
    std::fs::write(&file, entry)?;
    let replace = ["roster", "replace-store", text(&file)?];
    commands.consented(&replace, &directory.join("replace.json"), &consenting_sites(cluster).await?).await?;
    export_roster(cluster, commands).await?;
    let (config, before) = (directory.join("config.toml"), directory.join("config-before.toml"));
    let text = std::fs::read_to_string(&config)?;
    std::fs::write(before, &text)?;
    let changed = text.replace("keys = \"keys\"", "keys = \"keys-2\"\nroster = \"../roster.json\"");
    ensure!(changed != text, "the configuration in {} is not as expected", config.display());
    std::fs::write(config, changed)?;
    cluster.start_node(node)?;
    Ok(())
}

/// Returns the admin sockets of t confirmed nodes. Another fault may have stopped or cut off the rest.
async fn consenting_sites(cluster: &LocalCluster) -> anyhow::Result<Vec<PathBuf>> {
    let needed = usize::from(cluster.genesis().body().threshold.0);
    let end = Instant::now() + FOLLOW_DEADLINE;
    loop {
        let mut sockets = Vec::new();
        for site in cluster.running() {
            if cluster.node_status(site).await.is_some_and(|status| status.confirmed) {
                sockets.push(cluster.admin_socket(site));
            }
            if sockets.len() == needed {
                return Ok(sockets);
            }
        }
        ensure!(Instant::now() < end, "only {} of {needed} sites can consent", sockets.len());
        tokio::time::sleep(POLL).await;
    }
}

/// Takes a further site in, with the consent of `t` others.
pub(crate) async fn add_site(
    cluster: &mut LocalCluster,
    commands: &Commands,
    node: NodeId,
    consenting: &[NodeId],
) -> anyhow::Result<()> {
    let entry = cluster.add_site(node)?;
    let order = cluster.directory().join(format!("add-{node}.json"));
    let sockets: Vec<PathBuf> = consenting.iter().map(|site| cluster.admin_socket(*site)).collect();
    commands.consented(&["roster", "add-node", text(&entry)?], &order, &sockets).await?;
    export_roster(cluster, commands).await?;
    cluster.start_node(node)?;
    Ok(())
}

/// Takes a site out, with the consent of `t` others, and ends its process.
pub(crate) async fn remove_site(
    cluster: &mut LocalCluster,
    commands: &Commands,
    node: NodeId,
    consenting: &[NodeId],
) -> anyhow::Result<()> {
    let order = cluster.directory().join(format!("remove-{node}.json"));
    let sockets: Vec<PathBuf> = consenting.iter().map(|site| cluster.admin_socket(*site)).collect();
    commands.consented(&["roster", "remove-node", &node.to_string()], &order, &sockets).await?;
    cluster.forget_node(node);
    export_roster(cluster, commands).await
}

async fn export_roster(cluster: &LocalCluster, commands: &Commands) -> anyhow::Result<()> {
    commands.warifu(&["roster", "export", "--out", text(&cluster.roster_file())?]).await.map(drop)
}

/// What became of a disk that was lost and found again.
#[derive(Debug)]
pub(crate) struct OldDisk {
    /// What the node said, in its own words.
    pub(crate) words: String,
    /// Whether the process ended by itself.
    pub(crate) ended: bool,
    pub(crate) shares_given: u64,
    pub(crate) confirmed: bool,
}

/// Starts a node on its old disk with its old keys, beside the cluster, and watches it for `time`.
pub(crate) async fn start_old_disk(
    cluster: &LocalCluster,
    commands: &Commands,
    node: NodeId,
    time: Duration,
) -> anyhow::Result<OldDisk> {
    let directory = cluster.node_directory(node);
    let before = std::fs::read_to_string(directory.join("config-before.toml"))?;
    let mut old = before.replace("data = \"data\"", &format!("data = \"{LOST}\""));
    for address in cluster_addresses(&before) {
        old = old.replace(&address, "127.0.0.1:0");
    }
    let (config, log) = (directory.join("config-old.toml"), directory.join("log-old"));
    std::fs::write(&config, old)?;
    let name = format!("node {node} on its old disk");
    let arguments = [NODE_COMMAND.as_ref(), "--config".as_ref(), config.as_path(), "--exit-with-stdin".as_ref()];
    let mut process = Process::start(name, &commands.program, &arguments, &log)?;
    let socket = directory.join(LOST).join("admin.sock");
    let status_arguments = ["admin", "--socket", text(&socket)?, "status"];
    let mut disk = OldDisk { words: String::new(), ended: false, shares_given: 0, confirmed: false };
    let end = Instant::now() + time;
    while Instant::now() < end {
        if let Err(ended) = process.check() {
            disk.ended = true;
            disk.words = ended.to_string();
            break;
        }
        let said = commands.run(Some(NODE_COMMAND), &status_arguments).await?;
        if let Ok(AdminReply::Status(status)) = serde_json::from_slice(&said.stdout) {
            disk.confirmed |= status.confirmed;
            disk.shares_given = disk.shares_given.max(status.shares_given);
            disk.words = status.reasons.join("; ");
        }
        tokio::time::sleep(POLL).await;
    }
    process.kill();
    Ok(disk)
}

/// The addresses on which a configuration listens.
fn cluster_addresses(config: &str) -> BTreeSet<String> {
    let values =
        config.lines().filter_map(|line| line.split_once(" = ")).filter(|(key, _)| matches!(*key, "quic" | "http"));
    values.map(|(_, value)| value.trim_matches('"').to_owned()).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_addresses_of_a_configuration_are_those_that_it_listens_on() {
        let text = "[node]\nid = 3\n[listen]\nquic = \"127.0.0.1:20001\"\nhttp = \"127.0.0.1:20002\"\n";
        assert_eq!(cluster_addresses(text), ["127.0.0.1:20001", "127.0.0.1:20002"].map(str::to_owned).into());
    }
}
