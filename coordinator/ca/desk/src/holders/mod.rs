//! Holder lists, as spreadsheets write them: bytes to text, text to rows, rows to holders.
//!
//! The values of a list end up in certificates, so nothing is guessed. A value that is ambiguous, or that a spreadsheet
//! has damaged, is refused with its line number.

mod cell;
mod columns;
mod error;
mod list;
mod passphrases;
mod sheet;
mod table;
mod text;

pub use columns::Column;
pub(crate) use columns::HOLDER_COLUMN;
pub use error::{LineFault, ListError};
pub use list::COUNTRY;
pub use list::{HolderList, ListedHolder, read_holders};
pub use passphrases::{PassphraseList, read_passphrases};
pub use sheet::{Sheet, SheetRow, read_sheet};
