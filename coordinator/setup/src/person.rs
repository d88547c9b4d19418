//! The people of a set-up. Each has a directory in the output, and sends back what is public of their keys.

use std::path::{Path, PathBuf};

use warifu_coordinator::config::ClientRole;
use warifu_desk::genesis::OfficerClient;
use warifu_protocol::{Name, NodeId, OfficerRole};

use crate::address::Address;
use crate::file::{Client, Machine, Setup};

/// The directory of the entries that came back.
pub(crate) const ENTRIES: &str = "entries";
/// The genesis, in the output directory and in each person's directory.
pub const GENESIS_FILE: &str = "genesis.toml";
/// The CAs that verify the coordinators.
pub(crate) const HTTPS_CA_FILE: &str = "https-ca.pem";
pub(crate) const REGISTRAR_CA_FILE: &str = "registrar-ca.pem";
/// The name of the client that is the registrar.
const REGISTRAR: &str = "registrar";

/// Somebody who generates a key.
#[derive(Clone, Debug)]
pub struct Person<'a> {
    /// The name in the set-up file, or `site-ID`. It is also the name of the person's directory.
    pub name: Name,
    pub duty: Duty<'a>,
}

/// The member or client that a person is responsible for.
#[derive(Clone, Copy, Debug)]
pub enum Duty<'a> {
    Site(NodeId, &'a Machine),
    Coordinator(&'a Machine),
    Officer(OfficerRole),
    Client(&'a Client),
}

impl Setup {
    /// Lists the administrators of the sites and coordinators, the officers and the clients, in that order.
    ///
    /// # Panics
    /// Never: `site-ID` is a name.
    #[must_use]
    pub fn people(&self) -> Vec<Person<'_>> {
        let site = |id: NodeId| format!("site-{id}").parse().expect("a name");
        let sites = self.sites.iter().map(|(&id, machine)| (site(id), Duty::Site(id, machine)));
        let coordinators = self.coordinators.iter().map(|(name, machine)| (name.clone(), Duty::Coordinator(machine)));
        let officers = self.officers.iter().map(|(name, &role)| (name.clone(), Duty::Officer(role)));
        let clients = self.clients.iter().map(|(name, client)| (name.clone(), Duty::Client(client)));
        sites.chain(coordinators).chain(officers).chain(clients).map(|(name, duty)| Person { name, duty }).collect()
    }

    /// Returns the registrar's address, if this person runs it: it is the client of that name.
    #[must_use]
    pub fn registrar_of(&self, person: &Person<'_>) -> Option<&Address> {
        let is_client = matches!(person.duty, Duty::Client(client) if client.role == ClientRole::Ca);
        self.registrar.as_ref().filter(|_| is_client && person.name.as_str() == REGISTRAR)
    }

    /// Returns the host at which this person serves HTTPS, if any.
    #[must_use]
    pub fn https_host<'a>(&'a self, person: &Person<'a>) -> Option<&'a str> {
        match person.duty {
            Duty::Coordinator(machine) => Some(machine.address.host()),
            _ => self.registrar_of(person).map(Address::host),
        }
    }

    /// Returns the entry with an officer's client certificate, relative to the output directory, if one is expected.
    #[must_use]
    pub fn certificate_entry(&self, person: &Person<'_>) -> Option<PathBuf> {
        let is_expected = !self.is_legacy && matches!(person.duty, Duty::Officer(_));
        is_expected.then(|| Path::new(ENTRIES).join(OfficerClient(&person.name).certificate_name()))
    }

    /// Returns the entry with the coordinators' HTTPS CA, if the set-up hands it out.
    pub(crate) fn https_ca_entry(&self) -> Option<PathBuf> {
        (!self.is_legacy && !self.is_trial).then(|| Path::new(ENTRIES).join(HTTPS_CA_FILE))
    }

    /// Lists the names of all files that the organiser collects.
    pub(crate) fn entry_names(&self) -> Vec<String> {
        let people = self.people();
        let own = people.iter().flat_map(|person| [Some(person.entry()), self.certificate_entry(person)]);
        own.chain([self.https_ca_entry()]).filter_map(|entry| Some(entry?.file_name()?.to_str()?.to_owned())).collect()
    }
}

impl Person<'_> {
    /// Returns the path of the person's entry, relative to the output directory.
    #[must_use]
    pub fn entry(&self) -> PathBuf {
        Path::new(ENTRIES).join(self.entry_name())
    }

    pub(crate) fn entry_name(&self) -> String {
        format!("{}.{}", self.name, if matches!(self.duty, Duty::Client(_)) { "pem" } else { "toml" })
    }

    /// Returns true if the genesis names this person.
    #[must_use]
    pub const fn is_member(&self) -> bool {
        !matches!(self.duty, Duty::Client(_))
    }

    /// Returns the person's field in the set-up file.
    pub(crate) fn field(&self) -> String {
        match self.duty {
            Duty::Site(id, _) => format!("sites.{id}"),
            Duty::Coordinator(_) => format!("coordinators.{}", self.name),
            Duty::Officer(_) => format!("officers.{}", self.name),
            Duty::Client(_) => format!("clients.{}", self.name),
        }
    }

    pub(crate) const fn machine(&self) -> Option<&Machine> {
        match self.duty {
            Duty::Site(_, machine) | Duty::Coordinator(machine) => Some(machine),
            Duty::Officer(_) | Duty::Client(_) => None,
        }
    }
}
