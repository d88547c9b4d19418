//! The files that one person needs. The organiser's run and a party's installation both write them from here.

use std::collections::BTreeMap;
use std::path::PathBuf;

use warifu_protocol::Sha256;

use crate::configs::{self, CoordinatorConfig, CoordinatorFiles, Layout};
use crate::connections::{self, CONNECTION_FILE};
use crate::entries::Entries;
use crate::file::Setup;
use crate::person::{Duty, GENESIS_FILE, HTTPS_CA_FILE, Person, REGISTRAR_CA_FILE};
use crate::services;

pub(crate) const NODE_FILE: &str = "node.toml";
pub(crate) const COORDINATOR_FILE: &str = "coordinator.toml";

/// Returns a person's files by their names.
pub(crate) fn of(
    setup: &Setup,
    person: &Person<'_>,
    layout: Layout,
    entries: &Entries,
    signed_genesis: Option<&str>,
    pin: Option<Sha256>,
) -> BTreeMap<PathBuf, String> {
    let mut texts = BTreeMap::new();
    let registrar_ca = entries.registrar_ca.as_ref().map(|_| REGISTRAR_CA_FILE);
    match person.duty {
        Duty::Site(id, machine) => {
            texts.insert(NODE_FILE.into(), configs::node(layout, id, machine));
        }
        Duty::Coordinator(machine) => {
            let config = CoordinatorConfig {
                name: &person.name,
                listen: machine.address.listen(),
                metrics: machine.metrics_socket(),
                files: CoordinatorFiles::of(layout),
                clients: &entries.clients,
                responders: &setup.card_responders(),
            };
            texts.insert(COORDINATOR_FILE.into(), config.to_string());
        }
        Duty::Client(client) if !setup.is_trial && signed_genesis.is_some() => {
            texts.extend(services::registrar(setup, person, layout, &entries.clients));
            texts.extend(
                client.facilities.iter().map(|facility| services::agent(setup, person, registrar_ca, facility)),
            );
        }
        Duty::Officer(_) | Duty::Client(_) => {}
    }
    if let Some(genesis) = signed_genesis {
        texts.insert(GENESIS_FILE.into(), genesis.to_owned());
        texts.insert(CONNECTION_FILE.into(), connections::of_person(setup, person, registrar_ca, pin));
    }
    if let Some(ca) = entries.https_ca.as_ref().filter(|_| setup.client_role(person).is_some()) {
        texts.insert(HTTPS_CA_FILE.into(), ca.clone());
        texts.extend(entries.registrar_ca.clone().map(|ca| (REGISTRAR_CA_FILE.into(), ca)));
    }
    texts
}
