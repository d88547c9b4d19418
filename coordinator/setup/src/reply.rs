//! What invited parties send back: a reply with their public keys, and from each officer a signature on the genesis.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use warifu_client::files::{self, FileError};
use warifu_coordinator::config::ClientEntry;
use warifu_protocol::canonical::{json_message, sha256};
use warifu_protocol::packet::PUBLIC_KEY_BYTES;
use warifu_protocol::transport::spki_hash;
use warifu_protocol::{
    Blob, ClusterId, CoordinatorEntry, GenesisBody, GenesisDocument, GenesisSignature, Name, NodeEntry, OfficerEntry,
    Sha256, SpkiHash,
};

use crate::entries::{self, ENTRY_BYTES_MAX, Entries};
use crate::error::{InvitationError, SetupError};
use crate::file::Setup;
use crate::https::certificate_pem;
use crate::person::{Duty, Person};

/// The directory in which the organiser collects the replies and the signatures, under any names.
pub const REPLIES: &str = "replies";
const TAG_REPLY: &str = "warifu-founding-reply-v1";
/// The hexadecimal digits of a fingerprint. The party chooses its keys, so a forger needs a second preimage.
const FINGERPRINT_DIGITS: usize = 32;

/// All that is public of one party's keys.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublicKeys {
    pub node: Option<NodeEntry>,
    pub coordinator: Option<CoordinatorEntry>,
    pub officer: Option<OfficerEntry>,
    /// The certificate with which the party connects to the coordinators.
    pub client_certificate: Option<Blob>,
    /// The host at which the party serves HTTPS.
    pub https_host: Option<String>,
    /// The CAs that verify it there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub https_issuers: Vec<Blob>,
}

/// One party's answer to an invitation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reply {
    pub party: Name,
    /// A hash of the other fields. It shows an edit; a forgery shows when the party reads its own aloud.
    pub fingerprint: String,
    invitation: Sha256,
    pub keys: PublicKeys,
}

impl Reply {
    pub(crate) fn new(invitation: Sha256, party: Name, keys: PublicKeys) -> Self {
        let digits = Sha256::new(sha256(&json_message(TAG_REPLY, &(invitation, &party, &keys)))).to_string();
        let groups = Vec::from_iter((0..FINGERPRINT_DIGITS).step_by(4).map(|start| &digits[start..start + 4]));
        Self { party, fingerprint: groups.join(" "), invitation, keys }
    }

    /// Returns the hash of the client certificate's key, if the reply has a readable one.
    fn client_key(&self) -> Option<SpkiHash> {
        spki_hash(&self.keys.client_certificate.as_ref()?.as_slice().into()).ok()
    }

    /// Returns true if the reply has exactly the keys that the set-up file expects of this person.
    fn fits(&self, setup: &Setup, person: &Person<'_>) -> bool {
        let PublicKeys { node, coordinator, officer, client_certificate, https_host, https_issuers } = &self.keys;
        let is_member = match (person.duty, node, coordinator, officer) {
            (Duty::Site(id, machine), Some(node), None, None) => {
                node.id == id
                    && node.address == machine.address.to_string()
                    && node.sealing_key.as_slice().len() == PUBLIC_KEY_BYTES
            }
            (Duty::Coordinator(_), None, Some(coordinator), None) => coordinator.id == person.name,
            (Duty::Officer(role), None, None, Some(officer)) => officer.id == person.name && officer.role == role,
            (Duty::Client(_), None, None, None) => true,
            _ => false,
        };
        let is_client = if setup.client_role(person).is_some() {
            self.client_key().is_some()
        } else {
            client_certificate.is_none()
        };
        let host = setup.https_host(person);
        is_member && is_client && https_host.as_deref() == host && https_issuers.is_empty() == host.is_none()
    }

    /// Lists the keys by which others know this party.
    fn identities(&self) -> Vec<String> {
        let PublicKeys { node, coordinator, officer, .. } = &self.keys;
        let node = node.iter().map(|node| (node.tls_spki, node.identity));
        let machines = node.chain(coordinator.iter().map(|coordinator| (coordinator.tls_spki, coordinator.identity)));
        let machines = machines.flat_map(|(tls, identity)| [tls.to_string(), identity.to_string()]);
        let officer = officer.iter().map(|officer| officer.key.to_string());
        machines.chain(officer).chain(self.client_key().map(|key| key.to_string())).collect()
    }

    fn is_in(&self, genesis: &GenesisBody) -> bool {
        let PublicKeys { node, coordinator, officer, .. } = &self.keys;
        node.iter().all(|node| genesis.nodes.contains(node))
            && coordinator.iter().all(|coordinator| genesis.coordinators.contains(coordinator))
            && officer.iter().all(|officer| genesis.officers.contains(officer))
    }
}

/// A file that a party sends to the organiser.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
pub enum Answer {
    Reply { reply: Reply },
    Signature { cluster: ClusterId, signature: GenesisSignature },
}

impl Answer {
    /// Writes the answer into a directory, in the place of the party's earlier one, and returns its file.
    ///
    /// # Errors
    /// [`FileError::System`].
    pub fn save(&self, directory: &Path) -> Result<PathBuf, FileError> {
        let file = directory.join(match self {
            Self::Reply { reply } => format!("{}.reply.toml", reply.party),
            Self::Signature { signature, .. } => format!("{}.signature.toml", signature.officer),
        });
        let text = toml::to_string(self).expect("an answer has only values that TOML can hold");
        let text = format!("# Send this file to the organiser, unchanged. It holds no secret.\n{text}");
        files::replace(&file, text.as_bytes(), files::MODE_PUBLIC)?;
        Ok(file)
    }

    /// The error does not quote the file, which may be anything that somebody sent by mistake.
    fn read(path: &Path) -> Result<Self, SetupError> {
        let (bytes, file) = (files::read(path, "reply", ENTRY_BYTES_MAX)?, path.display().to_string());
        if entries::holds_secret(&bytes) {
            return Err(InvitationError::Secret { file }.into());
        }
        let answer = warifu_protocol::text::decode(&bytes).and_then(|text| toml::from_str(&text).ok());
        Ok(answer.ok_or(InvitationError::NoAnswer { file })?)
    }
}

/// The answers to one invitation, each with the file that it came in. A party has at most one of each kind.
#[derive(Debug)]
pub(crate) struct Answers {
    pub(crate) invitation: Sha256,
    replies: BTreeMap<Name, (String, Reply)>,
    signatures: BTreeMap<Name, (String, ClusterId, GenesisSignature)>,
}

impl Answers {
    pub(crate) const fn new(invitation: Sha256) -> Self {
        Self { invitation, replies: BTreeMap::new(), signatures: BTreeMap::new() }
    }

    /// Reads the answers in the organiser's directory. A client may instead have an entry with its certificate.
    pub(crate) fn read(setup: &Setup, invitation: Sha256, directory: &Path) -> Result<Self, SetupError> {
        let mut answers = Self::new(invitation);
        for path in listed(&directory.join(REPLIES))? {
            let file = path.display().to_string();
            match Answer::read(&path)? {
                Answer::Reply { reply } => answers.add(file, reply)?,
                Answer::Signature { cluster, signature } => {
                    let party = signature.officer.clone();
                    let earlier = answers.signatures.insert(party.clone(), (file.clone(), cluster, signature));
                    if let Some((other, ..)) = earlier {
                        return Err(InvitationError::Repeated { file, other, party }.into());
                    }
                }
            }
        }
        for person in setup.people().into_iter().filter(|person| !person.is_member()) {
            let path = directory.join(person.entry());
            if path.exists() {
                entries::read_public(&path, person.name.as_str())?;
                crate::client_key(&path)?;
                let client_certificate = files::read_certificates_der(&path)?.pop().map(Blob);
                let keys = PublicKeys { client_certificate, ..PublicKeys::default() };
                answers.add(path.display().to_string(), Reply::new(invitation, person.name, keys))?;
            }
        }
        Ok(answers)
    }

    /// Adds a reply, unless it is changed, foreign or repeated.
    pub(crate) fn add(&mut self, file: String, reply: Reply) -> Result<(), InvitationError> {
        let party = reply.party.clone();
        if reply != Reply::new(reply.invitation, party.clone(), reply.keys.clone()) {
            return Err(InvitationError::Changed { file, party });
        }
        if reply.invitation != self.invitation {
            return Err(InvitationError::Foreign { file, party });
        }
        match self.replies.insert(party.clone(), (file.clone(), reply)) {
            Some((other, _)) => Err(InvitationError::Repeated { file, other, party }),
            None => Ok(()),
        }
    }

    pub(crate) fn reply(&self, party: &Name) -> Option<&Reply> {
        self.replies.get(party).map(|(_, reply)| reply)
    }

    pub(crate) fn replies(&self) -> impl Iterator<Item = &Reply> {
        self.replies.values().map(|(_, reply)| reply)
    }

    /// Lists the parties who have not replied.
    pub(crate) fn missing(&self, setup: &Setup) -> Vec<Name> {
        setup.people().into_iter().map(|person| person.name).filter(|name| self.reply(name).is_none()).collect()
    }

    /// Checks each reply against the set-up file, the other replies and the genesis, and returns their entries.
    pub(crate) fn entries(&self, setup: &Setup, genesis: Option<&GenesisBody>) -> Result<Entries, InvitationError> {
        let people = setup.people();
        let invited = BTreeSet::from_iter(people.iter().map(|person| &person.name));
        if let Some((party, (file, _))) = self.replies.iter().find(|(party, _)| !invited.contains(party)) {
            return Err(InvitationError::Uninvited { file: file.clone(), party: party.clone() });
        }
        let (mut entries, mut owners) = (Entries::default(), BTreeMap::new());
        for person in &people {
            let Some((file, reply)) = self.replies.get(&person.name) else { continue };
            let (file, party) = (file.clone(), person.name.clone());
            if !reply.fits(setup, person) {
                return Err(InvitationError::Misfit { file, party });
            }
            if let Some(other) = reply.identities().into_iter().find_map(|key| owners.insert(key, party.clone())) {
                return Err(InvitationError::SameKey { file, party, other });
            }
            if genesis.is_some_and(|genesis| !reply.is_in(genesis)) {
                return Err(InvitationError::NotInGenesis { file, party });
            }
            entries.nodes.extend(reply.keys.node.clone());
            entries.coordinators.extend(reply.keys.coordinator.clone());
            entries.officers.extend(reply.keys.officer.clone());
            if let Some((role, spki)) = setup.client_role(person).zip(reply.client_key()) {
                let facilities = setup.clients.get(&party).map(|client| client.facilities.clone()).unwrap_or_default();
                entries.clients.push(ClientEntry { name: party, role, spki, facilities });
            }
            let is_registrar = setup.registrar_of(person).is_some();
            let issuers = if is_registrar { &mut entries.registrar_ca } else { &mut entries.https_ca };
            for issuer in &reply.keys.https_issuers {
                issuers.get_or_insert_default().push_str(&certificate_pem(issuer));
            }
        }
        Ok(entries)
    }

    /// Verifies the signatures, and adds those that the genesis lacks. Returns true if it lacked one.
    pub(crate) fn add_signatures(&self, mut genesis: Option<&mut GenesisDocument>) -> Result<bool, InvitationError> {
        let mut has_added = false;
        for (party, (file, cluster, signature)) in &self.signatures {
            let (file, party) = (file.clone(), party.clone());
            let Some(document) = genesis.as_deref_mut().filter(|document| document.genesis.cluster() == *cluster)
            else {
                return Err(InvitationError::ForeignSignature { file, party });
            };
            let (body, bytes) = (&document.genesis, signature.signature.as_slice());
            let officer = body.officers.iter().find(|officer| officer.id == party);
            if officer.is_none_or(|officer| officer.key.verify(&body.message(), bytes).is_err()) {
                return Err(InvitationError::BadSignature { file, party });
            }
            if document.signatures.iter().all(|earlier| earlier.officer != party) {
                document.signatures.push(signature.clone());
                has_added = true;
            }
        }
        Ok(has_added)
    }
}

/// Lists the files of a directory that may not exist yet, without hidden ones.
fn listed(directory: &Path) -> Result<Vec<PathBuf>, FileError> {
    if !directory.exists() {
        return Ok(Vec::new());
    }
    let entries = fs::read_dir(directory).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let entries = entries.map_err(|source| files::system("list", directory, source))?;
    let shown = entries.iter().filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let mut paths = Vec::from_iter(shown.map(fs::DirEntry::path));
    paths.sort();
    Ok(paths)
}
