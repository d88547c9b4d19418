//! The secrets to search for, read from the nodes' disks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use warifu_api::CredentialView;
use warifu_core::signer::ShareRecord;
use warifu_node::disk::config::NodeConfig;
use warifu_node::disk::kek::FileKek;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::open_unchanged;
use warifu_protocol::{CredentialId, NodeId};
use warifu_testkit::until;
use warifu_threshold::rsa::KeyState;
use warifu_trial::cluster::LocalCluster;

use super::process::Paused;
use super::seeds::PossibleSeeds;
use super::whole_key;

const ANSWER_DEADLINE: Duration = Duration::from_secs(15);
/// The encoding of RSA-2048 shares at 2 of 3: a header, then the holders and the number of each share.
const HEADER_BYTES: usize = 43;
const HOLDERS_BYTES: usize = 5;
const SHARE_BYTES: usize = 147;
/// The end of that key's state: the public part of d, then three marks.
const DELTA_BYTES: usize = 256;
const MARKS_BYTES: usize = 3 * 32;

pub(super) struct Secret {
    pub(super) name: String,
    pub(super) bytes: Vec<u8>,
    /// The nodes that may have it now.
    pub(super) holders: Vec<NodeId>,
    /// Whether the search must find it at those nodes.
    pub(super) is_control: bool,
}

impl Secret {
    pub(super) const fn new(name: String, bytes: Vec<u8>, holders: Vec<NodeId>) -> Self {
        Self { name, bytes, holders, is_control: false }
    }
}

pub(super) fn pause(cluster: &LocalCluster, node: NodeId) -> anyhow::Result<Paused> {
    Paused::new(cluster.node_process(node).with_context(|| format!("node {node} is not running"))?)
}

fn config(cluster: &LocalCluster, node: NodeId) -> anyhow::Result<NodeConfig> {
    Ok(NodeConfig::load(&cluster.node_directory(node).join("config.toml"))?)
}

/// Returns the key-encryption keys that are on disk. A node keeps its own in memory, so they are controls.
pub(super) fn keks(cluster: &LocalCluster) -> anyhow::Result<Vec<Secret>> {
    let mut keks = Vec::new();
    for node in cluster.running() {
        for file in std::fs::read_dir(config(cluster, node)?.kek_directory())? {
            let file = file?;
            let name = file.file_name().to_string_lossy().into_owned();
            if name.starts_with("kek-") {
                keks.push(Secret { name, bytes: std::fs::read(file.path())?, holders: vec![node], is_control: true });
            }
        }
    }
    Ok(keks)
}

/// What all nodes store of a key in its current epoch.
pub(super) struct Stored {
    view: CredentialView,
    records: Vec<(NodeId, ShareRecord)>,
}

impl Stored {
    pub(super) async fn read(cluster: &LocalCluster, credential: CredentialId) -> anyhow::Result<Self> {
        let client = cluster.client(LocalCluster::CLIENT_CA, ANSWER_DEADLINE)?;
        let nodes = cluster.running().count();
        until("every node has its shares", async || Ok(client.credential(credential).await?.holders.len() == nodes))
            .await?;
        let view = client.credential(credential).await?;
        let mut records = Vec::new();
        for node in cluster.running() {
            records.push((node, tokio::task::block_in_place(|| record(cluster, node, &view))?));
        }
        Ok(Self { view, records })
    }

    pub(super) fn ed25519_shares(&self) -> anyhow::Result<Vec<Secret>> {
        let name = format!("Ed25519 share of epoch {}", self.view.epoch);
        let mut secrets = Vec::new();
        for (node, record) in &self.records {
            secrets.push(Secret::new(name.clone(), record.key_package()?.signing_share().serialize(), vec![*node]));
        }
        Ok(secrets)
    }

    /// Returns the shares, and the sum with which each node signs.
    pub(super) fn rsa_shares(&self) -> anyhow::Result<Vec<Secret>> {
        let shares = self.by_holders()?;
        let name = format!("sum of RSA shares of epoch {}", self.view.epoch);
        let mut secrets = Vec::new();
        for (node, _) in &self.records {
            let own = shares.values().filter(|share| share.holders.contains(node));
            secrets.push(Secret::new(name.clone(), whole_key::sum(own.map(|share| &share.bytes)), vec![*node]));
        }
        secrets.extend(shares.into_values());
        Ok(secrets)
    }

    /// Returns the seeds and the private numbers of an RSA key that has just been generated. No node may have them.
    pub(super) fn generation_secrets(&self, possible: &PossibleSeeds) -> anyhow::Result<Vec<Secret>> {
        let shares = self.by_holders()?;
        let public = KeyState::decode(self.view.public_key_package.as_ref().context("a public key")?.as_slice())?;
        let state = public.encode();
        let delta = state[state.len() - MARKS_BYTES - DELTA_BYTES..][..DELTA_BYTES].to_vec();
        let d = whole_key::sum(shares.values().map(|share| &share.bytes).chain([&delta]));
        let mut secrets = Vec::new();
        for (name, bytes) in whole_key::recover(&public.key().modulus(), &d)? {
            secrets.push(Secret::new(format!("{name} of the RSA key"), bytes, Vec::new()));
        }
        for (holders, share) in &shares {
            let seed = possible.seed_of(&public.key().id().0, holders, &share.bytes);
            let seed = seed.context("a seed was not seen while the nodes generated the key: run the tool again")?;
            secrets.push(Secret::new("seed of the generation".to_owned(), seed.to_vec(), Vec::new()));
        }
        Ok(secrets)
    }

    /// Returns the RSA shares by the encoding of their holders.
    fn by_holders(&self) -> anyhow::Result<BTreeMap<Vec<u8>, Secret>> {
        let name = format!("RSA share of epoch {}", self.view.epoch);
        let mut shares: BTreeMap<Vec<u8>, Secret> = BTreeMap::new();
        for (node, record) in &self.records {
            let encoded = record.open()?.rsa().context("RSA shares")?.encode();
            for entry in encoded[HEADER_BYTES..].chunks(HOLDERS_BYTES + SHARE_BYTES) {
                let (holders, share) = entry.split_at(HOLDERS_BYTES);
                let secret = Secret::new(name.clone(), share.to_vec(), Vec::new());
                shares.entry(holders.to_vec()).or_insert(secret).holders.push(*node);
            }
        }
        Ok(shares)
    }
}

fn record(cluster: &LocalCluster, node: NodeId, view: &CredentialView) -> anyhow::Result<ShareRecord> {
    let config = config(cluster, node)?;
    let _paused = pause(cluster, node)?;
    let kek = Arc::new(FileKek::open(&config.kek_directory())?);
    let store = LocalStore::open_on(open_unchanged(&config.local_store())?, kek, node, cluster.genesis().cluster())?;
    store.share_record(view.credential, view.epoch)?.with_context(|| format!("node {node} has stored no share"))
}
