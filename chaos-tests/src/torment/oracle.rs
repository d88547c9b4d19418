//! The responses that clients received, recorded outside the cluster and later compared with its disks.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_api::StopReport;
use warifu_protocol::{CredentialId, OrderCommand, Request, SessionId, StopObject};

use super::writers::Write;

/// Everything that was asked and what was answered. Cheap to clone.
pub(super) type Oracle = Arc<Mutex<Said>>;

#[derive(Debug, Clone, Default)]
pub(super) struct Said {
    /// Every request, in the order in which their outcomes were known.
    pub(super) requests: Vec<Asked>,
    /// Sessions whose opening was acknowledged.
    pub(super) opened: Vec<SessionId>,
    /// Credentials whose keys were made.
    pub(super) keys: Vec<CredentialId>,
    /// Handles of the RSA keys that the nodes were ordered to generate.
    pub(super) ordered: Vec<CredentialId>,
    /// Acknowledged switches and bindings by handover, the oldest first.
    pub(super) renewed: Vec<OrderCommand>,
    /// Orders of clients that write.
    pub(super) writes: Vec<Write>,
    /// Stops that were acknowledged with as many receipts as it takes.
    pub(super) stopped: Vec<StopReport>,
    /// Promises that were broken before a client's eyes.
    pub(super) broken: Vec<String>,
}

impl Said {
    /// Every request for which a client has a signed document, with that document.
    pub(super) fn signed(&self) -> impl Iterator<Item = (&Request, &str)> {
        self.requests.iter().filter_map(|asked| Some((&asked.request, asked.signed.as_deref()?)))
    }

    /// Every session that something was said of.
    pub(super) fn sessions(&self) -> BTreeSet<SessionId> {
        let stopped = self.stopped.iter().filter_map(|stop| match stop.object {
            StopObject::Session(session) => Some(session),
            StopObject::Credential(_) | StopObject::Card { .. } => None,
        });
        self.opened.iter().copied().chain(stopped).collect()
    }
}

/// One document.
#[derive(Debug, Clone)]
pub(super) struct Asked {
    pub(super) request: Request,
    /// The signed document, checked when it came. `None` if a coordinator refused it, or if nobody answered.
    pub(super) signed: Option<String>,
}
