//! The file that the organiser sends to every party: first alone, then with the replies and the genesis, then signed.
//!
//! It carries the set-up file and no configuration. Each party checks it, and writes its own files.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use warifu_client::files;
use warifu_pages::{Detail, Text, text};
use warifu_protocol::card_status::StatusSource;
use warifu_protocol::{AnchorEntry, ClusterId, GenesisDocument, Name, Sha256};

use crate::configs::Layout;
use crate::connections::{self, CONNECTION_FILE};
use crate::entries::Entries;
use crate::error::{InvitationError, SetupError};
use crate::file::Setup;
use crate::output::{self, Output};
use crate::person::{GENESIS_FILE, Person};
use crate::person_files::{self, COORDINATOR_FILE, NODE_FILE};
use crate::reply::{Answers, PublicKeys, Reply};
use crate::{founding, services};

pub const INVITATION_FILE: &str = "invitation.toml";
/// The invitation with the replies and the unsigned genesis.
pub const TO_SIGN_FILE: &str = "to-sign.toml";
/// The invitation with the replies and the signed genesis.
pub const TO_INSTALL_FILE: &str = "to-install.toml";
const FORMAT: &str = "warifu-invitation-v1";
/// The largest file that a party reads. The largest set-up file and genesis fit, with a thousand replies.
const INVITATION_BYTES_MAX: usize = 8 * 1024 * 1024;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Contents {
    format: String,
    id: Sha256,
    /// The text of the set-up file.
    pub(crate) setup: String,
    pub(crate) anchors: Vec<AnchorEntry>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    sources: Vec<StatusSource>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) replies: Vec<Reply>,
    pub(crate) founding: Option<GenesisDocument>,
}

/// Returns the files that the organiser sends at this stage, by their names.
pub(crate) fn texts(setup: &Setup, answers: &Answers, genesis: Option<&GenesisDocument>) -> Vec<(PathBuf, String)> {
    let text = |replies, founding| {
        let (anchors, sources) = (setup.anchors.clone(), setup.sources.clone());
        let (format, id) = (FORMAT.to_owned(), answers.invitation);
        let contents = Contents { format, id, setup: setup.text.clone(), anchors, sources, replies, founding };
        let text = toml::to_string(&contents).expect("an invitation has only values that TOML can hold");
        format!(
            "# The founding of the Warifu cluster {}: see deploy/founding.md or founding.ja.md.\n{text}",
            setup.name
        )
    };
    let mut texts = vec![(INVITATION_FILE.into(), text(Vec::new(), None))];
    texts.extend(genesis.map(|document| {
        let file = if founding::unsigned(document).is_empty() { TO_INSTALL_FILE } else { TO_SIGN_FILE };
        (file.into(), text(answers.replies().cloned().collect(), Some(document.clone())))
    }));
    texts
}

/// One of the organiser's files, as a party has read it.
#[derive(Debug)]
pub struct Invitation {
    pub setup: Setup,
    file: PathBuf,
    contents: Contents,
}

impl Invitation {
    /// Reads the file, and checks the set-up file in it.
    ///
    /// # Errors
    /// [`SetupError`].
    pub fn read(file: &Path) -> Result<Self, SetupError> {
        let refuse = |detail: &str| InvitationError::NoInvitation {
            file: file.display().to_string(),
            detail: Detail(detail.to_owned()),
        };
        let text = files::read_text(file, "invitation", INVITATION_BYTES_MAX)?;
        // The whole error would quote a line, and the file may be a key that was passed by mistake.
        let contents: Contents = toml::from_str(&text).map_err(|error| refuse(error.message()))?;
        if contents.format != FORMAT || contents.founding.as_ref().is_some_and(|one| !one.genesis.is_strict()) {
            return Err(refuse("this program does not know its format").into());
        }
        let setup = Setup::received(file, contents.setup.clone(), contents.anchors.clone(), contents.sources.clone())?;
        Ok(Self { setup, file: file.to_owned(), contents })
    }

    /// Finds a party by its name.
    ///
    /// # Errors
    /// [`InvitationError::UnknownParty`].
    pub fn party(&self, name: &Name) -> Result<Person<'_>, InvitationError> {
        let people = self.setup.people();
        people.iter().find(|person| person.name == *name).cloned().ok_or_else(|| InvitationError::UnknownParty {
            party: name.clone(),
            parties: list(people.iter().map(|person| &person.name)),
        })
    }

    /// Returns the reply of a party that has these keys.
    #[must_use]
    pub fn reply(&self, party: &Person<'_>, keys: PublicKeys) -> Reply {
        Reply::new(self.contents.id, party.name.clone(), keys)
    }

    /// Checks that the genesis is that of the set-up file and the replies, and that `own` is among them.
    ///
    /// # Errors
    /// [`SetupError`].
    pub fn proposal(&self, own: &Reply) -> Result<Proposal<'_>, SetupError> {
        let (setup, file) = (&self.setup, self.file.display().to_string());
        let Some(document) = &self.contents.founding else { return Err(InvitationError::NoGenesis { file }.into()) };
        let mut answers = Answers::new(self.contents.id);
        for reply in &self.contents.replies {
            answers.add(file.clone(), reply.clone())?;
        }
        if answers.reply(&own.party) != Some(own) {
            return Err(InvitationError::NotOwnKeys { file, party: own.party.clone() }.into());
        }
        let entries = answers.entries(setup, Some(&document.genesis))?;
        founding::check(&self.file, document, setup, &entries)?;
        if !founding::unsigned(document).is_empty() {
            setup.check_key_generation()?;
            // A member without a reply would have no fingerprint to claim.
            let mut people = setup.people().into_iter();
            if let Some(person) = people.find(|person| person.is_member() && answers.reply(&person.name).is_none()) {
                return Err(InvitationError::WithoutReply { file, party: person.name }.into());
            }
        }
        Ok(Proposal { document, setup, file, own: own.party.clone(), answers, entries })
    }
}

/// A genesis that agrees with its invitation, and has the keys of the party that reads it.
#[derive(Debug)]
pub struct Proposal<'a> {
    pub document: &'a GenesisDocument,
    setup: &'a Setup,
    file: String,
    own: Name,
    answers: Answers,
    entries: Entries,
}

impl Proposal<'_> {
    /// Lists the parties that have replied, with their fingerprints.
    #[must_use]
    pub fn parties(&self) -> Vec<(Person<'_>, &str)> {
        let people = self.setup.people().into_iter();
        people
            .filter_map(|person| self.answers.reply(&person.name).map(|reply| (person, &*reply.fingerprint)))
            .collect()
    }

    /// Checks the cluster id against the one that the parties have compared.
    ///
    /// # Errors
    /// [`InvitationError::OtherId`].
    pub fn check_id(&self, compared: ClusterId) -> Result<(), InvitationError> {
        let found = self.document.genesis.cluster();
        if found == compared {
            return Ok(());
        }
        Err(InvitationError::OtherId { file: self.file.clone(), found: found.to_string() })
    }

    /// Checks that somebody has claimed every party but the reader's own.
    ///
    /// # Errors
    /// [`InvitationError::Unclaimed`].
    pub fn check_claims(&self, claimed: &[Name]) -> Result<(), InvitationError> {
        let parties = self.answers.replies().map(|reply| &reply.party);
        let parties = list(parties.filter(|party| **party != self.own && !claimed.contains(party)));
        if parties.is_empty() { Ok(()) } else { Err(InvitationError::Unclaimed { parties }) }
    }

    /// Checks that every officer has signed.
    ///
    /// # Errors
    /// [`InvitationError::Unsigned`].
    pub fn check_signed(&self) -> Result<(), InvitationError> {
        let officers = list(&founding::unsigned(self.document));
        if officers.is_empty() { Ok(()) } else { Err(InvitationError::Unsigned { file: self.file.clone(), officers }) }
    }

    /// Writes a party's files into a directory. Returns those that it created or updated, and warnings about edited ones.
    ///
    /// # Errors
    /// As [`Self::check_signed`], [`InvitationError::OtherCluster`] or [`SetupError::File`].
    pub fn install(
        &self,
        party: &Person<'_>,
        layout: Layout,
        directory: &Path,
    ) -> Result<(Vec<PathBuf>, Vec<Text>), SetupError> {
        self.check_signed()?;
        let genesis_file = directory.join(GENESIS_FILE);
        if founding::read(&genesis_file)?.is_some_and(|installed| installed.genesis != self.document.genesis) {
            return Err(InvitationError::OtherCluster { file: genesis_file.display().to_string() }.into());
        }
        let (genesis, pin) = (self.document.to_toml(), connections::newest_pin(self.document));
        let mut texts = person_files::of(self.setup, party, layout, &self.entries, Some(&genesis), pin);
        // A node and a coordinator may share the directory, so each has its own record and no connection file.
        let output = Output::open(directory, &format!(".warifu-setup-{}.json", party.name), false)?;
        if party.machine().is_some() {
            texts.remove(Path::new(CONNECTION_FILE));
        }
        let mut warnings = Vec::new();
        for name in [NODE_FILE, COORDINATOR_FILE] {
            let path = directory.join(name);
            // The package has put its sample there, which would count as an edited file.
            if texts.contains_key(Path::new(name)) && path.exists() && !output.has_generated(name) {
                let kept = path.with_added_extension("before-setup");
                files::move_to(&path, &kept)?;
                let kept = kept.display();
                warnings.push(text!("以前の {name} は「{kept}」に移しました。", "the earlier {name} is now `{kept}`"));
            }
        }
        if self.setup.registrar_of(party).is_some() {
            output::make_directory(&directory.join(services::CRLS))?;
        }
        let changes = output.write(texts)?;
        warnings.extend(changes.warnings);
        Ok((changes.written, warnings))
    }
}

fn list<'a>(names: impl IntoIterator<Item = &'a Name>) -> String {
    Vec::from_iter(names.into_iter().map(Name::as_str)).join(", ")
}
