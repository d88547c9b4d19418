//! Notices that wait for their delivery. Each is queued in the transaction of its change, so a crash loses none.

use rusqlite::{OptionalExtension as _, params};
use warifu_application::{Dossier, UnsentNotice, UnsentNotices};
use warifu_protocol::{CredentialId, Note, PublicKey, UnixMillis};

use super::{PAGE_ROWS, Store, number};
use crate::error::Failure;
use crate::notice::{HolderNotice, Notice, Recipient};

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

    /// Queues those of the notices that their holders have not had. It writes nothing if they have had them all.
    pub(crate) fn tell_once(&self, notices: Vec<HolderNotice>, now: UnixMillis) -> Result<(), Failure> {
        let transaction = self.database.unchecked_transaction()?;
        for HolderNotice { credential, notice, until } in notices {
            let sql = "INSERT OR IGNORE INTO told VALUES (?1, ?2)";
            if self.database.execute(sql, params![notice.id, number(until)])? > 0 {
                self.queue(&Notice { contact: self.known_contact(credential)?, ..notice }, now)?;
            }
        }
        Ok(transaction.commit()?)
    }

    /// Returns the notice that has been due for longest, and schedules its next try. One that was never tried comes
    /// first, so that many bad addresses do not delay the news of a suspension.
    pub(crate) fn next_notice(&self, now: UnixMillis) -> Result<Option<Notice>, Failure> {
        let first = |source: &str| {
            let sql = format!("SELECT id, sealed FROM {source} due_at <= ?1 ORDER BY due_at LIMIT 1");
            self.database.query_row::<(String, Vec<u8>), _, _>(&sql, [number(now)], |row| row.try_into()).optional()
        };
        let due = match first("notices INDEXED BY untried WHERE due_at = queued_at AND")? {
            None => first("notices WHERE")?,
            untried => untried,
        };
        let Some((id, sealed)) = due else { return Ok(None) };
        let sql = "UPDATE notices SET due_at = ?2 + min(max(?2 - queued_at, ?3), ?4) WHERE id = ?1";
        self.database.execute(sql, params![id, number(now), RETRY_MILLIS[0], RETRY_MILLIS[1]])?;
        Ok(self.sealer.open(&format!("notice {id}"), &sealed))
    }

    pub(crate) fn delivered(&self, id: &str) -> Result<(), Failure> {
        let transaction = self.database.unchecked_transaction()?;
        self.database.execute("UPDATE notices SET due_at = NULL, sealed = NULL WHERE id = ?1", [id])?;
        self.database.execute("DELETE FROM unsent WHERE id = ?1", [id])?;
        Ok(transaction.commit()?)
    }

    /// Records the first failure of a notice. The command's output may have the contact.
    pub(crate) fn not_delivered(&self, id: &str, problem: &str) -> Result<(), Failure> {
        let sql = "INSERT OR IGNORE INTO unsent (id, sealed) VALUES (?1, ?2)";
        Ok(self.database.execute(sql, params![id, self.sealer.seal(&format!("unsent {id}"), &problem)]).map(drop)?)
    }

    /// Returns the notices that have failed, after the position `after`.
    pub(crate) fn unsent(&self, after: i64) -> Result<UnsentNotices, Failure> {
        let sql = format!(
            "SELECT position, id, queued_at, notices.sealed, unsent.sealed FROM unsent JOIN notices USING (id)
             WHERE position > ?1 ORDER BY position LIMIT {PAGE_ROWS}"
        );
        type Row = (i64, String, i64, Vec<u8>, Vec<u8>);
        let rows: Vec<Row> =
            self.database.prepare(&sql)?.query_map([after], |row| row.try_into())?.collect::<Result<_, _>>()?;
        let next = rows.get(PAGE_ROWS - 1).map(|(position, ..)| *position);
        let open = |(_, id, queued_at, notice, problem): Row| {
            let notice: Notice = self.sealer.open(&format!("notice {id}"), &notice)?;
            let queued_at = UnixMillis(queued_at.unsigned_abs());
            Some(UnsentNotice {
                problem: self.sealer.open(&format!("unsent {id}"), &problem)?,
                id,
                event: word(notice.event),
                to: word(notice.to),
                holder: notice.holder,
                application: notice.application,
                contact: notice.contact,
                ja: notice.text.ja,
                en: notice.text.en,
                queued_at,
                given_up_at: queued_at.plus(KEPT_MILLIS),
            })
        };
        let total: i64 = self.database.query_row("SELECT count(*) FROM unsent", [], |row| row.get(0))?;
        let notices = rows.into_iter().filter_map(open).collect();
        Ok(UnsentNotices { has_command: self.notifies, notices, total: total.unsigned_abs(), next })
    }

    pub(crate) fn undelivered(&self) -> Result<i64, Failure> {
        Ok(self.database.query_row("SELECT count(*) FROM notices WHERE due_at IS NOT NULL", [], |row| row.get(0))?)
    }

    /// Forgets old notices, and returns the number of those that were never delivered.
    pub(crate) fn forget_notices(&self, now: UnixMillis) -> Result<i64, Failure> {
        let before = self.undelivered()?;
        let transaction = self.database.unchecked_transaction()?;
        self.database.execute("DELETE FROM notices WHERE queued_at < ?1", [number(now.minus(KEPT_MILLIS))])?;
        self.database.execute("DELETE FROM unsent WHERE id NOT IN (SELECT id FROM notices)", [])?;
        self.database.execute("DELETE FROM told WHERE until < ?1", [number(now.minus(KEPT_MILLIS))])?;
        transaction.commit()?;
        Ok(before - self.undelivered()?)
    }
}

/// Returns the name of a variant, as the command gets it.
fn word(variant: impl serde::Serialize) -> String {
    serde_json::from_value(serde_json::json!(variant)).expect("a variant without fields is a string")
}
