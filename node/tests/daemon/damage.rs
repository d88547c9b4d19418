//! A changed byte anywhere in a store's file is found before the store is used, and changes nothing that is read.

use std::fs;
use std::path::Path;
use std::process::Command;

use redb::{ReadableTable as _, TableDefinition, WriteTransaction};
use warifu_node::disk::store::{Database, StoreError, verify};

use crate::support::stores::OPTIONS;

const RECORDS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("records");
const COUNT: u64 = 300;

fn content(key: u64) -> Vec<u8> {
    vec![u8::try_from(key % 251).unwrap(); 100]
}

fn write(database: &Database, key: u64) {
    let insert =
        move |tx: &WriteTransaction| Ok(tx.open_table(RECORDS)?.insert(key, content(key).as_slice()).map(|_| ())?);
    database.write_blocking(insert).unwrap();
}

fn read(database: &Database) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
    database.read(|transaction| {
        let mut rows = Vec::new();
        for row in transaction.open_table(RECORDS)?.iter()? {
            let (key, value) = row?;
            rows.push((key.value(), value.value().to_vec()));
        }
        Ok(rows)
    })
}

#[test]
fn a_flipped_byte_is_found_or_was_never_part_of_what_is_read() {
    let directory = tempfile::tempdir().unwrap();
    let (path, copy) = (directory.path().join("store.redb"), directory.path().join("copy.redb"));
    let database = Database::open(&path, OPTIONS).unwrap();
    (0..COUNT).for_each(|key| write(&database, key));
    drop(database);
    let expected: Vec<_> = (0..COUNT).map(|key| (key, content(key))).collect();
    let good = fs::read(&path).unwrap();
    verify(&path).unwrap();
    assert_eq!(fs::read(&path).unwrap(), good, "looking changes nothing");
    let (mut found, mut missed) = (0, 0);
    // Where records lie, densely; elsewhere, sparsely.
    let records: Vec<usize> =
        (0..COUNT).filter_map(|key| good.windows(100).position(|window| window == content(key))).collect();
    for at in (0..good.len()).step_by(good.len() / 150).chain(records.into_iter().step_by(3).map(|start| start + 50)) {
        let mut changed = good.clone();
        changed[at] ^= 0x04;
        fs::write(&copy, &changed).unwrap();
        match Database::open(&copy, OPTIONS) {
            Ok(database) => {
                assert_eq!(read(&database).unwrap(), expected, "byte {at} was changed, not found, and read");
                missed += 1;
            }
            Err(StoreError::Damaged { path: named, .. }) => {
                assert_eq!(named, copy);
                assert_eq!(fs::read(&copy).unwrap(), changed, "what is damaged stays as it is");
                assert!(Database::open(&copy, OPTIONS).is_err(), "and is damaged the second time too");
                found += 1;
            }
            Err(other) => panic!("byte {at}: {other:?}"),
        }
    }
    assert!(found > 30, "{found} found, {missed} of no account");
}

#[test]
fn truncated_foreign_or_locked_files_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store.redb");
    verify(&path).unwrap();
    let database = Database::open(&path, OPTIONS).unwrap();
    write(&database, 1);
    assert!(matches!(verify(&path), Err(StoreError::Open { .. })));
    drop(database);
    let good = fs::read(&path).unwrap();
    for len in [1, 100, 4096, good.len() / 2] {
        fs::write(&path, &good[..len]).unwrap();
        assert!(matches!(verify(&path), Err(StoreError::Damaged { .. })), "{len} bytes");
    }
    fs::write(&path, vec![7; 10_000]).unwrap();
    assert!(matches!(verify(&path), Err(StoreError::Damaged { .. })));
}

#[test]
fn child_process_does_not_inherit_verification_lock() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store.redb");
    // Empty, so that it is verified many times while a child starts.
    fs::write(&path, "").unwrap();
    std::thread::scope(|scope| {
        let children = scope.spawn(|| (0..50).all(|_| Command::new("true").status().unwrap().success()));
        while !children.is_finished() {
            verify(&path).unwrap();
        }
        assert!(children.join().unwrap());
    });
}

#[test]
fn damaged_acknowledged_commit_is_not_taken_for_torn_write() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    let beside = |name: &str| at(&format!("{name}.acknowledged"));
    let database = Database::open(&at("store.redb"), OPTIONS).unwrap();
    (0..20).for_each(|key| write(&database, key));
    let before = fs::read(at("store.redb")).unwrap();
    write(&database, 20);
    // What a process that is killed leaves.
    let after = fs::read(at("store.redb")).unwrap();
    let noted = fs::read(beside("store.redb")).unwrap();
    let expected: Vec<_> = (0..=20).map(|key| (key, content(key))).collect();

    let written: Vec<usize> =
        (0..after.len()).filter(|at| before.get(*at) != after.get(*at) && after[*at] != 0).collect();
    let mut found = Vec::new();
    // Byte 9 says which of two commits is the last.
    for place in [9].into_iter().chain(written.iter().copied().step_by(written.len() / 100)) {
        let mut changed = after.clone();
        changed[place] ^= 0x01;
        fs::write(at("copy.redb"), &changed).unwrap();
        fs::write(beside("copy.redb"), &noted).unwrap();
        match Database::open(&at("copy.redb"), OPTIONS) {
            Ok(copy) => assert_eq!(read(&copy).unwrap(), expected, "byte {place} was changed, and a commit is gone"),
            Err(StoreError::Damaged { .. }) => found.push(place),
            Err(other) => panic!("byte {place}: {other:?}"),
        }
    }
    assert!(found.len() > 20, "{} found", found.len());

    // One that was under way when the process died was promised to nobody.
    let mut cut_short = after;
    cut_short[*found.last().unwrap()] ^= 0x01;
    fs::write(at("copy.redb"), &cut_short).unwrap();
    let mut earlier = noted.clone();
    // The place of the last number; the one before it is in the other.
    earlier[16 * (newest(&noted) % 2)..][..16].fill(0);
    fs::write(beside("copy.redb"), earlier).unwrap();
    assert_eq!(read(&Database::open(&at("copy.redb"), OPTIONS).unwrap()).unwrap(), expected[..20]);

    // A store that is gone was not new.
    for gone in [|path: &Path| fs::remove_file(path).unwrap(), |path: &Path| fs::write(path, "").unwrap()] {
        gone(&at("copy.redb"));
        fs::write(beside("copy.redb"), &noted).unwrap();
        assert!(matches!(verify(&at("copy.redb")), Err(StoreError::Damaged { .. })));
    }
}

/// The greatest of the numbers beside a store.
fn newest(noted: &[u8]) -> usize {
    noted.chunks(16).map(|place| usize::from(place[0])).max().unwrap()
}
