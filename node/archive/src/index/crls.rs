//! Finds the CRLs in the pieces of an upload, so that each is found by its hash.

use rusqlite::params;
use warifu_protocol::audit_query::Cursor;
use warifu_protocol::canonical::{Hasher, sha256};
use warifu_protocol::{Command, CrlSet, OrderId};

use super::database::{Index, IndexError, unsigned};
use super::subjects::kept_record;
use super::term::{Field, signed};
use crate::AuditLog;

impl Index {
    /// Indexes an OCSP answer like a CRL, because a login names either by its hash.
    pub(super) fn add_answer(&self, place: Cursor, answer: &[u8]) -> Result<(), IndexError> {
        self.add_term(Field::Crl.term(sha256(answer)), place)
    }

    /// Indexes a piece, which holds either whole CRLs or a part of one large CRL.
    pub(super) fn add_crl_piece(
        &self,
        log: &dyn AuditLog,
        place: Cursor,
        order: OrderId,
        piece: u32,
        bytes: &[u8],
    ) -> Result<(), IndexError> {
        let upload = order.as_bytes();
        let sql = "SELECT missing FROM crl_pieces WHERE upload = ? AND piece = ? - 1";
        let missing = self.first(sql, params![upload, piece], |row| unsigned(row, 0))?;
        if missing.is_none()
            && let Some(crls) = CrlSet::objects(bytes)
        {
            return crls.into_iter().try_for_each(|crl| self.add_term(Field::Crl.term(sha256(crl)), place));
        }
        let Some(expected) = missing.or_else(|| Some(CrlSet::object_len(bytes)? as u64)) else { return Ok(()) };
        let missing = expected.saturating_sub(bytes.len() as u64);
        let row = params![upload, piece, signed(place.position), signed(missing)];
        self.execute("INSERT OR REPLACE INTO crl_pieces VALUES (?, ?, ?, ?)", row)?;
        if missing > 0 {
            return Ok(());
        }
        let sql = "SELECT position FROM crl_pieces WHERE upload = ? ORDER BY piece";
        let (mut hasher, mut places) = (Hasher::default(), Vec::new());
        for position in self.all(sql, [upload], |row| unsigned(row, 0))? {
            if let Some(Command::CrlChunk { bytes, .. }) = kept_record(log, position).map(|record| record.command)
                && let Ok(entry) = log.entry(position).and_then(|entry| entry.decode())
            {
                hasher.update(bytes);
                places.push(Cursor { at: entry.at, position });
            }
        }
        self.execute("DELETE FROM crl_pieces WHERE upload = ?", [upload])?;
        let term = Field::Crl.term(hasher.finish());
        places.into_iter().try_for_each(|place| self.add_term(term, place))
    }
}
