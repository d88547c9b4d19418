//! The remains of a destroyed credential on a node's disk and in its backups cannot be decrypted with the current
//! key-encryption key.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;

use std::path::Path;

use redb::{ReadableDatabase as _, ReadableTable as _, TableDefinition};
use tokio::runtime::Runtime;
use warifu_core::signer::ShareRecord;
use warifu_node::base::clock;
use warifu_node::disk::kek::KekGeneration;
use warifu_node::disk::local::{
    BackupError, Destruction, Ended, Gone, LocalStoreError, ShareStatus, SweepCursor, Swept,
};
use warifu_protocol::{CredentialId, Epoch, KeyDestructionReceipt};
use warifu_testkit::{identity, node, with_softhsm};

use crate::support::stores::{CLUSTER, PACKAGE, SHARES, Site, credential, must_found};
use crate::support::thief::Thief;

const WRAPPED: TableDefinition<'static, u32, &[u8]> = TableDefinition::new("wrapped_keys");
/// Of the ten credentials, those that are destroyed.
const DESTROYED: [CredentialId; 2] = [credential(3), credential(8)];

/// The sealed bytes of these credentials, and all wrapped record keys, as they stand in a store that nobody has open.
fn must_read(path: &Path, credentials: &[CredentialId]) -> (Vec<Vec<u8>>, BTreeSet<Vec<u8>>) {
    let database = redb::Database::open(path).unwrap();
    let view = database.begin_read().unwrap();
    let shares = view.open_table(SHARES).unwrap();
    let all = shares.iter().unwrap().map(Result::unwrap);
    let of = |key: &[u8]| credentials.iter().any(|credential| key.starts_with(credential.as_ref()));
    let sealed = all.filter(|(key, _)| of(key.value())).map(|(_, sealed)| sealed.value().to_vec()).collect();
    let wrapped = view.open_table(WRAPPED).unwrap();
    (sealed, wrapped.iter().unwrap().map(|pair| pair.unwrap().1.value().to_vec()).collect())
}

/// Seals ten shares, destroys two and shreds, and looks through everything that lies about before and after. With
/// `every_place`, record keys are looked for at every place in the bytes; otherwise only where the store and its backup
/// ever had them, since a token is slow.
fn story(site: &Site, every_place: bool) {
    let (kek, disk, runtime) = (&site.kek, site.path("local.redb"), Runtime::new().unwrap());
    let all: Vec<CredentialId> = (0..10).map(credential).collect();

    let store = site.open();
    let mut records: Vec<_> = all.iter().map(|credential| ShareRecord::new(*credential, Epoch(1), &PACKAGE)).collect();
    records.push(ShareRecord::new(DESTROYED[0], Epoch(2), &PACKAGE));
    runtime.block_on(store.store_shares(&records)).unwrap();
    let (before, _) = site.back_up(&store, "before");
    drop(store);
    let (sealed_before, mut ever_wrapped) = must_read(&disk, &DESTROYED);
    assert_eq!(sealed_before.len(), 3);
    let lengths: BTreeSet<usize> = sealed_before.iter().map(Vec::len).collect();

    let look = |files: &[&Path], ever_wrapped: &BTreeSet<Vec<u8>>| {
        let thief = Thief::of(CLUSTER, node(1), lengths.clone(), files);
        let wrapped = if every_place {
            thief.wrapped_keys()
        } else {
            ever_wrapped.iter().filter(|key| thief.has(key)).cloned().collect()
        };
        let keys = thief.record_keys(&**kek, &wrapped);
        (thief.shares(&keys, &all, 2), thief)
    };
    for file in [&disk, &before] {
        let (found, _) = look(&[file], &ever_wrapped);
        assert_eq!(found.len(), 11, "all of it opens as long as nothing is shredded: {found:?}");
    }

    let store = site.open();
    let destructions = DESTROYED.map(|id| Destruction::of_credential(id, vec![id])).to_vec();
    runtime.block_on(store.destroy_shares(destructions, 5, clock::now())).unwrap();
    assert_eq!(store.share_count().unwrap(), 8);
    drop(store);
    let (found, _) = look(&[&disk, &before], &ever_wrapped);
    assert!(found.keys().any(|(credential, _)| DESTROYED.contains(credential)), "deleted is not shredded: {found:?}");

    let store = site.open();
    let shredded = runtime.block_on(store.shred()).unwrap();
    assert_eq!((shredded.destroyed, shredded.proves_destruction), (vec![KekGeneration(1)], kek.proves_destruction()));
    let (after, _) = site.back_up(&store, "after");
    drop(store);
    let (sealed_after, wrapped_after) = must_read(&disk, &DESTROYED);
    assert_eq!(sealed_after.len(), 0);
    ever_wrapped.extend(wrapped_after);

    let (found, thief) = look(&[&disk, &before, &after], &ever_wrapped);
    assert!(
        sealed_before.iter().all(|sealed| thief.has(sealed)),
        "the bytes are still about: in the backup, which nobody can call back"
    );
    let living =
        all.iter().filter(|credential| !DESTROYED.contains(credential)).map(|credential| (*credential, Epoch(1)));
    let opened: BTreeSet<_> = found.keys().copied().collect();
    assert_eq!(opened, living.collect(), "of the others every share opens, of the destroyed none");
    assert_eq!(look(&[&before], &ever_wrapped).0.len(), 0, "a backup from before is noise");

    let refused = must_found(node(1), CLUSTER).restore(&before, kek);
    assert!(matches!(refused, Err(BackupError::Shredded { generation: KekGeneration(1) })), "{refused:?}");
    assert_eq!(must_found(node(1), CLUSTER).restore(&after, kek).unwrap().backup.shares, 8);
}

#[test]
fn destroyed_share_is_unrecoverable_with_file_kek() {
    story(&Site::new(), true);
}

#[test]
#[ignore = "needs SoftHSM2"]
fn destroyed_share_is_unrecoverable_with_token_kek() {
    with_softhsm(|hsm| story(&Site::with_token(hsm), false));
}

#[test]
fn a_share_of_a_destroyed_credential_that_is_found_is_buried_again() {
    let (site, runtime) = (Site::new(), Runtime::new().unwrap());
    let store = site.open();
    let share = |number, epoch| ShareRecord::new(credential(number), Epoch(epoch), &PACKAGE);
    runtime.block_on(store.store_shares(&[share(1, 2), share(3, 1), share(3, 2), share(4, 1), share(4, 2)])).unwrap();
    let status = |of, epoch: Epoch| -> Result<ShareStatus, LocalStoreError> {
        Ok(match of {
            _ if of == credential(3) => ShareStatus::Destroyed(Destruction::of_credential(of, vec![of])),
            _ if epoch.0 < 2 => ShareStatus::Over,
            _ => ShareStatus::Lives,
        })
    };
    let mut cursor = SweepCursor::default();
    let swept = store.sweep_shares(&mut cursor, clock::now(), status).unwrap();
    assert_eq!(swept, Swept { superseded: 1, destroyed: 1, is_last: true });
    let again = store.sweep_shares(&mut cursor, clock::now(), status).unwrap();
    assert_eq!(again, Swept { is_last: true, ..Swept::default() });
    assert_eq!(store.share_count().unwrap(), 2);
    assert_eq!(
        store.unshredded(9).unwrap(),
        [Ended { credential: credential(3), key: None }],
        "it is shredded as one that an order destroys"
    );
    runtime.block_on(store.store_shares(&[share(3, 3)])).unwrap();
    assert_eq!(store.share_count().unwrap(), 2, "none of it is taken any more");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_end_of_a_first_key_is_not_the_end_of_its_credential() -> anyhow::Result<()> {
    let site = Site::new();
    let store = site.open();
    let [first, next] = [1, 2].map(credential);
    let shares = [first, next].map(|key| ShareRecord::new(key, Epoch(1), &PACKAGE));
    store.store_shares(&shares).await?;
    store.destroy_shares(vec![Destruction::of_key(first, first)], 5, clock::now()).await?;
    store.store_shares(&shares).await?;
    assert!(store.share_record(first, Epoch(1))?.is_none() && store.share_record(next, Epoch(1))?.is_some());

    // The credential ends while the first key still waits for its receipt.
    store.destroy_shares(vec![Destruction::of_credential(first, vec![first, next])], 6, clock::now()).await?;
    store.store_shares(&shares).await?;
    assert_eq!(store.share_count()?, 0);
    let [whole, one] = [None, Some(first)].map(|key| Ended { credential: first, key });
    assert_eq!(store.unshredded(9)?, [whole, one]);
    let receipt = identity(CLUSTER, 1).sign(KeyDestructionReceipt {
        credential: first,
        key: first,
        key_id: None,
        store: store.meta().store,
        destroyed: vec![1],
        proves_destruction: false,
        at: clock::now(),
    });
    store.record_gone(vec![Gone::Key(receipt.clone())]).await?;
    assert_eq!((store.gone(first)?, store.key_gone(first, first)?), (None, Some(receipt)));
    assert_eq!(store.unshredded(9)?, [whole]);
    Ok(())
}
