//! The clients of the configuration and of the officers' orders, found by the key of their TLS certificate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use rustls::pki_types::CertificateDer;
use tokio::sync::Semaphore;
use warifu_protocol::clients::{OrderedClients, OrderedRole};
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
    pub(super) key: SpkiHash,
    pub(crate) bodies: Arc<Semaphore>,
    pub(super) window: CallWindow,
    /// Held during a platform's query of facts, so that one platform cannot take the turns of all.
    pub(crate) facts_turn: tokio::sync::Mutex<()>,
    facilities: BTreeSet<Name>,
}

impl Client {
    fn new(ClientEntry { name, role, spki, facilities }: ClientEntry) -> Self {
        Self {
            name,
            role,
            key: spki,
            window: CallWindow::new(),
            facts_turn: tokio::sync::Mutex::new(()),
            bodies: Arc::new(Semaphore::new(BODIES_PER_CLIENT_MAX * PARTS_PER_BODY)),
            facilities,
        }
    }

    pub(crate) fn has_facility(&self, facility: &Name) -> bool {
        self.facilities.contains(facility)
    }
}

/// All clients.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    sources: Mutex<Sources>,
    by_spki: RwLock<BTreeMap<SpkiHash, Arc<Client>>>,
}

#[derive(Debug, Default)]
struct Sources {
    file: Vec<ClientEntry>,
    ordered: OrderedClients,
}

impl Clients {
    pub(crate) fn new(entries: &[ClientEntry]) -> Self {
        let clients = Self::default();
        clients.replace(entries);
        clients
    }

    /// Replaces the clients of the configuration.
    pub(crate) fn replace(&self, entries: &[ClientEntry]) {
        self.update(|sources| sources.file = entries.to_vec());
    }

    /// Replaces the clients of the orders.
    pub(crate) fn follow(&self, ordered: OrderedClients) {
        self.update(|sources| sources.ordered = ordered);
    }

    /// An unchanged client keeps the count of its requests in progress. Requests do not wait for the comparison.
    fn update(&self, change: impl FnOnce(&mut Sources)) {
        let mut sources = self.sources.lock();
        change(&mut sources);
        let before = self.by_spki.read().clone();
        let client = |entry: ClientEntry| match before.get(&entry.spki) {
            Some(old) if (&old.name, old.role, &old.facilities) == (&entry.name, entry.role, &entry.facilities) => {
                Arc::clone(old)
            }
            _ => Arc::new(Client::new(entry)),
        };
        let after = sources.merged().into_iter().map(|(key, entry)| (key, client(entry))).collect();
        *self.by_spki.write() = after;
    }

    /// The client whose certificate (DER) this is; only its key counts.
    pub(crate) fn by_certificate(&self, certificate: &CertificateDer<'_>) -> Option<Arc<Client>> {
        self.by_spki.read().get(&spki_hash(certificate).ok()?).cloned()
    }
}

impl Sources {
    /// Orders also apply to a key of the file, so that a removal takes effect before the files are edited.
    fn merged(&self) -> BTreeMap<SpkiHash, ClientEntry> {
        let mut all = BTreeMap::from_iter(self.file.iter().map(|entry| (entry.spki, entry.clone())));
        for (spki, ordered) in &self.ordered.by_key {
            if all.get(spki).is_some_and(|listed| ordered.removals.override_file(listed.role != ClientRole::Platform)) {
                all.remove(spki);
            }
            let Some(role) = role_here(ordered.role).filter(|_| !ordered.is_removed) else { continue };
            let new = || ClientEntry { name: ordered.name.clone(), role, spki: *spki, facilities: BTreeSet::new() };
            let entry = all.entry(*spki).or_insert_with(new);
            if entry.role != role {
                tracing::warn!(client = %ordered.name, "the configuration gives this client's key another role, which holds");
                continue;
            }
            for (facility, is_added) in &ordered.facilities {
                if *is_added {
                    entry.facilities.insert(facility.clone());
                } else {
                    entry.facilities.remove(facility);
                }
            }
        }
        all
    }
}

const fn role_here(role: OrderedRole) -> Option<ClientRole> {
    match role {
        OrderedRole::Platform | OrderedRole::PlatformAndPortal => Some(ClientRole::Platform),
        OrderedRole::Ca | OrderedRole::Desk => Some(ClientRole::Ca),
        OrderedRole::Operations => Some(ClientRole::Operations),
        OrderedRole::Auditor => Some(ClientRole::Auditor),
        OrderedRole::Portal => None,
    }
}

impl KnownKeys for Clients {
    fn knows(&self, spki: &SpkiHash) -> bool {
        self.by_spki.read().contains_key(spki)
    }
}
