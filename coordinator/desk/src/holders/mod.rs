//! Lists of holders, as spreadsheets write them: bytes to text, text to rows, rows to holders.
//!
//! What stands in a list becomes somebody's certificate, so nothing is guessed: whatever can be read in two ways, or
//! was damaged by a spreadsheet, is refused with its line.

mod cell;
mod columns;
mod error;
mod list;
mod passphrases;
mod table;
mod text;

pub use error::{LineFault, ListError};
pub use list::COUNTRY;
pub use list::{HolderList, ListedHolder, read_holders};
pub use passphrases::{PassphraseList, read_passphrases};
