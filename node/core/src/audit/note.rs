//! Checkpoints as signed notes with cosignatures, which standard transparency-log tools can verify.

use ed25519_dalek::Signer as _;
use signed_note::{Signature, key_id};
use tlog_tiles::checkpoint::Checkpoint as TreeCheckpoint;
use tlog_tiles::tlog::Hash;
use warifu_protocol::{Checkpoint, ClusterId, ClusterRecord, LogId, NodeId, PublicKey, Sha256, UnixMillis};

use crate::identity::NodeIdentity;

/// Largest note that is read. A note has about 250 bytes, and each of at most 14 cosignatures adds 150.
pub const NOTE_BYTES_MAX: usize = 4 * 1024;
/// The signature type of a log's own signature in C2SP `signed-note`: Ed25519.
const TYPE_LOG: u8 = 0x01;
/// The signature type of C2SP `tlog-cosignature`: Ed25519 with a timestamp.
const TYPE_WITNESS: u8 = 0x04;

/// A checkpoint whose signatures were verified.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenedCheckpoint {
    pub log: LogId,
    pub checkpoint: Checkpoint,
    /// The other nodes that cosigned it, each with the time on its own clock.
    pub witnesses: Vec<(LogId, UnixMillis)>,
}

/// Why a note is not a valid checkpoint.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CheckpointError {
    /// The note is larger than [`NOTE_BYTES_MAX`].
    #[error("the checkpoint has {size} bytes, more than {NOTE_BYTES_MAX}")]
    TooLarge { size: usize },
    /// The text is not a signed checkpoint.
    #[error("the checkpoint is malformed")]
    Malformed,
    /// The log is not a store of this cluster.
    #[error("the checkpoint names {name:?}, which is not a store of this cluster")]
    Unknown { name: String },
    /// A signature or cosignature does not verify.
    #[error("the signature of {signer} on the checkpoint is invalid")]
    Signature { signer: LogId },
    /// A node has signed twice, which could pass for two witnesses.
    #[error("node {node} has signed the checkpoint twice")]
    Repeated { node: NodeId },
    /// Too few other nodes have cosigned.
    #[error("the checkpoint of {log} has {found} cosignatures, but needs {needed}")]
    Unwitnessed { log: LogId, found: usize, needed: usize },
}

/// Returns the name of a log, which is also the name of its node's key: `warifu/CLUSTER/node-N/store-S`, with the
/// first 16 digits of the cluster id.
#[must_use]
pub fn origin(cluster: ClusterId, log: LogId) -> String {
    format!("warifu/{:.16}/node-{}/store-{}", cluster.to_string(), log.node, log.store)
}

/// Signs a checkpoint of the node's own log, which is on its store with this number.
///
/// # Panics
/// Never: an origin is not empty.
#[must_use]
pub fn checkpoint_note(identity: &NodeIdentity, store: u32, checkpoint: &Checkpoint) -> String {
    let name = origin(identity.cluster(), LogId { node: identity.node(), store });
    let body = TreeCheckpoint::new(&name, checkpoint.size, Hash(*checkpoint.root.as_bytes()), "");
    let text = String::from_utf8(body.expect("an origin is not empty").to_bytes()).expect("a checkpoint is UTF-8");
    let signature = identity.key().sign(text.as_bytes()).to_vec();
    format!("{text}\n{}", signature_line(identity, name, TYPE_LOG, signature))
}

/// Returns the line with which a witness on its store with this number cosigns a note. The caller has checked that the
/// checkpoint continues the log.
#[must_use]
pub fn cosignature(identity: &NodeIdentity, store: u32, note: &str, now: UnixMillis) -> String {
    let text = split(note).map_or(note, |(text, _)| text);
    let signature = identity.key().sign(&cosigned_message(now.as_secs(), text)).to_bytes();
    let name = origin(identity.cluster(), LogId { node: identity.node(), store });
    signature_line(identity, name, TYPE_WITNESS, [now.as_secs().to_be_bytes().as_slice(), &signature].concat())
}

/// Verifies a note: the first signature must be the log's, and every other one a cosignature of another node. Those of
/// unknown keys are ignored, as `signed-note` demands.
///
/// # Errors
/// Any [`CheckpointError`] but `Unwitnessed`.
pub fn open_checkpoint(note: &str, cluster: &ClusterRecord) -> Result<OpenedCheckpoint, CheckpointError> {
    if note.len() > NOTE_BYTES_MAX {
        return Err(CheckpointError::TooLarge { size: note.len() });
    }
    let (text, lines) = split(note).ok_or(CheckpointError::Malformed)?;
    let body = TreeCheckpoint::from_bytes(text.as_bytes()).map_err(|_| CheckpointError::Malformed)?;
    let mut lines = lines.split('\n');
    let (log, key, own) = read_line(lines.next().unwrap_or_default(), TYPE_LOG, cluster)?;
    // An extension could say something that no reader looks at.
    if own.name() != body.origin() || !body.extension().is_empty() {
        return Err(CheckpointError::Malformed);
    }
    key.verify(text.as_bytes(), own.signature()).map_err(|_| CheckpointError::Signature { signer: log })?;
    let mut witnesses: Vec<(LogId, UnixMillis)> = Vec::new();
    for line in lines {
        let (signer, at) = match open_cosignature(text, line, cluster) {
            Err(CheckpointError::Unknown { .. }) => continue,
            opened => opened?,
        };
        if signer.node == log.node || witnesses.iter().any(|(earlier, _)| earlier.node == signer.node) {
            return Err(CheckpointError::Repeated { node: signer.node });
        }
        witnesses.push((signer, at));
    }
    let checkpoint = Checkpoint { size: body.size(), root: Sha256::new(body.hash().0) };
    Ok(OpenedCheckpoint { log, checkpoint, witnesses })
}

/// Verifies a note like [`open_checkpoint`], and requires [`ClusterRecord::witnesses_needed`] cosignatures.
///
/// # Errors
/// Any [`CheckpointError`].
pub fn open_cosigned(note: &str, cluster: &ClusterRecord) -> Result<OpenedCheckpoint, CheckpointError> {
    let opened = open_checkpoint(note, cluster)?;
    let (found, needed) = (opened.witnesses.len(), cluster.witnesses_needed());
    if found < needed { Err(CheckpointError::Unwitnessed { log: opened.log, found, needed }) } else { Ok(opened) }
}

/// Returns the witness whose valid cosignature of `note` a line is.
pub(super) fn cosigner(note: &str, line: &str, cluster: &ClusterRecord) -> Option<LogId> {
    open_cosignature(split(note)?.0, line.strip_suffix('\n')?, cluster).ok().map(|(signer, _)| signer)
}

fn open_cosignature(text: &str, line: &str, cluster: &ClusterRecord) -> Result<(LogId, UnixMillis), CheckpointError> {
    let (signer, key, line) = read_line(line, TYPE_WITNESS, cluster)?;
    let invalid = || CheckpointError::Signature { signer };
    let (seconds, signature) = line.signature().split_first_chunk().ok_or_else(invalid)?;
    let seconds = u64::from_be_bytes(*seconds);
    key.verify(&cosigned_message(seconds, text), signature).map_err(|_| invalid())?;
    Ok((signer, UnixMillis(seconds.saturating_mul(1000))))
}

/// Splits a note into its text, with the last line feed, and its signature lines, without the last line feed.
fn split(note: &str) -> Option<(&str, &str)> {
    let (text, lines) = note.split_at(note.find("\n\n")? + 1);
    Some((text, lines.strip_prefix('\n')?.strip_suffix('\n')?))
}

fn cosigned_message(seconds: u64, text: &str) -> Vec<u8> {
    format!("cosignature/v1\ntime {seconds}\n{text}").into_bytes()
}

fn signature_line(identity: &NodeIdentity, name: String, kind: u8, signature: Vec<u8>) -> String {
    let id = id_of(&name, kind, identity.key().verifying_key().as_bytes());
    let line = Signature::new(name, id, signature).expect("an origin is a valid key name");
    String::from_utf8(line.to_bytes()).expect("a signature line is UTF-8")
}

/// Parses a signature line and finds the key that it names.
fn read_line(line: &str, kind: u8, cluster: &ClusterRecord) -> Result<(LogId, PublicKey, Signature), CheckpointError> {
    let line = Signature::from_bytes(line.as_bytes()).map_err(|_| CheckpointError::Malformed)?;
    let known = log_named(line.name(), cluster.cluster).and_then(|log| Some((log, cluster.log_key(log)?)));
    let (signer, key) = known.ok_or_else(|| CheckpointError::Unknown { name: line.name().to_owned() })?;
    if matches!(key, PublicKey::Ed25519(bytes) if id_of(line.name(), kind, &bytes) == line.id()) {
        Ok((signer, key, line))
    } else {
        Err(CheckpointError::Signature { signer })
    }
}

fn log_named(name: &str, cluster: ClusterId) -> Option<LogId> {
    let (node, store) = name.rsplit_once("/node-")?.1.split_once("/store-")?;
    let log = LogId { node: NodeId::new(node.parse().ok()?)?, store: store.parse().ok()? };
    (origin(cluster, log) == name).then_some(log)
}

fn id_of(name: &str, kind: u8, key: &[u8; 32]) -> u32 {
    key_id(name, &[&[kind], key.as_slice()].concat())
}
