//! The earliest and the latest signing time in each block of entries.
//!
//! A span only lets an examination skip a block that was read before. One that is lost or damaged does not count, so
//! the block is read again.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use rusqlite::{Row, params};
use warifu_protocol::canonical::sha256;

use super::database::{Index, IndexError, unsigned};

/// Milliseconds since 1970. It is empty for a block without signatures.
pub(crate) type Span = RangeInclusive<u64>;

impl Index {
    pub(crate) fn spans(&self) -> Result<BTreeMap<u64, Span>, IndexError> {
        let read = |row: &Row<'_>| {
            let (block, span) = (unsigned(row, 0)?, unsigned(row, 1)?..=unsigned(row, 2)?);
            Ok((row.get::<_, Vec<u8>>(3)? == checksum(block, &span)).then_some((block, span)))
        };
        Ok(self.all("SELECT block, earliest, latest, checksum FROM spans", [], read)?.into_iter().flatten().collect())
    }

    pub(crate) fn last_block(&self) -> Result<Option<u64>, IndexError> {
        self.first("SELECT block FROM spans ORDER BY block DESC LIMIT 1", [], |row| unsigned(row, 0))
    }

    pub(crate) fn add_span(&self, block: u64, span: &Span) -> Result<(), IndexError> {
        let row =
            params![block.cast_signed(), span.start().cast_signed(), span.end().cast_signed(), checksum(block, span)];
        self.execute("INSERT OR REPLACE INTO spans VALUES (?, ?, ?, ?)", row).map(drop)
    }
}

fn checksum(block: u64, span: &Span) -> [u8; 32] {
    sha256([block, *span.start(), *span.end()].map(u64::to_be_bytes).as_flattened())
}
