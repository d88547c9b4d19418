//! Nodes and coordinators, with keys derived from their numbers.

use ed25519_dalek::SigningKey;
use warifu_core::identity::NodeIdentity;
use warifu_protocol::{
    Blob, ClusterId, ClusterRecord, CoordinatorEntry, Name, NodeEntry, NodeId, ObjectVersion, Policy, SpkiHash,
    Threshold,
};

use crate::TestSigner;

/// Added to a site's number for the seed of its first keys.
const FIRST_KEYS: u8 = 0xa0;
/// X25519 and ML-KEM-768.
const SEALING_KEY_BYTES: usize = 32 + 1184;

pub fn node(number: u8) -> NodeId {
    NodeId::new(number).unwrap()
}

pub fn name(text: &str) -> Name {
    text.parse().unwrap()
}

/// The identity key that [`node_entry`] names.
pub fn node_key(number: u8) -> SigningKey {
    SigningKey::from_bytes(&[FIRST_KEYS + number; 32])
}

pub fn identity(cluster: ClusterId, number: u8) -> NodeIdentity {
    NodeIdentity::new(node(number), cluster, node_key(number))
}

pub fn node_entry(number: u8) -> NodeEntry {
    node_entry_of(node(number), FIRST_KEYS + number)
}

/// A site with the keys of another seed, as after its store was replaced.
pub fn node_entry_of(id: NodeId, seed: u8) -> NodeEntry {
    NodeEntry {
        id,
        address: format!("site-{id}.invalid:7001"),
        tls_spki: SpkiHash::new([seed; 32]),
        identity: TestSigner::ed25519(seed).public(),
        sealing_key: Blob(vec![seed; SEALING_KEY_BYTES]),
    }
}

pub fn coordinator_entry(number: u8) -> CoordinatorEntry {
    let (id, seed) = (name(&format!("coordinator-{number}")), 0xc0 + number);
    CoordinatorEntry { id, tls_spki: SpkiHash::new([seed; 32]), identity: TestSigner::ed25519(seed).public() }
}

/// Five sites, of which three sign and one may lie, and nobody else.
pub fn cluster_record(cluster: ClusterId) -> ClusterRecord {
    ClusterRecord {
        cluster,
        threshold: Threshold(3),
        liars: 1,
        minority_threshold: false,
        policy: Policy::default(),
        nodes: (1..=5).map(node_entry).collect(),
        coordinators: Vec::new(),
        officers: Vec::new(),
        anchors: Vec::new(),
        roster_version: ObjectVersion(1),
        policy_version: ObjectVersion(1),
        anchors_version: ObjectVersion(1),
        retired: Vec::new(),
        strict: None,
        status_sources: Vec::new(),
        names: warifu_protocol::RosterNames::default(),
    }
}
