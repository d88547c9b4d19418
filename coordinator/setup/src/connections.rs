//! Each person's connection file. Names and addresses need no escaping in TOML.

use warifu_client::cluster::ChainMemory;
use warifu_coordinator::config::{ClientEntry, ClientRole};
use warifu_desk::genesis::OfficerClient;
use warifu_protocol::{Genesis, GenesisDocument, Name, OfficerRole, Sha256};

use crate::file::Setup;
use crate::person::{Duty, GENESIS_FILE, HTTPS_CA_FILE, Person};

pub(crate) const CONNECTION_FILE: &str = "connection.toml";

/// Returns the pin of the newest roster that this machine remembers, if that is not the genesis. Without it, a new
/// machine could be shown stores that have been retired since.
pub(crate) fn newest_pin(document: &GenesisDocument) -> Option<Sha256> {
    let genesis = Genesis::new(document.clone()).ok()?;
    let chain = ChainMemory::of_user(genesis.cluster())?.load(&genesis).ok()??;
    (!chain.orders().is_empty()).then(|| chain.hash())
}

/// Returns a person's connection file. It names the coordinators only to somebody who has a client certificate.
pub(crate) fn of_person(setup: &Setup, person: &Person<'_>, registrar_ca: Option<&str>, pin: Option<Sha256>) -> String {
    let name = &person.name;
    let is_officer = matches!(person.duty, Duty::Officer(_));
    let mut lines = vec![
        format!("# The connection file of {name}. Pass it to `warifu` as --connection, or set WARIFU_CONNECTION."),
        "# Paths start from this file's directory. The sample deploy/config/connection.toml describes every setting.\n"
            .to_owned(),
        format!("genesis = \"{GENESIS_FILE}\""),
    ];
    lines.extend(pin.map(|pin| format!("roster_pin = \"{pin}\"")));
    lines.extend(is_officer.then(|| format!("officer_key = \"{name}.key\"")));
    if let Some(role) = setup.client_role(person) {
        let [certificate, key] = setup.client_files(person);
        let parent = if setup.is_trial { "../" } else { "" };
        lines.extend([
            format!("coordinators = {:?}", setup.urls()),
            format!("ca = \"{parent}{HTTPS_CA_FILE}\""),
            format!("certificate = \"{certificate}\""),
            format!("key = \"{key}\""),
        ]);
        let registrar = setup.registrar.as_ref().filter(|_| setup.decides_applications(name, role));
        lines.extend(registrar.map(|address| format!("registrar = \"https://{address}\"")));
        lines.extend(registrar.and(registrar_ca).map(|file| format!("registrar_ca = \"{file}\"")));
    }
    lines.join("\n") + "\n"
}

/// Returns the part of the registrar's configuration that admits the desks.
pub(crate) fn registrar_clients(setup: &Setup, clients: &[ClientEntry]) -> String {
    let desks = clients.iter().filter(|client| setup.decides_applications(&client.name, client.role));
    let mut parts = vec!["# Add these clients to registrar.toml.\n".to_owned()];
    parts.extend(desks.map(|ClientEntry { name, spki, .. }| {
        format!("[[clients]]\nname = \"{name}\"\nrole = \"desk\"\nspki = \"{spki}\"\n")
    }));
    parts.join("\n")
}

impl Setup {
    /// Returns the role under which the coordinators know a person. The officers of a legacy cluster share a desk's.
    pub(crate) const fn client_role(&self, person: &Person<'_>) -> Option<ClientRole> {
        match person.duty {
            Duty::Client(client) => Some(client.role),
            // She attests a file, and must not read the directory of holders.
            Duty::Officer(OfficerRole::Assessor) => None,
            // An auditor's console reads the inbox too.
            Duty::Officer(_) if !self.is_legacy => Some(ClientRole::Ca),
            Duty::Officer(_) | Duty::Site(..) | Duty::Coordinator(_) => None,
        }
    }

    /// Returns the names of a person's client certificate and its key.
    pub(crate) fn client_files(&self, person: &Person<'_>) -> [String; 2] {
        let generated = OfficerClient(&person.name);
        if self.is_invited || matches!(person.duty, Duty::Officer(_)) {
            [generated.certificate_name(), generated.key_name()]
        } else {
            [person.entry_name(), format!("{}.key", person.name)]
        }
    }

    /// Applications hold personal data, which the machine that loads CRLs may not read.
    pub(crate) fn decides_applications(&self, client: &Name, role: ClientRole) -> bool {
        role == ClientRole::Ca && self.officers.get(client) != Some(&OfficerRole::Administrator)
    }
}
