//! One run of a set-up: it reads and checks everything, and then writes what the entries and signatures allow.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_client::files::{self, FileError, MODE_PUBLIC};
use warifu_pages::{Language, text};
use warifu_protocol::{ClusterId, Name, Sha256};

use crate::configs::{self, Layout};
use crate::entries::{self, Entries};
use crate::error::{InvitationError, SetupError};
use crate::file::Setup;
use crate::output::{self, Output, RECORD_FILE};
use crate::person::{ENTRIES, GENESIS_FILE, Person};
use crate::reply::{Answers, REPLIES};
use crate::{checklists, connections, founding, invitation, person_files};

/// The copy of the set-up file in a trial's directory.
pub const SETUP_FILE: &str = "setup.toml";
const CHECKLIST_FILE: &str = "checklist.md";
/// Holds the random id that replies repeat. It outlasts changes of the set-up file, which concern only some parties.
const INVITATION_ID_FILE: &str = ".warifu-invitation.json";
const INVITATION_ID_BYTES_MAX: usize = 1024;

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
    /// In a set-up by invitation, the parties who have not replied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_replies: Option<Vec<Name>>,
    /// The officers who have not signed the genesis.
    pub missing_signatures: Vec<Name>,
    /// The files that were created or updated.
    pub written: Vec<PathBuf>,
    pub warnings: Vec<String>,
}

/// Creates or updates the output directory. It never replaces an entry, a reply, the genesis or a file that was edited.
/// A directory that has an invitation goes on by invitation.
///
/// # Errors
/// [`SetupError`]. Only [`SetupError::File`] can occur after something was written.
pub fn run(setup: &Setup, directory: &Path) -> Result<Report, SetupError> {
    advance(setup, directory, read_invitation_id(directory)?, Language::English)
}

/// As [`run()`], but the keys and the signatures come as answers to an invitation, which the first run writes.
///
/// # Errors
/// As [`run()`].
pub fn invite(setup: &Setup, directory: &Path, language: Language) -> Result<Report, SetupError> {
    let id = match read_invitation_id(directory)? {
        Some(id) => id,
        None if directory.join(GENESIS_FILE).exists() => {
            return Err(InvitationError::BegunWithEntries { directory: directory.display().to_string() }.into());
        }
        None => Sha256::new(rand::random()),
    };
    advance(setup, directory, Some(id), language)
}

fn read_invitation_id(directory: &Path) -> Result<Option<Sha256>, FileError> {
    let file = directory.join(INVITATION_ID_FILE);
    file.exists().then(|| files::read_json(&file, "id of the invitation", INVITATION_ID_BYTES_MAX)).transpose()
}

fn advance(
    setup: &Setup,
    directory: &Path,
    invitation: Option<Sha256>,
    language: Language,
) -> Result<Report, SetupError> {
    let output = Output::open(directory, RECORD_FILE, setup.is_trial)?;
    let genesis_file = directory.join(GENESIS_FILE);
    let stored = founding::read(&genesis_file)?;
    let mut setup = setup.for_genesis(stored.as_ref());
    setup.is_invited = invitation.is_some();
    let setup = &setup;
    let answers = invitation.map(|id| Answers::read(setup, id, directory)).transpose()?;
    let entries = match &answers {
        Some(answers) => answers.entries(setup, stored.as_ref().map(|document| &document.genesis))?,
        None => Entries::read(setup, directory)?,
    };
    let is_drafted = stored.is_some();
    let was_signed = stored.as_ref().is_some_and(|document| founding::unsigned(document).is_empty());
    // Removing the reply of a founder who has left takes her client certificate away.
    let has_all_members = entries.has_all_members(setup) || (setup.is_invited && was_signed);
    let mut genesis = if let Some(document) = stored {
        founding::check(&genesis_file, &document, setup, &entries)?;
        Some(document)
    } else if has_all_members {
        Some(founding::draft(setup, entries.clone())?)
    } else {
        // The rules of a genesis do not depend on the keys, so they can be checked before anybody has generated one.
        founding::draft(setup, Entries::placeholders(setup))?;
        None
    };
    let has_new_signatures = answers.as_ref().map_or(Ok(false), |answers| answers.add_signatures(genesis.as_mut()))?;
    let missing_signatures = genesis.as_ref().map(founding::unsigned).unwrap_or_default();
    if !was_signed {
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
    let shown = genesis_file.display();
    let abandoned = Vec::from_iter((!is_drafted && setup.people().iter().any(has_copy)).then(|| {
        text!(
            "署名済みの「{shown}」が削除されたため、これは別のクラスターになります。以前のクラスターが稼働中なら、拠点にある\
             ジェネシスをそこに戻して、やり直してください。",
            "the signed `{shown}` was removed, so this set-up is now a different cluster. If the earlier one is \
             running, put a site's copy of its genesis there, and run again"
        )
    }));

    output::make_directory(&directory.join(if setup.is_invited { REPLIES } else { ENTRIES }))?;
    let pin = genesis.as_ref().and_then(connections::newest_pin);
    let mut texts = texts(setup, &entries, text.as_deref().filter(|_| stage == Stage::Signed), pin);
    if let Some(answers) = &answers {
        files::update(&directory.join(INVITATION_ID_FILE), &files::json_bytes(&answers.invitation), MODE_PUBLIC)?;
        texts.extend(invitation::texts(setup, answers, genesis.as_ref().filter(|_| has_all_members)));
    }
    let mut changes = output.write(texts)?;
    if let Some(text) = text.filter(|_| !is_drafted || has_new_signatures) {
        let write = if is_drafted { files::update } else { files::write_new };
        write(&genesis_file, text.as_bytes(), MODE_PUBLIC)?;
        changes.written.push(GENESIS_FILE.into());
    }
    let mut warnings = Vec::from_iter(abandoned.iter().chain(&setup.warnings()).map(|text| text.get(language).into()));
    warnings.extend(entries::strays(setup, directory));
    warnings.extend(changes.warnings.iter().map(|text| text.get(language).into()));
    Ok(Report {
        stage,
        strict: !setup.is_legacy,
        cluster: genesis.map(|document| document.genesis.cluster()),
        missing_entries: entries.missing,
        missing_replies: answers.map(|answers| answers.missing(setup)),
        missing_signatures,
        written: changes.written,
        warnings,
    })
}

/// Returns the generated files by their paths in the output directory.
fn texts(
    setup: &Setup,
    entries: &Entries,
    signed_genesis: Option<&str>,
    pin: Option<Sha256>,
) -> BTreeMap<PathBuf, String> {
    let mut texts = BTreeMap::from([
        ("prometheus/warifu-node.json".into(), configs::targets("site", &setup.sites)),
        ("prometheus/warifu-coordinator.json".into(), configs::targets("coordinator", &setup.coordinators)),
    ]);
    // Invited parties write their own files. The organiser's copies serve for later changes.
    if setup.is_invited && signed_genesis.is_none() {
        return texts;
    }
    if setup.is_trial {
        texts.insert(CHECKLIST_FILE.into(), checklists::of_trial(setup));
        texts.insert(SETUP_FILE.into(), setup.text.clone());
    } else if !setup.is_invited {
        texts.insert(CHECKLIST_FILE.into(), checklists::of_organiser(setup));
    }
    if !setup.is_invited {
        let clients = setup.registrar.as_ref().map(|_| connections::registrar_clients(setup, &entries.clients));
        texts.extend(clients.map(|text| ("registrar-clients.toml".into(), text)));
        texts.extend(setup.registrar_responders().map(|text| ("registrar-ocsp.toml".into(), text)));
    }
    let layout = if setup.is_trial { Layout::Directory } else { Layout::Package };
    for person in setup.people() {
        let mut own = person_files::of(setup, &person, layout, entries, signed_genesis, pin);
        if !setup.is_trial && !setup.is_invited {
            own.insert(CHECKLIST_FILE.into(), checklists::of_person(setup, &person));
        }
        texts.extend(own.into_iter().map(|(file, text)| (Path::new(person.name.as_str()).join(file), text)));
    }
    texts
}
