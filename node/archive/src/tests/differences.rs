//! CRLs that are stored as differences.

use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, Command, LogEntry, OrderId, Period, Retention, UnixMillis};
use warifu_testkit::{DAY, NOW};

use super::fixture::Site;
use crate::segment::RECORDS;
use crate::{ArchiveError, AuditLog as _, Kept};

/// A day's piece of 1,500 entries, of which it has lost three and gained three since the day before.
fn piece(day: u32) -> Vec<u8> {
    let has = |number: &u32| if number.is_multiple_of(2) { number % 1000 / 2 >= day } else { number % 1000 / 2 < day };
    (0..3000).filter(has).flat_map(|number| sha256(&number.to_be_bytes())).collect()
}

/// Logs a piece, and returns its position and its record.
fn log_piece(site: &mut Site, version: u16, at: UnixMillis, bytes: Vec<u8>) -> (u64, Kept) {
    let command = Command::CrlChunk { order: OrderId::new([1; 16]), index: 0, bytes: Blob(bytes) };
    let entry = LogEntry::for_log(at, command, version).encode().unwrap();
    (site.log.apply(1000 + site.log.size(), &entry), Kept::Record(entry))
}

/// Logs a piece in a segment of its own.
fn archive_piece(site: &mut Site, version: u16, at: UnixMillis, bytes: Vec<u8>) -> (u64, Kept) {
    site.close(1000, &Retention::default());
    let logged = log_piece(site, version, at, bytes);
    site.close(1000, &Retention::default());
    logged
}

fn stored_bytes(site: &Site, position: u64) -> u64 {
    site.file(position, RECORDS).metadata().unwrap().len()
}

#[test]
fn a_days_lists_take_a_tenth_and_read_back_whole() {
    let mut site = Site::new();
    let days =
        Vec::from_iter((0..8).map(|day| archive_piece(&mut site, 6, NOW.plus(u64::from(day) * DAY), piece(day))));
    for (day, (position, record)) in days.iter().enumerate() {
        assert_eq!(site.copy().kept(*position).unwrap(), *record);
        assert_eq!(stored_bytes(&site, *position) < 4_800, day > 0, "day {day}");
    }
}

#[test]
fn a_new_month_and_an_old_log_version_need_no_earlier_file() {
    let mut site = Site::new();
    let (first, _) = archive_piece(&mut site, 6, NOW, piece(0));
    let same_month = archive_piece(&mut site, 6, NOW.plus(DAY), piece(1));
    let others =
        [(5, 2), (6, 31)].map(|(version, day)| archive_piece(&mut site, version, NOW.plus(day * DAY), piece(2)));
    site.store.remove_before(first + 1).unwrap();
    for (position, record) in others {
        assert_eq!(site.copy().kept(position).unwrap(), record);
    }
    std::assert_matches!(site.copy().kept(same_month.0), Err(ArchiveError::Missing { .. }));

    let period = Period::of(NOW);
    site.store.write_retention(&Retention { log_erased_through: Some(period), ..Retention::default() }).unwrap();
    assert_eq!(site.copy().kept(same_month.0).unwrap(), Kept::Erased { period });
}

#[test]
fn a_failed_close_leaves_no_chunk_to_refer_to() {
    let mut site = Site::new();
    site.close(1000, &Retention::default());
    let (first, record) = log_piece(&mut site, 6, NOW, piece(0));
    let (second, _) = log_piece(&mut site, 6, NOW, piece(1));
    let mut damaged = site.log.clone();
    damaged.records.get_mut(&second).unwrap()[100] ^= 1;
    site.store.close(&damaged, first, second + 1, &Retention::default()).unwrap_err();
    site.close(1000, &Retention::default());
    assert_eq!(site.copy().kept(first).unwrap(), record);
}
