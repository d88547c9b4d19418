//! Keys that a dealer splits into shares: the order that officers approve, the messages between nodes, tool and log,
//! and the packets that nodes receive outside the log.
//!
//! 1. Officers order [`OrderCommand::DealKeys`](crate::OrderCommand): whose keys, how they came to be, and for which
//!    version of the roster ([`OrderId::of_dealing`]). For new keys they may instead name a dealer
//!    ([`OrderCommand::NewRsaKeys`](crate::OrderCommand)), who then signs this order alone (`DealNewKeys`).
//! 2. Each site logs a [`OneTimeKey`]. Its private half stays in memory and ends with the dealing, so that whoever
//!    recorded a packet cannot open it later, whatever is stolen then.
//! 3. The tool checks that it has one key of each site of that roster, for this order. It cuts each key, and has its
//!    public part logged ([`DealtKey`]) and each site's seeds delivered ([`KeyPacket`]).
//! 4. A site that has its shares on its disk, read back, says so ([`KeysReady`]).
//! 5. A signature of the new key over a line that only this dealing signs is logged ([`TestedKey`]): the key is in use.
//!
//! What is not in use when [`crate::limits::DEALING_MILLIS_MAX`] have passed by the log's time is given up
//! ([`DealingOverdue`]), and can be dealt again.

use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_DEALING_OVERDUE, TAG_KEY_PACKET, TAG_KEYS_READY, TAG_ONE_TIME_KEY, postcard_message};
use crate::{
    Blob, ClusterId, CredentialId, Enrolment, Epoch, NodeId, NodeSigned, NodeStatement, ObjectVersion, OrderBody,
    OrderCommand, OrderId, Sha256,
};

/// Begins the identifier of a dealing that names its roster. A random identifier has it once in 2^40.
const NAMES_ROSTER: [u8; 5] = *b"deal3";

impl OrderId {
    /// The identifier of an order that deals keys to the sites of this version of the roster: a mark, the version in
    /// three bytes, and the random bytes.
    ///
    /// Sites refuse the order under another roster and make no one-time keys for it, so that a tool with an old roster
    /// seals nothing for the keys of sites that were removed or replaced. The version is in the identifier because a
    /// stored type does not grow.
    #[must_use]
    pub fn of_dealing(roster: ObjectVersion, random: [u8; 8]) -> Self {
        // A version beyond 16 million is cut short, and so refused.
        let bytes = [&NAMES_ROSTER[..], &roster.0.to_be_bytes()[5..], &random].concat();
        Self::new(bytes.try_into().expect("5, 3 and 8 bytes are 16"))
    }
}

impl OrderBody {
    /// The version of the roster whose nodes get this order's keys. `None` for other orders, and for dealings that a tool
    /// of version 2 wrote.
    #[must_use]
    pub fn dealing_roster(&self) -> Option<ObjectVersion> {
        let &[high, middle, low, ..] = self.id.as_bytes().strip_prefix(&NAMES_ROSTER)? else { return None };
        let version = ObjectVersion(u32::from_be_bytes([0, high, middle, low]).into());
        let deals = matches!(self.command, OrderCommand::DealKeys { .. } | OrderCommand::DealNewKeys { .. });
        (deals || self.command.generated_bits().is_some()).then_some(version)
    }
}

/// The public description of a key that is to be dealt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct KeyToDeal {
    /// The credential that receives the key.
    pub enrolment: Enrolment,
    /// Identifier of the public key, which the threshold suite derives from the modulus.
    pub key: Sha256,
    /// Length of the modulus in bits, shown to the order's readers. Every node compares it with the key.
    pub bits: u16,
    /// The origin of the key.
    pub made: KeyMaking,
    /// DER of the key's existing certificate, which is installed with the key.
    #[serde(default)]
    pub certificate: Option<Blob>,
    /// DER of CA certificates between it and an anchor.
    #[serde(default)]
    pub intermediates: Vec<Blob>,
}

/// The origin of a dealt key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum KeyMaking {
    /// The complete private key existed before, and others may still have it.
    Imported,
    /// The officers' tool generated the key, dealt it and zeroized it.
    Dealt,
}

/// A node's one-time key for the packets of one dealing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct OneTimeKey {
    /// [`crate::OrderBody::digest`] of the order.
    pub order: Sha256,
    /// The public key: X25519, then ML-KEM-768.
    pub public: Blob,
}

impl NodeStatement for OneTimeKey {
    const TAG: &'static str = TAG_ONE_TIME_KEY;
}

/// The public part of a dealt key. It proves itself: nobody signs it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DealtKey {
    pub order: OrderId,
    pub credential: CredentialId,
    /// Modulus, public exponent, members and images of the shares, as the threshold suite encodes them.
    pub dealing: Blob,
}

/// A site has its shares of these keys on its disk, and has read them back.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeysReady {
    pub order: OrderId,
    /// Ascending.
    pub credentials: Vec<CredentialId>,
}

impl NodeStatement for KeysReady {
    const TAG: &'static str = TAG_KEYS_READY;
}

/// The first signature of a dealt key. It proves itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TestedKey {
    pub order: OrderId,
    pub credential: CredentialId,
    pub signature: Blob,
}

/// That the time of a dealing has passed. Counts only when it has by the log's time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DealingOverdue {
    pub order: OrderId,
}

impl NodeStatement for DealingOverdue {
    const TAG: &'static str = TAG_DEALING_OVERDUE;
}

/// One node's seeds of one dealt key, sealed to its one-time key: see [`crate::packet`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct KeyPacket {
    pub order: OrderId,
    pub credential: CredentialId,
    pub node: NodeId,
    /// At most [`crate::limits::KEY_PACKET_BYTES_MAX`] bytes.
    pub sealed: Blob,
}

impl KeyPacket {
    /// Returns the context that a packet is sealed with. A packet for another cluster, order, credential or node cannot
    /// be decrypted.
    #[must_use]
    pub fn context(cluster: ClusterId, order: OrderId, credential: CredentialId, node: NodeId) -> Vec<u8> {
        postcard_message(TAG_KEY_PACKET, &(cluster, order, credential, node))
    }
}

/// The progress of a dealing, for the dealer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct DealingView {
    pub order: OrderId,
    /// The nodes' one-time keys that are in the log.
    pub one_time_keys: Vec<NodeSigned<OneTimeKey>>,
    /// The participating nodes: the whole roster at the start of the dealing.
    pub nodes: Vec<NodeId>,
    /// The epoch of the shares.
    pub epoch: Epoch,
    pub keys: Vec<DealingKeyView>,
    /// True if the dealing has ended, successfully or not.
    pub ended: bool,
}

/// The progress of one key of a dealing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct DealingKeyView {
    pub credential: CredentialId,
    /// The public part as it was logged. It is absent once the key is in use or abandoned.
    pub state: Option<Blob>,
    /// Nodes that are ready.
    pub ready: Vec<NodeId>,
    /// True if the key is in use.
    pub in_use: bool,
}
