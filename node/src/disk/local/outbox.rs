//! The lines that wait for the journal. They are stored with their audit entries, so a crash or a failing journal only
//! delays them.

use redb::{ReadableTable as _, TableDefinition, WriteTransaction};
use serde::{Deserialize, Serialize};
use warifu_core::recovery::JournalEntry;
use warifu_protocol::{Command, LogEntry, Order, Sha256, StopCommand, UnixMillis};

use super::marks::{mark_in, write_mark};
use super::{HoldEnd, LocalStore, LocalStoreError, Mark};
use crate::base::clock;
use crate::disk::store::StoreError;

const OUTBOX: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("journal_outbox");
/// The digests of the restrictions that the journal has since it began. The desk calls no stop done without them.
const JOURNALLED: TableDefinition<'static, &[u8], ()> = TableDefinition::new("journalled_orders");

#[derive(Serialize, Deserialize)]
pub(crate) enum Waiting {
    /// An order with its index, or a held stop. The registry has the names for its entry.
    Order(Order, Option<u64>),
    Entry(JournalEntry),
}

impl LocalStore {
    /// Begins the journal, or begins it again after a gap, with the stops that are held now. The gap ends at the
    /// index `after`, or at the applied one.
    pub(crate) fn begin_journal(&self, after: u64) -> Result<(), LocalStoreError> {
        Ok(self.database.write_blocking(move |transaction| {
            transaction.delete_table(JOURNALLED)?;
            write_mark(transaction, Mark::JournalSince, super::meta::recorded(transaction)?.max(after))?;

            write_mark(transaction, Mark::JournalRevision, 0)?;
            // The numbers of a journal that was switched off for a while must go on rising.
            write_mark(transaction, Mark::JournalLines, mark_in(transaction, Mark::JournalLines)?.max(clock::now().0))?;
            push(transaction, &Waiting::Entry(JournalEntry::Begin))?;
            if let Some(entry) = JournalEntry::of_recovered_store(super::meta::recorded(transaction)?.max(after)) {
                push(transaction, &Waiting::Entry(entry))?;
            }
            super::holds::open_stops(transaction)?.iter().try_for_each(|stop| held(transaction, stop))
        })?)
    }

    pub(crate) fn queue_for_journal(&self, entry: JournalEntry) -> Result<(), LocalStoreError> {
        let entry = Waiting::Entry(entry);
        Ok(self.database.write_blocking(move |transaction| push(transaction, &entry))?)
    }

    /// Returns the first waiting lines with their numbers and times.
    pub(crate) fn waiting_for_journal(&self, limit: usize) -> Result<Vec<(u64, UnixMillis, Waiting)>, LocalStoreError> {
        let corrupt = |detail| StoreError::Corrupt { what: "a line for the journal", detail };
        Ok(self.database.read(|transaction| {
            let mut lines = Vec::new();
            for pair in transaction.open_table(OUTBOX)?.iter()?.take(limit) {
                let (number, bytes) = pair?;
                let (at, waiting) = postcard::from_bytes(bytes.value()).map_err(|error| corrupt(error.to_string()))?;
                lines.push((number.value(), at, waiting));
            }
            Ok(lines)
        })?)
    }

    /// Returns true if this restriction has been written to the journal.
    pub(crate) fn has_journalled(&self, order: Sha256) -> Result<bool, LocalStoreError> {
        Ok(self.database.read(|transaction| match transaction.open_table(JOURNALLED) {
            Ok(orders) => Ok(orders.get(order.as_bytes().as_slice())?.is_some()),
            Err(redb::TableError::TableDoesNotExist(_)) => Ok(false),
            Err(error) => Err(error.into()),
        })?)
    }

    /// Notes that the journal has the lines up to a number, with these restrictions, and is now this long.
    pub(crate) fn note_journalled(&self, through: u64, bytes: u64, orders: Vec<Sha256>) -> Result<(), LocalStoreError> {
        Ok(self.database.write_blocking(move |transaction| {
            let mut journalled = transaction.open_table(JOURNALLED)?;
            for order in &orders {
                journalled.insert(order.as_bytes().as_slice(), ())?;
            }
            transaction.open_table(OUTBOX)?.retain_in(..=through, |_, _| false)?;
            write_mark(transaction, Mark::JournalBytes, bytes)
        })?)
    }
}

pub(super) fn applied(transaction: &WriteTransaction, index: u64, record: &[u8]) -> Result<(), StoreError> {
    match LogEntry::decode(record).map(|entry| entry.command) {
        Ok(Command::Order(order)) if JournalEntry::records(&order.body.command) => {
            if order.body.command.is_stopping() {
                super::holds::note_applied(transaction, index)?;
            }
            push(transaction, &Waiting::Order(order, Some(index)))
        }
        _ => Ok(()),
    }
}

pub(super) fn held(transaction: &WriteTransaction, stop: &StopCommand) -> Result<(), StoreError> {
    journalled(stop).map_or(Ok(()), |order| push(transaction, &Waiting::Order(order.clone(), None)))
}

pub(super) fn hold_ended(transaction: &WriteTransaction, stop: &StopCommand, how: HoldEnd) -> Result<(), StoreError> {
    let applied = how.index().filter(|_| matches!(how, HoldEnd::Logged(_)));
    journalled(stop)
        .map_or(Ok(()), |_| push(transaction, &Waiting::Entry(JournalEntry::HoldEnded { stop: stop.id(), applied })))
}

/// A recovery ends all sessions, so their stops need no line.
pub(crate) fn journalled(stop: &StopCommand) -> Option<&Order> {
    let StopCommand::Order(order) = stop else { return None };
    JournalEntry::records(&order.body.command).then_some(order)
}

fn push(transaction: &WriteTransaction, waiting: &Waiting) -> Result<(), StoreError> {
    let last @ 1.. = mark_in(transaction, Mark::JournalLines)? else { return Ok(()) };
    let bytes = postcard::to_vec(&(clock::now(), waiting)).expect("orders serialize");
    transaction.open_table(OUTBOX)?.insert(last + 1, bytes.as_slice())?;
    write_mark(transaction, Mark::JournalLines, last + 1)
}
