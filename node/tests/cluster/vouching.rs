//! A snapshot needs the word of t other nodes, and there is a way on when fewer can give it.

use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use redb::{ReadableDatabase as _, ReadableTable as _};
use warifu_core::identity::NodeIdentity;
use warifu_core::registry::{encode, key, table};
use warifu_node::daemon::admin::{AdminReply, AdminRequest};
use warifu_node::disk::store::DatabaseOptions;
use warifu_node::replicated::state::StateDatabase;
use warifu_protocol::transport::{PeerId, Role, RpcHandler, RpcRefusal, Server};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{AuditEvent, KeyRules, NodeId, Sha256, StateMark, Strictness};
use warifu_testkit::{ensure_matches, eventually, until_some};

use crate::cluster::corrupt_members::changed;
use crate::cluster::pushed_snapshots::{Parts, SNAPSHOT_ENTRIES, cluster, log_until_snapshot, newest_snapshot};
use crate::cluster::roster::lose_and_replace;
use crate::cluster::support::{TestCluster, fails, founders, node_id};

/// A site that signs this mark for whatever position it is asked about.
struct FalseWitness(NodeIdentity, Sha256);

impl RpcHandler for FalseWitness {
    async fn handle(&self, _: PeerId, role: Role, request: Bytes) -> Result<Vec<u8>, RpcRefusal> {
        let (Role::Ceremony, Ok(CeremonyCall::StateMark { index })) = (role, postcard::from_bytes(&request)) else {
            return Err(RpcRefusal::failed("it only vouches"));
        };
        Ok(encode(&CeremonyReply::StateMark(self.0.sign(StateMark { index, mark: self.1 }))))
    }
}

/// Runs a [`FalseWitness`] with a node's keys, in that node's place.
async fn vouch_falsely(cluster: &mut TestCluster, node: NodeId, mark: Sha256) -> anyhow::Result<Server> {
    cluster.stop_node(node).await?;
    let witness = Arc::new(FalseWitness(cluster.identity(node)?, mark));
    let (address, tls) = (cluster.config(node).listen.quic, cluster.keys(node)?.tls);
    Ok(Server::start(address, &tls, founders(&cluster.genesis), &Role::ALL, witness)?)
}

async fn liars_cannot_vouch_for_a_forgery(nodes: u8, threshold: u8) -> anyhow::Result<()> {
    let mut cluster = cluster(nodes, threshold).await?;
    let (running, restarted, sender) = (node_id(1), node_id(2), node_id(nodes));
    let started = cluster.write(sender, 9).await?;
    log_until_snapshot(&cluster, &[sender], started, 10).await?;
    let ahead = Parts::newest(&cluster, sender).await?.far_ahead(sender);
    let forge = |place, value| ahead.clone().with(place, value);
    let forged = forge(key(table::SESSION, &[&[0x5e; 32]]), vec![1]);
    let strictness = key(table::CLUSTER, &[b"strict"]);
    let other_rules = forge(strictness.clone(), encode(&Strictness { since: 0, key_rules: KeyRules::default() }));
    let mut downgraded = forge(key(table::LOG_VERSION, &[]), encode(&3_u16));
    downgraded.content = changed(&downgraded.content, |pairs| drop(pairs.remove(&strictness)));
    let legacy = downgraded.clone().with(key(table::LOG_VERSION, &[]), encode(&warifu_protocol::LOG_ENTRY_VERSION));
    let mut liars = Vec::new();
    for liar in (nodes + 2 - threshold..=nodes).map(node_id) {
        liars.push(vouch_falsely(&mut cluster, liar, forged.mark()?).await?);
    }
    cluster.restart(restarted).await?;
    cluster.until(restarted, "up", |_| true).await?;

    let reason = format!("vouched for by {} other nodes, and needs {threshold}", threshold - 1);
    let push = |to| forged.must_be_refused(&cluster, sender, to, &reason);
    tokio::try_join!(push(running), push(restarted))?;
    for (snapshot, words) in
        [(downgraded, "older roster or log version"), (legacy, "do not lead"), (other_rules, "do not lead")]
    {
        snapshot.must_be_refused(&cluster, sender, restarted, words).await?;
    }
    // A restart on its own store needs only f + 1, which the honest nodes are.
    cluster.until_confirmed(&[restarted]).await?;
    ensure!(cluster.write(running, 100).await? < forged.position.2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn one_liar_of_three_cannot_install_forged_snapshot() -> anyhow::Result<()> {
    liars_cannot_vouch_for_a_forgery(3, 2).await
}

#[tokio::test(flavor = "multi_thread")]
async fn two_liars_of_five_cannot_install_forged_snapshot() -> anyhow::Result<()> {
    liars_cannot_vouch_for_a_forgery(5, 3).await
}

/// Stops a node, and has these others purge the entries that it misses.
async fn leave_behind(cluster: &mut TestCluster, away: NodeId, others: &[NodeId]) -> anyhow::Result<()> {
    cluster.stop_node(away).await?;
    let missed = cluster.write(others[0], 9).await?;
    log_until_snapshot(cluster, others, missed + SNAPSHOT_ENTRIES / 2, 10).await?;
    log_until_purged(cluster, others, missed).await
}

/// Waits until these nodes have purged an entry that a stopped node has missed.
///
/// A leader postpones the purge until its call to the stopped node has failed. If it steps down first, it purges at its
/// next snapshot, so a follower that has not purged gets more entries.
pub(super) async fn log_until_purged(cluster: &TestCluster, nodes: &[NodeId], missed: u64) -> anyhow::Result<()> {
    // These numbers are free in every caller, and are more than a snapshot needs.
    let mut unused_orders = 124..160;
    for &node in nodes {
        let has_purged = async || {
            let first = first_entry(cluster, node)?;
            if first > missed {
                return Ok(());
            }
            let leader = cluster.status(node).await?.leader;
            if leader != Some(node)
                && let Some(order) = unused_orders.next()
            {
                cluster.write(node, order).await?;
            }
            bail!("node {node} has not purged entry {missed}: its log begins at {first}, and its leader is {leader:?}")
        };
        eventually(has_purged).await?;
    }
    Ok(())
}

/// Returns the first index in a running node's Raft log, which it reads from a copy.
fn first_entry(cluster: &TestCluster, node: NodeId) -> anyhow::Result<u64> {
    let copy = cluster.path("log-copy");
    std::fs::copy(cluster.config(node).node.data.join("raft/raft.redb"), &copy)?;
    let database = redb::Database::open(copy)?;
    let entries = database.begin_read()?.open_table(redb::TableDefinition::<u64, &[u8]>::new("entries"))?;
    Ok(entries.first()?.context("an entry")?.0.value())
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_renews_snapshot_that_too_few_can_vouch_for() -> anyhow::Result<()> {
    let mut cluster = cluster(3, 2).await?;
    let [first, second, away] = [1, 2, 3].map(node_id);
    leave_behind(&mut cluster, away, &[first, second]).await?;
    // No snapshot becomes due from here on, so each one is older than `last`.
    cluster.configure(|config| config.raft.snapshot_entries = 1_000);
    for node in [first, second] {
        cluster.restart(node).await?;
    }
    let last = cluster.write(second, 100).await?;
    for node in [second, first] {
        cluster.stop_node(node).await?;
        ensure_matches!(newest_snapshot(&cluster, node), Some((index, _)) if *index < last);
    }
    // As if an earlier leader had sent it a later snapshot: it knows no position before that.
    let (path, genesis) = (cluster.config(second).node.data.join("state.redb"), Arc::clone(&cluster.genesis));
    let forget = move || -> anyhow::Result<()> {
        let state = StateDatabase::open(&path, DatabaseOptions { cache_bytes: 1 << 20 }, genesis)?;
        let mut content = Vec::new();
        state.freeze()?.write_to(&mut content)?;
        Ok(state.install_snapshot(move || Ok(std::io::Cursor::new(content.clone())), last, state.position()?)?)
    };
    tokio::task::spawn_blocking(forget).await??;
    [first, second, away].into_iter().for_each(|node| cluster.start_node(node, false));
    cluster.until_confirmed(&[away]).await?;
    let installed = newest_snapshot(&cluster, away);
    ensure!(installed.as_ref().is_some_and(|(index, _)| *index >= last), "{installed:?} is before {last}");
    Ok(())
}

/// Nodes 1 to t survive, and the last of them needs a snapshot.
async fn a_survivor_accepts_a_snapshot_and_a_lost_store_is_replaced(nodes: u8, threshold: u8) -> anyhow::Result<()> {
    let mut cluster = cluster(nodes, threshold).await?;
    let (behind, ahead) = (node_id(threshold), Vec::from_iter((1..threshold).map(node_id)));
    leave_behind(&mut cluster, behind, &ahead).await?;
    cluster.stop_nodes(&cluster.nodes()[threshold.into()..]).await?;
    cluster.start_node(behind, false);
    cluster.until(behind, "up", |_| true).await?;

    let waiting = async || match cluster.ask(behind, AdminRequest::WaitingSnapshots).await? {
        AdminReply::WaitingSnapshots(offers) => Ok(offers),
        other => bail!("no snapshots: {other:?}"),
    };
    let accept = async |index, hash| cluster.ask(behind, AdminRequest::AcceptSnapshot { index, hash }).await;
    // A leader may renew its snapshot once, and then the administrator begins again. The new one may come after the
    // first was installed, so a moment without an offer is not the end.
    let (mut accepted, mut last_seen) = (Vec::new(), None);
    let follow_runbook = async || {
        let offers = waiting().await?;
        for offer in &offers {
            let index = offer.index;
            let AdminReply::StateHash { hash, .. } = cluster.ask(offer.from, AdminRequest::StateHash { index }).await?
            else {
                bail!("no hash")
            };
            if !accepted.contains(&(index, hash)) {
                ensure!(offer.needed == usize::from(threshold) && offer.vouched_by.contains(&offer.from), "{offer:?}");
                fails(accept(index + 1_000, hash).await, "is waiting")?;
                fails(accept(index, Sha256::new([1; 32])).await, "different hash")?;
                accept(index, hash).await?;
                accepted.push((index, hash));
            }
        }
        let (offers, status) = last_seen.insert((offers, cluster.status(behind).await.ok()));
        let is_confirmed = status.as_ref().is_some_and(|status| status.confirmed);
        Ok((offers.is_empty() && !accepted.is_empty() && is_confirmed).then_some(()))
    };
    let followed = until_some("a snapshot is accepted and the node is confirmed", follow_runbook).await;
    followed.with_context(|| format!("accepted {accepted:?}; the last offers and status were {last_seen:?}"))?;
    let events = cluster.events(behind).await?;
    let audited = events.iter().filter_map(|event| match *event {
        AuditEvent::SnapshotAccepted { index, mark, .. } => Some((index, mark)),
        _ => None,
    });
    ensure!(audited.eq(accepted), "{events:?}");

    // The t survivors consent to a new store, and vouch for its snapshot.
    lose_and_replace(&mut cluster, node_id(nodes), 1).await?;
    ensure!(newest_snapshot(&cluster, node_id(nodes)).is_some());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn survivor_accepts_snapshot_with_one_of_three_disks_lost() -> anyhow::Result<()> {
    a_survivor_accepts_a_snapshot_and_a_lost_store_is_replaced(3, 2).await
}

#[tokio::test(flavor = "multi_thread")]
async fn survivor_accepts_snapshot_with_two_of_five_disks_lost() -> anyhow::Result<()> {
    a_survivor_accepts_a_snapshot_and_a_lost_store_is_replaced(5, 3).await
}
