//! Lists as spreadsheets save and open them: bytes to text, text to rows, rows to values or holders.
//!
//! The values of a list end up in certificates, so nothing is guessed. A value that is ambiguous, or that a spreadsheet
//! has damaged, is refused with its line number.

mod cell;
mod columns;
mod error;
mod list;
mod output;
mod passphrases;
mod sheet;
mod table;
mod text;
mod workbook;

pub use columns::{
    COMMON_NAME as NAME_COLUMN, Column, HOLDER as HOLDER_COLUMN, LICENCE as LICENCE_COLUMN,
    REGISTRATION_NUMBER as REGISTRATION_COLUMN, SERIAL_NUMBER as NUMBER_COLUMN,
};
pub use error::{Damage, LineFault, ListError, RowFault};
pub use list::COUNTRY;
pub use list::{HolderList, ListedHolder, read_holders, read_holders_up_to};
pub use output::to_csv;
pub use passphrases::{PassphraseList, read_passphrases};
pub use sheet::{Sheet, SheetRow, read_sheet_with, scan_sheet};
pub use table::{LINES_MAX, SHEET_LINES_MAX};
