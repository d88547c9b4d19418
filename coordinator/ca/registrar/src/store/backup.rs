//! A copy of the store, made beside the running registrar.
//!
//! SQLite's own backup blocks writers, or starts again after each write. Applications do not depend on each other, so they
//! are copied a page at a time instead.

use std::error::Error;
use std::path::Path;

use rusqlite::types::Value;
use rusqlite::{Connection, OpenFlags, params_from_iter};
use serde::Serialize;
use warifu_client::files;
use warifu_protocol::ClusterId;

use super::file::{checked_version, connect, path_in};
use super::{PAGE_ROWS, Store, select};
use crate::error::StartError;
use crate::seal::Sealer;

/// The content of a backup, as it was read back.
#[derive(Debug, Default, Serialize)]
pub struct Backup {
    /// The number of intact applications.
    pub applications: usize,
    /// The identifiers of the records that cannot be read.
    pub damaged: Vec<String>,
}

impl Store {
    /// Writes a new file, which appears only when it is complete.
    pub(crate) fn back_up(
        data: &Path,
        sealing_key: &Path,
        cluster: ClusterId,
        out: &Path,
    ) -> Result<Backup, StartError> {
        Self::check_not_lost(data, sealing_key)?;
        if out.exists() {
            return Err(files::exists(out).into());
        }
        let (sealer, path) = (Sealer::load(sealing_key, cluster)?, Path::new(".").join(out));
        write(&path_in(data), &sealer, &path)
            .map_err(|reason| StartError::Backup { path: out.to_owned(), reason: reason.to_string() })
    }
}

fn write(store: &Path, sealer: &Sealer, out: &Path) -> Result<Backup, Box<dyn Error>> {
    let source = Connection::open_with_flags(store, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    checked_version(&source, sealer)?;
    let directory = out.parent().ok_or("it is no file")?;
    let file = tempfile::NamedTempFile::new_in(directory)?;
    let mut copy = connect(file.path(), sealer)?;
    let transaction = copy.transaction()?;
    for table in ["applications", "erasures"] {
        copy_table(&source, &transaction, table)?;
    }
    // The store may be one that an earlier release opened last.
    for table in ["notices", "told", "unsent", "ca_requests"] {
        if source.table_exists(None, table)? {
            copy_table(&source, &transaction, table)?;
        }
    }
    transaction.commit()?;
    let (mut backup, mut next) = (Backup::default(), Some(0));
    while let Some(after) = next {
        let page = select(&copy, sealer, &format!("position > ?1 ORDER BY position LIMIT {PAGE_ROWS}"), [after])?;
        backup.applications += page.applications.len();
        backup.damaged.extend(page.damaged);
        next = page.next;
    }
    drop(copy);
    file.persist_noclobber(out)?;
    #[cfg(unix)]
    std::fs::File::open(directory)?.sync_all()?;
    Ok(backup)
}

fn copy_table(source: &Connection, copy: &Connection, table: &str) -> rusqlite::Result<()> {
    let mut read =
        source.prepare(&format!("SELECT rowid, * FROM {table} WHERE rowid > ?1 ORDER BY rowid LIMIT {PAGE_ROWS}"))?;
    let (columns, mut after) = (read.column_count(), Value::Integer(0));
    let mut write = copy.prepare(&format!("INSERT INTO {table} VALUES ({})", vec!["?"; columns - 1].join(",")))?;
    loop {
        let rows: Vec<Vec<Value>> = read
            .query_map([&after], |row| (0..columns).map(|column| row.get(column)).collect())?
            .collect::<Result<_, _>>()?;
        let Some(last) = rows.last() else { return Ok(()) };
        after = last[0].clone();
        for row in &rows {
            write.execute(params_from_iter(&row[1..]))?;
        }
    }
}
