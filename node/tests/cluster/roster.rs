//! Sites consent to changes of the roster, and nobody follows a leader that invents members.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail};
use tokio::task::block_in_place;
use warifu_core::registry::{MemoryStore, Registry as _};
use warifu_core::site::gate::Gate;
use warifu_node::base::clock;
use warifu_node::commands::replacement::prepare;
use warifu_node::daemon::admin::{self, AdminReply, AdminRequest};
use warifu_node::disk::config::NodeConfig;
use warifu_node::replicated::adapter::{Inspector, members};
use warifu_node::replicated::current::{CurrentCluster, OwnKeys};
use warifu_node::replicated::raft::{
    InspectEntries as _, InspectedEntry, InspectedPayload, LogPosition, MembershipView,
};
use warifu_protocol::limits::ENTRY_LAG_MILLIS;
use warifu_protocol::wire::{Read, View};
use warifu_protocol::{
    AuditEvent, BootId, Command, LOG_ENTRY_VERSION, LogEntry, NodeEntry, NodeId, Order, OrderCommand, Policy, SpkiHash,
    StoreId, UnixMillis, verify_roster_chain,
};
use warifu_testkit::{ensure_contains, founded_store, until_some};

use crate::cluster::support::{TestCluster, node_id};

pub(crate) fn roster(cluster: &TestCluster, nodes: Vec<NodeEntry>) -> OrderCommand {
    let body = cluster.genesis.body();
    OrderCommand::UpdateRoster { nodes, coordinators: body.coordinators.clone(), officers: body.officers.clone() }
}

/// Again while consensus is still busy with the change before, or shares of a removed node still count.
pub(crate) async fn must_in_time(cluster: &TestCluster, at: u8, order: &Order) -> anyhow::Result<u64> {
    let passes = |error: &str| error.contains("still in progress") || error.contains("are still valid");
    let propose = async || match cluster.apply_order(node_id(at), order.clone()).await {
        Err(error) if passes(&error.to_string()) => Ok(None),
        outcome => outcome.map(Some),
    };
    until_some("consensus follows", propose).await
}

/// As `warifu roster export` does.
pub(crate) async fn export(cluster: &TestCluster, from: u8, to: &Path) -> anyhow::Result<Vec<Order>> {
    let mut orders: Vec<Order> = Vec::new();
    loop {
        match cluster.read(node_id(from), Read::RosterOrders { after: orders.len() as u64 }).await? {
            Some(View::RosterOrders(more)) if more.is_empty() => break,
            Some(View::RosterOrders(more)) => orders.extend(more),
            other => bail!("no orders: {other:?}"),
        }
    }
    let AdminReply::Roster(file) = cluster.ask(node_id(from), AdminRequest::Roster).await? else {
        bail!("no roster file")
    };
    assert_eq!(file.orders, orders);
    std::fs::write(to, serde_json::to_vec(&file)?)?;
    Ok(orders)
}

pub(crate) async fn admin_status(socket: &Path) -> anyhow::Result<warifu_protocol::wire::NodeStatus> {
    match admin::ask(socket, &AdminRequest::Status).await? {
        AdminReply::Status(status) => Ok(*status),
        other => bail!("no status: {other:?}"),
    }
}

/// The node's disk is lost, an order admits it on an empty one with new keys, and it starts on that. Gives where the
/// lost disk is.
pub(crate) async fn lose_and_replace(
    cluster: &mut TestCluster,
    victim: NodeId,
    version: u64,
) -> anyhow::Result<PathBuf> {
    let lost = admit_new_store(cluster, victim, version, |_| Ok(())).await?;
    cluster.rejoin(&[victim]).await?;
    Ok(lost)
}

/// As [`lose_and_replace`]; the new store is filled before it is admitted, and not started.
pub(crate) async fn admit_new_store(
    cluster: &mut TestCluster,
    victim: NodeId,
    version: u64,
    fill: impl FnOnce(&NodeConfig) -> anyhow::Result<()>,
) -> anyhow::Result<PathBuf> {
    if cluster.is_running(victim) {
        cluster.stop_node(victim).await?;
    }
    let old = cluster.config(victim).clone();
    let lost = cluster.path(&format!("lost-{version}"));
    std::fs::rename(&old.node.data, &lost)?;
    let address = cluster.genesis.node(victim).context("a founder")?.address.clone();
    let keys = cluster.path(&format!("new-keys-{version}"));
    let replacement = block_in_place(|| prepare(&keys, &old.node.data, &old.node.genesis, victim, &address, None))?;
    block_in_place(|| fill(&old))?;
    let command = OrderCommand::ReplaceStore { node: replacement.node.clone(), store: replacement.store };
    let other = if victim == node_id(1) { 2 } else { 1 };
    // The proposer consents last, and so has applied all consents.
    let consents = |site: &u8| cluster.is_running(node_id(*site));
    let sites = Vec::from_iter((1..=NodeId::MAX).rev().filter(consents));
    cluster.apply_order(node_id(other), cluster.change(0xa0 + version as u8, version, command, &sites).await?).await?;
    let file = cluster.path(&format!("roster-{version}.json"));
    let orders = export(cluster, other, &file).await?;
    cluster.know(&verify_roster_chain(&cluster.genesis, &orders)?.nodes);
    let config = cluster.config_mut(victim);
    (config.node.keys, config.node.roster) = (keys, Some(file));
    Ok(lost)
}

#[tokio::test(flavor = "multi_thread")]
async fn site_consents_locally_only_to_applicable_orders() -> anyhow::Result<()> {
    let cluster = TestCluster::start(3, 2).await?;
    let policy = || OrderCommand::UpdatePolicy { policy: Policy { session_signatures_max: 77, ..Policy::default() } };
    let preview = |order| AdminRequest::PreviewConsent { order: Box::new(order) };
    let good = cluster.order_at(1, 1, policy(), 1);
    let mut foreign = good.clone();
    foreign.body.cluster = warifu_protocol::ClusterId::new([9; 32]);
    let mut expired = good.clone();
    expired.body.not_after = clock::now().minus(1);
    let mut forged = good.clone();
    forged.approvals[0].signature.0[3] ^= 1;
    let given = cluster.change(2, 1, policy(), &[1]).await?;
    let small = OrderCommand::UpdatePolicy { policy: Policy { session_signatures_max: 0, ..Policy::default() } };
    for (case, order, said) in [
        ("another cluster's", foreign, "a different cluster"),
        ("past its end", expired, "expired at"),
        ("a forged approval", forged, "does not verify"),
        ("another version", cluster.order_at(3, 7, policy(), 2), "written for version 7"),
        ("one that needs no consent", cluster.new_clinic(4), "needs no site consents"),
        ("one that no node would apply", cluster.order_at(5, 1, small, 2), "session_signatures_max"),
        ("one that this site has consented to", given.clone(), "already"),
    ] {
        let reason = cluster.refusal(node_id(1), preview(order)).await.context(case)?;
        assert!(reason.contains(said), "{case}: {reason}");
    }
    let AdminReply::Preview(lines) = cluster.ask(node_id(1), preview(good)).await? else { bail!("no preview") };
    let text = lines.join("\n");
    for part in [
        "UPDATE THE POLICY",
        "- session_signatures_max 2000",
        "+ session_signatures_max 77",
        "approved so far by security-1",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let events = cluster.events(node_id(1)).await?;
    let consented = |event: &&AuditEvent| matches!(event, AuditEvent::Consented { order, digest, .. } if *order == given.body.id && *digest == given.body.digest());
    assert_eq!(events.iter().filter(consented).count(), 1, "the one consent that was given is on record");
    Ok(())
}

pub(crate) fn status(cluster: &TestCluster, store: &MemoryStore, founder: bool) -> anyhow::Result<Arc<CurrentCluster>> {
    let entry = cluster.genesis.node(node_id(1)).context("a founder")?;
    let own =
        OwnKeys { node: node_id(1), tls_spki: entry.tls_spki, identity: entry.identity, store: StoreId::new([1; 16]) };
    let gate = Arc::new(Gate::new(BootId::new([1; 16])));
    Ok(Arc::new(CurrentCluster::open(store, None, own, founder, BTreeMap::new(), gate)?))
}

/// Returns an entry that node 2 sends as the leader of its term, and does not call committed.
fn entry(index: u64, payload: InspectedPayload<'_>) -> InspectedEntry<'_> {
    let position = LogPosition { term: 1, leader: 2, index };
    InspectedEntry { position, payload, claimed_committed: false, inherited: false }
}

#[tokio::test]
async fn mistimed_entries_are_followed_only_when_safe() -> anyhow::Result<()> {
    let cluster = TestCluster::found(3, 2, Policy::default())?;
    let inspector = Inspector::new(status(&cluster, &founded_store(&cluster.genesis), true)?);
    let skew = Policy::default().clock_skew_millis_max;
    let now = clock::now();
    let clinic = cluster.new_clinic(1);
    let judge = |at: UnixMillis, claimed_committed: bool, inherited: bool| {
        let bytes = LogEntry::new(at, Command::Order(clinic.clone())).encode().expect("a small entry");
        let sent = entry(9, InspectedPayload::Command(&bytes));
        inspector.inspect(node_id(2), &[InspectedEntry { claimed_committed, inherited, ..sent }]).is_ok()
    };
    let (old, new, future) = (now.minus(skew + 5_000), now, now.plus(skew + 60_000));
    let ahead = now.plus(skew - 10_000);
    assert!(!judge(old, false, false), "old ones are taken in the next term, whoever leads in it");
    assert!(inspector.may_vote(node_id(2)).is_ok(), "old ones are taken in the next term, whoever leads in it");
    for (case, at, claimed_committed, inherited, is_followed) in [
        ("a new one", new, false, false, true),
        ("an old one of this term", old, false, false, false),
        ("an old one that is committed", old, true, false, true),
        ("an old one of an earlier term", old, false, true, true),
        ("one that is ahead by no more than clocks may differ", ahead, false, false, false),
        ("one that is ahead by a little", now.plus(2_000), false, false, false),
        ("one of those that an earlier term left", ahead, false, true, false),
        ("one of those that is committed", ahead, true, false, true),
        ("one of the future", future, false, false, false),
        ("one of the future, whatever is said of it", future, true, true, false),
    ] {
        assert_eq!(judge(at, claimed_committed, inherited), is_followed, "{case}");
    }
    // Its log is the longest of all, and would win every election.
    assert!(inspector.may_vote(node_id(2)).is_err());
    assert!(inspector.may_vote(node_id(3)).is_ok());
    Ok(())
}

#[tokio::test]
async fn entries_before_one_that_is_ahead_are_taken() -> anyhow::Result<()> {
    let cluster = TestCluster::found(3, 2, Policy::default())?;
    let inspector = Inspector::new(status(&cluster, &founded_store(&cluster.genesis), true)?);
    let clinic = Command::Order(cluster.new_clinic(1));
    let now = clock::now();
    let encode = |at| LogEntry::new(at, clinic.clone()).encode().expect("a small entry");
    let bytes = [now.minus(1_000), now, now.plus(10_000), now.plus(11_000)].map(encode);
    let entries =
        Vec::from_iter((9..).zip(&bytes).map(|(index, bytes)| entry(index, InspectedPayload::Command(bytes))));
    let refusal = inspector.inspect(node_id(2), &entries).expect_err("two are ahead");
    assert_eq!(refusal.index, Some(11), "those before it are tried alone");
    inspector.inspect(node_id(2), &entries[..2])?;
    Ok(())
}

#[tokio::test]
async fn leader_backdates_entries_by_fixed_lag() -> anyhow::Result<()> {
    let cluster = TestCluster::found(3, 2, Policy::default())?;
    let inspector = Inspector::new(status(&cluster, &founded_store(&cluster.genesis), true)?);
    let clinic = Command::Order(cluster.new_clinic(1));
    let before = clock::now();
    let bytes = inspector.admit(node_id(1), postcard::to_vec(&clinic)?)?;
    let after = clock::now();
    let at = LogEntry::decode(&bytes)?.at;
    assert!(
        (before.minus(ENTRY_LAG_MILLIS)..=after.minus(ENTRY_LAG_MILLIS)).contains(&at),
        "{at} between {before} and {after}"
    );
    Ok(())
}

#[tokio::test]
async fn entry_of_unknown_version_is_not_appended() -> anyhow::Result<()> {
    let cluster = TestCluster::found(3, 2, Policy::default())?;
    let inspector = Inspector::new(status(&cluster, &founded_store(&cluster.genesis), true)?);
    let clinic = cluster.new_clinic(1);
    let judge = |version: u16| {
        let logged = LogEntry::new(clock::now(), Command::Order(clinic.clone())).in_version(version);
        let bytes = logged.encode().expect("a small entry");
        let sent = entry(9, InspectedPayload::Command(&bytes));
        inspector.inspect(node_id(2), &[InspectedEntry { claimed_committed: true, inherited: true, ..sent }])
    };
    judge(LOG_ENTRY_VERSION)?;
    let refusal = judge(LOG_ENTRY_VERSION + 1).expect_err("a newer version");
    assert_eq!(refusal.index, Some(9));
    ensure_contains!(refusal.reason, &format!("version {}", LOG_ENTRY_VERSION + 1));
    ensure_contains!(refusal.reason, "upgrade this node");
    Ok(())
}

#[tokio::test]
async fn a_membership_that_no_order_planned_is_refused_by_every_follower() -> anyhow::Result<()> {
    let cluster = TestCluster::found(3, 2, Policy::default())?;
    let store = founded_store(&cluster.genesis);
    let inspector = Inspector::new(status(&cluster, &store, true)?);
    let judge = |voters: &[&[u8]], edit: &dyn Fn(&mut BTreeMap<NodeId, warifu_node::replicated::raft::RosterNode>)| {
        let mut nodes = members(&cluster.genesis);
        edit(&mut nodes);
        let voters = voters.iter().map(|set| set.iter().map(|id| node_id(*id)).collect::<BTreeSet<_>>()).collect();
        let payload = InspectedPayload::Membership(MembershipView { voters, nodes });
        inspector.inspect(node_id(2), &[InspectedEntry { claimed_committed: true, ..entry(9, payload) }])
    };
    judge(&[&[1, 2, 3]], &|_| {}).expect("the founders' own");
    let strangers_key = SpkiHash::new([7; 32]);
    judge(&[&[2]], &|_| {}).expect_err("the leader alone");
    judge(&[&[1, 2, 3], &[1, 2]], &|_| {}).expect_err("on the way to fewer");
    judge(&[&[1, 2, 3]], &|nodes| nodes.get_mut(&node_id(3)).expect("node 3").spki = strangers_key)
        .expect_err("another key");
    judge(&[&[1, 2, 3]], &|nodes| drop(nodes.insert(node_id(4), nodes[&node_id(3)].clone()))).expect_err("one more");

    // Without memory of earlier votes a node must not vote until the log names it on this store.
    assert!(inspector.may_vote(node_id(2)).is_ok());
    assert!(
        Inspector::new(status(&cluster, &store, false)?).may_vote(node_id(2)).is_err(),
        "the log names no store of it"
    );
    assert!(store.membership_plans()?.current.voters.contains(&node_id(1)));
    Ok(())
}
