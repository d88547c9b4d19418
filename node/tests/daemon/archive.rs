//! The audit log moves from the local store into the archive, whole, wherever a crash interrupts it.

use std::fs;
use std::path::Path;
use std::process::Command;

use warifu_archive::{Archive, ArchiveError, AuditLog as _, Kept, StoreInfo};
use warifu_core::audit::verify_inclusion;
use warifu_node::disk::local::{AuditWrite, LocalDamage, LocalStore, Mark, open_compacted};
use warifu_node::disk::store::{DatabaseOptions, open_unchanged};
use warifu_node::replicated::migrate::adopt_raft_log;
use warifu_protocol::{AuditEntry, AuditEvent, ClusterId, Genesis, Retention, RosterChain, UnixMillis};
use warifu_testkit::node;

const SEGMENT: u64 = 40;

/// Opens the store of node 2, as a start does.
fn open(data: &Path, cluster: ClusterId) -> LocalStore {
    let database = open_compacted(&data.join("local.redb"), DatabaseOptions::default(), SEGMENT).unwrap();
    let local = LocalStore::open_locked(database, node(2), cluster).unwrap();
    let info = StoreInfo { cluster, node: node(2), store: local.meta().store, number: 0 };
    local.attach_archive(Archive::new(&data.join("archive"), Some(&data.join("archive-keys"))).store(info));
    local
}

fn append(local: &LocalStore, count: usize) {
    let write = AuditWrite::plain(AuditEntry::new(UnixMillis(1), AuditEvent::Alarm { text: "x".repeat(1000) }));
    local.record_while(vec![write; count], || ()).0.unwrap();
}

/// Returns the number of entries that `check-store` finds in the store, which must not be damaged.
fn entries_in_store(data: &Path, cluster: ClusterId) -> u64 {
    let database = open_unchanged(&data.join("local.redb")).unwrap();
    let found = LocalDamage::look(&database, node(2), cluster, Err("no KEK".to_owned()));
    assert_eq!(found.damage, [""; 0]);
    found.audit_entries
}

fn migrate_with_a_crash_after_each_step(release: &str) {
    let directory = tempfile::tempdir().unwrap();
    let stored = format!("{}/../coordinator/cli/tests/released/cluster-{release}.tar.xz", env!("CARGO_MANIFEST_DIR"));
    let mut tar = Command::new("tar");
    tar.args(["-xJf", &stored, "q/genesis.toml", "q/node-2"]).current_dir(directory.path());
    assert!(tar.status().unwrap().success());
    let data = directory.path().join("q/node-2/data");
    let genesis = Genesis::from_toml(&fs::read_to_string(directory.path().join("q/genesis.toml")).unwrap()).unwrap();
    let (cluster, retention) = (genesis.cluster(), Retention::default());

    let local = open(&data, cluster);
    let (checkpoint, entries) = (local.checkpoint().unwrap(), local.entries(0, usize::MAX).unwrap());
    let size = checkpoint.size;
    assert!(local.lacks_records().unwrap() && size > 2 * SEGMENT, "{size}");
    adopt_raft_log(&local, &data.join("raft/raft.redb")).unwrap();
    let records = Vec::from_iter((0..size).map(|position| local.kept(position).unwrap()));
    let is_login =
        |entry: &AuditEntry| matches!(&entry.event, AuditEvent::EntryApplied { kind, .. } if kind == "session-opened");
    assert!(entries.iter().zip(&records).any(|((_, entry), record)| is_login(entry) && *record != Kept::Absent));
    drop(local);

    let write = |local: &LocalStore, end| local.archive().unwrap().close(local, 0, end, &retention).unwrap();
    let file = |local: &LocalStore, name: &str| local.archive().unwrap().directory().join(name);
    type Step<'a> = &'a dyn Fn(&LocalStore);
    let steps: [(&str, Step<'_>); 7] = [
        ("half of the files", &|local| {
            local.archive().unwrap().describe(&genesis, &RosterChain::founded(&genesis), &retention).unwrap();
            [".segment.tmp", ".records.tmp"].iter().for_each(|name| fs::write(file(local, name), [7; 99]).unwrap());
        }),
        ("keys and records without their segment", &|local| {
            write(local, size);
            fs::remove_file(file(local, "000000000000.segment")).unwrap();
        }),
        ("the segment", &|local| assert_eq!(write(local, size - SEGMENT), size - SEGMENT)),
        ("the mark", &|local| local.set_mark(Mark::Archived, write(local, SEGMENT)).unwrap()),
        ("the first deletion", &|local| assert!(local.drop_archived().is_ok())),
        ("a further segment", &|local| assert!(local.close_segment(size, 9, &retention).unwrap())),
        ("the rest", &|local| local.close_segments(size, 9, &retention).unwrap()),
    ];
    for (step, take) in steps {
        take(&open(&data, cluster));
        entries_in_store(&data, cluster);
        let local = open(&data, cluster);
        assert_eq!(local.checkpoint().unwrap(), checkpoint, "{step}");
        assert!(local.entries(0, usize::MAX).unwrap() == entries, "{step}");
        assert!((0..size).zip(&records).all(|(position, record)| local.kept(position).unwrap() == *record), "{step}");
        for position in (0..size).step_by(17) {
            let (proof, entry) = (local.inclusion_proof(size, position).unwrap(), local.entry(position).unwrap());
            verify_inclusion(&proof, size, checkpoint.root, position, &entry.bytes).unwrap();
        }
    }
    assert_eq!(entries_in_store(&data, cluster), 0);
    let archive = Archive::new(&data.join("archive"), Some(&data.join("archive-keys")));
    assert_eq!(archive.stores().unwrap()[0].root(size).unwrap(), checkpoint.root);
    let report = warifu_archive::check(&archive, Some(&genesis), &mut |_| std::ops::ControlFlow::Continue(())).unwrap();
    assert_eq!((report.problems, report.stores[0].end), (Vec::new(), size));
}

#[test]
#[ignore = "needs bash and xz"]
fn first_release_log_moves_whole_despite_crashes() {
    migrate_with_a_crash_after_each_step("d61ce2c");
}

#[test]
#[ignore = "needs bash and xz"]
fn second_release_log_moves_whole_despite_crashes() {
    migrate_with_a_crash_after_each_step("49a755f");
}

#[test]
fn store_shrinks_after_archiving_backlog() {
    let (directory, cluster) = (tempfile::tempdir().unwrap(), ClusterId::new([1; 32]));
    let (data, retention) = (directory.path(), Retention::default());
    let bytes = || fs::metadata(data.join("local.redb")).unwrap().len();
    let local = open(data, cluster);
    append(&local, 3000);
    let (before, large) = (local.checkpoint().unwrap(), bytes());

    fs::write(data.join("archive"), "not a directory").unwrap();
    assert!(local.close_segments(3000, 300, &retention).is_err());
    assert_eq!(local.entries(0, usize::MAX).unwrap().len(), 3000);
    fs::remove_file(data.join("archive")).unwrap();
    local.close_segments(3000, 300, &retention).unwrap();
    drop(local);

    fs::rename(data.join("archive"), data.join("away")).unwrap();
    let local = open(data, cluster);
    assert!(bytes() < large / 2, "{} of {large}", bytes());
    assert_eq!(local.checkpoint().unwrap(), before);
    append(&local, 5);
    local.consistency_proof(3005, 3000).unwrap();
    assert!(matches!(local.read(7, 1), Err(ArchiveError::Missing { position: 7, .. })));
    fs::rename(data.join("away"), data.join("archive")).unwrap();
    assert_eq!(local.entries(0, usize::MAX).unwrap().len(), 3005);
}
