//! A node that cannot write its audit log issues no share, and reports it.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::block_in_place;
use warifu_core::site::gate::{Confirmed, Gate};
use warifu_core::site::holds::Holds;
use warifu_node::base::bulk::Bulk;
use warifu_node::base::bulk::pace::Pace;
use warifu_node::base::metrics::NodeMetrics;
use warifu_node::disk::kek::FileKek;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::{Database, DatabaseOptions, StoreHealth};
use warifu_node::replicated::state::StateDatabase;
use warifu_node::services::sign::SignService;
use warifu_protocol::wire::{SignAnswer, SignCall, SignItem, SignWork};
use warifu_protocol::{AuditEvent, CredentialId, Epoch, Policy, Refusal};
use warifu_testkit::ensure_matches;

use crate::cluster::support::{TestCluster, name, node_id};
use crate::support::disk::{Disk, FULL};

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_cannot_write_its_audit_log_refuses_to_sign() -> anyhow::Result<()> {
    let cluster = TestCluster::found(3, 2, Policy::default())?;
    let (node, genesis) = (node_id(1), Arc::clone(&cluster.genesis));
    let (disk, options) = (Disk::default(), DatabaseOptions::default());
    let kek = Arc::new(FileKek::open(&cluster.config(node).kek_directory())?);
    let database = Database::open_backend(disk.clone(), options)?;
    let local = Arc::new(block_in_place(|| LocalStore::open_on(database, kek, node, genesis.cluster()))?);
    let state = block_in_place(|| StateDatabase::open(&cluster.path("state.redb"), options, genesis))?;
    let gate = Arc::new(Gate::new(local.meta().boot));
    gate.confirm(local.meta().boot, Confirmed { index: 1, by: vec![] });
    let holds = Arc::new(Holds::new(Vec::new(), 0, warifu_node::base::clock::boot_millis()));
    let bulk = Bulk::start(Arc::new(Pace::new(Duration::MAX)))?;
    let signing =
        Arc::new(SignService::new(node, state, Arc::clone(&local), gate, holds, NodeMetrics::register(), bulk));
    let item =
        SignItem { work: SignWork::Csr { credential: CredentialId::new([1; 16]) }, epoch: Epoch(1), signers: vec![] };
    let call = SignCall::SignBatch { items: vec![item; 3], refill: 0 };

    let before = signing.handle(name("coordinator-1"), call.clone()).await;
    assert!(!before.answers.contains(&SignAnswer::Refused(Refusal::AuditUnavailable)), "{before:?}");
    disk.fail(FULL);
    // The first write to fail latches the store; from then on every answer waits for nothing and gives nothing.
    local.record_event(AuditEvent::Stopped).await.expect_err("the disk is full");
    disk.mend();
    let after = signing.handle(name("coordinator-1"), call).await;
    assert_eq!(after.answers, vec![SignAnswer::Refused(Refusal::AuditUnavailable); 3]);
    ensure_matches!(local.health(), StoreHealth::Failed { .. });
    Ok(())
}
