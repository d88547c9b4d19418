//! A large registry, made of copies of real credentials.

use std::fs::File;
use std::sync::Arc;

use anyhow::Context as _;
use tokio::task::block_in_place;
use warifu_core::registry::{StateStore as _, table};
use warifu_node::disk::config::StoreSection;
use warifu_node::disk::kek::FileKek;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::DatabaseOptions;
use warifu_node::replicated::state::{PairWriter, StateDatabase, StateView};
use warifu_protocol::NodeId;
use warifu_testkit::node;
use warifu_trial::cluster::LocalCluster;

use crate::fixture::Fixture;
use crate::nodes::until_level;
use crate::site::FOLLOW_DEADLINE;

/// The registry, below the directory of a site.
const STATE: &str = "data/state.redb";

/// Keys and values of the registry.
pub(super) type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

/// Stops the nodes, and writes the pairs that `make` returns into their registries.
pub(super) async fn add_pairs(
    fixture: &mut Fixture,
    make: impl FnOnce(&StateView) -> anyhow::Result<Pairs>,
) -> anyhow::Result<()> {
    let applied = fixture.cluster.node_status(node(1)).await.context("node 1 is down")?.applied;
    until_level(&fixture.cluster, FOLLOW_DEADLINE).await?;
    fixture.cluster.kill_all_nodes();
    block_in_place(|| {
        let (cluster, first) = (&fixture.cluster, fixture.cluster.node_directory(node(1)));
        let options = DatabaseOptions { cache_bytes: 256 << 20 };
        let database = StateDatabase::open(&first.join(STATE), options, Arc::new(cluster.genesis().clone()))?;
        let mut pairs = make(&database.view()?)?;
        pairs.append(&mut database.view()?.scan(&[table::HASHED_FROM], &[u8::MAX], usize::MAX)?);
        // The sort is stable, so a new pair replaces an old one.
        pairs.sort_by(|left, right| left.0.cmp(&right.0));
        pairs.dedup_by(|later, earlier| later.0 == earlier.0);
        let file = first.join("holders");
        let mut snapshot = PairWriter::new(File::create(&file)?)?;
        pairs.into_iter().try_for_each(|(key, value)| snapshot.pair(&key, &value))?;
        snapshot.finish()?;
        database.install_snapshot(move || File::open(&file), applied, database.position()?)?;
        drop(database);
        std::fs::remove_file(first.join("holders"))?;
        cluster.genesis().body().nodes[1..].iter().try_for_each(|other| copy_registry(cluster, other.id))
    })
}

/// Gives another site the first one's registry, as if it had applied the same log.
fn copy_registry(cluster: &LocalCluster, to: NodeId) -> anyhow::Result<()> {
    let copy = cluster.node_directory(to).join(STATE);
    std::fs::copy(cluster.node_directory(node(1)).join(STATE), &copy).context("cannot copy the registry")?;
    // It counts the commits of the store that was there.
    std::fs::remove_file(copy.with_added_extension("acknowledged"))?;
    Ok(File::open(copy)?.sync_all()?)
}

/// Opens the share store of a site that is down.
pub(super) fn open_local(cluster: &LocalCluster, site: NodeId) -> anyhow::Result<LocalStore> {
    let directory = cluster.node_directory(site);
    let options = DatabaseOptions { cache_bytes: StoreSection::default().local_cache_bytes };
    let kek = Arc::new(FileKek::open(&directory.join("keys/kek")).context("the key-encryption key")?);
    Ok(LocalStore::open(&directory.join("data/local.redb"), options, kek, site, cluster.genesis().cluster())?)
}
