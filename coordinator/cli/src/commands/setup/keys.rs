//! The keys on an invited party's machine. None is ever replaced.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::{Path, PathBuf};

use walkdir::WalkDir;
use warifu_client::error::chain;
use warifu_client::files::{self, FileError, MODE_PUBLIC};
use warifu_client::keys::{KeyKind, LocalKey, OfficerKeyFile};
use warifu_desk::genesis::{OfficerClient, new_coordinator};
use warifu_node::disk::keys::NodeKeys;
use warifu_pages::Detail;
use warifu_protocol::transport::TlsIdentity;
use warifu_protocol::{Blob, CoordinatorEntry, NodeId, PublicKey};
use warifu_setup::{
    CoordinatorFiles, Duty, HttpsFiles, InvitationError, Layout, Person, PublicKeys, Setup, SetupError,
};

use crate::error::CommandError;

/// Keeps the identity key of a coordinator's entry, which follows from no private key.
const COORDINATOR_IDENTITY_FILE: &str = "identity.json";
const COORDINATOR_IDENTITY_BYTES_MAX: usize = 1024;
const NODE_DATA: &str = "/var/lib/warifu-node";

impl From<InvitationError> for CommandError {
    fn from(error: InvitationError) -> Self {
        Self::Setup(SetupError::from(error))
    }
}

/// The place where a party keeps its keys and its configuration.
pub(super) struct Home<'a> {
    pub(super) party: Person<'a>,
    pub(super) layout: Layout,
    https_host: Option<&'a str>,
    /// The directory of the keys.
    keys: PathBuf,
    /// The directory of the configuration.
    pub(super) files: PathBuf,
    /// The user and the group of the daemon, if the package's directories are used.
    pub(super) owner: Option<(u32, u32)>,
}

impl<'a> Home<'a> {
    /// Finds the package's directories for a daemon, and otherwise the working directory.
    pub(super) fn of(setup: &'a Setup, party: Person<'a>, layout: Layout) -> Result<Self, InvitationError> {
        let daemon = match party.duty {
            _ if layout == Layout::Directory => None,
            Duty::Site(..) => Some(("node", "/etc/warifu")),
            Duty::Coordinator(_) => Some(("coordinator", "/etc/warifu")),
            _ => setup.registrar_of(&party).map(|_| ("registrar", "/etc/warifu/registrar")),
        };
        let https_host = setup.https_host(&party);
        let Some((daemon, files)) = daemon else {
            return Ok(Self { party, layout, https_host, keys: ".".into(), files: ".".into(), owner: None });
        };
        let keys = Path::new("/etc/warifu").join(daemon);
        // A newly mounted volume belongs to root, and the daemon could not read its keys there.
        let found = fs::metadata(&keys).ok().filter(|found| found.uid() != 0 && rustix::process::geteuid().is_root());
        let found = found.ok_or_else(|| InvitationError::NotPrepared {
            directory: keys.display().to_string(),
            user: format!("warifu-{daemon}"),
        })?;
        Ok(Self { party, layout, https_host, keys, files: files.into(), owner: Some((found.uid(), found.gid())) })
    }

    pub(super) fn officer_key(&self) -> PathBuf {
        self.keys.join(format!("{}.key", self.party.name))
    }

    /// Returns true if a site's keys would be on the disk of its store, where no store is founded with a file KEK.
    pub(super) fn is_on_data_disk(&self) -> bool {
        let device = |path: &Path| fs::metadata(path).ok().map(|found| found.dev());
        matches!(self.party.duty, Duty::Site(..))
            && self.owner.is_some()
            && device(&self.keys) == device(Path::new(NODE_DATA))
    }

    /// Generates the keys that the party lacks, except an officer's own, which needs her passphrase.
    pub(super) fn generate(&self) -> Result<(), CommandError> {
        let name = &self.party.name;
        let mut created = Vec::new();
        match self.party.duty {
            Duty::Site(id, machine) => self.generate_node_keys(id, &machine.address.to_string())?,
            Duty::Coordinator(_) => {
                let [certificate, key] = self.coordinator_tls();
                let earlier = key.exists().then(|| LocalKey::generate(KeyKind::Ed25519)).transpose()?;
                let identity = match earlier {
                    Some(discarded) => discarded.public(),
                    None => new_coordinator(&self.keys, name.clone())?.identity,
                };
                let file = self.keys.join(COORDINATOR_IDENTITY_FILE);
                if !file.exists() {
                    files::write_new(&file, &files::json_bytes(&identity), MODE_PUBLIC)?;
                }
                created.extend([certificate, key, file]);
            }
            Duty::Officer(_) | Duty::Client(_) => {
                let client = OfficerClient(name);
                client.create_beside(&self.officer_key())?;
                created.extend([client.certificate_name(), client.key_name()].map(|file| self.keys.join(file)));
            }
        }
        if let Some(host) = self.https_host {
            let https = self.https();
            https.create(name, host)?;
            created.extend(https.key.exists().then_some(https.key));
        }
        Ok(created.iter().try_for_each(|file| self.give_to_daemon(file))?)
    }

    /// Returns what is public of the party's keys.
    pub(super) fn public_keys(&self) -> Result<PublicKeys, CommandError> {
        let (party, mut keys) = (self.party.name.clone(), PublicKeys::default());
        let client_certificate = self.keys.join(OfficerClient(&party).certificate_name());
        let first = match self.party.duty {
            Duty::Site(..) => self.node_keys(),
            Duty::Coordinator(_) => self.keys.join(COORDINATOR_IDENTITY_FILE),
            Duty::Officer(_) | Duty::Client(_) => client_certificate.clone(),
        };
        if !first.exists() {
            let directory = files::absolute(&self.keys)?.display().to_string();
            return Err(InvitationError::NoKeys { party, directory }.into());
        }
        match self.party.duty {
            Duty::Site(id, machine) => {
                let own = NodeKeys::load(&first).map_err(|error| self.failure(&error))?;
                keys.node = Some(own.entry(id, &machine.address.to_string()));
            }
            Duty::Coordinator(_) => {
                let [certificate, key] = self.coordinator_tls();
                let tls = TlsIdentity::load(&certificate, &key).map_err(|error| self.failure(&error))?;
                let identity: PublicKey = files::read_json(&first, "identity key", COORDINATOR_IDENTITY_BYTES_MAX)?;
                keys.coordinator = Some(CoordinatorEntry { id: party, tls_spki: tls.spki_hash(), identity });
            }
            Duty::Officer(role) => {
                let officer = OfficerKeyFile::read(&self.officer_key())?.officer;
                if officer.id != party || officer.role != role {
                    let file = self.officer_key().display().to_string();
                    return Err(InvitationError::OtherOfficer { file, party }.into());
                }
                keys.officer = Some(officer);
            }
            Duty::Client(_) => {}
        }
        if first == client_certificate {
            keys.client_certificate = files::read_certificates_der(&client_certificate)?.into_iter().next().map(Blob);
        }
        if let Some(host) = self.https_host {
            (keys.https_host, keys.https_issuers) = (Some(host.to_owned()), self.https().issuers(host)?);
        }
        Ok(keys)
    }

    /// The keys appear under their name all at once, so that an interrupted run leaves no part of a set.
    fn generate_node_keys(&self, id: NodeId, address: &str) -> Result<(), CommandError> {
        let directory = self.node_keys();
        if directory.exists() && !files::is_empty_directory(&directory)? {
            return Ok(());
        }
        let unfinished = self.keys.join(".keys-unfinished");
        if unfinished.exists() {
            fs::remove_dir_all(&unfinished).map_err(|source| files::system("remove", &unfinished, source))?;
        }
        NodeKeys::init(&unfinished, id, address).map_err(|error| self.failure(&error))?;
        for entry in WalkDir::new(&unfinished).contents_first(true) {
            self.give_to_daemon(entry.map_err(|error| self.failure(&error))?.path())?;
        }
        Ok(files::move_to(&unfinished, &directory)?)
    }

    fn node_keys(&self) -> PathBuf {
        self.keys.join("keys")
    }

    fn coordinator_tls(&self) -> [PathBuf; 2] {
        ["identity.pem", "identity.key"].map(|name| self.keys.join(name))
    }

    fn https(&self) -> HttpsFiles {
        let certificate = match self.party.duty {
            Duty::Coordinator(_) => CoordinatorFiles::of(self.layout).https_certificate.into(),
            _ => self.keys.join("https.crt"),
        };
        HttpsFiles { key: self.keys.join("https.key"), certificate, issuer: self.keys.join("https-issuer.pem") }
    }

    pub(super) fn give_to_daemon(&self, path: &Path) -> Result<(), FileError> {
        let Some((user, group)) = self.owner else { return Ok(()) };
        lchown(path, Some(user), Some(group)).map_err(|source| files::system("set the owner of", path, source))
    }

    fn failure(&self, error: &dyn std::error::Error) -> InvitationError {
        InvitationError::Keys { directory: self.keys.display().to_string(), detail: Detail(chain(error)) }
    }
}
