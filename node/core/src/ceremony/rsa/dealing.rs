//! This node's role in dealings: it generates a one-time key for the packets, stores its shares of the dealt keys, and
//! reports that it is ready.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use warifu_protocol::limits::{DEALINGS_OPEN_MAX, KEY_PACKET_BYTES_MAX};
use warifu_protocol::wire::PacketAnswer;
use warifu_protocol::{
    Blob, CeremonyId, Command, CredentialId, DealingOverdue, KeyPacket, KeysReady, NodeId, OneTimeKey, OrderCommand,
    OrderId, PacketError, Refusal, SealingKey, UnixMillis, seal_packet,
};
use warifu_threshold::rsa::{KeyState, Packet, Shares};

use crate::ceremony::ed25519::generation::DEADLINE_GRACE_MILLIS;
use crate::ceremony::effect::{CeremonyEffect, CeremonyError};
use crate::ceremony::retry::{PROPOSE_RETRY_MILLIS, is_due};
use crate::ceremony::shares::OpenShare;
use crate::ceremony::terms::rsa_key_fits;
use crate::identity::NodeIdentity;
use crate::identity::site_set;
use crate::import::OpenPacket;
use crate::registry::{DealingRecord, Registry, StateStore, is_ordered};
use crate::signer::ShareRecord;

/// Makes keys that are used for one purpose and forgotten, and seals for those of other sites.
pub trait OneTimeKeys {
    /// The private half.
    type Key: OpenPacket;

    /// Makes one, with its public half.
    ///
    /// # Errors
    /// When the cryptographic library fails.
    fn make(&mut self) -> Result<(Self::Key, Blob), PacketError>;

    /// Seals for whoever has the private half of `recipient`.
    ///
    /// # Errors
    /// When it is no public half, or the cryptographic library fails.
    fn seal(&self, recipient: &[u8], context: &[u8], plaintext: &[u8]) -> Result<Blob, PacketError>;
}

/// Keys from the system's random numbers.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemKeys;

impl OneTimeKeys for SystemKeys {
    type Key = SealingKey;

    fn make(&mut self) -> Result<(SealingKey, Blob), PacketError> {
        SealingKey::generate().map(|key| {
            let public = key.public().clone();
            (key, public)
        })
    }

    fn seal(&self, recipient: &[u8], context: &[u8], plaintext: &[u8]) -> Result<Blob, PacketError> {
        seal_packet(recipient, context, plaintext)
    }
}

/// This node's part in all dealings.
///
/// Hand packets to [`Self::handle`], and call [`Self::step`] after every applied entry and about twice a second. Both
/// go by a state that is confirmed, or not at all.
///
/// # Security
/// One-time keys and, until they are on the disk, shares are in memory alone, and wiped with the dealing.
pub struct Dealings<M: OneTimeKeys = SystemKeys> {
    identity: NodeIdentity,
    maker: M,
    open: BTreeMap<OrderId, Open<M::Key>>,
}

struct Open<K> {
    key: K,
    public: Blob,
    /// Shares that were not seen on the disk yet, with the key that they were checked against.
    made: BTreeMap<CredentialId, (KeyState, Shares)>,
    /// Keys whose shares were read back from the disk in full, with the time of their last report. Each key has its
    /// own time, because the dealer waits for a new key, and a report that repeats a logged key is refused whole.
    read_back: BTreeMap<CredentialId, Option<UnixMillis>>,
    key_said_at: Option<UnixMillis>,
    overdue_said_at: Option<UnixMillis>,
}

impl<M: OneTimeKeys> Dealings<M> {
    /// Starts with nothing.
    #[must_use]
    pub const fn new(identity: NodeIdentity, maker: M) -> Self {
        Self { identity, maker, open: BTreeMap::new() }
    }

    /// Takes this node's seeds of a key, and makes its shares of them.
    ///
    /// # Errors
    /// Only when this node's store fails.
    pub fn handle<S: StateStore>(&mut self, packet: &KeyPacket, state: &S) -> Result<PacketAnswer, CeremonyError> {
        let own = self.identity.node();
        let refused =
            |reason: &str| Ok(PacketAnswer::Refused(Refusal::PacketRefused { node: own, reason: reason.to_owned() }));
        if packet.node != own {
            return refused("it is addressed to another node");
        }
        if packet.sealed.len() > KEY_PACKET_BYTES_MAX {
            return refused("it exceeds the maximum packet size");
        }
        let Some(record) = state.dealing(packet.order)? else { return Ok(PacketAnswer::NotYet) };
        let Some(dealt) = state.dealing_key(packet.order, packet.credential)? else {
            return Ok(PacketAnswer::Refused(Refusal::CredentialUnknown { credential: packet.credential }));
        };
        if dealt.in_use || dealt.ready.contains(&own) {
            return Ok(PacketAnswer::Taken);
        }
        if record.left == 0 {
            return Ok(PacketAnswer::Refused(Refusal::CeremonyStep));
        }
        let Some(public) = &dealt.state else { return Ok(PacketAnswer::NotYet) };
        let Some(open) = self.open.get_mut(&packet.order).filter(|open| is_logged(&record, own, &open.public)) else {
            return refused(
                "the node restarted after the dealing began and no longer has the packet's key; deal again after this dealing has ended",
            );
        };
        if open.made.contains_key(&packet.credential) || open.read_back.contains_key(&packet.credential) {
            return Ok(PacketAnswer::Taken);
        }
        let key = match KeyState::decode(public.as_slice()) {
            Ok(key) => key,
            Err(error) => return refused(&error.to_string()),
        };
        let cluster = state.cluster()?;
        if !rsa_key_fits(&cluster, record.epoch, &key, None) || key.members().sites() != site_set(&cluster.node_ids()) {
            return refused("the key is not dealt to the current roster; deal again after this dealing has ended");
        }
        // The state may have come in a forged snapshot, so this node verifies the officers' signatures itself.
        if !is_ordered(state, packet.order.into(), |command| deals(command, packet.credential, &key))? {
            return refused("the node cannot verify the officers' order; deal again after this dealing has ended");
        }
        // The context keeps a packet of another dealing, key or node from opening here.
        let context = KeyPacket::context(self.identity.cluster(), packet.order, packet.credential, own);
        let plaintext = match open.key.open(&context, packet.sealed.as_slice()) {
            Ok(plaintext) => plaintext,
            Err(error) => return refused(&error.to_string()),
        };
        let seeds = Packet::decode(&plaintext).map_err(|error| error.to_string());
        let shares =
            seeds.and_then(|seeds| Shares::from_packet(&key, own.get(), &seeds).map_err(|error| error.to_string()));
        match shares {
            Ok(shares) => {
                open.made.insert(packet.credential, (key, shares));
                Ok(PacketAnswer::Taken)
            }
            Err(reason) => refused(&reason),
        }
    }

    /// Says what is to be done for the open dealings. Calling it again with nothing changed asks for nothing before a
    /// retry interval has passed.
    ///
    /// # Errors
    /// Only when this node's store fails.
    pub fn step<S: StateStore>(
        &mut self,
        now: UnixMillis,
        state: &S,
        shares: &impl OpenShare,
    ) -> Result<Vec<CeremonyEffect>, CeremonyError> {
        let own = self.identity.node();
        let dealings = state.open_dealings(DEALINGS_OPEN_MAX)?;
        self.open.retain(|id, _| dealings.iter().any(|(open, _)| open == id));
        let mut effects = Vec::new();
        for (order, record) in dealings {
            if !record.nodes().contains(&own) {
                continue;
            }
            let open = match self.open.entry(order) {
                Entry::Occupied(open) => open.into_mut(),
                Entry::Vacant(place) => {
                    // The next step tries again. Without a one-time key this node cannot take part.
                    let Ok((key, public)) = self.maker.make() else { continue };
                    place.insert(Open {
                        key,
                        public,
                        made: BTreeMap::new(),
                        read_back: BTreeMap::new(),
                        key_said_at: None,
                        overdue_said_at: None,
                    })
                }
            };
            let has_key = record.one_time_keys.iter().any(|known| known.node == own);
            if !has_key && is_due(open.key_said_at, now, PROPOSE_RETRY_MILLIS) {
                open.key_said_at = Some(now);
                let statement = OneTimeKey { order: record.digest, public: open.public.clone() };
                effects.push(CeremonyEffect::Propose(Command::OneTimeKey(self.identity.sign(statement))));
            }
            let mut ready = open.look(state, order, &record, own, shares)?;
            ready.retain(|key| is_due(open.read_back.get(key).copied().flatten(), now, PROPOSE_RETRY_MILLIS));
            if !open.made.is_empty() {
                let shares = open.made.iter().map(|(id, (_, shares))| ShareRecord::of_rsa(*id, shares)).collect();
                effects.push(CeremonyEffect::StorePending { ceremony: CeremonyId::from(order), attempt: 1, shares });
            }
            if !ready.is_empty() {
                open.read_back.extend(ready.iter().map(|key| (*key, Some(now))));
                let statement = KeysReady { order, credentials: ready };
                effects.push(CeremonyEffect::Propose(Command::KeysReady(self.identity.sign(statement))));
            }
            let is_over = now >= record.deadline.plus(DEADLINE_GRACE_MILLIS);
            if is_over && is_due(open.overdue_said_at, now, PROPOSE_RETRY_MILLIS) {
                open.overdue_said_at = Some(now);
                effects.push(CeremonyEffect::Propose(Command::DealingOverdue(
                    self.identity.sign(DealingOverdue { order }),
                )));
            }
        }
        Ok(effects)
    }
}

impl<K> Open<K> {
    /// The keys whose shares are on the disk, read back and right, and of which the log does not know it.
    fn look<S: StateStore>(
        &mut self,
        state: &S,
        order: OrderId,
        record: &DealingRecord,
        own: NodeId,
        shares: &impl OpenShare,
    ) -> Result<Vec<CredentialId>, CeremonyError> {
        let mut ready = Vec::new();
        for (credential, dealt) in state.dealing_keys(order)? {
            let Some(public) = dealt.state.filter(|_| !dealt.ready.contains(&own)) else {
                self.made.remove(&credential);
                continue;
            };
            if let Entry::Vacant(unread) = self.read_back.entry(credential) {
                let Some(stored) = shares.open_record(credential, record.epoch) else { continue };
                let Ok(key) = KeyState::decode(public.as_slice()) else { continue };
                // The shares are read back from the disk, because a node that reports too early may leave the key with
                // too few of them.
                let is_right = |bytes| match self.made.get(&credential) {
                    Some((checked, shares)) => *checked == key && shares.is_stored_as(bytes),
                    None => Shares::read_back(bytes, &key).is_ok(),
                };
                if !stored.rsa_bytes().is_some_and(is_right) {
                    continue;
                }
                unread.insert(None);
                self.made.remove(&credential);
            }
            ready.push(credential);
        }
        Ok(ready)
    }
}

/// Whether a command gives this key to this credential.
fn deals(command: &OrderCommand, credential: CredentialId, key: &KeyState) -> bool {
    let (OrderCommand::DealKeys { keys } | OrderCommand::DealNewKeys { keys, .. }) = command else { return false };
    keys.iter().any(|ordered| ordered.enrolment.credential == credential && *ordered.key.as_bytes() == key.key().id().0)
}

fn is_logged(record: &DealingRecord, own: NodeId, public: &Blob) -> bool {
    record.one_time_keys.iter().any(|known| known.node == own && known.body.public == *public)
}

impl<M: OneTimeKeys> fmt::Debug for Dealings<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Dealings(node {}, {} open, <redacted>)", self.identity.node(), self.open.len())
    }
}
