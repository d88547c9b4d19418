//! Genesis and everybody's keys: officers, terminals, holders, and the identities of nodes.

use std::cell::RefCell;
use std::collections::BTreeMap;

use ed25519_dalek::{Signer as _, SigningKey};
use warifu_core::identity::NodeIdentity;
use warifu_core::registry::{MemoryStore, Registry as _};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{
    Approval, Blob, ClusterId, CoordinatorEntry, Genesis, GenesisBody, KeyRules, Name, NodeEntry, NodeId, OfficerRole,
    Order, OrderBody, OrderCommand, OrderId, Policy, PublicKey, SpkiHash, TerminalId, Threshold, UnixMillis,
};
use warifu_testkit::{Officers, SeedTree, TestSigner};

use super::cost::{self, Of};
use super::event::Place;
use super::pki::TrialPki;
use super::plan::FaultPlan;
use super::sealing::{Sealing, TrialKeys};

/// An attempt at a ceremony: short, so that a run sees many.
const CEREMONY_MILLIS: u64 = 6_000;
/// Notice of a card that no bound card agrees to.
const BINDING_DELAY_MILLIS: u64 = 2_000;
/// Where all trial terminals stand.
pub(super) const CLINIC: &str = "clinic-1";

pub(super) const fn desk(number: u8) -> TerminalId {
    TerminalId::new([number; TerminalId::LEN])
}

pub(super) struct People {
    pub(super) genesis: Genesis,
    pub(super) officers: Officers,
    seed: u64,
    /// Keys that were used before, by their seed: making the public half costs as much as signing.
    keys: RefCell<BTreeMap<[u8; 32], SigningKey>>,
}

impl People {
    pub(super) fn found(plan: &FaultPlan) -> anyhow::Result<Self> {
        let seed = plan.seed;
        let officers = Officers::with_keys(|id| TestSigner::Ed25519(key_of(seed, id, 0)));
        let coordinators = (0..plan.coordinators).map(|number| {
            let key = key_of(seed, "coordinator", u64::from(number));
            CoordinatorEntry {
                id: coordinator_name(number.into()),
                tls_spki: SpkiHash::new(sha256(&public_bytes(&key))),
                identity: public(&key),
            }
        });
        let mut body = GenesisBody {
            name: "simulated".parse()?,
            key_rules: None,
            threshold: Threshold(plan.threshold),
            liars: plan.liars,
            minority_threshold: plan.minority,
            policy: policy(),
            nodes: (1..=plan.nodes).filter_map(NodeId::new).map(|id| node_entry(seed, id, 0)).collect(),
            coordinators: coordinators.collect(),
            anchors: TrialPki::get().anchors(),
            ..officers.genesis_body()
        };
        plan.origin.shape(&mut body, KeyRules::ALLOW_ALL);
        Ok(Self { genesis: Genesis::new(officers.sign_genesis(body))?, officers, seed, keys: RefCell::default() })
    }

    pub(super) fn cluster(&self) -> ClusterId {
        self.genesis.cluster()
    }

    /// A node's identity on its `store`th store.
    pub(super) fn identity(&self, site: NodeId, store: u32) -> NodeIdentity {
        NodeIdentity::new(site, self.cluster(), site_key(self.seed, site, store))
    }

    /// A node's entry in the roster on its `store`th store.
    pub(super) fn entry(&self, site: NodeId, store: u32) -> NodeEntry {
        node_entry(self.seed, site, store)
    }

    pub(super) fn desk(&self, terminal: TerminalId) -> SigningKey {
        self.key("desk", u64::from(terminal.as_bytes()[0]))
    }

    /// The key of the `number`th session of the run.
    pub(super) fn session(&self, number: u64) -> SigningKey {
        self.key("session", number)
    }

    /// What seals for the node with this public sealing key, and opens there.
    pub(super) fn sealing_for(&self, public: &[u8]) -> Sealing {
        Sealing::new(self.seed, public)
    }

    /// What a process of a node makes one-time keys with.
    pub(super) fn one_time_keys(&self, place: Place, generation: u64) -> TrialKeys {
        let process = u64::from(place.node.get()) << 48 | u64::from(place.copy) << 40 | generation;
        TrialKeys::new(self.seed, SeedTree::new(self.seed).rng("one-time keys", process))
    }

    fn key(&self, part: &str, number: u64) -> SigningKey {
        let seed = key_seed(self.seed, part, number);
        self.keys.borrow_mut().entry(seed).or_insert_with(|| SigningKey::from_bytes(&seed)).clone()
    }

    /// An approved order, for its object as `state` knows it.
    pub(super) fn order(
        &self,
        state: &MemoryStore,
        not_after: UnixMillis,
        id: OrderId,
        command: OrderCommand,
    ) -> Option<Order> {
        let object_version = state.version_for(&command).ok()?;
        Some(self.approve(
            &state.cluster().ok()?.policy,
            OrderBody { cluster: self.cluster(), id, not_after, object_version, command },
        ))
    }

    /// Gives an order exactly the approvals that a policy asks for.
    pub(super) fn approve(&self, policy: &Policy, body: OrderBody) -> Order {
        let rules = policy.rules_for(body.command.class());
        let approvals = rules.iter().flat_map(|rule| self.approvals(&body, rule.role, rule.count.into())).collect();
        Order { body, approvals, consents: Vec::new() }
    }

    /// Approvals of so many officers with this role.
    pub(super) fn approvals(&self, body: &OrderBody, role: OfficerRole, count: usize) -> Vec<Approval> {
        cost::of(Of::Signatures, || self.officers.approvals(body, role, count))
    }
}

/// The policy that a run begins with: what takes hours or days elsewhere is short.
pub(super) fn policy() -> Policy {
    Policy { ceremony_millis_max: CEREMONY_MILLIS, binding_delay_millis: BINDING_DELAY_MILLIS, ..Policy::default() }
}

pub(super) fn coordinator_name(number: usize) -> Name {
    warifu_testkit::name(&format!("coordinator-{}", number + 1))
}

pub(super) fn sign(key: &SigningKey, message: &[u8]) -> Blob {
    cost::of(Of::Signatures, || Blob(key.sign(message).to_bytes().to_vec()))
}

/// The public half as the protocol writes it.
pub(super) fn public(key: &SigningKey) -> PublicKey {
    PublicKey::Ed25519(public_bytes(key))
}

fn public_bytes(key: &SigningKey) -> [u8; 32] {
    key.verifying_key().to_bytes()
}

fn node_entry(seed: u64, id: NodeId, store: u32) -> NodeEntry {
    let key = site_key(seed, id, store);
    let spki = SpkiHash::new(sha256(&[&[0x71][..], &public_bytes(&key)].concat()));
    NodeEntry {
        id,
        address: format!("node-{id}.trial.invalid:7001"),
        tls_spki: spki,
        identity: public(&key),
        sealing_key: Blob([vec![id.get(); 1212], store.to_be_bytes().to_vec()].concat()),
    }
}

fn site_key(seed: u64, site: NodeId, store: u32) -> SigningKey {
    key_of(seed, "site", u64::from(site.get()) << 32 | u64::from(store))
}

fn key_of(seed: u64, part: &str, number: u64) -> SigningKey {
    SigningKey::from_bytes(&key_seed(seed, part, number))
}

fn key_seed(seed: u64, part: &str, number: u64) -> [u8; 32] {
    sha256(&[&seed.to_be_bytes()[..], b"key of ", part.as_bytes(), &number.to_be_bytes()].concat())
}
