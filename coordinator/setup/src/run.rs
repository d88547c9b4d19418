//! One run of a set-up: it reads and checks everything, and then writes what the entries and signatures allow.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_protocol::{ClusterId, Name};

use crate::configs::{self, CoordinatorConfig, CoordinatorFiles};
use crate::connections::{self, CONNECTION_FILE};
use crate::entries::{self, Entries};
use crate::error::SetupError;
use crate::file::Setup;
use crate::output::{self, Output};
use crate::person::{Duty, ENTRIES, GENESIS_FILE, HTTPS_CA_FILE, Person};
use crate::{checklists, founding};

/// The copy of the set-up file in a trial's directory.
pub const SETUP_FILE: &str = "setup.toml";
const CHECKLIST_FILE: &str = "checklist.md";

/// The progress of a set-up.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// The genesis needs more entries.
    AwaitingEntries,
    /// The genesis needs more officers' signatures.
    AwaitingSignatures,
    /// Every person's directory has the signed genesis.
    Signed,
}

/// The outcome of a run. Its paths are relative to the output directory.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub stage: Stage,
    /// True unless the directory has a legacy genesis.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub strict: bool,
    /// The cluster id, once there is a genesis.
    pub cluster: Option<ClusterId>,
    /// The entries that have not come back. Certificates do not hold up the genesis.
    pub missing_entries: Vec<PathBuf>,
    /// The officers who have not signed the genesis.
    pub missing_signatures: Vec<Name>,
    /// The files that were created or updated.
    pub written: Vec<PathBuf>,
    pub warnings: Vec<String>,
}

/// Creates or updates the output directory. It never replaces an entry, the genesis or a file that was edited.
///
/// # Errors
/// [`SetupError`]. Only [`SetupError::File`] can occur after something was written.
pub fn run(setup: &Setup, directory: &Path) -> Result<Report, SetupError> {
    let output = Output::open(directory, setup.is_trial)?;
    let genesis_file = directory.join(GENESIS_FILE);
    let stored = founding::read(&genesis_file)?;
    let setup = &setup.for_genesis(stored.as_ref());
    let entries = Entries::read(setup, directory)?;
    let (is_drafted, has_all_members) = (stored.is_some(), entries.has_all_members(setup));
    let genesis = if let Some(document) = stored {
        founding::check(&genesis_file, &document, setup, &entries)?;
        Some(document)
    } else if has_all_members {
        Some(founding::draft(setup, entries.clone())?)
    } else {
        // The rules of a genesis do not depend on the keys, so they can be checked before anybody has generated one.
        founding::draft(setup, Entries::placeholders(setup))?;
        None
    };
    let missing_signatures = genesis.as_ref().map(founding::unsigned).unwrap_or_default();
    if !is_drafted || !missing_signatures.is_empty() {
        setup.check_key_generation()?;
        setup.check_founding()?;
    }
    let stage = match (has_all_members, missing_signatures.is_empty()) {
        (false, _) => Stage::AwaitingEntries,
        (true, false) => Stage::AwaitingSignatures,
        (true, true) => Stage::Signed,
    };
    let text = genesis.as_ref().map(|document| document.to_toml());
    let has_copy = |person: &Person<'_>| directory.join(person.name.as_str()).join(GENESIS_FILE).exists();
    let abandoned = Vec::from_iter((!is_drafted && setup.people().iter().any(has_copy)).then(|| {
        format!(
            "the signed `{}` was removed, so this set-up is now a different cluster. If the earlier one is running, \
             put a site's copy of its genesis there, and run again",
            genesis_file.display()
        )
    }));

    output::make_directory(&directory.join(ENTRIES))?;
    let pin = genesis.as_ref().and_then(connections::newest_pin);
    let mut changes = output.write(texts(setup, &entries, text.as_deref().filter(|_| stage == Stage::Signed), pin))?;
    if let Some(text) = text.filter(|_| !is_drafted) {
        files::write_new(&genesis_file, text.as_bytes(), MODE_PUBLIC)?;
        changes.written.push(GENESIS_FILE.into());
    }
    Ok(Report {
        stage,
        strict: !setup.is_legacy,
        cluster: genesis.map(|document| document.genesis.cluster()),
        missing_entries: entries.missing,
        missing_signatures,
        written: changes.written,
        warnings: [abandoned, setup.warnings(), entries::strays(setup, directory), changes.warnings].concat(),
    })
}

/// Returns the generated files by their paths in the output directory.
fn texts(
    setup: &Setup,
    entries: &Entries,
    signed_genesis: Option<&str>,
    pin: Option<warifu_protocol::Sha256>,
) -> BTreeMap<PathBuf, String> {
    let mut texts = BTreeMap::from([
        ("prometheus/warifu-node.json".into(), configs::targets("site", &setup.sites)),
        ("prometheus/warifu-coordinator.json".into(), configs::targets("coordinator", &setup.coordinators)),
    ]);
    if setup.is_trial {
        texts.insert(CHECKLIST_FILE.into(), checklists::of_trial(setup));
        texts.insert(SETUP_FILE.into(), setup.text.clone());
    } else {
        texts.insert(CHECKLIST_FILE.into(), checklists::of_organiser(setup));
    }
    if setup.registrar.is_some() {
        texts.insert("registrar-clients.toml".into(), connections::registrar_clients(setup, &entries.clients));
    }
    texts.extend(setup.registrar_responders().map(|text| ("registrar-ocsp.toml".into(), text)));
    for person in setup.people() {
        let mut add = |file: &str, text| texts.insert(Path::new(person.name.as_str()).join(file), text);
        match person.duty {
            Duty::Site(id, machine) => add("node.toml", configs::node(setup, id, machine)),
            Duty::Coordinator(machine) => {
                let config = CoordinatorConfig {
                    name: &person.name,
                    listen: machine.address.listen(),
                    metrics: machine.metrics_socket(),
                    files: if setup.is_trial { CoordinatorFiles::TRIAL } else { CoordinatorFiles::PACKAGE },
                    clients: &entries.clients,
                    responders: &setup.card_responders(),
                };
                add("coordinator.toml", config.to_string())
            }
            Duty::Officer(_) | Duty::Client(_) => None,
        };
        if !setup.is_trial {
            add(CHECKLIST_FILE, checklists::of_person(setup, &person));
        }
        if let Some(genesis) = signed_genesis {
            add(GENESIS_FILE, genesis.to_owned());
            add(CONNECTION_FILE, connections::of_person(setup, &person, pin));
        }
        if let Some(ca) = entries.https_ca.as_ref().filter(|_| setup.client_role(&person).is_some()) {
            add(HTTPS_CA_FILE, ca.clone());
        }
    }
    texts
}
