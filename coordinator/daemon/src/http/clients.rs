//! The clients of the configuration, found by the key of their TLS certificate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::RwLock;
use rustls::pki_types::CertificateDer;
use tokio::sync::Semaphore;
use warifu_protocol::transport::{KnownKeys, spki_hash};
use warifu_protocol::{Name, SpkiHash};

use super::call_window::CallWindow;
use crate::config::{ClientEntry, ClientRole};
use crate::limits::{BODIES_PER_CLIENT_MAX, PARTS_PER_BODY};

/// A client that has proved its key.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) name: Name,
    pub(crate) role: ClientRole,
    pub(crate) bodies: Arc<Semaphore>,
    pub(super) window: CallWindow,
    /// Held during a platform's query of facts, so that one platform cannot take the turns of all.
    pub(crate) facts_turn: tokio::sync::Mutex<()>,
    facilities: BTreeSet<Name>,
}

impl Client {
    pub(crate) fn has_facility(&self, facility: &Name) -> bool {
        self.facilities.contains(facility)
    }
}

/// All clients.
#[derive(Debug)]
pub(crate) struct Clients {
    by_spki: RwLock<BTreeMap<SpkiHash, Arc<Client>>>,
}

impl Clients {
    pub(crate) fn new(entries: &[ClientEntry]) -> Self {
        let clients = Self { by_spki: RwLock::default() };
        clients.replace(entries);
        clients
    }

    /// Replaces all clients. An unchanged client keeps the count of its requests in progress.
    pub(crate) fn replace(&self, entries: &[ClientEntry]) {
        let mut by_spki = self.by_spki.write();
        let client = |entry: &ClientEntry| match by_spki.get(&entry.spki) {
            Some(old) if (&old.name, old.role, &old.facilities) == (&entry.name, entry.role, &entry.facilities) => {
                Arc::clone(old)
            }
            _ => Arc::new(Client {
                name: entry.name.clone(),
                role: entry.role,
                window: CallWindow::new(),
                facts_turn: tokio::sync::Mutex::new(()),
                bodies: Arc::new(Semaphore::new(BODIES_PER_CLIENT_MAX * PARTS_PER_BODY)),
                facilities: entry.facilities.clone(),
            }),
        };
        *by_spki = entries.iter().map(|entry| (entry.spki, client(entry))).collect();
    }

    /// The client whose certificate (DER) this is; only its key counts.
    pub(crate) fn by_certificate(&self, certificate: &CertificateDer<'_>) -> Option<Arc<Client>> {
        self.by_spki.read().get(&spki_hash(certificate).ok()?).cloned()
    }
}

impl KnownKeys for Clients {
    fn knows(&self, spki: &SpkiHash) -> bool {
        self.by_spki.read().contains_key(spki)
    }
}
