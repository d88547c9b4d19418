//! A node that cannot write its audit log issues no share, and reports it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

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
use warifu_protocol::{CredentialId, Epoch, Policy, Refusal};
use warifu_testkit::ensure_matches;

use crate::cluster::support::{TestCluster, name, node_id};
use crate::support::disk::{Disk, Fate};

/// The disk is full while this is set.
#[derive(Debug, Clone, Default)]
struct Full(Arc<AtomicBool>);

impl Fate for Full {
    fn meet(&self, _: bool) -> std::io::Result<()> {
        if self.0.load(Ordering::SeqCst) { Err(std::io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_cannot_write_its_audit_log_refuses_to_sign() -> anyhow::Result<()> {
    let cluster = TestCluster::found(3, 2, Policy::default())?;
    let (node, genesis) = (node_id(1), Arc::clone(&cluster.genesis));
    let disk = Disk::new(Full::default());
    let keys = cluster.config(node).kek_directory();
    let (backend, path) = (disk.clone(), cluster.directory.path().join("state.redb"));
    let (local, state) = tokio::task::spawn_blocking(move || -> anyhow::Result<_> {
        let options = DatabaseOptions::default();
        let kek = Arc::new(FileKek::open(&keys)?);
        let local = LocalStore::open_on(Database::open_backend(backend, options)?, kek, node, genesis.cluster())?;
        Ok((Arc::new(local), StateDatabase::open(&path, options, genesis)?))
    })
    .await??;
    let gate = Arc::new(Gate::new(local.meta().boot));
    gate.confirm(local.meta().boot, Confirmed { index: 1, by: vec![] });
    let holds = Arc::new(Holds::new(Vec::new(), 0, warifu_node::base::clock::boot_millis()));
    let signing = Arc::new(SignService::new(
        node,
        state,
        Arc::clone(&local),
        gate,
        holds,
        NodeMetrics::register(),
        Bulk::start(Arc::new(Pace::new(Duration::MAX)))?,
    ));
    let item =
        SignItem { work: SignWork::Csr { credential: CredentialId::new([1; 16]) }, epoch: Epoch(1), signers: vec![] };
    let call = SignCall::SignBatch { items: vec![item; 3], refill: 0 };

    let before = signing.handle(name("coordinator-1"), call.clone()).await;
    assert!(
        before.answers.iter().all(|answer| *answer != SignAnswer::Refused(Refusal::AuditUnavailable)),
        "{before:?}"
    );
    disk.fate.0.store(true, Ordering::SeqCst);
    // The first write to fail latches the store; from then on every answer waits for nothing and gives nothing.
    let entry = warifu_protocol::AuditEntry::new(warifu_node::base::clock::now(), warifu_protocol::AuditEvent::Stopped);
    let write = warifu_node::disk::local::AuditWrite::plain(entry);
    local.record(vec![write]).await.expect_err("the disk is full");
    disk.fate.0.store(false, Ordering::SeqCst);
    let after = signing.handle(name("coordinator-1"), call).await;
    assert_eq!(after.answers, vec![SignAnswer::Refused(Refusal::AuditUnavailable); 3]);
    ensure_matches!(local.health(), StoreHealth::Failed { .. });
    Ok(())
}
