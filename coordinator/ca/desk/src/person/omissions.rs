//! What a search for holders leaves out without being asked to.

use warifu_pages::{Text, text};
use warifu_protocol::key_directory::KeyFilter;

use crate::directory::Search;

/// A condition on keys finds only credentials that have not ended, unless the search names states.
#[must_use]
pub fn left_out_by(search: &Search, filter: &KeyFilter) -> Option<Text> {
    let is_about_keys = filter.origin.is_some() || filter.next.is_some() || filter.past_2030;
    (is_about_keys && search.states.is_empty()).then(|| {
        text!(
            "永久停止済みと廃棄済みのクレデンシャルは含みません。探すには、その状態を指定してください。",
            "revoked and destroyed credentials are left out; name those states to find them"
        )
    })
}
