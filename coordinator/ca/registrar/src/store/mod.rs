//! The SQLite store. Everything about a person is sealed; only hashes, stages and times are plain.

mod backup;
mod ca_requests;
mod file;
mod outbox;
mod queue;

use rusqlite::{Connection, Params, params};
use warifu_api::ProblemCode;
use warifu_application::{
    Dossier, DossierPage, Erasure, ErasurePage, Licence, OfficerVerdict, Reason, ReceiptNumber, Stage, Submission,
};
use warifu_client::files::FileLock;
use warifu_core::directory::has_words;
use warifu_facts::applications::{Event, advance, gives_way, is_cluster_clear, replaces};
use warifu_pki::Certificate;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::{CredentialId, Name, Sha256, UnixMillis};

pub use self::backup::Backup;
pub(crate) use self::ca_requests::request_id;
use self::file::SCHEMA_VERSION;
use crate::error::Failure;
use crate::seal::Sealer;

/// The registrar's records. Every change is durable when its call returns.
pub(crate) struct Store {
    database: Connection,
    sealer: Sealer,
    /// True if changes queue notices.
    pub(crate) notifies: bool,
    _lock: FileLock,
}

/// A time up to which the registrar has followed the cluster. The numbers are stored.
#[derive(Clone, Copy)]
pub(crate) enum Mark {
    /// The recovery after which every finished application was checked.
    Recovery = 1,
    /// The latest handover whose notice was queued.
    Handovers = 2,
}

/// Rows in one response, and erasures in one transaction. A dossier has about 8 KiB.
const PAGE_ROWS: usize = 100;
/// Fewer digits of an identifier would select an application by accident.
pub(crate) const ID_DIGITS_MIN: usize = 8;
/// Refused applications of one card, beyond which those that the register refuses are not kept, and only an officer
/// can end an open one. An applicant cannot fill the store that way.
const REFUSED_MAX: i64 = 10;
/// A year of 365.25 days and one day more, so that leap years never shorten a retention.
const fn retention_millis(years: u16) -> u64 {
    years as u64 * (365 * DAY_MILLIS + DAY_MILLIS / 4) + DAY_MILLIS
}

impl Store {
    /// Returns the stored application that this one repeats.
    ///
    /// # Errors
    /// [`Reason::Replay`] if another application, or another signer, has used its nonce.
    pub(crate) fn repeated(&self, new: &Dossier) -> Result<Option<Dossier>, Failure> {
        let [nonce, ..] = self.tags(new);
        match self.all_intact("nonce = ?1", [nonce])?.pop() {
            Some(old) if old.application == new.application && old.signer.certificate == new.signer.certificate => {
                Ok(Some(old))
            }
            Some(_) => Err(Reason::Replay.into()),
            None => Ok(None),
        }
    }

    /// Stores a new application and returns it, or returns the one that it repeats. Unless it is refused already, it must
    /// not compete with another for its holder, card or credential. A refused one is not stored if its card has too many.
    pub(crate) fn insert(&mut self, dossier: Dossier, original: &Submission) -> Result<Dossier, Failure> {
        if let Some(old) = self.repeated(&dossier)? {
            return Ok(old);
        }
        let ([nonce, holder, card], status) = (self.tags(&dossier), &dossier.status);
        let (id, credential) = (status.id.to_string(), status.credential.to_string());
        let transaction = self.database.unchecked_transaction()?;
        if status.stage == Stage::Refused {
            if self.has_many_refused(&dossier)? {
                return Ok(dossier);
            }
        } else {
            // A later error rolls these changes back.
            for earlier in self.competing(&dossier)? {
                let event = if replaces(&earlier, &dossier) && !self.has_many_refused(&earlier)? {
                    Event::Replaced
                } else if gives_way(&earlier, &dossier) {
                    Event::Superseded
                } else {
                    return Err(Reason::ApplicationOpen.into());
                };
                let now = status.received_at;
                self.rewrite(earlier.id(), now, |earlier| Ok(advance(earlier, event, now)?))?;
            }
            let others = self.select("credential = ?1 AND holder != ?2", params![credential, holder])?.applications;
            if others.iter().any(|other| other.status.stage != Stage::Refused) {
                return Err(Reason::CredentialInUse.into());
            }
            if self.select("card = ?1", [&card])?.applications.iter().any(is_open) {
                return Err(Reason::CardInUse.into());
            }
        }
        if status.stage == Stage::Review {
            // Only a damaged record can be left in that stage, and this one replaces it.
            self.database.execute(
                "UPDATE applications SET stage = 'refused' WHERE holder = ?1 AND +stage = 'review'",
                [&holder],
            )?;
        }
        self.database.execute(
            "INSERT INTO applications (id, stage, received_at, kept_from, credential, nonce, holder, card, dossier, original)
             VALUES (?1, ?2, ?3, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
            params![
                id,
                status.stage.word(),
                number(status.received_at),
                credential,
                nonce,
                holder,
                card,
                self.sealer.seal(&format!("dossier {id}"), &dossier),
                self.sealer.seal(&format!("original {id}"), original),
            ],
        )?;
        self.announce(None, &dossier, status.received_at)?;
        transaction.commit()?;
        Ok(dossier)
    }

    /// Ends an application that no officer has decided, for the client that handed it in.
    pub(crate) fn withdraw(&mut self, id: Sha256, portal: &Name, now: UnixMillis) -> Result<Dossier, Failure> {
        let dossier = self.find(&id.to_string())?;
        if dossier.portal != *portal {
            let detail = "another client handed this application in; withdraw it there, or ask the desk to refuse it";
            return Err(Failure::request(403, ProblemCode::WrongRole, detail));
        }
        if dossier.status.stage == Stage::Review && self.has_many_refused(&dossier)? {
            let detail = "too many applications of this card have ended; ask the desk to refuse this one";
            return Err(Failure::request(409, ProblemCode::ApplicationClosed, detail));
        }
        self.update(id, now, |dossier| Ok(advance(dossier, Event::Withdrawn, now)?))
    }

    fn has_many_refused(&self, dossier: &Dossier) -> Result<bool, Failure> {
        let [.., card] = self.tags(dossier);
        let sql = "SELECT count(*) FROM applications WHERE +stage = 'refused' AND card = ?1";
        Ok(self.database.query_row(sql, [card], |row| row.get::<_, i64>(0))? >= REFUSED_MAX)
    }

    /// Checks that no earlier application of its holder must end before this one is accepted.
    pub(crate) fn check_turn(&self, dossier: &Dossier) -> Result<(), Failure> {
        let must_wait = dossier.status.stage == Stage::Review && !self.competing(dossier)?.is_empty();
        if must_wait { Err(Reason::ApplicationOpen.into()) } else { Ok(()) }
    }

    /// Returns the other open applications of its holder.
    fn competing(&self, dossier: &Dossier) -> Result<Vec<Dossier>, Failure> {
        let holder = self.holder_tag(&dossier.application.holder());
        let others = self.select("holder = ?1 AND id != ?2", params![holder, dossier.id().to_string()])?;
        Ok(others.applications.into_iter().filter(is_open).collect())
    }

    /// Changes an application. Its retention then counts from `now`, or from the end of its certificate if that is later.
    pub(crate) fn update(
        &mut self,
        id: Sha256,
        now: UnixMillis,
        change: impl FnOnce(&mut Dossier) -> Result<(), Failure>,
    ) -> Result<Dossier, Failure> {
        let transaction = self.database.unchecked_transaction()?;
        let new = self.rewrite(id, now, change)?;
        transaction.commit()?;
        Ok(new)
    }

    /// As [`Self::update`], within the caller's transaction.
    fn rewrite(
        &self,
        id: Sha256,
        now: UnixMillis,
        change: impl FnOnce(&mut Dossier) -> Result<(), Failure>,
    ) -> Result<Dossier, Failure> {
        let old = self.find(&id.to_string())?;
        let mut new = old.clone();
        change(&mut new)?;
        if new != old {
            let issued = new.issued.as_ref().and_then(|issued| Certificate::parse(issued.certificate.as_slice()).ok());
            let kept_from = issued.map_or(now, |certificate| certificate.not_after().max(now));
            let sealed = self.sealer.seal(&format!("dossier {id}"), &new);
            self.database.execute(
                "UPDATE applications SET stage = ?2, kept_from = max(kept_from, ?3), dossier = ?4 WHERE id = ?1",
                params![id.to_string(), new.status.stage.word(), number(kept_from), sealed],
            )?;
            let listing = match new.findings.unused {
                Some(_) => "INSERT OR IGNORE INTO unused SELECT position FROM applications WHERE id = ?1",
                None => "DELETE FROM unused WHERE position = (SELECT position FROM applications WHERE id = ?1)",
            };
            self.database.execute(listing, [id.to_string()])?;
            self.announce(Some(&old), &new, now)?;
        }
        Ok(new)
    }

    /// Returns the one application whose identifier begins with `prefix`.
    pub(crate) fn find(&self, prefix: &str) -> Result<Dossier, Failure> {
        // The letter g sorts after every hexadecimal digit.
        let mut found = self.all_intact("id >= ?1 AND id < ?1 || 'g' LIMIT 2", [prefix])?;
        if found.len() > 1 {
            let detail = "several applications begin so; give more digits";
            return Err(Failure::request(409, ProblemCode::ApplicationAmbiguous, detail));
        }
        let detail = "no such application exists, or it was erased";
        found.pop().ok_or_else(|| Failure::request(404, ProblemCode::ApplicationUnknown, detail))
    }

    /// Returns the applications of the holder with this identifier, oldest first.
    pub(crate) fn of_holder(&self, holder: &Name) -> Result<Vec<Dossier>, Failure> {
        Ok(self.select("holder = ?1 ORDER BY position", [self.holder_tag(holder)])?.applications)
    }

    /// Returns the credentials that officers have found not to be this applicant's.
    pub(crate) fn other_people(&self, holder: &Name) -> Result<Vec<CredentialId>, Failure> {
        let (verdict, mut others) = (OfficerVerdict::Refuse { reason: OfficerVerdict::another_person() }, Vec::new());
        for Dossier { status, decisions, findings, .. } in self.of_holder(holder)? {
            if decisions.iter().any(|signed| signed.decision.verdict == verdict) {
                others.push(findings.existing.map_or(status.credential, |row| row.credential));
            } else if status.stage == Stage::Done {
                others.retain(|other| *other != status.credential);
            }
        }
        Ok(others)
    }

    /// Returns the applications that were carried out for a credential, the latest first.
    pub(crate) fn done_for(&self, credential: CredentialId) -> Result<Vec<Dossier>, Failure> {
        // The plus sign keeps SQLite from choosing the index of stages.
        let condition = "credential = ?1 AND +stage = 'done' ORDER BY position DESC";
        Ok(self.select(condition, [credential.to_string()])?.applications)
    }

    /// Returns all applications that name a credential. A damaged one is an error, because it may have a certificate.
    pub(crate) fn of_credential(&self, credential: CredentialId) -> Result<Vec<Dossier>, Failure> {
        self.all_intact("credential = ?1 ORDER BY position", [credential.to_string()])
    }

    /// Returns the application as it was handed in, without its contact.
    pub(crate) fn original(&self, id: Sha256) -> Result<Submission, Failure> {
        Ok(Submission { contact: None, ..self.submission(id)? })
    }

    fn submission(&self, id: Sha256) -> Result<Submission, Failure> {
        let id = self.find(&id.to_string())?.id().to_string();
        let sealed: Vec<u8> =
            self.database.query_row("SELECT original FROM applications WHERE id = ?1", [&id], |row| row.get(0))?;
        self.sealer.open(&format!("original {id}"), &sealed).ok_or_else(|| damaged(&id))
    }

    /// Returns the applications in these stages, or in any, that follow the position `after`.
    pub(crate) fn page(&self, stages: &[Stage], after: i64) -> Result<DossierPage, Failure> {
        self.search(stages, "", after)
    }

    /// As [`Self::page`], without the applications that lack a word of `text`. Names are sealed, so only a registration
    /// number, a receipt number and a credential are found by an index.
    pub(crate) fn search(&self, stages: &[Stage], text: &str, after: i64) -> Result<DossierPage, Failure> {
        let words: Vec<String> = stages.iter().map(|stage| format!("'{}'", stage.word())).collect();
        let mut filter = if stages.is_empty() { String::new() } else { format!("AND stage IN ({})", words.join(",")) };
        let receipt = ReceiptNumber::parse(text).map(ReceiptNumber::id_prefix);
        let text = receipt.as_deref().unwrap_or(text);
        if let Some(prefix) = &receipt {
            filter = format!("{filter} AND id >= '{prefix}' AND id < '{prefix}g'");
        } else if let Ok(credential) = text.parse::<CredentialId>() {
            filter = format!("{filter} AND credential = '{credential}'");
        } else if let Some(number) = text.parse().ok().filter(|_| text.len() < ID_DIGITS_MIN || !text.is_ascii()) {
            let tags =
                Licence::ALL.map(|licence| format!("x'{}'", hex::encode(self.holder_tag(&licence.holder(&number)))));
            filter = format!("{filter} AND holder IN ({})", tags.join(","));
        }
        let mut page = self.select(&format!("position > ?1 {filter} ORDER BY position LIMIT {PAGE_ROWS}"), [after])?;
        page.applications.retain(|dossier| text.is_empty() || is_found_by(dossier, text));
        Ok(page)
    }

    /// As [`Self::page`], for the applications with an unused certificate.
    pub(crate) fn with_unused(&self, after: i64) -> Result<DossierPage, Failure> {
        let listed = "SELECT position FROM unused WHERE position > ?1";
        self.select(&format!("position IN ({listed}) ORDER BY position LIMIT {PAGE_ROWS}"), [after])
    }

    /// Counts the applications in one stage.
    pub(crate) fn count(&self, stage: Stage) -> Result<i64, Failure> {
        let sql = "SELECT count(*) FROM applications WHERE stage = ?1";
        Ok(self.database.query_row(sql, [stage.word()], |row| row.get(0))?)
    }

    /// Returns a mark, or the earliest time if it was never set.
    pub(crate) fn mark(&self, mark: Mark) -> Result<UnixMillis, Failure> {
        let sql = "SELECT coalesce(max(at), 0) FROM marks WHERE kind = ?1";
        let at: i64 = self.database.query_row(sql, [mark as i64], |row| row.get(0))?;
        Ok(UnixMillis(at.unsigned_abs()))
    }

    pub(crate) fn set_mark(&self, mark: Mark, at: UnixMillis) -> Result<(), Failure> {
        self.database.execute("INSERT OR REPLACE INTO marks VALUES (?1, ?2)", [mark as i64, number(at)])?;
        Ok(())
    }

    /// Makes a write that changes nothing, and so finds a disk that is full or read-only.
    pub(crate) fn check_writable(&self) -> Result<(), Failure> {
        Ok(self.database.pragma_update(None, "user_version", SCHEMA_VERSION)?)
    }

    /// Erases some applications whose retention has ended, and records each in the same transaction. Returns the
    /// records; none if nothing is due.
    pub(crate) fn erase_due(&mut self, now: UnixMillis, keep_years: u16) -> Result<Vec<Erasure>, Failure> {
        let transaction = self.database.transaction()?;
        let sql = format!(
            "DELETE FROM applications WHERE position IN
                (SELECT position FROM applications WHERE kept_from < ?1 LIMIT {PAGE_ROWS})
             RETURNING id, stage, received_at"
        );
        let rows: Vec<(String, String, i64)> = transaction
            .prepare(&sql)?
            .query_map([number(now.minus(retention_millis(keep_years)))], |row| row.try_into())?
            .collect::<Result<_, _>>()?;
        let mut erasures = Vec::new();
        for (id, stage, received_at) in rows {
            let erasure = Erasure {
                id: id.parse().map_err(|_| damaged(&id))?,
                // An erased application has ended, whatever was left to withdraw.
                stage: serde_json::from_value(stage.replace("withdrawal", "refused").into())
                    .map_err(|_| damaged(&id))?,
                received_at: UnixMillis(received_at.unsigned_abs()),
                erased_at: now,
                keep_years,
            };
            let record = serde_json::to_string(&erasure).expect("records serialize to JSON");
            transaction.execute("INSERT INTO erasures (record) VALUES (?1)", [record])?;
            erasures.push(erasure);
        }
        transaction.commit()?;
        Ok(erasures)
    }

    /// Returns the records of erasures that follow the position `after`.
    pub(crate) fn erasures(&self, after: i64) -> Result<ErasurePage, Failure> {
        let sql =
            format!("SELECT position, record FROM erasures WHERE position > ?1 ORDER BY position LIMIT {PAGE_ROWS}");
        let rows: Vec<(i64, String)> =
            self.database.prepare(&sql)?.query_map([after], |row| row.try_into())?.collect::<Result<_, _>>()?;
        let erasures = rows.iter().map(|(_, record)| serde_json::from_str(record)).collect::<Result<_, _>>();
        let next = rows.get(PAGE_ROWS - 1).map(|(position, _)| *position);
        Ok(ErasurePage { erasures: erasures.map_err(Failure::unavailable)?, next })
    }

    fn select(&self, condition: &str, values: impl Params) -> Result<DossierPage, Failure> {
        select(&self.database, &self.sealer, condition, values)
    }

    fn all_intact(&self, condition: &str, values: impl Params) -> Result<Vec<Dossier>, Failure> {
        let page = self.select(condition, values)?;
        page.damaged.first().map_or(Ok(page.applications), |id| Err(damaged(id)))
    }

    /// Returns the tags of an application's nonce, holder and card.
    fn tags(&self, Dossier { application, .. }: &Dossier) -> [Vec<u8>; 3] {
        let [nonce, card] = [format!("nonce {}", application.nonce), format!("card {}", application.binding.card)]
            .map(|text| self.sealer.tag(&text));
        [nonce, self.holder_tag(&application.holder()), card]
    }

    fn holder_tag(&self, holder: &Name) -> Vec<u8> {
        self.sealer.tag(&format!("holder {holder}"))
    }
}

/// Reads rows, and names those that are damaged. The page has a `next` if it is full.
fn select(
    database: &Connection,
    sealer: &Sealer,
    condition: &str,
    values: impl Params,
) -> Result<DossierPage, Failure> {
    let query = format!("SELECT position, id, dossier, original, credential FROM applications WHERE {condition}");
    let mut statement = database.prepare_cached(&query)?;
    let (mut rows, mut page) = (statement.query(values)?, DossierPage::default());
    while let Some(row) = rows.next()? {
        let bytes = |column| row.get_ref(column).ok().and_then(|value| value.as_bytes().ok()).unwrap_or_default();
        let id = bytes(1).escape_ascii().to_string();
        let original = sealer.open::<serde::de::IgnoredAny>(&format!("original {id}"), bytes(3));
        match original.and_then(|_| sealer.open(&format!("dossier {id}"), bytes(2))) {
            Some(dossier) => page.applications.push(dossier),
            None => {
                page.damaged.push(id);
                page.damaged_credentials.extend(bytes(4).escape_ascii().to_string().parse::<CredentialId>());
            }
        }
        page.next = (page.applications.len() + page.damaged.len() >= PAGE_ROWS).then_some(row.get(0)?);
    }
    Ok(page)
}

/// Returns true if the application keeps its holder and its card from another.
fn is_open(dossier: &Dossier) -> bool {
    Stage::OPEN.contains(&dossier.status.stage) && !is_cluster_clear(dossier)
}

fn is_found_by(Dossier { status, application, holder, .. }: &Dossier, text: &str) -> bool {
    let (kana, number) =
        (application.kana.as_ref().map_or("", |kana| kana.as_str()), application.registration_number.to_string());
    let fields = [
        application.name.as_str(),
        kana,
        &application.latin_name,
        &number,
        holder.as_str(),
        application.licence.texts().0,
    ];
    let ids = [status.id.to_string(), status.credential.to_string()];
    has_words(&fields, text) || (text.len() >= ID_DIGITS_MIN && ids.iter().any(|id| id.starts_with(text)))
}

fn number(time: UnixMillis) -> i64 {
    i64::try_from(time.0).unwrap_or(i64::MAX)
}

fn damaged(id: &str) -> Failure {
    Failure::Unavailable(format!(
        "the record of application {id} is damaged; restore the registrar's store, or have the applicant apply again"
    ))
}
