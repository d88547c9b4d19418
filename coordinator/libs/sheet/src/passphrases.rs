//! The column of a list that gives each holder's key file its own passphrase.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::cell::plain;
use crate::columns::find_passphrase_header;
use crate::table::{SEPARATORS, SHEET_LINES_MAX, rows};
use crate::text::decode;

/// Passphrases by holder.
pub struct PassphraseList {
    /// The cells, unchanged; empty ones are omitted.
    pub by_holder: BTreeMap<String, Zeroizing<String>>,
    /// True if the list also has columns for names or serial numbers.
    pub has_subjects: bool,
}

/// Reads the passphrases of a list whose header has such a column. [`read_holders`](super::read_holders) reports any
/// other problem with the list.
pub fn read_passphrases(bytes: &[u8]) -> Option<PassphraseList> {
    let (text, _) = decode(bytes).ok()?;
    SEPARATORS.into_iter().find_map(|separator| {
        let rows = rows(&text, separator, SHEET_LINES_MAX).ok()?;
        let header = find_passphrase_header(&rows)?;
        let listed = rows.iter().skip(header.row + 1).filter_map(|row| {
            let passphrase = row.cells.get(header.passphrase).filter(|cell| !cell.is_empty())?;
            Some((plain(row.cells.get(header.holder)?).to_ascii_lowercase(), Zeroizing::new(passphrase.to_owned())))
        });
        Some(PassphraseList { by_holder: listed.collect(), has_subjects: header.has_subjects })
    })
}
