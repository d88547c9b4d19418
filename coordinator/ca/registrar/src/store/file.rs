//! The store's file: its schema, its creation, and the refusal to go on without it.

use std::path::{Path, PathBuf};

use rusqlite::Connection;
use warifu_client::files;
use warifu_protocol::ClusterId;

use super::Store;
use crate::error::StartError;
use crate::seal::Sealer;

/// `secure_delete` overwrites erased rows. A rollback journal, unlike a write-ahead log, keeps no old pages afterwards.
const PRAGMAS: &str = "PRAGMA secure_delete = ON; PRAGMA journal_mode = DELETE; PRAGMA synchronous = EXTRA;";
pub(super) const SCHEMA_VERSION: i64 = 2;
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

/// Version 2 adds notices. A delivered one stays for a while without its content, so that it is not queued again.
const SCHEMA_2: &str = "
    CREATE TABLE notices (id TEXT NOT NULL UNIQUE, queued_at INTEGER NOT NULL, due_at INTEGER, sealed BLOB);
    CREATE INDEX by_due ON notices (due_at);";

/// A store of any version gets these tables when it is opened. `unused` has the applications with an unused certificate.
/// `told` remembers a notice for as long as its cause lasts. `unsent` has the failures of notices. A row of `ca_requests`
/// that is closed keeps a revocation from being sent again.
const ADDITIONS: &str = "
    CREATE TABLE IF NOT EXISTS marks (kind INTEGER PRIMARY KEY, at INTEGER NOT NULL);
    CREATE TABLE IF NOT EXISTS unused (position INTEGER PRIMARY KEY);
    CREATE TABLE IF NOT EXISTS told (id TEXT PRIMARY KEY, until INTEGER NOT NULL);
    CREATE TABLE IF NOT EXISTS unsent (
        position INTEGER PRIMARY KEY AUTOINCREMENT,
        id TEXT NOT NULL UNIQUE,
        sealed BLOB NOT NULL
    );
    CREATE INDEX IF NOT EXISTS untried ON notices (due_at) WHERE due_at = queued_at;
    CREATE TABLE IF NOT EXISTS ca_requests (
        position INTEGER PRIMARY KEY AUTOINCREMENT,
        id TEXT NOT NULL UNIQUE,
        credential TEXT NOT NULL,
        closed_until INTEGER,
        sealed BLOB NOT NULL
    );
    CREATE INDEX IF NOT EXISTS requests_by_state ON ca_requests (closed_until);
    CREATE INDEX IF NOT EXISTS requests_by_credential ON ca_requests (credential);";

impl Store {
    /// Opens the store in `data`. Without a store and a sealing key, it creates both.
    pub(crate) fn open(data: &Path, sealing_key: &Path, cluster: ClusterId) -> Result<Self, StartError> {
        Self::check_not_lost(data, sealing_key)?;
        Self::open_or_create(data, sealing_key, cluster)
    }

    /// Creates an empty store, even if the sealing key exists.
    pub(crate) fn create(data: &Path, sealing_key: &Path, cluster: ClusterId) -> Result<Self, StartError> {
        if exists(data) {
            Err(files::exists(&path_in(data)).into())
        } else {
            Self::open_or_create(data, sealing_key, cluster)
        }
    }

    /// A new store would forget every refusal and every used nonce.
    pub(crate) fn check_not_lost(data: &Path, sealing_key: &Path) -> Result<(), StartError> {
        if sealing_key.exists() && !exists(data) { Err(StartError::StoreLost { path: path_in(data) }) } else { Ok(()) }
    }

    fn open_or_create(data: &Path, sealing_key: &Path, cluster: ClusterId) -> Result<Self, StartError> {
        files::make_directory(data)?;
        files::restrict_directory(data)?;
        let path = path_in(data);
        let lock = files::try_lock_beside(&path)?.ok_or_else(|| StartError::Running { data: data.to_owned() })?;
        if !path.exists() && !sealing_key.exists() {
            Sealer::generate(sealing_key)?;
        }
        let sealer = Sealer::load(sealing_key, cluster)?;
        let database =
            connect(&path, &sealer).map_err(|reason| StartError::Store { path, reason: reason.to_string() })?;
        Ok(Self { database, sealer, notifies: false, _lock: lock })
    }
}

pub(super) fn path_in(data: &Path) -> PathBuf {
    data.join("registrar.sqlite")
}

/// A store that cannot be looked at is not taken for lost. SQLite takes a file of one byte for an empty one.
fn exists(data: &Path) -> bool {
    path_in(data).metadata().map_or_else(|error| error.kind() != std::io::ErrorKind::NotFound, |file| file.len() > 1)
}

pub(super) fn connect(path: &Path, sealer: &Sealer) -> Result<Connection, Box<dyn std::error::Error>> {
    let mut database = Connection::open(path)?;
    database.execute_batch(PRAGMAS)?;
    let transaction = database.transaction()?;
    if transaction.query_row("PRAGMA page_count", [], |row| row.get::<_, i64>(0))? == 0 {
        transaction.execute_batch(&format!("{SCHEMA} PRAGMA user_version = 1;"))?;
        transaction.execute("INSERT INTO key_check VALUES (?1)", [sealer.seal("key check", &())])?;
    }
    if checked_version(&transaction, sealer)? == 1 {
        transaction.execute_batch(&format!("{SCHEMA_2} PRAGMA user_version = 2;"))?;
    }
    transaction.execute_batch(ADDITIONS)?;
    transaction.commit()?;
    Ok(database)
}

/// Returns the version of a store that this program and this key can open.
pub(super) fn checked_version(database: &Connection, sealer: &Sealer) -> Result<i64, Box<dyn std::error::Error>> {
    let version = database.query_row("PRAGMA user_version", [], |row| row.get(0))?;
    if version > SCHEMA_VERSION {
        return Err("a later release wrote it; upgrade the registrar".into());
    }
    let check: Vec<u8> = database.query_row("SELECT sealed FROM key_check", [], |row| row.get(0))?;
    sealer.open::<()>("key check", &check).ok_or("it belongs to another sealing key or another genesis")?;
    Ok(version)
}
