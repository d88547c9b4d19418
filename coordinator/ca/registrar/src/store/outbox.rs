//! Notices that wait for their delivery. Each is queued in the transaction of its change, so a crash loses none.

use rusqlite::{OptionalExtension as _, params};
use warifu_application::Dossier;
use warifu_protocol::{CredentialId, Note, PublicKey, UnixMillis};

use super::{Store, number};
use crate::error::Failure;
use crate::notice::{Notice, Recipient};

/// A notice is tried again after as long as it has waited, within these bounds.
const RETRY_MILLIS: [i64; 2] = [5_000, 10 * 60 * 1000];
/// A notice is kept for longer than an order lives, and given up then.
const KEPT_MILLIS: u64 = 14 * 24 * 60 * 60 * 1000;

impl Store {
    pub(super) fn announce(&self, old: Option<&Dossier>, new: &Dossier, now: UnixMillis) -> Result<(), Failure> {
        for notice in Notice::of_change(old, new).into_iter().filter(|_| self.notifies) {
            let contact = match notice.to {
                Recipient::Officers => None,
                Recipient::Applicant => self.submission(new.id())?.contact,
                Recipient::Holder => self.known_contact(new.status.credential)?,
            };
            self.queue(&Notice { contact, ..notice }, now)?;
        }
        Ok(())
    }

    /// Returns the latest contact in an application that was carried out for this credential.
    pub(crate) fn known_contact(&self, credential: CredentialId) -> Result<Option<Note>, Failure> {
        self.contact_before(credential, None)
    }

    /// As [`Self::known_contact`], without the application that used this handover: a thief may have made it.
    pub(crate) fn contact_before(
        &self,
        credential: CredentialId,
        handover: Option<PublicKey>,
    ) -> Result<Option<Note>, Failure> {
        self.done_for(credential)?
            .iter()
            .filter(|done| done.application.handover.as_ref().is_none_or(|one| Some(one.key) != handover))
            .find_map(|done| self.submission(done.id()).map(|one| one.contact).transpose())
            .transpose()
    }

    /// Queues a notice, unless the same one was queued before.
    pub(crate) fn queue(&self, notice: &Notice, now: UnixMillis) -> Result<(), Failure> {
        let sealed = self.sealer.seal(&format!("notice {}", notice.id), notice);
        self.database.execute(
            "INSERT OR IGNORE INTO notices VALUES (?1, ?2, ?2, ?3)",
            params![notice.id, number(now), sealed],
        )?;
        Ok(())
    }

    /// Returns the notice that has been due for longest, and schedules its next try.
    pub(crate) fn next_notice(&self, now: UnixMillis) -> Result<Option<Notice>, Failure> {
        let sql = "SELECT id, sealed FROM notices WHERE due_at <= ?1 ORDER BY due_at LIMIT 1";
        let due: Option<(String, Vec<u8>)> =
            self.database.query_row(sql, [number(now)], |row| row.try_into()).optional()?;
        let Some((id, sealed)) = due else { return Ok(None) };
        let sql = "UPDATE notices SET due_at = ?2 + min(max(?2 - queued_at, ?3), ?4) WHERE id = ?1";
        self.database.execute(sql, params![id, number(now), RETRY_MILLIS[0], RETRY_MILLIS[1]])?;
        Ok(self.sealer.open(&format!("notice {id}"), &sealed))
    }

    pub(crate) fn delivered(&self, id: &str) -> Result<(), Failure> {
        Ok(self.database.execute("UPDATE notices SET due_at = NULL, sealed = NULL WHERE id = ?1", [id]).map(drop)?)
    }

    pub(crate) fn undelivered(&self) -> Result<i64, Failure> {
        Ok(self.database.query_row("SELECT count(*) FROM notices WHERE due_at IS NOT NULL", [], |row| row.get(0))?)
    }

    /// Forgets old notices, and returns the number of those that were never delivered.
    pub(crate) fn forget_notices(&self, now: UnixMillis) -> Result<i64, Failure> {
        let before = self.undelivered()?;
        self.database.execute("DELETE FROM notices WHERE queued_at < ?1", [number(now.minus(KEPT_MILLIS))])?;
        Ok(before - self.undelivered()?)
    }
}
