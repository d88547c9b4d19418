//! A large registry, made of copies of one real credential.

use std::fs::File;
use std::sync::Arc;

use anyhow::Context as _;
use tokio::task::block_in_place;
use warifu_core::registry::{CredentialRecord, Registry as _, StateStore as _, table};
use warifu_node::state::{PairWriter, StateDatabase};
use warifu_node::store::DatabaseOptions;
use warifu_protocol::CredentialId;
use warifu_protocol::canonical::sha256;
use warifu_testkit::node;

use crate::fixture::Fixture;
use crate::state_size::{copy_registry, stop_in_step};

/// Keys and values of the registry.
pub(crate) type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

pub(crate) fn copy_id(number: u32) -> CredentialId {
    CredentialId::new(*sha256(&number.to_be_bytes()).first_chunk().expect("a hash is longer"))
}

/// Stops the nodes, and adds to their registries what `copies` makes of the physician's credential.
pub(crate) async fn add_copies(
    fixture: &mut Fixture,
    copies: impl FnOnce(CredentialRecord) -> anyhow::Result<Pairs>,
) -> anyhow::Result<()> {
    let applied = fixture.cluster.node_status(node(1)).await.context("node 1 is down")?.applied;
    stop_in_step(fixture).await?;
    block_in_place(|| {
        let (cluster, first) = (&fixture.cluster, fixture.cluster.node_directory(node(1)));
        let options = DatabaseOptions { cache_bytes: 256 << 20 };
        let database =
            StateDatabase::open(&first.join("data/state.redb"), options, Arc::new(cluster.genesis().clone()))?;
        let mut pairs =
            copies(database.view()?.credential(fixture.credential())?.context("the physician is not enrolled")?)?;
        pairs.append(&mut database.view()?.scan(&[table::HASHED_FROM], &[u8::MAX], usize::MAX)?);
        pairs.sort_unstable();
        let file = first.join("holders");
        let mut snapshot = PairWriter::new(File::create(&file)?)?;
        pairs.into_iter().try_for_each(|(key, value)| snapshot.pair(&key, &value))?;
        snapshot.finish()?;
        database.install_snapshot(move || File::open(&file), applied, database.position()?)?;
        drop(database);
        cluster.genesis().body().nodes[1..].iter().try_for_each(|other| copy_registry(cluster.directory(), other.id))
    })
}
