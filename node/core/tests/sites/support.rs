//! Helpers that the tests of ceremonies and of signing share.

use std::collections::BTreeMap;

use frost_ed25519::keys::PublicKeyPackage;
use frost_ed25519::round2::SignatureShare;
use frost_ed25519::{Identifier, SigningPackage, aggregate};
use serde::Serialize;
use serde::de::DeserializeOwned;
use warifu_core::registry::{encode, key, read, table};
use warifu_protocol::{ClusterRecord, CredentialId, NodeEntry, RetiredNode};
use warifu_testkit::node_entry;
use warifu_testkit::sites::Sites;

/// Changes a record of the state, as a forged snapshot would.
#[track_caller]
pub(crate) fn forge<T: Serialize + DeserializeOwned>(all: &mut Sites, key: &[u8], change: impl FnOnce(&mut T)) {
    let mut record = read(&all.world.store, key).unwrap().unwrap();
    change(&mut record);
    all.world.put(key[0], &key[1..], encode(&record));
}

/// A disk is lost, and an order has admitted the node on a new one.
pub(crate) fn replace_store(all: &mut Sites, number: u8) {
    let NodeEntry { id, tls_spki, identity, .. } = node_entry(number);
    let retired = RetiredNode { id, tls_spki, identity };
    forge(all, &key(table::CLUSTER, &[]), |cluster: &mut ClusterRecord| cluster.retired.push(retired));
    all.site(number).disk.0.clear();
    all.restart(number);
}

/// Combines signature shares with frost-core, and has another library verify the signature. `None` if they do not fit.
pub(crate) fn combine(
    all: &Sites,
    credential: CredentialId,
    package: &SigningPackage,
    shares: &BTreeMap<Identifier, SignatureShare>,
) -> Option<ed25519_dalek::Signature> {
    let key = all.world.credential(credential).key.unwrap();
    let public = PublicKeyPackage::deserialize(key.public_key_package.as_slice()).unwrap();
    let signature = aggregate(package, shares, &public).ok()?.serialize().unwrap();
    let signature = ed25519_dalek::Signature::from_slice(&signature).unwrap();
    let group_key = ed25519_dalek::VerifyingKey::from_bytes(&key.group_key).unwrap();
    group_key.verify_strict(package.message(), &signature).unwrap();
    Some(signature)
}
