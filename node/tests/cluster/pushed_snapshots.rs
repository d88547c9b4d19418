//! Snapshots from a running node: a forged one does not harm its receiver, and a valid one updates a node that was down
//! for long.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use warifu_core::registry::{
    AuthenticatorRecord, ClusterRecord, CredentialRecord, MemoryStore, decode, encode, key, table,
};
use warifu_node::replicated::raft::{AppliedState, LogPosition};
use warifu_node::replicated::state::mark;
use warifu_protocol::transport::{CallError, Role};
use warifu_protocol::wire::{NotYet, SignAnswer};
use warifu_protocol::{AuthenticatorKind, CertificateHash, NodeId, OrderCommand, Policy, Sha256, SpkiHash};
use warifu_testkit::{ensure_contains, eventually, rebuilt_root, until};

use crate::cluster::calls::CALL;
use crate::cluster::corrupt_members::changed;
use crate::cluster::keys::answer;
use crate::cluster::roster::{must_in_time, roster};
use crate::cluster::signing::{CREDENTIAL, csr_item, enrol, until_generated_at};
use crate::cluster::support::{TestCluster, node_id};

/// Entries after which these nodes make a snapshot.
pub(crate) const SNAPSHOT_ENTRIES: u64 = 12;

pub(crate) async fn cluster(nodes: u8, threshold: u8) -> anyhow::Result<TestCluster> {
    start(TestCluster::found(nodes, threshold, Policy::default())?, SNAPSHOT_ENTRIES).await
}

/// Starts a cluster that keeps its leader, and takes a snapshot after so many entries.
pub(crate) async fn start(mut cluster: TestCluster, snapshot_entries: u64) -> anyhow::Result<TestCluster> {
    cluster.configure(|config| config.raft.snapshot_entries = snapshot_entries);
    cluster.keep_leader();
    cluster.start_all().await?;
    Ok(cluster)
}

/// The newest snapshot that a node has made or installed, with the log index of it.
pub(crate) fn newest_snapshot(cluster: &TestCluster, node: NodeId) -> Option<(u64, PathBuf)> {
    let files = std::fs::read_dir(cluster.config(node).node.data.join("raft/snapshots")).ok()?;
    files
        .filter_map(|file| {
            let path = file.ok()?.path();
            let index = path.file_stem()?.to_str()?.split('-').next()?.parse().ok()?;
            (path.extension()? == "snapshot").then_some((index, path))
        })
        .max()
}

/// Enrols facilities until the nodes have made snapshots of this index or a later one.
pub(crate) async fn log_until_snapshot(
    cluster: &TestCluster,
    at: &[NodeId],
    beyond: u64,
    first: u8,
) -> anyhow::Result<u64> {
    for number in first..first + 60 {
        let last = cluster.write(at[0], number).await?;
        cluster.until_applied(&at[1..], last).await?;
        if at.iter().all(|node| newest_snapshot(cluster, *node).is_some_and(|(index, _)| index > beyond)) {
            return Ok(last);
        }
    }
    bail!("no snapshot beyond {beyond} was made")
}

/// A snapshot file in its parts: where its leader stood, the rest of its meta data, its content.
#[derive(Clone)]
pub(crate) struct Parts {
    start: Vec<u8>,
    pub(crate) position: (u64, u64, u64),
    members: Vec<u8>,
    pub(crate) content: Vec<u8>,
}

impl Parts {
    /// Reads a node's newest snapshot. Looks again if the node has replaced the file meanwhile.
    pub(crate) async fn newest(cluster: &TestCluster, node: NodeId) -> anyhow::Result<Self> {
        eventually(async || Self::read(&newest_snapshot(cluster, node).context("a snapshot")?.1)).await
    }

    pub(crate) fn read(path: &std::path::Path) -> anyhow::Result<Self> {
        let file = std::fs::read(path)?;
        let (magic, rest) = file.split_at(8);
        let (length, rest) = rest.split_at(4);
        let (meta, content) = rest.split_at(u32::from_be_bytes(length.try_into()?) as usize);
        let (position, members) = postcard::take_from_bytes::<Option<(u64, u64, u64)>>(meta)?;
        Ok(Self {
            start: magic.to_vec(),
            position: position.context("a position")?,
            members: members.to_vec(),
            content: content.to_vec(),
        })
    }

    fn meta(&self) -> anyhow::Result<Vec<u8>> {
        Ok([postcard::to_vec(&Some(self.position))?, self.members.clone()].concat())
    }

    fn file(&self) -> anyhow::Result<Vec<u8>> {
        let meta = self.meta()?;
        Ok([self.start.clone(), u32::try_from(meta.len())?.to_be_bytes().to_vec(), meta, self.content.clone()].concat())
    }

    /// The mark that a node signs if this was its state.
    pub(crate) fn mark(&self) -> anyhow::Result<Sha256> {
        let (term, leader, index) = self.position;
        // The meta data ends with an empty identifier.
        let membership = self.members.strip_suffix(&[0]).context("a membership")?.to_vec();
        let applied = AppliedState { position: Some(LogPosition { term, leader, index }), membership };
        let mut content = MemoryStore::default();
        changed(&self.content, |pairs| content.0.clone_from(pairs));
        Ok(mark(&postcard::to_vec(&applied)?, rebuilt_root(&content)))
    }

    /// Returns it with one pair of its content replaced.
    pub(crate) fn with(mut self, place: Vec<u8>, value: Vec<u8>) -> Self {
        self.content = changed(&self.content, |pairs| drop(pairs.insert(place, value)));
        self
    }

    /// Returns it at a position of this leader that no honest node has reached, so that none contradicts it.
    pub(crate) fn far_ahead(self, leader: NodeId) -> Self {
        Self { position: (self.position.0 + 100, leader.get().into(), self.position.2 + 1_000), ..self }
    }

    /// Streams it with a node's own keys, as the leader of its term. The receiver must refuse it with these words.
    pub(crate) async fn must_be_refused(
        &self,
        cluster: &TestCluster,
        from: NodeId,
        to: NodeId,
        words: &str,
    ) -> anyhow::Result<()> {
        ensure_contains!(self.refusal(cluster, from, to, self.position.0).await?, words);
        Ok(())
    }

    /// Streams it with a node's own keys, as the leader that this node is or says that it is.
    async fn refusal(&self, cluster: &TestCluster, from: NodeId, to: NodeId, term: u64) -> anyhow::Result<String> {
        let peer = cluster.client_of(from)?;
        let file = self.file()?;
        let vote = postcard::to_vec(&(term, u64::from(from.get()), true))?;
        let head = [vote, self.meta()?, postcard::to_vec(&(file.len() as u64))?].concat();
        match peer.call_streaming(to, Role::Raft, &head, &mut file.as_slice(), CALL * 2).await {
            Err(CallError::Refused { refusal, .. }) => Ok(refusal.to_string()),
            other => bail!("node {to} does not refuse the snapshot: {other:?}"),
        }
    }
}

/// Binds one more card to the credential.
fn with_one_binding_more(content: &[u8]) -> Vec<u8> {
    changed(content, |pairs| {
        let place = key(table::CREDENTIAL, &[CREDENTIAL.as_ref()]);
        let mut record: CredentialRecord = decode(&pairs[&place]).expect("a credential");
        record.authenticators.push(AuthenticatorRecord {
            card: CertificateHash::new([0xca; 32]),
            kind: AuthenticatorKind::MyNumberCard,
            serial_digest: Sha256::new([0x5e; 32]),
            spki: SpkiHash::new([0x5b; 32]),
            suspended: false,
            issuer: SpkiHash::new([0x15; 32]),
        });
        pairs.insert(place, encode(&record));
    })
}

/// Asks these nodes for signature shares again and again; every answer must be a share.
async fn keep_asking(
    cluster: &TestCluster,
    nodes: &[NodeId],
    stop: &AtomicBool,
    shares: &AtomicU64,
) -> anyhow::Result<()> {
    while !stop.load(Ordering::Relaxed) {
        let item = csr_item(cluster, nodes).await?;
        for node in nodes {
            match answer(cluster, *node, &item).await? {
                SignAnswer::Part(_) => shares.fetch_add(1, Ordering::Relaxed),
                // This machine was too slow for the life of a nonce.
                SignAnswer::NotYet { reason: NotYet::NonceUnknown, .. } => 0,
                other => bail!("node {node} gives no share: {other:?}"),
            };
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn forged_snapshot_from_running_leader_is_harmless() -> anyhow::Result<()> {
    let cluster = cluster(5, 3).await?;
    enrol(&cluster).await?;
    let all: Vec<NodeId> = (1..=5).map(node_id).collect();
    until_generated_at(&cluster, &all).await?;
    let enrolled = cluster.status(node_id(1)).await?.applied;
    log_until_snapshot(&cluster, &all, enrolled, 10).await?;

    let status = cluster.status(node_id(1)).await?;
    let leader = status.leader.context("a leader")?;
    let others: Vec<NodeId> = all.iter().copied().filter(|node| *node != leader).collect();
    let (victim, second, third) = (others[0], others[1], others[2]);
    let honest = Parts::newest(&cluster, leader).await?;
    let mut forged = honest.clone();
    forged.content = with_one_binding_more(&honest.content);
    // Of a position that nobody has come to, so that the victim would take it for news.
    let mut ahead = Parts { position: (status.term, u64::from(leader.get()), status.applied + 1000), ..honest.clone() };
    ahead.content.clone_from(&forged.content);
    // Its sender has given itself another site's identity, and would be asked for that site's word.
    let mut usurped = Parts { position: ahead.position, ..honest.clone() };
    let own = cluster.genesis.node(leader).context("the leader's entry")?.identity;
    usurped.content = changed(&honest.content, |pairs| {
        let place = key(table::CLUSTER, &[]);
        let mut record: ClusterRecord = decode(&pairs[&place]).expect("a cluster");
        record.nodes.iter_mut().filter(|node| node.id == second).for_each(|node| node.identity = own);
        pairs.insert(place, encode(&record));
    });
    // The true content under another leader's position would fork the victim's log.
    let moved = Parts { position: (honest.position.0, honest.position.1 - 1, honest.position.2), ..honest.clone() };
    let mut cut = honest.clone();
    cut.content.truncate(cut.content.len() - 1);

    let before = cluster.status(victim).await?;
    let (stop, shares) = (AtomicBool::new(false), AtomicU64::new(0));
    let attack = async {
        let rows = [
            (leader, &ahead, "vouched for by 0 other nodes, and needs 3"),
            (leader, &usurped, "not explained by orders"),
            (leader, &forged, "is forged"),
            (leader, &forged, "its snapshots are refused for ten minutes"),
            (second, &moved, "is forged"),
            (third, &cut, "refused"),
        ];
        for (from, snapshot, reason) in rows {
            let term = cluster.status(victim).await?.term;
            let refusal = snapshot.refusal(&cluster, from, victim, term + u64::from(from != leader)).await;
            ensure_contains!(refusal.context(reason)?, reason);
        }
        let seen = shares.load(Ordering::Relaxed);
        while shares.load(Ordering::Relaxed) < seen + 9 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        stop.store(true, Ordering::Relaxed);
        anyhow::Ok(())
    };
    // The victim is among those that are asked: it goes on, from the state that it had.
    let asked = [victim, second, third];
    let hammer = keep_asking(&cluster, &asked, &stop, &shares);
    tokio::time::timeout(Duration::from_secs(120), async { tokio::try_join!(attack, hammer) }).await??;

    let after = cluster.status(victim).await?;
    assert!(after.confirmed && after.boot == before.boot, "it had to be confirmed again: {:?}", after.reasons);
    assert_eq!((cluster.credential(victim, CREDENTIAL).await?.authenticators.len(), after.term), (0, before.term));
    // Consensus goes on at the victim too.
    cluster.write(victim, 100).await?;
    let snapshots = cluster.config(victim).node.data.join("raft/snapshots");
    until("what was refused is gone from the disk", async || Ok(std::fs::read_dir(&snapshots)?.count() == 1)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn absent_node_catches_up_after_membership_change_with_purge() -> anyhow::Result<()> {
    let mut cluster = cluster(5, 3).await?;
    let (away, gone) = (node_id(5), node_id(4));
    let missed = cluster.status(away).await?.applied;
    cluster.stop_node(away).await?;
    // Two orders that it does not hear of, of which the second makes another membership.
    let policy = OrderCommand::UpdatePolicy { policy: Policy { session_signatures_max: 77, ..Policy::default() } };
    let order = cluster.change(1, 1, policy, &[1, 2, 3]).await?;
    cluster.apply_order(node_id(1), order).await?;
    let mut nodes = cluster.genesis.body().nodes.clone();
    nodes.retain(|node| node.id != gone);
    let order = cluster.change(2, 1, roster(&cluster, nodes), &[1, 2, 3]).await?;
    must_in_time(&cluster, 1, &order).await?;
    cluster.until_reached(node_id(1), 2).await?;
    cluster.stop_node(gone).await?;
    let others: Vec<NodeId> = (1..=3).map(node_id).collect();
    let last = log_until_snapshot(&cluster, &others, missed + 3 * SNAPSHOT_ENTRIES, 10).await?;

    cluster.rejoin(&[away]).await?;
    cluster.until_applied(&[away], last).await?;
    let installed = newest_snapshot(&cluster, away).context("a snapshot")?.0;
    assert!(installed > missed, "it came as a snapshot: {installed} after {missed}");
    cluster.until_settled(away, 2).await?;
    // It votes in the new membership.
    cluster.stop_node(node_id(3)).await?;
    cluster.write(away, 100).await?;

    // No snapshot takes it back to the roster that it has left.
    let founded = encode(&ClusterRecord::founded(&cluster.genesis));
    let older = Parts::newest(&cluster, node_id(3)).await?.with(key(table::CLUSTER, &[]), founded);
    older.far_ahead(node_id(3)).must_be_refused(&cluster, node_id(3), away, "older roster or log version").await
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_limit_is_enforced() -> anyhow::Result<()> {
    const LIMIT: u64 = 1 << 20;
    let mut cluster = TestCluster::found(3, 2, Policy::default())?;
    let [receiver, sender] = [1, 2].map(node_id);
    cluster.configure(|config| {
        (config.raft.snapshot_entries, config.raft.snapshot_bytes_max) = (SNAPSHOT_ENTRIES, Some(LIMIT))
    });
    cluster.serve_pages(receiver)?;
    cluster.start_all().await?;
    for number in 10.. {
        cluster.write(receiver, number).await?;
        if cluster.metric(receiver, "warifu_node_limit_used_percent{limit=\"snapshot\"}").await? == 1 {
            break;
        }
        ensure!(number < u8::MAX, "the snapshot never reaches 1 % of the limit");
    }
    let mut large = Parts::newest(&cluster, receiver).await?;
    ensure!((LIMIT / 200..LIMIT / 50).contains(&(large.content.len() as u64)), "{} bytes", large.content.len());
    large.content.resize(LIMIT as usize, 0);
    large.far_ahead(sender).must_be_refused(&cluster, sender, receiver, "larger than 1048576 bytes").await
}
