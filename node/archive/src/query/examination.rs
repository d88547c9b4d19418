//! Whether a log has a signature. The index may say that it has; only the entries themselves say that it has not.
//!
//! Blocks are selected by the signing times in their requests, so a clock that has jumped hides nothing.

use std::collections::BTreeSet;
use std::ops::Range;

use warifu_core::audit::{OpenedCheckpoint, verify_consistency};
use warifu_protocol::audit_query::{Cursor, Filter, Presence, Sought};
use warifu_protocol::{AuditEvent, Checkpoint, Period, Sha256, UnixMillis};

use super::indexed_log::IndexedLog;
use crate::ArchiveError;
use crate::frontier::Frontier;
use crate::index::Index;

/// Entries that are read in a fraction of a second.
const BLOCK: u64 = if cfg!(test) { 4 } else { 4_096 };
/// Entries with a document's digest that are tried before the blocks are read.
const CANDIDATES_MAX: usize = 16;

/// The circumstances of an examination.
pub struct Examination<'a> {
    pub sought: &'a [Sought],
    pub margin_millis: u64,
    pub now: UnixMillis,
    /// The log's latest checkpoint, with verified cosignatures. That of a live log must be later than the question.
    pub cosigned: Option<&'a OpenedCheckpoint>,
    /// The last month whose entries an order has erased.
    pub erased_through: Option<Period>,
    /// Whether the other sites have confirmed the store. An unconfirmed one may be an old copy.
    pub is_confirmed: bool,
}

impl IndexedLog {
    /// Returns a finding for each signature. It reads blocks for the first time only while `has_time` allows.
    pub fn examine(&self, asked: &Examination<'_>, mut has_time: impl FnMut() -> bool) -> Vec<Presence> {
        let first = |one| {
            if self.is_indexed(one, asked.margin_millis) {
                Presence::Logged
            } else {
                self.reach(one, asked).unwrap_or(Presence::Damaged)
            }
        };
        let mut findings = Vec::from_iter(asked.sought.iter().map(first));
        let Some(cosigned) = asked.cosigned.map(|opened| &opened.checkpoint) else { return findings };
        let Ok(positions) = self.log().positions() else { return vec![Presence::Damaged; findings.len()] };
        let (spans, mut may_read) = (self.with_index(Index::spans).unwrap_or_default(), true);
        for block in positions.start / BLOCK..cosigned.size.div_ceil(BLOCK) {
            let span = spans.get(&block);
            let is_due = |(one, found): &(&Sought, &mut Presence)| {
                **found == Presence::Absent && span.is_none_or(|span| span.contains(&one.signed_at.0))
            };
            let due = Vec::from_iter(asked.sought.iter().zip(&mut findings).filter(is_due));
            if due.is_empty() {
                continue;
            }
            // Only a first reading is put off, since only that leaves less for the next call.
            let logged = (may_read || span.is_some() || (block + 1) * BLOCK > cosigned.size)
                .then(|| self.read_block(block, positions.start, cosigned));
            for (one, found) in due {
                *found = match &logged {
                    None => Presence::Unread,
                    Some(Err(_)) => Presence::Damaged,
                    Some(Ok(logged)) if logged.contains(&one.rendered) => Presence::Logged,
                    Some(Ok(_)) => Presence::Absent,
                };
            }
            may_read = has_time();
        }
        findings
    }

    /// Reads the next whole block ahead of any examination. Returns whether there was one.
    pub fn read_ahead(&self) -> bool {
        let (Ok(last), Ok(Range { start, end })) = (self.with_index(Index::last_block), self.log().positions()) else {
            return false;
        };
        let block = last.map_or(0, |last| last + 1).max(start.div_ceil(BLOCK));
        (block + 1) * BLOCK <= end
            && self
                .log()
                .root(end)
                .and_then(|root| self.read_block(block, start, &Checkpoint { size: end, root }))
                .is_ok()
            && self.with_index(Index::last_block).is_ok_and(|last| last == Some(block))
    }

    fn is_indexed(&self, sought: &Sought, margin: u64) -> bool {
        let (from, to) = (Some(sought.signed_at.minus(margin)), Some(sought.signed_at.plus(margin)));
        let filter = Filter { from, to, digest: Some(sought.digest), ..Filter::default() };
        let (places, _) =
            self.with_index(|index| index.find(&filter, Cursor::default(), CANDIDATES_MAX)).unwrap_or_default();
        let mut entries = places.iter().filter_map(|place| self.log().entry(place.position).ok()?.decode().ok());
        entries.any(
            |entry| matches!(entry.event, AuditEvent::DocumentShare { rendered, .. } if rendered == sought.rendered),
        )
    }

    /// Returns [`Presence::Absent`] if the log's cosigned entries cover the signature's period.
    fn reach(&self, sought: &Sought, asked: &Examination<'_>) -> Result<Presence, ArchiveError> {
        let (from, to) = (sought.signed_at.minus(asked.margin_millis), sought.signed_at.plus(asked.margin_millis));
        let Some(OpenedCheckpoint { checkpoint, witnesses, .. }) = asked.cosigned else {
            return Ok(Presence::Unwitnessed);
        };
        // The site's own clock may have been ahead when the copy was made.
        let last = self.log().entry(checkpoint.size.saturating_sub(1))?.decode()?.at;
        let reaches = witnesses.iter().map(|(_, at)| *at).chain([last]).all(|at| at > to);
        Ok(if asked.now <= to {
            Presence::TooEarly
        } else if !self.is_live && !reaches {
            Presence::CopyEnds
        } else if self.log().positions()?.start > 0
            && asked.erased_through.is_none_or(|through| Period::of(from) <= through)
        {
            Presence::Erased
        } else if !self.is_live && self.log().positions()?.start > 0 && self.begins_after(from) {
            // The copy may lack more than the order has erased.
            Presence::Damaged
        } else if !asked.is_confirmed {
            Presence::Unconfirmed
        } else {
            Presence::Absent
        })
    }

    /// Reads a block's entries from `first` on, verifies them against a checkpoint, and returns its signatures.
    fn read_block(&self, block: u64, first: u64, under: &Checkpoint) -> Result<BTreeSet<Sha256>, ArchiveError> {
        let (log, end) = (self.log(), under.size.min((block + 1) * BLOCK));
        let damaged =
            || ArchiveError::Store { reason: format!("the entries before {end} do not match their checkpoint") };
        let (mut tree, mut logged) = (Frontier::of(log, first.max(block * BLOCK))?, BTreeSet::new());
        let (mut earliest, mut latest) = (u64::MAX, 0);
        while tree.size() < end {
            let entries = log.read(tree.size(), (end - tree.size()) as usize)?;
            entries.first().ok_or_else(damaged)?;
            for entry in entries {
                tree.push(&entry.bytes);
                if let AuditEvent::DocumentShare { request, rendered, .. } = entry.decode()?.event {
                    let at = request.request.signing_time.0;
                    (earliest, latest) = (earliest.min(at), latest.max(at));
                    logged.insert(rendered);
                }
            }
        }
        verify_consistency(&log.consistency_proof(under.size, end)?, under.size, under.root, end, tree.root())
            .map_err(|_| damaged())?;
        if end == (block + 1) * BLOCK && first <= block * BLOCK {
            // Without its span, the block is only read again.
            let _ = self.with_index(|index| index.add_span(block, &(earliest..=latest)));
        }
        Ok(logged)
    }
}
