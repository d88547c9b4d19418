//! An archive gives back what the log had.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use warifu_protocol::{AuditEvent, Blob, CardClosing, Command, LogEntry, Period, Retention, SessionId};

use super::fixture::{MemoryLog, Site, files_in};
use crate::{Archive, ArchiveError, AuditLog as _, Kept};

#[test]
fn archive_matches_log_for_every_segment_size() {
    for entries in [3, 8, 1000] {
        let site = Site::new();
        site.close(entries, &Retention::default());
        let (copy, log, size) = (site.copy(), &site.log, site.log.size());
        assert_eq!(copy.positions().unwrap(), 0..size);
        for position in 0..size {
            assert_eq!(copy.entry(position).unwrap(), log.entry(position).unwrap());
            assert_eq!(copy.kept(position).unwrap(), log.kept(position).unwrap());
            assert_eq!(copy.root(position).unwrap(), log.root(position).unwrap());
            assert_eq!(copy.inclusion_proof(size, position).unwrap(), log.inclusion_proof(size, position).unwrap());
            let old = position + 1;
            assert_eq!(copy.consistency_proof(size, old).unwrap(), log.consistency_proof(size, old).unwrap());
        }
        assert_eq!(copy.read(size, 10).unwrap(), []);
        assert!(matches!(copy.entry(u64::MAX), Err(ArchiveError::Tree(_))));
        assert!(matches!(copy.root(u64::MAX), Err(ArchiveError::Tree(_))));
        let wanted = log.records.keys().map(|position| (position + 1, *position)).filter(|(index, _)| *index >= 4);
        assert_eq!(copy.records_between(&(4..=size), 9).unwrap(), wanted.take(9).collect());
    }
}

#[test]
fn card_certificates_are_unreadable_without_keys() {
    let site = Site::new();
    site.close(8, &Retention::default());
    let Command::SessionOpened(opening) = LogEntry::decode(&site.log.records[&site.login]).unwrap().command else {
        panic!("the last entry is a login")
    };
    let certificate = opening.card_certificate.as_slice();
    let has_it = |bytes: &[u8]| bytes.windows(certificate.len()).any(|window| window == certificate);
    assert_eq!(site.log.records.values().filter(|record| has_it(record)).count(), 2, "the binding and the login");
    for file in files_in(site.store.directory()) {
        assert!(!has_it(&fs::read(&file).unwrap()), "{}", file.display());
    }
    for key in site.key_files() {
        assert_eq!(fs::metadata(key).unwrap().permissions().mode() & 0o777, 0o600);
    }
    let without_keys = Archive::new(site.store.directory(), None).stores().unwrap().pop().unwrap();
    assert_eq!(without_keys.kept(site.login).unwrap(), Kept::KeyMissing { period: Period::of(site.world.now) });
    assert_eq!(without_keys.kept(0).unwrap(), site.log.kept(0).unwrap());
}

#[test]
fn changed_byte_gives_named_error_or_right_answer() {
    let site = Site::new();
    site.store.close(&site.log, site.login, site.log.size(), &Retention::default()).unwrap();
    let expected = (site.log.entry(site.login).unwrap(), site.log.kept(site.login).unwrap());
    for path in [site.file(site.login, "segment"), site.file(site.login, "records"), site.key_files().remove(0)] {
        let (intact, mut refused) = (fs::read(&path).unwrap(), 0);
        for at in (0..intact.len()).filter(|at| at % 37 == 0 || *at < 64 || at + 256 > intact.len()) {
            let mut changed = intact.clone();
            changed[at] ^= 0x81;
            for bytes in [&changed, &intact[..at]] {
                fs::write(&path, bytes).unwrap();
                match site.store.entry(site.login).and_then(|entry| Ok((entry, site.store.kept(site.login)?))) {
                    Ok((entry, Kept::KeyMissing { .. })) => assert_eq!(entry, expected.0),
                    Ok(found) => assert_eq!(found, expected, "byte {at} of {}", path.display()),
                    Err(ArchiveError::Damaged { path: named, .. }) if named == path => refused += 1,
                    Err(error) => panic!("byte {at} of {}: {error}", path.display()),
                }
            }
        }
        assert!(refused > 100, "{}", path.display());
        fs::write(&path, intact).unwrap();
    }
}

#[test]
fn lost_segment_leaves_later_entries_provable() {
    let site = Site::new();
    site.close(5, &Retention::default());
    let (copy, size) = (site.copy(), site.log.size());
    let lost = fs::read(site.file(5, "segment")).unwrap();
    copy.entry(7).unwrap();
    fs::remove_file(site.file(0, "segment")).unwrap();
    fs::remove_file(site.file(5, "segment")).unwrap();
    assert!(matches!(copy.read(7, 1), Err(ArchiveError::Missing { position: 7, .. })));
    assert_eq!(copy.positions().unwrap(), 0..size);
    for position in 10..size {
        assert_eq!(copy.inclusion_proof(size, position).unwrap(), site.log.inclusion_proof(size, position).unwrap());
    }
    fs::write(site.file(5, "segment"), lost).unwrap();
    assert_eq!(copy.entry(7).unwrap(), site.log.entry(7).unwrap());
}

#[test]
fn existing_segment_is_never_overwritten() {
    let (site, retention) = (Site::new(), Retention::default());
    assert_eq!(site.store.close(&site.log, 0, 5, &retention).unwrap(), 5);
    let written = fs::read(site.file(0, "segment")).unwrap();
    assert_eq!(site.store.close(&site.log, 0, 9, &retention).unwrap(), 5);
    let mut other = MemoryLog::default();
    for _ in 0..7 {
        other.push(site.world.now, AuditEvent::Stopped);
        assert!(matches!(site.store.close(&other, 0, other.size(), &retention), Err(ArchiveError::Conflict { .. })));
    }
    assert_eq!(fs::read(site.file(0, "segment")).unwrap(), written);
}

#[test]
fn a_damaged_log_or_an_unusable_key_directory_leaves_no_file() {
    let (site, retention) = (Site::new(), Retention::default());
    let before = files_in(site.store.directory());
    let (mut entry_changed, mut record_changed) = (site.log.clone(), site.log.clone());
    entry_changed.entries[2] = entry_changed.entries[3].clone();
    entry_changed.records.clear();
    record_changed.records.insert(0, site.log.records[&1].clone());
    for log in [entry_changed, record_changed] {
        assert!(matches!(site.store.close(&log, 0, 5, &retention), Err(ArchiveError::Store { .. })));
    }
    fs::write(site.directory.path().join("keys"), "a file").unwrap();
    assert!(matches!(site.store.close(&site.log, 0, site.log.size(), &retention), Err(ArchiveError::Io { .. })));
    assert_eq!(files_in(site.store.directory()), before);
}

#[test]
fn the_closing_of_a_session_by_its_card_is_sealed() {
    let (mut site, certificate) = (Site::new(), b"the certificate of a card".to_vec());
    let closing = CardClosing {
        session: SessionId::new([1; 32]),
        card_certificate: Blob(certificate.clone()),
        card_signature: Blob(Vec::new()),
    };
    let record = LogEntry::new(site.world.now, Command::SessionClosedByCard(closing)).encode().unwrap();
    let position = site.log.apply(1000, &record);
    site.close(100, &Retention::default());
    for path in files_in(site.store.directory()) {
        let has_it = fs::read(&path).unwrap().windows(certificate.len()).any(|window| window == certificate);
        assert!(!has_it, "{}", path.display());
    }
    assert_eq!(site.copy().kept(position).unwrap(), Kept::Record(record));
}

#[test]
fn a_changed_hash_of_the_tree_gives_no_consistency_proof() {
    let site = Site::new();
    site.close(1000, &Retention::default());
    let (path, hash) = (site.file(0, "segment"), site.log.root(2).unwrap());
    let mut bytes = fs::read(&path).unwrap();
    let at = bytes.windows(32).position(|window| window == hash.as_bytes().as_slice()).unwrap();
    bytes[at] ^= 1;
    fs::write(&path, bytes).unwrap();
    assert!(matches!(site.copy().consistency_proof(site.log.size(), 3), Err(ArchiveError::Store { .. })));
}

#[test]
fn status_tracks_archive_growth() {
    let site = Site::new();
    let status = || site.store.status().map(|status| (status.segments, status.cosigned)).unwrap();
    assert_eq!(status(), (0, 0));
    site.store.close(&site.log, 0, 5, &Retention::default()).unwrap();
    assert_eq!(status(), (1, 0));
    site.store.store_checkpoint(5, "a note").unwrap();
    assert_eq!(status(), (1, 5));
}
