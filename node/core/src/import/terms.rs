//! The checks of an import at every node: first the public part, then the node's own packet against it.

use std::collections::BTreeSet;

use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::IMPORT_PACKET_BYTES_MAX;
use warifu_protocol::{
    ClusterId, ImportPacket, KeyImport, NodeId, PacketError, Refusal, SealingKey, Sha256, Threshold,
};
use warifu_threshold::ed25519::{KeyPackage, PublicPackage, check_commitment, dealt_share};
use zeroize::Zeroizing;

/// Version of a packet's plaintext.
const PLAINTEXT_VERSION: u8 = 1;

/// The plaintext of a packet: version, then the share.
#[must_use]
pub fn packet_plaintext(share: &[u8; 32]) -> Zeroizing<Vec<u8>> {
    let mut plaintext = Zeroizing::new(Vec::with_capacity(1 + share.len()));
    plaintext.push(PLAINTEXT_VERSION);
    plaintext.extend_from_slice(share);
    plaintext
}

/// Checks an import against the cluster's threshold and nodes (ascending), and makes the public key package that its
/// shares belong to.
///
/// # Errors
/// [`Refusal::ImportRefused`] for other numbers or nodes, [`Refusal::KeyRefused`] for points that are none, that
/// generate no group of prime order, or whose private half is public.
pub fn check_import(import: &KeyImport, threshold: Threshold, nodes: &[NodeId]) -> Result<PublicPackage, Refusal> {
    let refused = |reason: String| Err(Refusal::ImportRefused { reason });
    if import.commitment.len() != usize::from(threshold.0) {
        return refused(format!(
            "it is split for a threshold of {}, but the cluster's threshold is {}",
            import.commitment.len(),
            threshold.0
        ));
    }
    if !import.packets.iter().map(|(node, _)| node).eq(nodes) {
        return refused("it must have exactly one packet for each node of the roster, in ascending order".to_owned());
    }
    let mut distinct = BTreeSet::new();
    if !import.packets.iter().all(|(_, hash)| distinct.insert(hash)) {
        return refused("two nodes would receive the same packet".to_owned());
    }
    let sites: Vec<u8> = nodes.iter().map(|node| node.get()).collect();
    check_commitment(&points(import), &sites).map_err(|error| Refusal::KeyRefused { reason: error.to_string() })
}

/// Opens what was sealed for one node.
pub trait OpenPacket {
    /// Opens a packet that was sealed with the same context.
    ///
    /// # Errors
    /// When it was sealed for another node or context, or changed.
    fn open(&self, context: &[u8], packet: &[u8]) -> Result<Zeroizing<Vec<u8>>, PacketError>;
}

impl OpenPacket for SealingKey {
    fn open(&self, context: &[u8], packet: &[u8]) -> Result<Zeroizing<Vec<u8>>, PacketError> {
        Self::open(self, context, packet)
    }
}

/// Opens this node's packet and makes its share, if the packet is the one that was ordered and the share is the one of
/// the commitment.
///
/// # Errors
/// [`Refusal::PacketRefused`].
pub fn open_packet(
    import: &KeyImport,
    cluster: ClusterId,
    packet: &ImportPacket,
    key: &impl OpenPacket,
) -> Result<KeyPackage, Refusal> {
    let refused = |reason: &str| Refusal::PacketRefused { node: packet.node, reason: reason.to_owned() };
    check_packet(import, packet)?;
    let context = import.packet_context(cluster, packet.order, packet.node);
    let plaintext = key.open(&context, packet.sealed.as_slice()).map_err(|error| refused(&error.to_string()))?;
    match plaintext.split_first() {
        Some((&PLAINTEXT_VERSION, share)) => {
            dealt_share(&points(import), packet.node.get(), share).map_err(|error| refused(&error.to_string()))
        }
        Some(_) | None => Err(refused("it has an unsupported version")),
    }
}

/// Whether a packet is the one that was ordered for its node.
///
/// # Errors
/// [`Refusal::PacketRefused`].
pub(crate) fn check_packet(import: &KeyImport, packet: &ImportPacket) -> Result<(), Refusal> {
    let refused = |reason: &str| Err(Refusal::PacketRefused { node: packet.node, reason: reason.to_owned() });
    if packet.sealed.len() > IMPORT_PACKET_BYTES_MAX {
        return refused("it exceeds the maximum packet size");
    }
    let hash = Sha256::new(sha256(packet.sealed.as_slice()));
    if import.packet(packet.node) == Some(hash) {
        Ok(())
    } else {
        refused("it is not the packet that the order names for this node")
    }
}

fn points(import: &KeyImport) -> Vec<[u8; 32]> {
    import.commitment.iter().map(|point| *point.as_bytes()).collect()
}
