//! The choice of the inbox's orders that one page of the work list needs, so that a backlog does not slow the page.

use serde::{Deserialize, Serialize};

use crate::{CredentialId, Sha256, UnixMillis};

/// An outline takes no further batch once it has chosen this many orders by their urgency.
pub const OUTLINE_ORDERS: usize = 100;
/// Credentials in one query, which must fit a frame. A desk with more reads all open orders.
pub const OUTLINE_CREDENTIALS_MAX: usize = 100_000;

/// Says which credentials the page has other rows for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OutlineQuery {
    /// The asker's time. Orders that have expired by then do not count.
    pub now: UnixMillis,
    /// The credentials that the page shows. Their open batches and their latest ended orders are always chosen.
    pub shown: Vec<CredentialId>,
    /// The credentials of applications on other pages, whose steps need no rows of their own.
    pub applying: Vec<CredentialId>,
    /// 0 for the first page, then `next` of the page before.
    pub skip: u64,
}

/// Whole batches: stops first, then changes to the cluster, then those for holders who sign already, then by expiry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct InboxOutline {
    /// Grows with every change to the inbox.
    pub revision: u64,
    /// The digests of the chosen orders, oldest first.
    pub orders: Vec<Sha256>,
    /// The number of open batches on other pages.
    pub other_batches: u64,
    /// Absent on the last page.
    pub next: Option<u64>,
}

impl OutlineQuery {
    #[must_use]
    pub const fn is_within_limits(&self) -> bool {
        self.shown.len() + self.applying.len() <= OUTLINE_CREDENTIALS_MAX
    }
}
