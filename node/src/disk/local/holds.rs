//! Stops that this node enforces, with its receipts. They are written to disk before they are acknowledged.

use redb::{ReadableTable as _, TableDefinition, WriteTransaction};
use warifu_protocol::{AuditEntry, AuditEvent, StopCommand, StopId, StopObject, UnixMillis};

use super::audit::append_plain;
use super::{HoldEnd, HoldRecord, LocalStore, LocalStoreError, outbox};
use crate::disk::store::StoreError;

/// Records by stop.
const HOLDS: TableDefinition<'static, &[u8], &[u8]> = TableDefinition::new("holds");
/// Stops that the log does not have yet.
const OPEN: TableDefinition<'static, &[u8], ()> = TableDefinition::new("holds_open");
/// Stops of sessions by time, to be cleared away.
const SESSIONS: TableDefinition<'static, &[u8], ()> = TableDefinition::new("holds_of_sessions");
/// The log indices of the officers' stops.
const APPLIED: TableDefinition<'static, u64, ()> = TableDefinition::new("stops_applied");

/// Stops are counted up to this many, so that an answer costs the same however long a site has been away.
const COUNTED_MAX: usize = 10_000;
/// Receipts for sessions are kept for this long: every holder closes one each day. The audit log keeps what they say.
const SESSION_RECEIPT_MILLIS: u64 = 90 * 24 * 60 * 60 * 1000;
/// Old receipts that one stop clears away: more than one, so that they cannot pile up.
const CLEARED_PER_STOP: usize = 8;

impl LocalStore {
    /// Stops that this node obeys on its own, for the index in memory.
    ///
    /// # Errors
    /// When the store fails or a record is damaged.
    pub fn open_holds(&self) -> Result<Vec<HoldRecord>, LocalStoreError> {
        Ok(self.database.read(|transaction| {
            let open = match transaction.open_table(OPEN) {
                Ok(open) => open,
                Err(redb::TableError::TableDoesNotExist(_)) => return Ok(Vec::new()),
                Err(error) => return Err(error.into()),
            };
            let holds = transaction.open_table(HOLDS)?;
            let mut found = Vec::new();
            for pair in open.iter()? {
                let (id, ()) = pair.map(|(id, _)| (id, ()))?;
                if let Some(bytes) = holds.get(id.value())? {
                    found.push(decode(bytes.value())?);
                }
            }
            Ok(found)
        })?)
    }

    /// Returns the record of a stop.
    ///
    /// # Errors
    /// When the store fails or the record is damaged.
    pub fn hold(&self, stop: StopId) -> Result<Option<HoldRecord>, LocalStoreError> {
        Ok(self.database.read(|transaction| {
            let holds = match transaction.open_table(HOLDS) {
                Ok(holds) => holds,
                Err(redb::TableError::TableDoesNotExist(_)) => return Ok(None),
                Err(error) => return Err(error.into()),
            };
            holds.get(stop.as_ref())?.map(|bytes| decode(bytes.value())).transpose()
        })?)
    }

    /// Counts the officers' stops that the log has after this index.
    pub(crate) fn stops_after(&self, index: u64) -> Result<usize, LocalStoreError> {
        Ok(self.database.read(|transaction| match transaction.open_table(APPLIED) {
            Ok(applied) => Ok(applied.range(index.saturating_add(1)..)?.take(COUNTED_MAX).count()),
            Err(redb::TableError::TableDoesNotExist(_)) => Ok(0),
            Err(error) => Err(error.into()),
        })?)
    }

    /// Records a stop durably, with its audit entries, and returns what is kept of it: a receipt that was given before
    /// stays.
    ///
    /// # Errors
    /// When the store fails: then nothing may be said of the stop.
    pub async fn record_hold(&self, fresh: HoldRecord) -> Result<HoldRecord, LocalStoreError> {
        Ok(self.database.write(move |transaction| record(transaction, &fresh)).await?)
    }

    /// Ends holds, with their audit entries.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn end_holds(&self, ended: Vec<(StopId, HoldEnd)>, now: UnixMillis) -> Result<(), LocalStoreError> {
        Ok(self.database.write(move |transaction| end(transaction, &ended, now)).await?)
    }
}

pub(super) fn note_applied(transaction: &WriteTransaction, index: u64) -> Result<(), StoreError> {
    transaction.open_table(APPLIED)?.insert(index, ())?;
    Ok(())
}

pub(super) fn open_stops(transaction: &WriteTransaction) -> Result<Vec<StopCommand>, StoreError> {
    let (holds, mut stops) = (transaction.open_table(HOLDS)?, Vec::new());
    for pair in transaction.open_table(OPEN)?.iter()? {
        stops.extend(
            holds.get(pair?.0.value())?.map(|bytes| decode(bytes.value())).transpose()?.map(|record| record.stop),
        );
    }
    Ok(stops)
}

fn record(transaction: &WriteTransaction, fresh: &HoldRecord) -> Result<HoldRecord, StoreError> {
    let id = fresh.stop.id();
    let mut holds = transaction.open_table(HOLDS)?;
    let mut open = transaction.open_table(OPEN)?;
    let found: Option<HoldRecord> = holds.get(id.as_ref())?.map(|bytes| decode(bytes.value())).transpose()?;
    let (kept, events) = HoldRecord::keep(found, fresh);
    if kept.ended.is_none() {
        open.insert(id.as_ref(), ())?;
    }
    if !events.is_empty() {
        outbox::held(transaction, &kept.stop)?;
        kept.ended.map_or(Ok(()), |how| outbox::hold_ended(transaction, &kept.stop, how))?;
    }
    holds.insert(id.as_ref(), encode(&kept).as_slice())?;
    if let Some((StopObject::Session(_), _)) = fresh.stop.target() {
        let mut sessions = transaction.open_table(SESSIONS)?;
        let key = [kept.held_since.0.to_be_bytes().as_slice(), id.as_bytes()].concat();
        sessions.insert(key.as_slice(), ())?;
        let old = fresh.held_since.minus(SESSION_RECEIPT_MILLIS).0.to_be_bytes();
        let mut cleared = Vec::new();
        for pair in sessions.range(..old.as_slice())?.take(CLEARED_PER_STOP) {
            cleared.push(pair?.0.value().to_vec());
        }
        for key in cleared {
            sessions.remove(key.as_slice())?;
            if let Some(stop) = key.get(size_of::<u64>()..) {
                holds.remove(stop)?;
                open.remove(stop)?;
            }
        }
    }
    for event in events {
        append_plain(transaction, &AuditEntry::new(fresh.held_since, event))?;
    }
    Ok(kept)
}

fn end(transaction: &WriteTransaction, ended: &[(StopId, HoldEnd)], now: UnixMillis) -> Result<(), StoreError> {
    let mut holds = transaction.open_table(HOLDS)?;
    let mut open = transaction.open_table(OPEN)?;
    let mut entries = Vec::new();
    for (stop, how) in ended {
        let found: Option<HoldRecord> = holds.get(stop.as_ref())?.map(|bytes| decode(bytes.value())).transpose()?;
        if let Some(mut record) = found.filter(|record| record.ended.is_none()) {
            record.ended = Some(*how);
            outbox::hold_ended(transaction, &record.stop, *how)?;
            holds.insert(stop.as_ref(), encode(&record).as_slice())?;
            entries.push(AuditEntry::new(now, AuditEvent::HoldEnded { stop: *stop, index: how.index() }));
        }
        open.remove(stop.as_ref())?;
    }
    entries.iter().try_for_each(|entry| append_plain(transaction, entry))
}

fn encode(record: &HoldRecord) -> Vec<u8> {
    postcard::to_vec(record).expect("a hold's record serializes")
}

fn decode(bytes: &[u8]) -> Result<HoldRecord, StoreError> {
    postcard::from_bytes(bytes)
        .map_err(|error| StoreError::Corrupt { what: "the record of a stop", detail: error.to_string() })
}
