//! The result of the latest comparison of all holders with the licence register.

use std::time::Instant;

use tokio::sync::{Notify, watch};
use warifu_application::LicenceRow;
use warifu_protocol::Sha256;

/// The latest comparison.
#[derive(Default)]
pub(crate) struct Withdrawn {
    pub(crate) latest: watch::Sender<Comparison>,
    pub(crate) wanted: Notify,
}

#[derive(Clone, Default)]
pub(crate) struct Comparison {
    /// The end of the last whole comparison, with the hash of its register file.
    pub(crate) finished: Option<(Instant, Option<Sha256>)>,
    /// It includes suspended holders, so that a resumption brings their row back at once.
    pub(crate) rows: Vec<LicenceRow>,
    pub(crate) unchecked: u64,
    pub(crate) failure: Option<String>,
}

impl Comparison {
    pub(crate) fn is_of(&self, register: Option<Sha256>) -> bool {
        self.failure.is_none() && self.finished.is_some_and(|(_, compared)| compared == register)
    }
}
