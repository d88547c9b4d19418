//! Async code never reads a store: a whole cluster runs through its lifecycle, and every read happens on a thread that
//! may block.

use std::time::Duration;

use warifu_node::base::blocking::reads_by_async_code;
use warifu_node::daemon::admin::{self, AdminRequest};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::wire::{ObjectRef, OrderCall, Read};
use warifu_protocol::{CredentialId, Enrolment};

use crate::cluster::keys::give_key;
use crate::cluster::signing::{csr, doctor, enrol};
use crate::cluster::support::{TestCluster, name, node_id};

#[tokio::test(flavor = "multi_thread")]
async fn no_store_is_read_by_async_code() -> anyhow::Result<()> {
    // Reads are noted for the whole process, and other tests read stores from async code.
    const ALONE: &str = "WARIFU_TEST_ALONE";
    if std::env::var_os(ALONE).is_none() {
        warifu_testkit::must_pass_with([(ALONE, "1".into())]);
        return Ok(());
    }
    if !cfg!(debug_assertions) {
        return Ok(());
    }
    let mut cluster = TestCluster::found(3, 2, Default::default())?;
    cluster.serve_pages(node_id(1))?;
    cluster.config_mut(node_id(3)).raft.snapshot_entries = 8;
    cluster.start_all().await?;
    let credential = enrol(&cluster).await?;
    csr(&cluster, &credential, &[1, 2].map(node_id)).await?;
    cluster.algorithm = KeyAlgorithm::Ed25519;
    give_key(&cluster, 2, Enrolment { credential: CredentialId::new([8; 16]), holder: name("doctor-2"), ..doctor()? })
        .await?;
    for read in [Read::Credential(CredentialId::new([9; 16])), Read::ObjectVersion(ObjectRef::Roster), Read::Crls] {
        cluster.call(node_id(2), &OrderCall::Read(read)).await?;
    }
    // What they say is tested where keys sign.
    for path in ["/readyz", "/metrics"] {
        cluster.page(node_id(1), path).await?;
    }
    assert_eq!(cluster.page(node_id(1), "/healthz").await?, (200, "ok\n".to_owned()));
    let socket = cluster.config(node_id(1)).admin_socket();
    for request in [
        AdminRequest::Status,
        AdminRequest::Work,
        AdminRequest::Checkpoint,
        AdminRequest::Audit { from: 0, limit: 10 },
        AdminRequest::Kek,
        AdminRequest::RotateKek,
        AdminRequest::Snapshot,
    ] {
        admin::ask(&socket, &request).await?;
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    cluster.stop_node(node_id(3)).await?;
    cluster.rejoin(&[node_id(3)]).await?;
    let found = reads_by_async_code();
    assert!(found.is_empty(), "{} places:\n{}", found.len(), found.join("\n"));
    Ok(())
}
