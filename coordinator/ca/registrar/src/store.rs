//! The SQLite store. Everything about a person is sealed; only hashes, stages and times are plain.

use std::path::Path;

use rusqlite::{Connection, OptionalExtension as _, Params, params};
use warifu_api::ProblemCode;
use warifu_application::{Dossier, DossierPage, Erasure, ErasurePage, Reason, Stage, Submission};
use warifu_client::files::{self, FileLock};
use warifu_pki::Certificate;
use warifu_protocol::{ClusterId, Sha256, UnixMillis};

use crate::error::{Failure, StartError};
use crate::seal::Sealer;

/// The registrar's records. Every change is durable when its call returns.
pub(crate) struct Store {
    database: Connection,
    sealer: Sealer,
    _lock: FileLock,
}

/// `secure_delete` overwrites erased rows. A rollback journal, unlike a write-ahead log, keeps no old pages afterwards.
const PRAGMAS: &str = "PRAGMA secure_delete = ON; PRAGMA journal_mode = DELETE; PRAGMA synchronous = EXTRA;";
const SCHEMA_VERSION: i64 = 1;
const SCHEMA: &str = "
    CREATE TABLE key_check (sealed BLOB NOT NULL);
    CREATE TABLE applications (
        position INTEGER PRIMARY KEY AUTOINCREMENT,
        id TEXT NOT NULL UNIQUE,
        stage TEXT NOT NULL,
        received_at INTEGER NOT NULL,
        kept_from INTEGER NOT NULL,
        credential TEXT NOT NULL,
        nonce BLOB NOT NULL UNIQUE,
        holder BLOB NOT NULL,
        card BLOB NOT NULL,
        dossier BLOB NOT NULL,
        original BLOB NOT NULL
    );
    CREATE INDEX by_stage ON applications (stage, position);
    CREATE INDEX by_retention ON applications (kept_from);
    CREATE INDEX by_credential ON applications (credential);
    CREATE INDEX by_holder ON applications (holder);
    CREATE INDEX by_card ON applications (card);
    CREATE TABLE erasures (position INTEGER PRIMARY KEY AUTOINCREMENT, record TEXT NOT NULL);";

/// Rows in one response, and erasures in one transaction. A dossier has about 8 KiB.
const PAGE_ROWS: usize = 100;
/// Refused applications of one card, beyond which those that the register refuses are not kept.
const REFUSED_MAX: i64 = 10;
/// A year of 365.25 days and one day more, so that leap years never shorten a retention.
const fn retention_millis(years: u16) -> u64 {
    const DAY_MILLIS: u64 = 24 * 60 * 60 * 1000;
    years as u64 * (365 * DAY_MILLIS + DAY_MILLIS / 4) + DAY_MILLIS
}

impl Store {
    /// Opens the store in `data`. A new store gets a new sealing key, unless that file exists.
    pub(crate) fn open(data: &Path, sealing_key: &Path, cluster: ClusterId) -> Result<Self, StartError> {
        files::make_directory(data)?;
        files::restrict_directory(data)?;
        let path = data.join("registrar.sqlite");
        let lock = files::try_lock_beside(&path)?.ok_or_else(|| StartError::Running { data: data.to_owned() })?;
        if !path.exists() && !sealing_key.exists() {
            Sealer::generate(sealing_key)?;
        }
        let sealer = Sealer::load(sealing_key, cluster)?;
        let database =
            connect(&path, &sealer).map_err(|reason| StartError::Store { path, reason: reason.to_string() })?;
        Ok(Self { database, sealer, _lock: lock })
    }

    /// Returns the stored application that this one repeats.
    ///
    /// # Errors
    /// [`Reason::Replay`] if another application, or another signer, has used its nonce.
    pub(crate) fn repeated(&self, new: &Dossier) -> Result<Option<Dossier>, Failure> {
        let [nonce, ..] = self.tags(new);
        match self.select("nonce = ?1", [nonce])?.pop() {
            Some((_, old))
                if old.application == new.application && old.signer.certificate == new.signer.certificate =>
            {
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
        let ([nonce, holder, card], standing) = (self.tags(&dossier), &dossier.standing);
        let (id, credential) = (standing.id.to_string(), standing.credential.to_string());
        if standing.stage == Stage::Refused {
            let sql = "SELECT count(*) FROM applications WHERE stage = 'refused' AND card = ?1";
            let count: i64 = self.database.query_row(sql, [&card], |row| row.get(0))?;
            if count >= REFUSED_MAX {
                return Ok(dossier);
            }
        } else {
            if self.exists("holder = ?1 AND stage != 'done'", [&holder])? {
                return Err(Reason::ApplicationOpen.into());
            }
            if self.exists("credential = ?1 AND holder != ?2", params![credential, holder])? {
                return Err(Reason::CredentialInUse.into());
            }
            if self.exists("card = ?1 AND holder != ?2", [&card, &holder])? {
                return Err(Reason::CardInUse.into());
            }
        }
        self.database.execute(
            "INSERT INTO applications (id, stage, received_at, kept_from, credential, nonce, holder, card, dossier, original)
             VALUES (?1, ?2, ?3, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
            params![
                id,
                standing.stage.word(),
                number(standing.received_at),
                credential,
                nonce,
                holder,
                card,
                self.sealer.seal(&format!("dossier {id}"), &dossier),
                self.sealer.seal(&format!("original {id}"), original),
            ],
        )?;
        Ok(dossier)
    }

    /// Changes an application. Its retention then counts from `now`, or from the end of its certificate if that is later.
    pub(crate) fn update(
        &mut self,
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
                params![id.to_string(), new.standing.stage.word(), number(kept_from), sealed],
            )?;
        }
        Ok(new)
    }

    /// Returns the one application whose identifier begins with `prefix`.
    pub(crate) fn find(&self, prefix: &str) -> Result<Dossier, Failure> {
        // The letter g sorts after every hexadecimal digit.
        let mut found = self.select("id >= ?1 AND id < ?1 || 'g' LIMIT 2", [prefix])?;
        match (found.pop(), found.is_empty()) {
            (Some((_, dossier)), true) => Ok(dossier),
            (Some(_), false) => Err(Failure::request(
                409,
                ProblemCode::ApplicationAmbiguous,
                "several applications begin so; give more digits",
            )),
            (None, _) => Err(Failure::request(
                404,
                ProblemCode::ApplicationUnknown,
                "no such application exists, or it was erased",
            )),
        }
    }

    /// Returns the application as it was handed in.
    pub(crate) fn original(&self, id: Sha256) -> Result<Submission, Failure> {
        let id = self.find(&id.to_string())?.id().to_string();
        let sealed: Vec<u8> =
            self.database.query_row("SELECT original FROM applications WHERE id = ?1", [&id], |row| row.get(0))?;
        self.sealer.open(&format!("original {id}"), &sealed).ok_or_else(|| damaged(&id))
    }

    /// Returns the applications in these stages, or in any, that follow the position `after`.
    pub(crate) fn page(&self, stages: &[Stage], after: i64) -> Result<DossierPage, Failure> {
        let words: Vec<String> = stages.iter().map(|stage| format!("'{}'", stage.word())).collect();
        let filter = if stages.is_empty() { String::new() } else { format!("AND stage IN ({})", words.join(",")) };
        let rows = self.select(&format!("position > ?1 {filter} ORDER BY position LIMIT {PAGE_ROWS}"), [after])?;
        let next = rows.get(PAGE_ROWS - 1).map(|(position, _)| *position);
        Ok(DossierPage { applications: rows.into_iter().map(|(_, dossier)| dossier).collect(), next })
    }

    /// Counts the applications in one stage.
    pub(crate) fn count(&self, stage: Stage) -> Result<i64, Failure> {
        Ok(self
            .database
            .query_row("SELECT count(*) FROM applications WHERE stage = ?1", [stage.word()], |row| row.get(0))?)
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
                stage: serde_json::from_value(stage.into()).map_err(|_| damaged(&id))?,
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

    fn select(&self, condition: &str, values: impl Params) -> Result<Vec<(i64, Dossier)>, Failure> {
        let sql = format!("SELECT position, id, dossier FROM applications WHERE {condition}");
        let rows: Vec<(i64, String, Vec<u8>)> =
            self.database.prepare(&sql)?.query_map(values, |row| row.try_into())?.collect::<Result<_, _>>()?;
        let open = |(position, id, sealed): (i64, String, Vec<u8>)| {
            Ok((position, self.sealer.open(&format!("dossier {id}"), &sealed).ok_or_else(|| damaged(&id))?))
        };
        rows.into_iter().map(open).collect()
    }

    /// Returns true if an application that is not refused meets the condition.
    fn exists(&self, condition: &str, values: impl Params) -> Result<bool, Failure> {
        let sql = format!("SELECT 1 FROM applications WHERE stage != 'refused' AND {condition} LIMIT 1");
        Ok(self.database.query_row(&sql, values, |_| Ok(())).optional()?.is_some())
    }

    /// Returns the tags of an application's nonce, holder and card.
    fn tags(&self, Dossier { application, .. }: &Dossier) -> [Vec<u8>; 3] {
        let holder = application.licence.holder(&application.registration_number);
        [
            format!("nonce {}", application.nonce),
            format!("holder {holder}"),
            format!("card {}", application.binding.card),
        ]
        .map(|text| self.sealer.tag(&text))
    }
}

fn connect(path: &Path, sealer: &Sealer) -> Result<Connection, Box<dyn std::error::Error>> {
    let mut database = Connection::open(path)?;
    database.execute_batch(PRAGMAS)?;
    match database.query_row("PRAGMA user_version", [], |row| row.get::<_, i64>(0))? {
        0 => {
            let transaction = database.transaction()?;
            transaction.execute_batch(&format!("{SCHEMA} PRAGMA user_version = {SCHEMA_VERSION};"))?;
            transaction.execute("INSERT INTO key_check VALUES (?1)", [sealer.seal("key check", &())])?;
            transaction.commit()?;
        }
        SCHEMA_VERSION => {}
        _ => return Err("a later release wrote it; upgrade the registrar".into()),
    }
    let check: Vec<u8> = database.query_row("SELECT sealed FROM key_check", [], |row| row.get(0))?;
    sealer.open::<()>("key check", &check).ok_or("it belongs to another sealing key or another genesis")?;
    Ok(database)
}

fn number(time: UnixMillis) -> i64 {
    i64::try_from(time.0).unwrap_or(i64::MAX)
}

fn damaged(id: &str) -> Failure {
    Failure::Unavailable(format!("the record of application {id} is damaged; restore the registrar's store"))
}
