//! The clients of the configuration and of the officers' orders.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use warifu_facts::Sites;
use warifu_protocol::SpkiHash;
use warifu_protocol::clients::{OrderedClients, OrderedRole, Removals};

use crate::config::{Client, Role};

const FOLLOW_EVERY: Duration = Duration::from_secs(3);
/// The time for which an order admits its client without news from the sites. A coordinator could withhold a removal.
const ADMISSION_LASTS: Duration = Duration::from_mins(15);

pub(crate) struct Clients(Mutex<Sources>);

struct Sources {
    file: Vec<Client>,
    ordered: BTreeMap<SpkiHash, Ordered>,
    /// The time at which the sites last signed that no order was missing.
    confirmed: Option<Instant>,
}

/// What orders say of one key.
struct Ordered {
    admitted: Option<Client>,
    removals: Removals,
}

impl Clients {
    pub(crate) const fn new(file: Vec<Client>) -> Self {
        Self(Mutex::new(Sources { file, ordered: BTreeMap::new(), confirmed: None }))
    }

    /// Replaces the clients of the configuration.
    pub(crate) fn replace(&self, file: Vec<Client>) {
        self.0.lock().file = file;
    }

    /// Returns the client with this key. A removal also holds for a key of the file.
    pub(crate) fn find(&self, key: SpkiHash, now: Instant) -> Option<Client> {
        let sources = self.0.lock();
        let (listed, ordered) = (sources.file.iter().find(|client| client.spki == key), sources.ordered.get(&key));
        let is_removed =
            |listed: &Client| ordered.is_some_and(|one| one.removals.override_file(listed.role == Role::Desk));
        if let Some(listed) = listed.filter(|listed| !is_removed(listed)) {
            return Some(listed.clone());
        }
        let admitted = ordered?.admitted.as_ref()?;
        let is_fresh = sources.confirmed.is_some_and(|at| now.duration_since(at) < ADMISSION_LASTS);
        // Applications belong to their portal's name.
        let has_own_name = sources.file.iter().all(|other| other.name != admitted.name || other.spki == key);
        (is_fresh && has_own_name).then(|| admitted.clone())
    }

    /// Follows the orders about clients.
    pub(crate) async fn follow(&self, sites: &Sites) {
        let mut ordered = OrderedClients::default();
        let (mut in_force, mut has_warned) = (ordered.revision(), false);
        loop {
            let asked = Instant::now();
            if sites.follow_clients(&mut ordered).await {
                if std::mem::replace(&mut in_force, ordered.revision()) != ordered.revision() {
                    self.take(&ordered);
                    tracing::info!(changes = ordered.place(), "the registrar follows the orders about clients");
                }
                (self.0.lock().confirmed, has_warned) = (Some(asked), false);
            } else if !has_warned && self.has_lapsed() {
                has_warned = true;
                tracing::warn!("the sites do not confirm the clients that orders have admitted, so these are refused");
            }
            tokio::time::sleep(FOLLOW_EVERY).await;
        }
    }

    fn take(&self, ordered: &OrderedClients) {
        let here = ordered.by_key.iter().map(|(spki, client)| {
            let role = role_here(client.role).filter(|_| !client.is_removed);
            let admitted = role.map(|role| Client { name: client.name.clone(), role, spki: *spki });
            (*spki, Ordered { admitted, removals: client.removals.clone() })
        });
        let here = here.filter(|(_, one)| one.admitted.is_some() || one.removals != Removals::default()).collect();
        self.0.lock().ordered = here;
    }

    fn has_lapsed(&self) -> bool {
        let sources = self.0.lock();
        sources.ordered.values().any(|one| one.admitted.is_some())
            && sources.confirmed.is_some_and(|at| at.elapsed() >= ADMISSION_LASTS)
    }
}

const fn role_here(role: OrderedRole) -> Option<Role> {
    match role {
        OrderedRole::Portal | OrderedRole::PlatformAndPortal => Some(Role::Portal),
        OrderedRole::Desk => Some(Role::Desk),
        OrderedRole::Platform | OrderedRole::Ca | OrderedRole::Operations | OrderedRole::Auditor => None,
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::clients::{ClientAction, ClientChange, ClientChanges};

    use super::*;

    #[test]
    fn orders_and_the_file_decide_together() {
        use OrderedRole::{Ca, Desk, Platform, Portal};

        let name = |number: u8| format!("client-{number}").parse().expect("a name");
        let listed = |number, role| Client { name: name(number), role, spki: [number; 32].into() };
        let namesake = Client { name: name(7), ..listed(8, Role::Portal) };
        let clients =
            Clients::new(vec![listed(1, Role::Desk), listed(2, Role::Portal), listed(6, Role::Desk), namesake]);
        // A key's admissions, with `None` for a removal, and then its role with and without news from the sites.
        type Case = (&'static str, &'static [Option<OrderedRole>], Option<Role>, Option<Role>);
        let cases: [Case; 7] = [
            ("a desk of the file is no portal", &[Some(Portal), None], Some(Role::Desk), Some(Role::Desk)),
            ("a portal of the file is removed", &[Some(Platform), None], None, None),
            ("an admission needs news", &[Some(Portal)], Some(Role::Portal), None),
            ("a client of the coordinators", &[Some(Ca)], None, None),
            ("a removed desk", &[Some(Desk), None], None, None),
            ("a removed desk stays none", &[Some(Ca), None, Some(Portal)], Some(Role::Portal), None),
            ("the name of another key in the file", &[Some(Portal)], None, None),
        ];
        let mut changes = Vec::new();
        for (number, (_, roles, ..)) in (1..).zip(cases) {
            for (place, role) in roles.iter().enumerate() {
                let action = match *role {
                    Some(role) => ClientAction::Admit { role, key: [number; 32].into(), facilities: Vec::new() },
                    None => ClientAction::Remove { role: roles[place - 1].expect("an admission") },
                };
                changes.push(ClientChange { client: name(number), action });
            }
        }
        let mut ordered = OrderedClients::default();
        ordered.take(ClientChanges { recovered_at: None, changes, has_more: false });
        clients.take(&ordered);
        let confirmed = *clients.0.lock().confirmed.insert(Instant::now());
        for (number, (case, _, fresh, stale)) in (1..).zip(cases) {
            let role = |at| clients.find([number; 32].into(), at).map(|client| client.role);
            assert_eq!([role(confirmed), role(confirmed + ADMISSION_LASTS)], [fresh, stale], "{case}");
        }
    }
}
