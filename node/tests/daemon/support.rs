//! Fixtures that the tests of several parts share.

use std::path::Path;
use std::sync::LazyLock;

use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use rand_core::OsRng;
use redb::backends::InMemoryBackend;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::{Database, DatabaseOptions};
use warifu_protocol::{ClusterId, NodeId};
use warifu_testkit::node;

pub(crate) const CLUSTER: ClusterId = ClusterId::new([7; 32]);
pub(crate) const OPTIONS: DatabaseOptions = DatabaseOptions { cache_bytes: 1 << 20 };

/// A dealer's: whose share it is plays no part here.
pub(crate) static PACKAGE: LazyLock<KeyPackage> = LazyLock::new(|| {
    let (shares, _) = generate_with_dealer(3, 2, IdentifierList::Default, OsRng).unwrap();
    shares.into_values().next().unwrap().try_into().unwrap()
});

/// An empty store in memory, without a KEK.
pub(crate) fn must_found(node: NodeId, cluster: ClusterId) -> LocalStore {
    LocalStore::open_locked(Database::open_backend(InMemoryBackend::new(), OPTIONS).unwrap(), node, cluster).unwrap()
}

/// The store of node 1 in this file, without a KEK.
pub(crate) async fn must_open_locked(path: &Path) -> LocalStore {
    let path = path.to_owned();
    let open = move || LocalStore::open_locked(Database::open(&path, OPTIONS).unwrap(), node(1), CLUSTER).unwrap();
    tokio::task::spawn_blocking(open).await.unwrap()
}
