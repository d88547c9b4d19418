//! The index's file and tables.

use std::path::Path;

use rusqlite::{Connection, ErrorCode, OptionalExtension as _, Params, Row};
use warifu_core::registry::StateStoreError;

use crate::ArchiveError;

/// The version of the tables and terms. An index of another version is rebuilt.
const VERSION: i64 = 3;

/// Terms are sorted by hour first. New entries then touch only the last pages of the file, and a search for a day costs
/// the same however long the log is.
const SCHEMA: &str = "
    CREATE TABLE reach (first INTEGER NOT NULL, next INTEGER NOT NULL);
    INSERT INTO reach VALUES (0, 0);
    CREATE TABLE holes (first INTEGER PRIMARY KEY, next INTEGER NOT NULL, reason TEXT NOT NULL);
    CREATE TABLE terms (hour INTEGER, term INTEGER, millis INTEGER, position INTEGER,
        PRIMARY KEY (hour, term, millis, position)) WITHOUT ROWID;
    CREATE TABLE unattributed (is_signature INTEGER, hour INTEGER, millis INTEGER, position INTEGER,
        PRIMARY KEY (is_signature, hour, millis, position)) WITHOUT ROWID;
    CREATE TABLE counts (minute INTEGER, kind TEXT, refusal TEXT, count INTEGER NOT NULL,
        PRIMARY KEY (minute, kind, refusal)) WITHOUT ROWID;
    CREATE TABLE names (name TEXT PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE sessions (session BLOB PRIMARY KEY, credential BLOB NOT NULL, facility TEXT NOT NULL,
        terminal BLOB NOT NULL, hour INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE credentials (credential BLOB PRIMARY KEY, holder TEXT, last_position INTEGER,
        last_signature INTEGER) WITHOUT ROWID;
    CREATE TABLE holder_names (credential BLOB, certificate BLOB, since INTEGER, name TEXT NOT NULL,
        PRIMARY KEY (credential, certificate, since)) WITHOUT ROWID;
    CREATE TABLE spans (block INTEGER PRIMARY KEY, earliest INTEGER, latest INTEGER, checksum BLOB);
    CREATE INDEX credentials_by_holder ON credentials (holder);
    CREATE TABLE crl_pieces (upload BLOB, piece INTEGER, position INTEGER NOT NULL, missing INTEGER NOT NULL,
        PRIMARY KEY (upload, piece)) WITHOUT ROWID;
";

/// A power cut may lose the last transactions, which are then repeated. The cache of 8 MiB bounds the memory.
const SETTINGS: &str = "
    PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;
    PRAGMA journal_size_limit = 4194304; PRAGMA cache_size = -8192;
    PRAGMA secure_delete = ON;
";

/// Room for every statement of this module.
const STATEMENTS_CACHED: usize = 64;

/// An error in building or reading an index.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    #[error("the audit index failed")]
    Database(#[from] rusqlite::Error),
    #[error("the audit index cannot be deleted")]
    Delete(#[source] std::io::Error),
    #[error(transparent)]
    Log(#[from] ArchiveError),
    #[error(transparent)]
    State(#[from] StateStoreError),
}

impl IndexError {
    /// Returns whether the index's file is damaged, so that only a new one helps.
    pub(crate) fn is_damage(&self) -> bool {
        let Self::Database(error) = self else { return false };
        matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase))
    }
}

/// An open index.
pub(crate) struct Index {
    pub(super) connection: Connection,
}

impl Index {
    /// Opens or creates an index. Without a path it is a temporary file that SQLite deletes.
    pub(crate) fn open(path: Option<&Path>) -> Result<Self, IndexError> {
        let connection = Connection::open(path.unwrap_or_else(|| Path::new("")))?;
        connection.set_prepared_statement_cache_capacity(STATEMENTS_CACHED);
        connection.execute_batch(SETTINGS)?;
        match (connection.pragma_query_value(None, "user_version", |row| row.get::<_, i64>(0))?, path) {
            (0, _) => connection.execute_batch(&format!("BEGIN; {SCHEMA} PRAGMA user_version = {VERSION}; COMMIT;"))?,
            (VERSION, _) | (_, None) => {}
            (_, Some(file)) => {
                drop(connection);
                Self::delete(file)?;
                return Self::open(path);
            }
        }
        Ok(Self { connection })
    }

    /// Deletes the files of an index that is not open.
    pub(crate) fn delete(path: &Path) -> Result<(), IndexError> {
        for file in [path.with_extension("sqlite-wal"), path.to_owned()] {
            crate::atomic_file::remove_if_present(&file).map_err(IndexError::Delete)?;
        }
        Ok(())
    }

    pub(super) fn execute(&self, sql: &str, params: impl Params) -> Result<usize, IndexError> {
        Ok(self.connection.prepare_cached(sql)?.execute(params)?)
    }

    pub(super) fn exists(&self, sql: &str, params: impl Params) -> Result<bool, IndexError> {
        Ok(self.connection.prepare_cached(sql)?.exists(params)?)
    }

    pub(super) fn first<T>(
        &self,
        sql: &str,
        params: impl Params,
        read: impl FnOnce(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Option<T>, IndexError> {
        Ok(self.connection.prepare_cached(sql)?.query_row(params, read).optional()?)
    }

    pub(super) fn all<T>(
        &self,
        sql: &str,
        params: impl Params,
        read: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Vec<T>, IndexError> {
        Ok(self.connection.prepare_cached(sql)?.query_map(params, read)?.collect::<Result<_, _>>()?)
    }
}

/// Reads a column that holds a position or a count.
pub(super) fn unsigned(row: &Row<'_>, column: usize) -> rusqlite::Result<u64> {
    Ok(row.get::<_, i64>(column)?.cast_unsigned())
}
