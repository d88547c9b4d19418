//! A process that only writes to a store of the kind that nodes use. Tests use it to check the shim.

use std::io::Write as _;
use std::path::Path;

use anyhow::bail;
use redb::{ReadableTable as _, TableDefinition};
use warifu_node::disk::store::{Database, DatabaseOptions, StoreError};

use super::stores::run_stores;

/// Hidden command of `disk-faults` that is this process.
pub const WRITER_COMMAND: &str = "__writer";

const NUMBERS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("numbers");
/// Some pages of each number, so that a commit is torn in many ways.
const VALUE_BYTES: usize = 10_000;

/// Writes numbers into the store at a path, each in a commit of its own, and prints each when it is told that it is
/// written, until it is killed. With `later` after the path, commits wait for no fsync. With `stores` after it, the
/// path is a directory with a genesis, and what is written to are a node's own stores in it, by consensus of this node
/// alone.
pub fn run_writer(arguments: &[String]) -> anyhow::Result<()> {
    let path = match arguments {
        [path] => path,
        [path, later] if later == "later" => return write_without_fsync(path),
        [directory, stores] if stores == "stores" => return run_stores(Path::new(directory)),
        _ => bail!("expected a path, optionally followed by `later` or `stores`"),
    };
    let database = Database::open(Path::new(path), DatabaseOptions { cache_bytes: 1 << 20 })?;
    let mut out = std::io::stdout().lock();
    for number in numbers(&database)?.len() as u64.. {
        match database.write_blocking(move |transaction| insert(transaction, number)) {
            Ok(()) => writeln!(out, "{number}")?,
            Err(error) => {
                writeln!(out, "failed")?;
                return Err(error.into());
            }
        }
    }
    Ok(())
}

fn write_without_fsync(path: &str) -> anyhow::Result<()> {
    let database = redb::Database::create(path)?;
    for number in 0.. {
        let mut transaction = database.begin_write()?;
        transaction.set_durability(redb::Durability::None)?;
        insert(&transaction, number)?;
        transaction.commit()?;
        writeln!(std::io::stdout().lock(), "{number}")?;
    }
    Ok(())
}

fn insert(transaction: &redb::WriteTransaction, number: u64) -> Result<(), StoreError> {
    transaction.open_table(NUMBERS)?.insert(number, vec![number as u8; VALUE_BYTES].as_slice())?;
    Ok(())
}

/// The numbers in a store, which are those from 0 on.
pub fn numbers(database: &Database) -> Result<Vec<u64>, StoreError> {
    database.read(|transaction| {
        let table = match transaction.open_table(NUMBERS) {
            Ok(table) => table,
            Err(redb::TableError::TableDoesNotExist(_)) => return Ok(Vec::new()),
            Err(error) => return Err(error.into()),
        };
        let mut found = Vec::new();
        for row in table.iter()? {
            found.push(row?.0.value());
        }
        Ok(found)
    })
}
