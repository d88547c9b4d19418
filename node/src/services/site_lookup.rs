//! What officers need to write an order when no coordinator can tell them. The answers are this site's word alone.

use anyhow::Context as _;
use warifu_core::registry::Registry as _;
use warifu_protocol::ObjectVersion;
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, HolderPage, SEARCH_BYTES_MAX, Search};
use warifu_protocol::wire::ObjectRef;

use crate::replicated::state::StateDatabase;

/// Holders in one answer. Its `total` shows that the search must be narrower.
const HOLDERS_MAX: u16 = 100;

/// Searches for holders. Blocks.
pub(crate) fn holders(state: &StateDatabase, text: String) -> anyhow::Result<HolderPage> {
    let query =
        DirectoryQuery::Search { search: Search { text, ..Search::default() }, after: None, limit: HOLDERS_MAX };
    anyhow::ensure!(query.is_within_limits(), "a search has at most {SEARCH_BYTES_MAX} bytes");
    match state.query_directory(&query)? {
        Some(DirectoryAnswer::Holders(page)) => Ok(page),
        _ => anyhow::bail!("this node is still building its search index after a start; try again in a minute"),
    }
}

/// Returns the version of an object that exists. Blocks.
pub(crate) fn version(state: &StateDatabase, object: &ObjectRef) -> anyhow::Result<ObjectVersion> {
    let version = state.view()?.object_version(object)?;
    (version != ObjectVersion(0)).then_some(version).context("this node knows nothing with that ID; check the ID")
}
