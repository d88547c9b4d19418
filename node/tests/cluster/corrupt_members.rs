//! A Byzantine member can order, delay and ship state, but cannot forge it.

use std::collections::BTreeMap;

use crate::cluster::calls::CALL;
use crate::cluster::support::{TestCluster, founders, node_id};
use warifu_protocol::transport::{CallError, PeerClient, Role, TlsIdentity};
use warifu_protocol::wire::OrderCall;

/// Changes the pairs of a snapshot and hashes anew, as a forger would.
pub(crate) fn changed(snapshot: &[u8], change: impl FnOnce(&mut BTreeMap<Vec<u8>, Vec<u8>>)) -> Vec<u8> {
    let (magic, rest) = snapshot.split_at(16);
    let mut pairs = BTreeMap::new();
    let mut rest = rest;
    loop {
        let (length, after) = rest.split_at(4);
        let length = u32::from_be_bytes(length.try_into().expect("4 bytes")) as usize;
        if length == 0 {
            break;
        }
        let (pair_key, after) = after.split_at(length);
        let (length, after) = after.split_at(4);
        let (value, after) = after.split_at(u32::from_be_bytes(length.try_into().expect("4 bytes")) as usize);
        pairs.insert(pair_key.to_vec(), value.to_vec());
        rest = after;
    }
    change(&mut pairs);
    let mut forged = magic.to_vec();
    for (pair_key, value) in pairs {
        for field in [pair_key, value] {
            forged.extend((field.len() as u32).to_be_bytes());
            forged.extend(field);
        }
    }
    forged.extend(0_u32.to_be_bytes());
    let digest = warifu_protocol::canonical::sha256(&forged);
    forged.extend(digest);
    forged
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_or_wrong_role_peer_gets_no_stream() -> anyhow::Result<()> {
    let cluster = TestCluster::start(3, 2).await?;
    let status = postcard::to_vec(&OrderCall::Status)?;
    let stranger = PeerClient::new(&TlsIdentity::generate()?, founders(&cluster.genesis))?;
    stranger.call(node_id(1), Role::Order, &status, CALL).await.expect_err("a stranger is refused in the handshake");
    for role in [Role::Raft, Role::Ceremony] {
        let error = cluster.client.call(node_id(1), role, &status, CALL).await.expect_err("a coordinator is no node");
        assert!(matches!(error, CallError::NotAdmitted { .. }), "{role}: {error}");
    }
    let node = cluster.client_of(node_id(2))?;
    let error = node.call(node_id(1), Role::Sign, &status, CALL).await.expect_err("a node is no coordinator");
    assert!(matches!(error, CallError::NotAdmitted { .. }), "{error}");
    for garbage in [vec![], vec![0xff; 3], vec![0; 100_000]] {
        cluster.client.call(node_id(1), Role::Order, &garbage, CALL).await.expect_err("garbage is refused");
    }
    assert!(cluster.status(node_id(1)).await?.confirmed, "the node goes on");
    Ok(())
}
