//! The public entries that people send back.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use warifu_client::error::chain;
use warifu_client::files;
use warifu_coordinator::config::{ClientEntry, ClientRole};
use warifu_desk::clients::client_key;
use warifu_protocol::canonical::sha256;
use warifu_protocol::packet::PUBLIC_KEY_BYTES;
use warifu_protocol::{Blob, CoordinatorEntry, Name, NodeEntry, OfficerEntry, PublicKey, SpkiHash};

use crate::address::Address;
use crate::error::SetupError;
use crate::file::Setup;
use crate::person::{Duty, ENTRIES, Person};

/// The entries of a set-up's people, in the order of [`Setup::people`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Entries {
    pub(crate) nodes: Vec<NodeEntry>,
    pub(crate) coordinators: Vec<CoordinatorEntry>,
    pub(crate) officers: Vec<OfficerEntry>,
    pub(crate) clients: Vec<ClientEntry>,
    /// The CAs that verify the coordinators, as PEM.
    pub(crate) https_ca: Option<String>,
    /// The CAs in the registrar's reply. They are kept apart, so that no coordinator can pose as the registrar.
    pub(crate) registrar_ca: Option<String>,
    /// The entries that have not come back, relative to the output directory.
    pub(crate) missing: Vec<PathBuf>,
}

impl Entries {
    /// Reads the entries in the output directory, and checks each against the set-up file and the others.
    pub(crate) fn read(setup: &Setup, directory: &Path) -> Result<Self, SetupError> {
        let mut entries = Self::default();
        let mut owners = BTreeMap::new();
        for person in setup.people() {
            let name = &person.name;
            let mut claim = |key: String, file: PathBuf| {
                let Some(other) = owners.insert(key, name.clone()) else { return Ok(()) };
                let remedy = format!("ask {name} to generate a key of their own");
                Err(SetupError::Entry { file, problem: format!("{other} has the same key"), remedy })
            };
            if let Some(file) = entries.find(directory, person.entry()) {
                claim(entries.add(&person, &file)?, file)?;
            }
            if let Some((entry, role)) = setup.certificate_entry(&person).zip(setup.client_role(&person))
                && let Some(file) = entries.find(directory, entry)
            {
                read_public(&file, name.as_str())?;
                claim(entries.add_client(name, role, BTreeSet::new(), &file)?, file)?;
            }
        }
        let https_ca = setup.https_ca_entry().and_then(|entry| entries.find(directory, entry));
        entries.https_ca = https_ca.as_deref().map(read_https_ca).transpose()?;
        Ok(entries)
    }

    /// Returns the file of an entry, or notes that it is missing.
    fn find(&mut self, directory: &Path, entry: PathBuf) -> Option<PathBuf> {
        let file = directory.join(&entry);
        if file.exists() {
            return Some(file);
        }
        self.missing.push(entry);
        None
    }

    /// Returns entries for the nodes, coordinators and officers, with distinct keys that belong to nobody.
    pub(crate) fn placeholders(setup: &Setup) -> Self {
        let mut entries = Self::default();
        for Person { name, duty } in setup.people() {
            let bytes = sha256(name.as_str().as_bytes());
            let (tls_spki, identity) = (SpkiHash::new(bytes), PublicKey::Ed25519(bytes));
            match duty {
                Duty::Site(id, machine) => {
                    let address = machine.address.to_string();
                    entries.nodes.push(NodeEntry { id, address, tls_spki, identity, sealing_key: Blob(Vec::new()) });
                }
                Duty::Coordinator(_) => entries.coordinators.push(CoordinatorEntry { id: name, tls_spki, identity }),
                Duty::Officer(role) => entries.officers.push(OfficerEntry { id: name, role, key: identity }),
                Duty::Client(_) => {}
            }
        }
        entries
    }

    /// Returns true if every node, coordinator and officer has an entry. A genesis names no clients.
    pub(crate) fn has_all_members(&self, setup: &Setup) -> bool {
        (self.nodes.len(), self.coordinators.len(), self.officers.len())
            == (setup.sites.len(), setup.coordinators.len(), setup.officers.len())
    }

    /// Adds one person's entry, and returns the key that identifies the person.
    fn add(&mut self, person: &Person<'_>, file: &Path) -> Result<String, SetupError> {
        let name = &person.name;
        let refuse = |problem, remedy| SetupError::Entry { file: file.to_owned(), problem, remedy };
        let unreadable = |problem| wrong_file(file, name.as_str(), problem);
        let differs = |what: &str, found: String, expected: String| {
            let problem = format!("its {what} is {found}, but `{}` in the set-up file has {expected}", person.field());
            refuse(problem, format!("correct the set-up file, or ask {name} for the right entry"))
        };
        let same = |what, found: String, expected: String| {
            if found == expected { Ok(()) } else { Err(differs(what, found, expected)) }
        };
        let bytes = read_public(file, name.as_str())?;
        let text = warifu_protocol::text::decode(&bytes).unwrap_or_default();
        Ok(match person.duty {
            Duty::Site(id, machine) => {
                let mut entry: NodeEntry = parse(&text).map_err(unreadable)?;
                if let Ok(address) = entry.address.parse::<Address>() {
                    entry.address = address.to_string();
                }
                same("id", entry.id.to_string(), id.to_string())?;
                same("address", entry.address.clone(), machine.address.to_string())?;
                // Nothing else would notice before the first import of a key.
                let length = entry.sealing_key.as_slice().len();
                if length != PUBLIC_KEY_BYTES {
                    return Err(unreadable(format!("its `sealing_key` has {length} bytes, not {PUBLIC_KEY_BYTES}")));
                }
                let key = entry.tls_spki.to_string();
                self.nodes.push(entry);
                key
            }
            Duty::Coordinator(_) => {
                let entry: CoordinatorEntry = parse(&text).map_err(unreadable)?;
                same("id", entry.id.to_string(), name.to_string())?;
                let key = entry.tls_spki.to_string();
                self.coordinators.push(entry);
                key
            }
            Duty::Officer(role) => {
                let entry: OfficerEntry = parse(&text).map_err(unreadable)?;
                same("id", entry.id.to_string(), name.to_string())?;
                same("role", entry.role.to_string(), role.to_string())?;
                let key = entry.key.to_string();
                self.officers.push(entry);
                key
            }
            Duty::Client(client) => self.add_client(name, client.role, client.facilities.clone(), file)?,
        })
    }

    fn add_client(
        &mut self,
        name: &Name,
        role: ClientRole,
        facilities: BTreeSet<Name>,
        file: &Path,
    ) -> Result<String, SetupError> {
        let spki = client_key(file).map_err(|error| wrong_file(file, name.as_str(), chain(&error)))?;
        self.clients.push(ClientEntry { name: name.clone(), role, spki, facilities });
        Ok(spki.to_string())
    }
}

/// Reads an entry, and refuses one that holds a private key.
pub(crate) fn read_public(file: &Path, sender: &str) -> Result<Vec<u8>, SetupError> {
    let bytes = files::read(file, "public entry", ENTRY_BYTES_MAX)?;
    if holds_secret(&bytes) {
        let remedy = format!("delete it, and ask {sender} to generate a new key and to send only its public entry");
        return Err(SetupError::Entry { file: file.to_owned(), problem: "it holds a private key".to_owned(), remedy });
    }
    Ok(bytes)
}

fn read_https_ca(file: &Path) -> Result<String, SetupError> {
    let sender = "a coordinator's administrator";
    read_public(file, sender)?;
    let pem =
        files::read_certificates_der(file).and_then(|_| files::read_as_pem(file, "CA certificate", ENTRY_BYTES_MAX));
    let pem = pem.map_err(|error| wrong_file(file, sender, chain(&error)))?;
    Ok(String::from_utf8_lossy(&pem).into_owned())
}

fn wrong_file(file: &Path, sender: &str, problem: String) -> SetupError {
    SetupError::Entry {
        file: file.to_owned(),
        problem,
        remedy: format!("ask {sender} for the file that their checklist names"),
    }
}

/// Returns a warning for each file among the entries that belongs to nobody, since it may be a misnamed entry.
pub(crate) fn strays(setup: &Setup, directory: &Path) -> Vec<String> {
    let expected = setup.entry_names();
    let directory = directory.join(ENTRIES);
    let files = fs::read_dir(&directory).into_iter().flatten().flatten();
    let mut names: Vec<String> = files.map(|file| file.file_name().to_string_lossy().into_owned()).collect();
    names.retain(|name| !name.starts_with('.') && !expected.contains(name));
    names.sort();
    let warning = |name| {
        let file = directory.join(name);
        if file.is_file() && files::read(&file, "public entry", ENTRY_BYTES_MAX).is_ok_and(|bytes| holds_secret(&bytes))
        {
            format!("`{}` holds a private key; delete it, and ask its owner to generate a new key", file.display())
        } else {
            format!("`{}` is ignored, because it is the entry of nobody in the set-up file", file.display())
        }
    };
    names.iter().map(warning).collect()
}

pub(crate) fn holds_secret(bytes: &[u8]) -> bool {
    warifu_protocol::text::decode(bytes).is_some_and(|text| SECRET_MARKS.iter().any(|mark| text.contains(mark)))
}

/// The error does not quote the text, which may be anything that somebody sent by mistake.
fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    if text.trim().is_empty() {
        return Err("it is empty, or it is not text".to_owned());
    }
    toml::from_str(text).map_err(|error| format!("it is damaged, or it is another kind of file ({})", error.message()))
}

/// The largest entry. A node's has about 2 KiB, and a certificate has under 10 KiB.
pub(crate) const ENTRY_BYTES_MAX: usize = 64 * 1024;
/// Text that occurs in the key files that lie beside the entries on their owners' machines.
const SECRET_MARKS: [&str; 4] = ["PRIVATE KEY-----", "\"sealed_key\"", "warifu-identity-key-", "warifu-sealing-key-"];
