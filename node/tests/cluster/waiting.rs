//! A node whose log is below version 5 only waits, and shares that log with no older program.

use warifu_core::registry::{encode, key, table};
use warifu_node::daemon::admin::AdminRequest;
use warifu_node::replicated::adapter::Inspector;
use warifu_node::replicated::raft::InspectEntries as _;
use warifu_protocol::health::LogVersion;
use warifu_protocol::transport::{PeerDirectory as _, Role};
use warifu_protocol::wire::{OrderCall, OrderReply, Read};
use warifu_protocol::{Command, LOG_ENTRY_VERSION};
use warifu_testkit::{ensure_contains, ensure_eq, eventually, founded_store};

use crate::cluster::roster::status;
use crate::cluster::support::{TestCluster, fails, node_id};

#[tokio::test(flavor = "multi_thread")]
async fn nodes_wait_only_until_t_have_started() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found_legacy(5, 4)?;
    let [first, second, third, fourth, late] = [1, 2, 3, 4, 5].map(node_id);
    for node in [first, second, third] {
        cluster.start_node(node, true);
    }
    let waiting = OrderReply::LogVersion(LogVersion { in_use: 1, waits_for: vec![fourth, late] });
    eventually(async || {
        ensure_eq!(cluster.call(first, &OrderCall::LogVersion).await?, waiting);
        cluster.confirmed_start(first).await
    })
    .await?;
    let status = cluster.status(first).await?;
    ensure_eq!(status.confirmed, false);
    ensure_contains!(status.reasons.concat(), "only waits, because its log has version 1");
    for call in [OrderCall::Propose(Box::new(Command::Order(cluster.new_clinic(1)))), OrderCall::Read(Read::Crls)] {
        fails(cluster.call(first, &call).await, "runbooks/upgrade.md")?;
    }
    for request in [AdminRequest::RotateKek, AdminRequest::RosterPin] {
        fails(cluster.ask(first, request).await, "only waits")?;
    }

    // The third site misses the jump, and the first starts again right after it.
    cluster.stop_node(third).await?;
    cluster.start_node(fourth, true);
    cluster.until_confirmed(&[first]).await?;
    cluster.stop_node(first).await?;
    for node in [first, third] {
        cluster.start_node(node, false);
    }
    cluster.until_confirmed(&[first, second, third, fourth]).await?;
    cluster.write(third, 2).await?;

    cluster.start_node(late, true);
    cluster.until_confirmed(&[late]).await?;
    let served = OrderReply::LogVersion(LogVersion { in_use: LOG_ENTRY_VERSION, waits_for: Vec::new() });
    ensure_eq!(cluster.call(late, &OrderCall::LogVersion).await?, served);
    Ok(())
}

#[tokio::test]
async fn applied_log_version_gates_raft_traffic() -> anyhow::Result<()> {
    let cluster = TestCluster::found_legacy(3, 2)?;
    let mut store = founded_store(&cluster.genesis);
    let running = status(&cluster, &store, true)?;
    let clinic = postcard::to_vec(&Command::Order(cluster.new_clinic(1)))?;
    for (log_version, oldest_frame, serves) in [(1_u16, 6, false), (4, 6, false), (5, 5, true), (6, 6, true)] {
        store.0.insert(key(table::LOG_VERSION, &[]), encode(&log_version));
        running.refresh(&store)?;
        for current in [running.clone(), status(&cluster, &store, true)?] {
            let oldest = [Role::Raft, Role::Order].map(|role| current.peers().oldest_version(role));
            assert_eq!(oldest, [oldest_frame, 5], "log version {log_version}");
            let admitted = Inspector::new(current).admit(node_id(2), clinic.clone());
            assert_eq!(admitted.is_ok(), serves, "log version {log_version}: {admitted:?}");
        }
    }
    Ok(())
}
