//! The offline check names what is wrong with a copy.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;

use warifu_core::audit::{checkpoint_note, cosignature};
use warifu_protocol::{AuditEvent, Checkpoint, Retention, UnixMillis};
use warifu_testkit::{World, identity};

use super::fixture::{MemoryLog, Site, files_in};
use crate::{Archive, ArchiveError, AuditLog as _, CheckReport, Rotation, check, check_part};

fn note(site: &Site, witnesses: &[u8]) -> String {
    let (cluster, size) = (site.world.cluster(), site.log.size());
    let note = checkpoint_note(&identity(cluster, 1), 0, &Checkpoint { size, root: site.log.root(size).unwrap() });
    let lines = witnesses.iter().map(|witness| cosignature(&identity(cluster, *witness), 0, &note, site.world.now));
    [note.clone()].into_iter().chain(lines).collect()
}

fn archived() -> Site {
    let site = Site::new();
    site.close(10, &Retention::default());
    site.store.store_checkpoint(site.log.size(), &note(&site, &[2])).unwrap();
    site
}

fn report(site: &Site) -> CheckReport {
    check(site.store.archive(), Some(&site.world.genesis), &mut |_| ControlFlow::Continue(())).unwrap()
}

#[track_caller]
fn assert_named(site: &Site, path: &Path, words: &str) {
    let problems = report(site).problems;
    let names_it = |problem: &String| problem.contains(path.to_str().unwrap()) && problem.contains(words);
    assert!(matches!(problems.as_slice(), [problem] if names_it(problem)), "{}: {problems:#?}", path.display());
}

#[test]
fn an_intact_copy_has_no_problems_with_or_without_keys() {
    let site = archived();
    let (found, size, records) = (report(&site), site.log.size(), site.log.records.len() as u64);
    assert_eq!(found.problems, [""; 0]);
    let store = &found.stores[0];
    assert_eq!((store.first, store.end, store.cosigned, store.records), (0, size, size, records));
    let found = check(&Archive::new(site.store.directory(), None), None, &mut |_| ControlFlow::Continue(())).unwrap();
    assert_eq!((found.problems.len(), found.stores[0].records_sealed), (0, 3));
}

#[test]
fn each_file_with_a_flipped_byte_is_named() {
    let site = archived();
    for path in files_in(site.store.directory()).into_iter().chain(site.key_files()) {
        let intact = fs::read(&path).unwrap();
        for at in [0, 17, intact.len() / 2, intact.len().saturating_sub(50), intact.len() - 1] {
            let mut changed = intact.clone();
            changed[at.min(intact.len() - 1)] ^= 0x80;
            fs::write(&path, changed).unwrap();
            assert_named(&site, &path, "is damaged");
        }
        fs::write(&path, intact).unwrap();
    }
}

#[test]
fn each_missing_file_is_named() {
    let site = archived();
    let is_needed = |path: &&Path| !path.ends_with("retention.json") && path.extension().unwrap() != "checkpoint";
    for path in files_in(site.store.directory()).iter().map(AsRef::as_ref).filter(is_needed) {
        let intact = fs::read(path).unwrap();
        fs::remove_file(path).unwrap();
        assert_named(&site, path, "");
        fs::write(path, intact).unwrap();
    }
    fs::remove_file(site.key_files().remove(0)).unwrap();
    assert_named(&site, Path::new(""), "an archive key of");
}

#[test]
fn rewritten_segments_are_refused_despite_checksums() {
    let site = archived();
    let mut rewritten = MemoryLog::default();
    (0..site.log.size()).for_each(|_| rewritten.push(site.world.now, AuditEvent::Stopped));
    for first in (0..site.log.size()).step_by(10) {
        fs::remove_file(site.file(first, "segment")).unwrap();
        site.store.close(&rewritten, first, site.log.size().min(first + 10), &Retention::default()).unwrap();
        if first == 0 {
            assert_named(&site, &site.file(10, "segment"), "does not continue");
        }
    }
    assert_named(&site, &site.file(site.log.size(), "checkpoint"), "the log was changed");
}

#[test]
fn checkpoint_needs_witness_in_own_cluster() {
    let site = archived();
    let other = World::founded_with(|body| body.policy.session_signatures_max = 7).genesis;
    let found = check(site.store.archive(), Some(&other), &mut |_| ControlFlow::Continue(())).unwrap();
    assert!(found.problems[0].contains("belongs to cluster") && found.stores[0].cosigned == 0);
    let path = site.file(site.log.size(), "checkpoint");
    fs::write(&path, note(&site, &[])).unwrap();
    assert_named(&site, &path, "is damaged");
    assert_eq!(report(&site).stores[0].cosigned, 0);
    let keys = Archive::new(&site.directory.path().join("keys"), None);
    assert!(matches!(check(&keys, None, &mut |_| ControlFlow::Continue(())), Err(ArchiveError::NotAnArchive { .. })));
}

#[test]
fn oldest_segments_may_be_absent_only_as_logged() {
    let mut site = archived();
    site.store.remove_before(10).unwrap();
    assert_named(&site, &site.file(0, "segment"), "entries 0 to 9");
    site.log.push(site.world.now, AuditEvent::SegmentsRemoved { store: site.store.info().store, before: 10 });
    site.close(10, &Retention::default());
    assert_eq!(report(&site).problems, [""; 0]);
    site.store.remove_before(20).unwrap();
    assert_named(&site, &site.file(10, "segment"), "entries 10 to 19");
}

/// Partial checks of two old segments a day, with a restart before each.
#[derive(Default)]
struct Daily {
    rotation: Rotation,
    day: u64,
}

impl Daily {
    fn check(&mut self, site: &Site) -> CheckReport {
        self.rotation = serde_json::from_value(serde_json::json!(self.rotation)).unwrap();
        self.day += 1;
        let (archive, now) = (site.store.archive(), UnixMillis(self.day));
        check_part(archive, None, &mut self.rotation, 2, now, &mut |_| ControlFlow::Continue(())).unwrap()
    }

    /// Returns for each day of a round whether it finds a problem.
    fn round(&mut self, site: &Site) -> Vec<bool> {
        (0..days_of_round(site)).map(|_| !self.check(site).problems.is_empty()).collect()
    }
}

fn days_of_round(site: &Site) -> u64 {
    site.store.status().unwrap().segments.div_ceil(2)
}

/// Adds segments of one entry, and returns the position of the first.
fn grow(site: &mut Site, segments: u64) -> u64 {
    (0..segments).for_each(|_| site.log.push(site.world.now, AuditEvent::Stopped));
    site.close(1, &Retention::default());
    site.log.size() - segments
}

#[test]
fn partial_check_claims_only_completed_rounds() {
    let (mut site, mut daily) = (archived(), Daily::default());
    grow(&mut site, 8);
    for _ in 0..days_of_round(&site) {
        assert_eq!(daily.rotation.all_read_since(), None);
        let found = daily.check(&site);
        assert!(found.problems.is_empty() && found.stores[0].segments <= 4, "{found:?}");
        assert_eq!(found.stores[0].end, site.log.size());
    }
    grow(&mut site, 5);
    assert_eq!(daily.check(&site).stores[0].segments, 2 + 1 + 5);
    assert_eq!(daily.rotation.all_read_since(), Some(UnixMillis(1)));
}

#[test]
fn partial_checks_report_damage_until_repaired() {
    let (mut site, mut daily) = (archived(), Daily::default());
    let old = grow(&mut site, 8);
    daily.round(&site);
    let lost = [0, old + 1, old + 2].map(|first| site.file(first, "segment")).into_iter().chain(site.key_files().pop());
    for (path, is_lost) in lost.map(|path| (path, true)).chain([(site.file(old, "checkpoint"), false)]) {
        let (intact, mut daily) = (fs::read(&path).unwrap(), Daily { rotation: daily.rotation.clone(), ..daily });
        if is_lost { fs::remove_file(&path) } else { fs::write(&path, "") }.unwrap();
        assert!(daily.round(&site).contains(&true), "{} is not found", path.display());
        assert!(!daily.round(&site).contains(&false), "{} is forgotten", path.display());
        fs::write(&path, intact).unwrap();
        assert_eq!(daily.check(&site).problems, [""; 0]);
        assert!(daily.check(&site).stores[0].segments <= 4, "{} is still read", path.display());
    }
}

#[test]
fn partial_checks_do_not_take_an_erasure_for_a_loss() {
    let (mut site, mut daily) = (archived(), Daily::default());
    grow(&mut site, 4);
    site.log.push(site.world.now, AuditEvent::SegmentsRemoved { store: site.store.info().store, before: 10 });
    grow(&mut site, 4);
    site.store.remove_before(10).unwrap();
    assert!(![daily.round(&site), daily.round(&site)].concat().contains(&true));
}

#[test]
fn two_copies_of_one_store_are_both_read() {
    let site = archived();
    let copy = site.store.directory().with_file_name("second-copy");
    fs::create_dir(&copy).unwrap();
    for path in files_in(site.store.directory()) {
        fs::copy(&path, copy.join(path.file_name().unwrap())).unwrap();
    }
    let stores = report(&site).stores;
    assert_eq!(stores[0].segments, stores[1].segments);
}
