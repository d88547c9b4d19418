//! Records of credentials: their keys, share nodes, certificates and cards.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use warifu_pki::CertificateKey;
use warifu_protocol::wire::{AuthenticatorView, CredentialState, CredentialView, PendingView};
use warifu_protocol::{
    AuthenticatorKind, Blob, CeremonyId, CertificateHash, ClusterRecord, CredentialId, Epoch, Name, NodeId,
    ObjectVersion, OrderId, Origin, Refusal, Sha256, SpkiHash, SubjectFields, Threshold, UnixMillis,
};
use warifu_threshold::ed25519::PublicPackage;
use warifu_threshold::rsa::KeyState;
use warifu_threshold::{GroupKey, PublicKeyBytes, Suite};

/// A credential.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CredentialRecord {
    /// The CA's identifier of the holder.
    pub holder: Name,
    /// Subject of CSR and certificate.
    pub subject: SubjectFields,
    pub state: CredentialState,
    /// Officers suspended it, and have not resumed it.
    pub suspended_by_order: bool,
    /// Its certificate is on its CA's list; another one ends that.
    pub certificate_listed: bool,
    /// Its certificate is past its end by the log's time; another one ends that.
    pub certificate_ended: bool,
    /// Raised by each change.
    pub version: ObjectVersion,
    /// Generation of its shares.
    pub epoch: Epoch,
    /// How that generation came to be, and who was ever given a share of it.
    pub epoch_made: EpochMade,
    /// The order that enrolled it.
    pub enrolled_by: OrderId,
    /// The ceremony that made its key.
    pub ceremony: CeremonyId,
    /// Nodes that were given a share, ascending. Whether they have it still, [`StoreNumbers::share_nodes`] says.
    pub share_nodes: Vec<Holding>,
    /// The key, once generated.
    pub key: Option<CredentialKey>,
    /// The certificate, once installed.
    pub certificate: Option<CertificateRecord>,
    /// The epoch before the current one, while shares of it still sign.
    pub previous: Option<PreviousEpoch>,
    /// Bound cards.
    pub authenticators: Vec<AuthenticatorRecord>,
    /// Whether a card was ever bound: from then on no card is the first again, even when none is bound.
    pub ever_bound: bool,
    /// Cards whose binding takes effect by itself.
    pub pending: Vec<PendingBinding>,
    /// Where its key comes from.
    pub origin: Origin,
    /// When it is destroyed by itself, once it is revoked and the policy says so.
    pub destroy_at: Option<UnixMillis>,
}

/// The origin of an epoch of shares.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct EpochMade {
    /// Log index of the entry with which it came into use, or with which its refresh of an RSA key started; 0 before
    /// there is a key.
    pub index: u64,
    /// When it came into use.
    pub at: UnixMillis,
    /// Nodes that were ever given a share of it, ascending, whatever became of it there: as long as one of them is not
    /// in the roster any more, the key is due for a refresh.
    pub given: Vec<NodeId>,
}

impl EpochMade {
    pub(in crate::registry) fn give(&mut self, node: NodeId) {
        if let Err(place) = self.given.binary_search(&node) {
            self.given.insert(place, node);
        }
    }
}

/// An epoch of shares that is about to end.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PreviousEpoch {
    pub epoch: Epoch,
    /// Nodes that were given a share of it, ascending.
    pub share_nodes: Vec<Holding>,
}

/// A share that a node was given.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Holding {
    pub node: NodeId,
    /// [`ClusterRecord::store_number`] of the store that took it.
    pub store_number: u32,
}

/// The current store number of each node in the roster. A share in an earlier store is lost with that store, so
/// replacing a store marks all of its node's shares as missing without a change to any credential.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StoreNumbers(BTreeMap<NodeId, u32>);

impl StoreNumbers {
    /// Returns the store numbers of this cluster's roster.
    #[must_use]
    pub fn of(cluster: &ClusterRecord) -> Self {
        Self(cluster.nodes.iter().map(|node| (node.id, cluster.store_number(node.id))).collect())
    }

    /// Returns the holding of a node that receives a share now; `None` for a node that is not in the roster.
    #[must_use]
    pub fn holding(&self, node: NodeId) -> Option<Holding> {
        self.0.get(&node).map(|store_number| Holding { node, store_number: *store_number })
    }

    /// Returns the holdings of those of these nodes that are in the roster.
    pub(in crate::registry) fn holdings(&self, nodes: &[NodeId]) -> Vec<Holding> {
        nodes.iter().filter_map(|node| self.holding(*node)).collect()
    }

    /// Whether every one of these shares is still on its node's store.
    pub(in crate::registry) fn holds_all(&self, holdings: &[Holding]) -> bool {
        holdings.iter().all(|holding| self.holding(holding.node) == Some(*holding))
    }

    /// Whether a node of the roster has its share still.
    #[must_use]
    pub fn holds(&self, holdings: &[Holding], node: NodeId) -> bool {
        self.holding(node).is_some_and(|holding| holdings.contains(&holding))
    }

    /// The nodes of the roster that have their share still, ascending.
    #[must_use]
    pub fn share_nodes(&self, holdings: &[Holding]) -> Vec<NodeId> {
        holdings.iter().map(|holding| holding.node).filter(|node| self.holds(holdings, *node)).collect()
    }

    /// Checks that at least `needed` nodes have their share and are among those for which `stays` is true.
    ///
    /// # Errors
    /// [`Refusal::SharesLost`]: the key could neither sign nor be repaired.
    pub(in crate::registry) fn check_left(
        &self,
        credential: CredentialId,
        holdings: &[Holding],
        needed: u8,
        stays: impl Fn(NodeId) -> bool,
    ) -> Result<(), Refusal> {
        let remaining = self.share_nodes(holdings).into_iter().filter(|node| stays(*node)).count() as u8;
        if remaining < needed { Err(Refusal::SharesLost { credential, remaining, needed }) } else { Ok(()) }
    }
}

/// A generated key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CredentialKey {
    /// The Ed25519 group public key; of an RSA key its identifier.
    pub group_key: [u8; 32],
    /// Serialized `PublicKeyPackage`; of an RSA key its encoded [`KeyState`].
    pub public_key_package: Blob,
}

impl CredentialKey {
    /// Returns the key's suite. Every key in the state has a supported suite, because this binary applied the entry
    /// that created it.
    #[must_use]
    pub fn suite(&self) -> Suite {
        Suite::of(self.public_key_package.as_slice()).unwrap_or(Suite::Ed25519)
    }

    /// The public key, as certificates have it.
    #[must_use]
    pub fn public_key(&self) -> CertificateKey {
        let rsa = PublicKeyBytes::of_rsa(self.public_key_package.as_slice());
        CertificateKey::of_threshold(&rsa.unwrap_or(PublicKeyBytes::Ed25519(self.group_key)))
    }

    /// Returns the public state of an RSA key; `None` for another suite.
    #[must_use]
    pub fn rsa(&self) -> Option<KeyState> {
        KeyState::decode(self.public_key_package.as_slice()).ok()
    }
}

/// An installed certificate.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CertificateRecord {
    pub der: Blob,
    /// SHA-256 of the DER.
    pub hash: CertificateHash,
    /// Start of validity.
    pub not_before: UnixMillis,
    /// End of validity.
    pub not_after: UnixMillis,
    /// Its hcRole names.
    pub roles: Vec<String>,
    /// SHA-256 of its issuer's SubjectPublicKeyInfo.
    pub issuer: SpkiHash,
}

impl CertificateRecord {
    /// Whether it has begun and not ended.
    #[must_use]
    pub fn is_valid_at(&self, now: UnixMillis) -> bool {
        self.not_before <= now && now < self.ends_at()
    }

    /// The first instant at which it is past its end.
    #[must_use]
    pub const fn ends_at(&self) -> UnixMillis {
        self.not_after.plus(1)
    }
}

/// A bound card. Its serial is in no record, only in a digest together with its issuer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AuthenticatorRecord {
    /// SHA-256 of the certificate.
    pub card: CertificateHash,
    /// How it is recognised.
    pub kind: AuthenticatorKind,
    /// Digest of the issuer's key and the serial.
    pub serial_digest: Sha256,
    /// SHA-256 of its SubjectPublicKeyInfo.
    pub spki: SpkiHash,
    /// SHA-256 of its issuer's SubjectPublicKeyInfo.
    pub issuer: SpkiHash,
    /// Officers suspended it: it opens no session.
    pub suspended: bool,
}

/// A card that is bound by itself at an instant, unless officers end that before.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PendingBinding {
    /// What it becomes.
    pub authenticator: AuthenticatorRecord,
    pub effective_at: UnixMillis,
    /// The order that asked for it.
    pub order: OrderId,
}

/// The owner of a certificate's issuer and serial.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SerialOwner {
    /// A card bound to the credential.
    Card(CredentialId),
    /// The credential's own certificate.
    Certificate(CredentialId),
    /// An intermediate CA with this key, of which a list was taken.
    Authority(SpkiHash),
}

impl CredentialRecord {
    /// A credential that has no key yet.
    #[must_use]
    pub fn enrolled(holder: Name, subject: SubjectFields, order: OrderId, origin: Origin) -> Self {
        Self {
            holder,
            subject,
            state: CredentialState::Generating,
            suspended_by_order: false,
            certificate_listed: false,
            certificate_ended: false,
            version: ObjectVersion(1),
            epoch: Epoch(1),
            epoch_made: EpochMade::default(),
            enrolled_by: order,
            ceremony: CeremonyId::new(*order.as_bytes()),
            share_nodes: Vec::new(),
            previous: None,
            key: None,
            certificate: None,
            authenticators: Vec::new(),
            ever_bound: false,
            pending: Vec::new(),
            origin,
            destroy_at: None,
        }
    }

    /// Sets the state that follows from key, certificate, cards and suspensions. Each reason for a suspension ends by
    /// itself: neither officers nor a new certificate undo the other's. A revoked credential stays revoked.
    pub fn settle(&mut self) {
        self.state = match (self.state, &self.key, &self.certificate) {
            (CredentialState::Destroyed, ..) => CredentialState::Destroyed,
            (CredentialState::Revoked, ..) => CredentialState::Revoked,
            (_, None, _) => CredentialState::Generating,
            (_, Some(_), None) => CredentialState::Generated,
            (_, Some(_), Some(_)) if self.suspended_by_order || self.certificate_listed || self.certificate_ended => {
                CredentialState::Suspended
            }
            (_, Some(_), Some(_)) if self.authenticators.iter().all(|card| card.suspended) => {
                CredentialState::Certified
            }
            (_, Some(_), Some(_)) => CredentialState::Active,
        };
    }

    /// Whether it has a certificate and is neither revoked nor destroyed.
    pub(in crate::registry) const fn is_certified(&self) -> bool {
        matches!(self.state, CredentialState::Certified | CredentialState::Active | CredentialState::Suspended)
    }

    /// Whether this card is bound, suspended or not.
    pub(in crate::registry) fn has_card(&self, card: CertificateHash) -> bool {
        self.authenticators.iter().any(|bound| bound.card == card)
    }

    /// Returns the bound card with this digest of issuer and serial.
    pub(in crate::registry) fn card_with_serial(&self, digest: Sha256) -> Option<CertificateHash> {
        self.authenticators.iter().find(|bound| bound.serial_digest == digest).map(|bound| bound.card)
    }

    /// Records a node's share of the current epoch, in place of any on an earlier store.
    pub(in crate::registry) fn add_share(&mut self, holding: Holding) {
        self.share_nodes.retain(|held| held.node != holding.node);
        self.share_nodes.push(holding);
        self.share_nodes.sort_unstable();
        self.epoch_made.give(holding.node);
    }

    /// Returns the nodes that received a share of an epoch that signs now: the current one, or the one before while it
    /// lives.
    #[must_use]
    pub fn share_nodes_of(&self, epoch: Epoch) -> Option<&[Holding]> {
        if epoch == self.epoch {
            return Some(&self.share_nodes);
        }
        self.previous
            .as_ref()
            .filter(|previous| previous.epoch == epoch)
            .map(|previous| previous.share_nodes.as_slice())
    }

    /// Whether a node has by the log its share of an epoch that signs now, of a key that signs or may sign again.
    #[must_use]
    pub fn is_share_held(&self, epoch: Epoch, node: NodeId, stores: &StoreNumbers) -> bool {
        self.needs_shares() && self.share_nodes_of(epoch).is_some_and(|holdings| stores.holds(holdings, node))
    }

    /// Whether a node has by the log no share of the current epoch of a key that signs or may sign again.
    #[must_use]
    pub fn is_share_missing(&self, node: NodeId, stores: &StoreNumbers) -> bool {
        self.needs_shares() && !stores.holds(&self.share_nodes, node)
    }

    /// Whether a node may be given a share in the next epoch only: it had none in this one, a site that had one has
    /// left the roster, and enough others have theirs to make the next. Otherwise t - 1 Byzantine sites of the old
    /// roster and a new one could gather t shares of one epoch.
    #[must_use]
    pub fn waits_for_refresh(&self, node: NodeId, stores: &StoreNumbers, threshold: Threshold) -> bool {
        let given = &self.epoch_made.given;
        let is_new = !given.contains(&node) && given.iter().any(|given| stores.holding(*given).is_none());
        is_new && stores.share_nodes(&self.share_nodes).len() > usize::from(threshold.0)
    }

    /// The identifier of its public key, once it has one.
    #[must_use]
    pub fn key_id(&self) -> Option<Sha256> {
        self.key.as_ref().map(|key| Sha256::new(key.group_key))
    }

    /// The suite of its key, once it has one.
    #[must_use]
    pub fn suite(&self) -> Option<Suite> {
        self.key.as_ref().map(CredentialKey::suite)
    }

    /// Whether it has an Ed25519 key.
    #[must_use]
    pub fn is_ed25519(&self) -> bool {
        self.suite() == Some(Suite::Ed25519)
    }

    /// Whether it has an RSA key.
    #[must_use]
    pub fn is_rsa(&self) -> bool {
        matches!(self.suite(), Some(Suite::Rsa(_)))
    }

    /// Whether a node can have shares of the current epoch: all can of an Ed25519 key, and of an RSA key the members of
    /// that epoch.
    #[must_use]
    pub fn may_hold_share(&self, node: NodeId) -> bool {
        let key = self.key.as_ref().and_then(|key| GroupKey::decode(key.public_key_package.as_slice()).ok());
        key.is_some_and(|key| key.sites().contains(node.get()))
    }

    /// Whether this is the public image of a node's share in the current epoch.
    #[must_use]
    pub fn is_share_of(&self, node: NodeId, verifying_share: Option<[u8; 32]>) -> bool {
        verifying_share.is_some() && verifying_share == self.verifying_share(node)
    }

    /// The public image of a node's share in the current epoch, 32 bytes, if the key has one for it.
    #[must_use]
    pub fn verifying_share(&self, node: NodeId) -> Option<[u8; 32]> {
        PublicPackage::decode(self.key.as_ref()?.public_key_package.as_slice()).ok()?.verifying_share(node.get())
    }

    /// Whether this epoch was in use and is no more. Of later epochs the record alone cannot tell.
    #[must_use]
    pub(crate) fn is_over(&self, epoch: Epoch) -> bool {
        epoch < self.epoch && self.share_nodes_of(epoch).is_none()
    }

    /// Whether it has a key that signs or may sign again, so that a node without a share of it is to get one.
    #[must_use]
    pub const fn needs_shares(&self) -> bool {
        match self.state {
            CredentialState::Generated
            | CredentialState::Certified
            | CredentialState::Active
            | CredentialState::Suspended => true,
            CredentialState::Generating | CredentialState::Revoked | CredentialState::Destroyed => false,
        }
    }

    /// Returns the public view of the record, given the nodes' current stores.
    #[must_use]
    pub fn view(&self, credential: CredentialId, stores: &StoreNumbers) -> CredentialView {
        CredentialView {
            credential,
            holder: self.holder.clone(),
            subject: self.subject.clone(),
            state: self.state,
            version: self.version,
            epoch: self.epoch,
            ceremony: self.ceremony,
            public_key_package: self.key.as_ref().map(|key| key.public_key_package.clone()),
            certificate: self.certificate.as_ref().map(|certificate| certificate.der.clone()),
            authenticators: self
                .authenticators
                .iter()
                .map(|card| AuthenticatorView { card: card.card, kind: card.kind, suspended: card.suspended })
                .collect(),
            pending: self
                .pending
                .iter()
                .map(|pending| PendingView {
                    card: pending.authenticator.card,
                    kind: pending.authenticator.kind,
                    effective_at: pending.effective_at,
                    order: pending.order,
                })
                .collect(),
            holders: stores.share_nodes(&self.share_nodes),
            origin: self.origin.clone(),
            destroy_at: self.destroy_at,
        }
    }
}
