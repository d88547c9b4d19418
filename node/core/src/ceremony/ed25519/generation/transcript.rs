//! The hashes that bind the messages of a ceremony together.

use warifu_protocol::canonical::{postcard_message, sha256};
use warifu_protocol::{NodeId, NodeSigned, Round1, Round2Hashes, Sha256};

/// Domain tag of the transcript.
const TAG_TRANSCRIPT: &str = "warifu-transcript-v1";

/// The hash of everything that an attempt has in the log before its confirmations: all round-1 messages, then all
/// round-2 hashes, each in the order of the nodes. Participants that confirm the same one have seen the same broadcast.
#[must_use]
pub fn transcript(round1: &[NodeSigned<Round1>], hashes: &[NodeSigned<Round2Hashes>]) -> Sha256 {
    let round1: Vec<(NodeId, &Round1)> = round1.iter().map(|message| (message.node, &message.body)).collect();
    let hashes: Vec<(NodeId, &Round2Hashes)> = hashes.iter().map(|message| (message.node, &message.body)).collect();
    Sha256::new(sha256(&postcard_message(TAG_TRANSCRIPT, &(round1, hashes))))
}
