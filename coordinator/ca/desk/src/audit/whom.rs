//! The holder whom a search means. The logs know only identifiers, so the registry resolves everything else.

use std::collections::BTreeMap;

use warifu_pki::folding::{half_width, is_same_name};
use warifu_protocol::Name;
use warifu_protocol::directory::{
    DirectoryAnswer, DirectoryQuery, HolderPage, HolderRow, Lookup, SEARCH_BYTES_MAX, Search,
};
use warifu_protocol::wire::{Read, View};

use super::auditor::Auditor;
use super::error::{AuditError, HolderFault};

/// Credentials that an error lists: more than one person has.
const CANDIDATES_MAX: u16 = 20;
/// The registry finds keys and cards by so many digits. Fewer could be part of somebody else's number.
const HASH_DIGITS_MIN: usize = 12;

/// Returns true if an identifier that no log has may be a number, a serial number or a hash of somebody who is in them.
#[must_use]
pub fn may_be_number(holder: &Name) -> bool {
    holder.as_str().bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl Auditor {
    /// Finds the one holder who has or had this identifier, number, name, certificate, key or card. A text that could be
    /// an identifier is returned as such if the registry has nobody else for it.
    pub async fn holder_meant(&self, text: &str) -> Result<Name, AuditError> {
        let text: String = text.trim().chars().map(half_width).collect();
        let id = text.parse::<Name>().ok();
        let may_be_name = text.bytes().all(|byte| byte.is_ascii_alphabetic());
        if let Some(id) = &id
            && (!(may_be_name || may_be_number(id)) || !self.holders(Lookup::Holder(id.clone())).await.is_empty())
        {
            return Ok(id.clone());
        }
        if !text.chars().any(char::is_alphanumeric) || text.len() > SEARCH_BYTES_MAX {
            return Err(HolderFault::Nobody { text }.into());
        }
        // Bare digits would match parts of longer numbers.
        let is_number = text.len() < HASH_DIGITS_MIN && text.bytes().all(|byte| byte.is_ascii_digit());
        let words = if is_number { format!("第{text}号") } else { text.clone() };
        let Some(page) = self.matches(words.clone()).await? else {
            return id.ok_or_else(|| HolderFault::NoRegistry { text }.into());
        };
        let Some(first) = page.holders.first() else { return id.ok_or_else(|| HolderFault::Nobody { text }.into()) };
        let found = BTreeMap::from_iter(page.holders.iter().map(|row| (&row.holder, row.name())));
        let all = found.iter().map(|(holder, name)| format!("{holder} ({name})"));
        let holders = Vec::from_iter(all.chain(page.next.iter().map(|_| "…".to_owned()))).join(", ");
        if found.len() > 1 || page.next.is_some() {
            return Err(HolderFault::Several { text, holders }.into());
        }
        if !page.holders.iter().any(|row| is_whole(&words, row)) {
            return Err(HolderFault::Similar { text, holders }.into());
        }
        Ok(first.holder.clone())
    }

    /// Searches credentials of every state. Returns `None` if the registry cannot be asked.
    async fn matches(&self, text: String) -> Result<Option<HolderPage>, AuditError> {
        if !self.is_officers() {
            return Ok(None);
        }
        let search = Search { text, ..Search::default() };
        let query = DirectoryQuery::Search { search, after: None, limit: CANDIDATES_MAX };
        Ok(match self.agreed_view(Read::Directory(query)).await? {
            Some(View::Directory(DirectoryAnswer::Holders(page))) => Some(page),
            _ => None,
        })
    }
}

/// Returns false if the words may have matched only a part of somebody else's name, as 林 does in 小林.
fn is_whole(words: &str, row: &HolderRow) -> bool {
    let is_hash = words.len() >= HASH_DIGITS_MIN && words.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b':');
    let names = [row.name(), row.subject.common_name(), row.subject.serial_number(), row.holder.as_str()];
    is_hash
        || words.starts_with("0x")
        || (words.starts_with('第') && words.ends_with('号'))
        || names.into_iter().chain(row.kana.as_deref()).any(|name| is_same_name(name, words))
}
