//! The files that a node reads before it opens its stores, and `warifu-node check`, which reads them without starting.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use serde::Serialize;
use warifu_protocol::cluster::ROSTER_FILE_BYTES_MAX;
use warifu_protocol::{
    ClusterId, ClusterRecord, ConsentsFile, Genesis, NodeId, PublicKey, RosterChain, RosterFile, SpkiHash, text,
};

use super::run_markers;
use super::store_pin;
use crate::background::backup::site_check::last_backup_devices;
use crate::base::vm_clone;
use crate::disk::config::{KekSource, NodeConfig, Pkcs11Settings};
use crate::disk::kek::{FileKek, KekError, KekProvider as _, Pkcs11Kek, TokenTrial};
use crate::disk::keys::NodeKeys;
use crate::disk::placement::{BackupPlaces, Storage};
use crate::disk::proof_file::ProofFile;
use crate::replicated::roster_trust::{FILE_REFUSED, RosterTrust};

/// The genesis, the roster file and the node's keys.
pub(crate) struct StartFiles {
    pub(crate) genesis: Arc<Genesis>,
    pub(crate) roster: RosterTrust,
    pub(crate) keys: NodeKeys,
}

impl StartFiles {
    pub(crate) fn read(config: &NodeConfig) -> anyhow::Result<Self> {
        let genesis = Arc::new(read_genesis(&config.node.genesis)?);
        let keys = NodeKeys::load(&config.node.keys).context("the node's keys")?;
        // A spare machine has the lost one's settings without its roster file, and a recovered store needs none.
        let is_recovered = ProofFile::new(&config.node.data, config.node.id).exists();
        let path = config.node.roster.as_deref().filter(|path| !is_recovered || path.exists());
        let file = path.map(|path| read_roster(path, &genesis)).transpose()?;
        let roster = RosterTrust {
            genesis: Arc::clone(&genesis),
            file,
            pin: store_pin::read(&config.node)?,
            identity: keys.identity(config.node.id, genesis.cluster()).public_key(),
        };
        Ok(Self { genesis, roster, keys })
    }

    /// Compares the pin and the keys with the roster as these files have it. A store may know a newer one.
    pub(crate) fn check_own_entry(&self, id: NodeId) -> anyhow::Result<()> {
        self.roster.check_without_state().context(FILE_REFUSED)?;
        let cluster = self
            .roster
            .file
            .as_ref()
            .map_or_else(|| ClusterRecord::founded(&self.genesis), |file| file.cluster().clone());
        check_entry(&cluster, id, &self.roster.identity, self.keys.tls.spki_hash())
    }
}

/// The result of a check that passed.
#[derive(Debug, Serialize)]
pub struct Checked {
    /// The node's id.
    pub node: NodeId,
    /// The id of its cluster.
    pub cluster: ClusterId,
    /// What remains to be done, or could not be checked.
    pub notes: Vec<String>,
}

/// Reads every file that the configuration names, except the stores. It changes nothing, except that it may try
/// a new key in a token.
///
/// # Errors
/// Fails if the node could not be founded, could not start, could not open its shares, or has unsafe storage.
pub fn check(config: &NodeConfig, backups: &BackupPlaces) -> anyhow::Result<Checked> {
    config.log.parse_filter()?;
    let files = StartFiles::read(config)?;
    let (node, cluster) = (config.node.id, files.genesis.cluster());
    let (has_store, mut notes) = (config.local_store().exists(), Vec::new());
    if !has_store {
        run_markers::refuse_if_it_has_run(config, cluster)?;
        notes.push(format!("there is no store in {}; a new node needs `found`", config.node.data.display()));
    }
    match files.check_own_entry(node) {
        Err(error) if has_store => notes.push(format!("the node starts only if its store knows better: {error:#}")),
        checked => checked?,
    }
    notes.extend(unused_setting(config).map(str::to_owned));
    match config.kek_source()? {
        KekSource::File(directory) => match FileKek::open(&directory) {
            Err(KekError::Missing { .. }) if !has_store => {
                notes.push(format!("there is no KEK in {}; `found` generates one", directory.display()));
            }
            kek => match kek.context("the key-encryption key")?.check_writable() {
                Err(error) if has_store => notes.push(error.to_string()),
                writable => writable.context("the key-encryption key")?,
            },
        },
        KekSource::Pkcs11(settings) | KekSource::Moving(_, settings) => {
            settings.check_files().context("the key-encryption key")?;
            notes.push(try_token(config, settings, cluster, has_store)?);
        }
    }
    if let Some(path) = &config.node.vm_generation_id_file {
        vm_clone::read_id(path).map_err(|source| vm_clone::GenerationIdError { path: path.clone(), source })?;
    }
    let storage = Storage::of(config);
    if has_store {
        let last = last_backup_devices(config);
        storage.check(last.unwrap_or_default())?;
        let note = "no backup has run yet; the first one compares the devices of its directories";
        notes.extend((last.is_none() && !storage.is_waived()).then(|| note.to_owned()));
    } else {
        storage.check_new(backups)?;
    }
    Ok(Checked { node, cluster, notes })
}

/// Tries a real key of the token, and returns a note that says what was tried.
fn try_token(
    config: &NodeConfig,
    settings: Pkcs11Settings,
    cluster: ClusterId,
    has_store: bool,
) -> anyhow::Result<String> {
    let token = settings.token.clone();
    if let Err(reason) = refuse_root(config) {
        return Ok(format!("the token `{token}` and its PIN were not tried: {reason}"));
    }
    match Pkcs11Kek::new(settings, cluster, config.node.id).try_key() {
        Ok(TokenTrial::Own(_)) if !has_store => bail!("the token has a KEK of this node, so {}", run_markers::LOST),
        Ok(TokenTrial::Own(generation)) => {
            Ok(format!("KEK generation {generation} in the token `{token}` works; it was not compared with the store"))
        }
        Ok(TokenTrial::New(_)) if has_store && config.kek.move_from.is_none() => bail!(
            "the token `{token}` has no KEK of this node: attach the node's own token, or name its key files in `kek.move_from`"
        ),
        Ok(TokenTrial::New(method)) => {
            Ok(format!("the token `{token}` has generated, used and destroyed a key for {method}"))
        }
        Err(error) => Err(error).context("the key-encryption key"),
    }
}

/// Returns a note if the settings have one that no longer does anything.
pub(crate) fn unused_setting(config: &NodeConfig) -> Option<&'static str> {
    let note = "`replacements_need_consent` has no effect, because every node demands consent: remove it from [node]";
    config.node.replacements_need_consent.map(|_| note)
}

/// Fails if root would create files for a node that runs as another user.
pub(crate) fn refuse_root(config: &NodeConfig) -> anyhow::Result<()> {
    refuse_root_for(&config.node.keys)
}

/// As [`refuse_root`], where the owner of this directory is the node's user.
pub(crate) fn refuse_root_for(keys: &Path) -> anyhow::Result<()> {
    let owner = std::fs::metadata(keys).with_context(|| format!("cannot read {}", keys.display()))?.uid();
    ensure!(
        owner == 0 || !rustix::process::geteuid().is_root(),
        "the node's user could not use files that root creates; run this command as the owner of {}",
        keys.display()
    );
    Ok(())
}

pub(crate) fn read_genesis(path: &Path) -> anyhow::Result<Genesis> {
    let text = text::read_file(path).with_context(|| format!("cannot read the genesis {}", path.display()))?;
    Genesis::from_toml(&text).context("the genesis is refused")
}

fn read_roster(path: &Path, genesis: &Genesis) -> anyhow::Result<RosterChain> {
    let refused = || format!("the roster {} is refused; export it again", path.display());
    let RosterFile { orders, consents: inside } =
        RosterFile::parse(&read_bounded(path, "roster")?).with_context(refused)?;
    let beside = ConsentsFile::beside(path);
    let ConsentsFile { consents } = if beside.exists() {
        serde_json::from_slice(read_bounded(&beside, "consents file")?.as_bytes())
            .with_context(|| format!("the consents file {} is refused; export the roster again", beside.display()))?
    } else {
        ConsentsFile::default()
    };
    RosterChain::verify(genesis, orders, &[inside, consents].concat()).with_context(refused)
}

fn read_bounded(path: &Path, what: &str) -> anyhow::Result<String> {
    let unreadable = || format!("cannot read the {what} {}", path.display());
    let size = std::fs::metadata(path).with_context(unreadable)?.len();
    ensure!(
        size <= ROSTER_FILE_BYTES_MAX as u64,
        "the {what} {} has {size} bytes, which exceeds the size limit",
        path.display()
    );
    text::read_file(path).with_context(unreadable)
}

/// Fails unless the cluster has this node with these keys.
pub(crate) fn check_entry(
    cluster: &ClusterRecord,
    id: NodeId,
    identity: &PublicKey,
    tls_spki: SpkiHash,
) -> anyhow::Result<()> {
    let hint = "if an order admitted the node with these keys, export the current roster with `warifu roster export` and set `roster = FILE` in [node]";
    let entry = cluster.node(id).with_context(|| format!("node {id} is not in the locally known roster; {hint}"))?;
    ensure!(
        entry.identity == *identity,
        "identity.key is not the key that the locally known roster names for node {id}; {hint}"
    );
    ensure!(
        entry.tls_spki == tls_spki,
        "tls.crt is not the identity that the locally known roster names for node {id}; {hint}"
    );
    Ok(())
}
