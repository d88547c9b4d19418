//! Fuzz targets for the parsers of segments and records.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;

use warifu_protocol::Retention;

use super::fixture::{MemoryLog, Site};
use crate::item_file::ItemWriter;
use crate::segment::{RECORDS, RECORDS_MAGIC, SEGMENT, SEGMENT_MAGIC};
use crate::{Archive, AuditLog as _, Kept, check};

/// The entries of the segment that is changed. The last of them has a sealed record.
const ENTRIES: u64 = 8;

/// Archives a log in two segments, and returns the position at which the second begins.
fn archived() -> (Site, u64) {
    let site = Site::new();
    let first = site.log.size() - ENTRIES;
    for (from, end) in [(0, first), (first, site.log.size())] {
        site.store.close(&site.log, from, end, &Retention::default()).unwrap();
    }
    (site, first)
}

/// Reads the archive in every way, and returns whether the check finds it intact. A record that is returned must be the
/// one that `log` has.
fn read_everything(directory: &Path, log: &MemoryLog) -> bool {
    let archive = Archive::new(&directory.join("archive"), Some(&directory.join("keys")));
    let store = archive.stores().unwrap().pop().unwrap();
    let _ = (store.status(), store.records_between(&(0..=u64::MAX), 4));
    for position in log.size() - ENTRIES..=log.size() {
        let _ = (store.read(position, 2), store.inclusion_proof(log.size(), position));
        if let Ok(kept @ Kept::Record(_)) = store.kept(position) {
            assert_eq!(kept, log.kept(position).unwrap());
        }
    }
    check(&archive, None, &mut |_| ControlFlow::Continue(())).unwrap().problems.is_empty()
}

#[test]
fn fuzz_corrupted_files() {
    let (site, first) = archived();
    let (directory, log) = (site.directory.path().to_owned(), site.log.clone());
    let paths = [site.file(first, SEGMENT), site.file(first, RECORDS)];
    let intact = paths.each_ref().map(|path| fs::read(path).unwrap());
    assert!(read_everything(&directory, &log));
    bolero::check!().with_iterations(60).with_type::<(bool, u16, Option<u8>)>().for_each(|(is_records, back, byte)| {
        let (path, intact) = (&paths[usize::from(*is_records)], &intact[usize::from(*is_records)]);
        let (mut changed, at) = (intact.clone(), intact.len() - 1 - usize::from(*back) % intact.len());
        match byte {
            Some(byte) => changed[at] = *byte,
            None => changed.truncate(at),
        }
        fs::write(path, &changed).unwrap();
        assert_eq!(read_everything(&directory, &log), changed == *intact);
        fs::write(path, intact).unwrap();
    });
}

/// The checksums are right here, so the input reaches the parsers of the items.
#[test]
fn fuzz_items() {
    let (site, first) = archived();
    let (directory, log, store) = (site.directory.path().to_owned(), site.log.clone(), site.store.info().store);
    let (header, paths) =
        (site.store.segment(first).unwrap().header, [site.file(first, SEGMENT), site.file(first, RECORDS)]);
    bolero::check!().with_iterations(30).with_type::<(bool, [Vec<u8>; 9])>().for_each(|(is_records, items)| {
        let path = &paths[usize::from(*is_records)];
        let intact = fs::read(path).unwrap();
        let mut writer = ItemWriter::create(path, if *is_records { RECORDS_MAGIC } else { SEGMENT_MAGIC }).unwrap();
        // A records file has one more item than its segment.
        for item in &items[usize::from(!*is_records)..] {
            writer.push(item).unwrap();
        }
        let written = if *is_records { writer.finish(&(store, first)) } else { writer.finish(&header) };
        written.unwrap();
        assert!(!read_everything(&directory, &log));
        fs::write(path, intact).unwrap();
    });
}
