//! The output of lists: a table, CSV or JSON.

use serde::Serialize;
use warifu_desk::directory::{Tabular, csv};

use crate::console::{Console, put, table_of};
use crate::error::CommandError;

/// The format of a list.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(crate) struct RowsArgs {
    /// Print CSV that Excel opens, instead of a table
    #[arg(long)]
    pub(crate) csv: bool,
}

impl RowsArgs {
    /// Prints the rows; in JSON as an array.
    pub(crate) fn print<T: Tabular + Serialize>(self, rows: &[T], console: Console) -> Result<(), CommandError> {
        self.print_with(rows, &rows, &format!("{} found", rows.len()), console)
    }

    /// Prints the rows with a line below their table, or else `json`.
    pub(crate) fn print_with<T: Tabular>(
        self,
        rows: &[T],
        json: &impl Serialize,
        footer: &str,
        console: Console,
    ) -> Result<(), CommandError> {
        match (self.csv, console.is_json()) {
            (true, true) => return Err(CommandError::Usage("pass either --csv or --json, not both".to_owned())),
            (true, false) => put(&csv(rows)),
            (false, _) => console.data(json, || rows_table(rows.iter(), footer)),
        }
        Ok(())
    }
}

/// Formats rows as a table without its empty columns, followed by a line.
pub(super) fn rows_table<'a, T: Tabular + 'a>(rows: impl Iterator<Item = &'a T>, footer: &str) -> String {
    let rows: Vec<Vec<String>> = rows.map(T::cells).collect();
    if rows.is_empty() {
        return footer.to_owned();
    }
    let used: Vec<usize> =
        (0..T::HEADER.len()).filter(|place| rows.iter().any(|row| !row[*place].is_empty())).collect();
    let header = used.iter().map(|place| T::HEADER[*place].replace('_', " ").replace(" jst", " (JST)"));
    let cells = rows.iter().map(|row| used.iter().map(|place| row[*place].clone()).collect());
    format!("{}\n{footer}", table_of(header.collect(), cells))
}
