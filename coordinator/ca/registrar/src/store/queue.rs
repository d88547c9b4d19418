//! The order and the number of the open applications.
//!
//! Only its sealed record says whether an application is an existing holder's. A table in memory keeps that, so that a page
//! opens no more records than it shows. Triggers enter each change, and the next reader ranks it.

use rusqlite::params;
use warifu_application::{DossierPage, Queue, Stage, Task};

use super::{PAGE_ROWS, Store};
use crate::error::Failure;

const WITHDRAWAL: i64 = 0;
const HOLDER: i64 = 1;
const NEWCOMER: i64 = 2;

fn quoted<T: ToString>(values: impl IntoIterator<Item = T>) -> String {
    Vec::from_iter(values.into_iter().map(|value| format!("'{}'", value.to_string()))).join(",")
}

impl Store {
    /// Ranks some of the applications that have changed. Returns false once none is left. The first calls after a start rank
    /// all that are open, and other requests are served in between.
    pub(crate) fn rank_some(&self) -> Result<bool, Failure> {
        self.watch_open_applications()?;
        let positions =
            self.numbers(&format!("SELECT position FROM ranks WHERE rank IS NULL LIMIT {PAGE_ROWS}"), [])?;
        if positions.is_empty() {
            return Ok(false);
        }
        let changed = format!("position IN ({})", quoted(positions));
        let dossiers = self.select(&changed, [])?.applications;
        let new = quoted(dossiers.iter().filter(|one| one.task == Task::New).map(|one| one.id()));
        // A damaged record ranks as a holder's, so that its warning is on the first page.
        self.database.execute_batch(&format!(
            "UPDATE ranks SET rank = CASE WHEN stage = '{}' THEN {WITHDRAWAL} WHEN id IN ({new}) THEN {NEWCOMER} ELSE {HOLDER} END
             WHERE {changed}",
            Stage::Withdrawal.word()
        ))?;
        Ok(true)
    }

    fn watch_open_applications(&self) -> Result<(), Failure> {
        if self.numbers("SELECT 1 FROM sqlite_temp_schema WHERE name = 'ranks'", [])?.is_empty() {
            let open = quoted(Stage::OPEN.map(Stage::word));
            let enter = format!(
                "INSERT INTO ranks SELECT new.position, new.id, new.stage, new.credential, NULL WHERE new.stage IN ({open})"
            );
            let leave = "DELETE FROM ranks WHERE position = old.position";
            self.database.pragma_update(None, "temp_store", "MEMORY")?;
            let transaction = self.database.unchecked_transaction()?;
            transaction.execute_batch(&format!(
                "CREATE TEMP TABLE ranks (position INTEGER PRIMARY KEY, id TEXT, stage TEXT, credential TEXT, rank INTEGER);
                 CREATE INDEX temp.by_rank ON ranks (rank, stage, position, credential);
                 CREATE TEMP TRIGGER rank_new AFTER INSERT ON main.applications BEGIN {enter}; END;
                 CREATE TEMP TRIGGER rank_changed AFTER UPDATE ON main.applications BEGIN {leave}; {enter}; END;
                 CREATE TEMP TRIGGER rank_erased AFTER DELETE ON main.applications BEGIN {leave}; END;
                 INSERT INTO ranks SELECT position, id, stage, credential, NULL FROM applications WHERE stage IN ({open});"
            ))?;
            transaction.commit()?;
        }
        Ok(())
    }

    /// Returns the open applications that follow the first `after`.
    pub(crate) fn open_applications(&self, after: usize) -> Result<Queue, Failure> {
        while self.rank_some()? {}
        // One more than the page has shows whether another page follows.
        let wanted = i64::try_from(after.saturating_add(PAGE_ROWS + 1)).unwrap_or(i64::MAX);
        let mut ordered = Vec::new();
        for rank in [WITHDRAWAL, HOLDER, NEWCOMER] {
            for stage in Stage::OPEN {
                let sql = "SELECT position FROM ranks WHERE rank = ?1 AND stage = ?2 ORDER BY position LIMIT ?3";
                let oldest = self.numbers(sql, params![rank, stage.word(), wanted])?;
                ordered.extend(oldest.into_iter().enumerate().map(|(turn, position)| (rank, turn, position)));
            }
        }
        ordered.sort_unstable();
        let shown = quoted(ordered.iter().skip(after).take(PAGE_ROWS).map(|(.., position)| position));
        let mut page = self.select(&format!("position IN ({shown}) ORDER BY position"), [])?;
        page.next = (ordered.len() as i64 >= wanted).then_some(wanted - 1);

        let others = format!("FROM ranks WHERE rank IN ({WITHDRAWAL}, {HOLDER}, {NEWCOMER})");
        let undecided = format!("SELECT count(*) {others} AND stage = '{}'", Stage::Review.word());
        let undecided =
            self.numbers(&undecided, [])?[0] - self.numbers(&format!("{undecided} AND position IN ({shown})"), [])?[0];
        let decided = quoted(Stage::DECIDED.map(Stage::word));
        let mut decided = self
            .database
            .prepare(&format!("SELECT credential {others} AND stage IN ({decided}) AND position NOT IN ({shown})"))?;
        let credentials = decided.query_map([], |row| row.get::<_, String>(0))?.collect::<Result<Vec<_>, _>>()?;
        let other_decided = credentials.iter().filter_map(|credential| credential.parse().ok()).collect();
        Ok(Queue { page, other_undecided: undecided.unsigned_abs(), other_decided })
    }

    /// Returns the applications that are done or refused, the latest first. `before` is a position, or 0 for the first page.
    pub(crate) fn ended(&self, before: i64) -> Result<DossierPage, Failure> {
        let ended = quoted([Stage::Done, Stage::Refused].map(Stage::word));
        // The plus sign keeps SQLite from sorting all of them.
        let condition = format!("position < ?1 AND +stage IN ({ended}) ORDER BY position DESC LIMIT {PAGE_ROWS}");
        self.select(&condition, [if before > 0 { before } else { i64::MAX }])
    }

    fn numbers(&self, sql: &str, values: impl rusqlite::Params) -> Result<Vec<i64>, Failure> {
        Ok(self.database.prepare_cached(sql)?.query_map(values, |row| row.get(0))?.collect::<Result<_, _>>()?)
    }
}
