//! The responses that clients received, recorded outside the cluster and later compared with its disks.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_api::StopReport;
use warifu_protocol::{CredentialId, OrderCommand, Request, SessionId, StopObject};

use super::writers::Write;

/// Everything that was asked and what was answered. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Oracle(Arc<Mutex<Said>>);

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
        self.requests.iter().filter_map(|asked| match &asked.outcome {
            Outcome::Signed(xml) => Some((&asked.request, xml.as_str())),
            Outcome::Failed | Outcome::Unknown => None,
        })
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
    pub(super) outcome: Outcome,
}

/// What a client knows of its request at the end.
#[derive(Debug, Clone)]
pub(super) enum Outcome {
    /// The signed document, checked when it came.
    Signed(String),
    /// A coordinator said no.
    Failed,
    /// Nobody answered: it may be signed.
    Unknown,
}

impl Oracle {
    pub(super) fn asked(&self, request: Request, outcome: Outcome) {
        self.0.lock().requests.push(Asked { request, outcome });
    }

    pub(super) fn opened(&self, session: SessionId) {
        self.0.lock().opened.push(session);
    }

    pub(super) fn ordered(&self, credential: CredentialId) {
        self.0.lock().ordered.push(credential);
    }

    pub(super) fn renewed(&self, command: OrderCommand) {
        self.0.lock().renewed.push(command);
    }

    pub(super) fn made(&self, keys: Vec<CredentialId>) {
        self.0.lock().keys.extend(keys);
    }

    /// Somebody begins to write; its place is for [`Self::written`].
    pub(super) fn writes(&self, write: Write) -> usize {
        let writes = &mut self.0.lock().writes;
        writes.push(write);
        writes.len() - 1
    }

    pub(super) fn written(&self, place: usize) {
        if let Some(write) = self.0.lock().writes.get_mut(place) {
            write.is_acknowledged = true;
        }
    }

    pub(super) fn stopped(&self, stopped: StopReport) {
        self.0.lock().stopped.push(stopped);
    }

    pub(super) fn broken(&self, what: String) {
        self.0.lock().broken.push(what);
    }

    pub(super) fn said(&self) -> Said {
        self.0.lock().clone()
    }
}
