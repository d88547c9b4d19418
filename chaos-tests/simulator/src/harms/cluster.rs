//! One cluster: the production registry, the machines that have a node's keys, and what has been signed so far.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use ed25519_dalek::SigningKey;
use warifu_core::identity::NodeIdentity;
use warifu_core::registry::{self, KeyReads as _, MemoryStore, Overlay, Registry as _};
use warifu_protocol::{
    BootId, Challenge, ClusterRecord, Command, Consent, CredentialId, Genesis, LOG_ENTRY_VERSION, LogEntry, NodeEntry,
    NodeId, NodeSigned, NodeStarted, Order, RosterChain, SessionId, SessionOpening, Sha256, SharesFound, Statement,
    StopKind, StopObject, StoreId, TerminalId, UnixMillis,
};
use warifu_testkit::{Card, NOW, TestSigner, founded_store, node_entry_of, statement};

use super::cast::{CAST, NEXT_KEY};
use super::table::{Group, Member};
use crate::volume::Volume;

/// The keys of machines derive from numbers that begin here, above those of the officers.
const FIRST_MACHINE: u8 = 0x10;

/// A store with its keys, in the roster or not.
#[derive(Clone)]
pub(super) struct Machine {
    pub(super) entry: NodeEntry,
    pub(super) identity: NodeIdentity,
    pub(super) store: StoreId,
    /// True if the group set it up.
    pub(super) is_planted: bool,
}

/// The reason for which a CRL lists the doctor's card.
#[derive(Clone, Copy)]
pub(super) enum CardListing {
    Renewed,
    Lost,
}

#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) genesis: Genesis,
    pub(super) group: Group,
    pub(super) now: UnixMillis,
    pub(super) index: u64,
    pub(super) state: MemoryStore,
    /// The cluster record in `state`.
    pub(super) record: ClusterRecord,
    /// The sites that are cut off, and the state from which they still answer.
    pub(super) away: Option<(Vec<NodeId>, MemoryStore)>,
    pub(super) machines: Vec<Machine>,
    /// The stops that honest sites hold.
    pub(super) holds: Vec<(StopObject, StopKind)>,
    /// The doctor's first session, and the index of its login.
    pub(super) login: Option<(SessionId, u64)>,
    pub(super) card_listing: Option<CardListing>,
    /// The terminals whose key the group has.
    pub(super) terminals: Vec<TerminalId>,
    /// Every order that was sent, since the group reads the network.
    pub(super) orders: Vec<Order>,
    /// Every consent that was sent.
    pub(super) consents: Vec<NodeSigned<Consent>>,
    /// The digests of the orders that took effect.
    pub(super) applied: BTreeSet<Sha256>,
    /// The same at the backup point.
    pub(super) applied_at_point: BTreeSet<Sha256>,
    /// The journals and the point, which are equal at all honest sites.
    pub(super) volume: Volume,
    /// The orders that took effect and wait for the journal, by index.
    pub(super) unjournalled: BTreeMap<u64, Order>,
    /// The roster chain at each revision that an honest site has had.
    pub(super) chains: Vec<RosterChain>,
    /// The chain that the group's coordinator serves instead.
    pub(super) served: Option<RosterChain>,
}

pub(super) fn founding_entry(id: NodeId) -> NodeEntry {
    node_entry_of(id, FIRST_MACHINE + id.get() - 1)
}

impl Cluster {
    pub(super) fn new(genesis: Genesis) -> Self {
        let mut cluster = Self {
            group: Group::default(),
            now: NOW,
            index: 0,
            state: founded_store(&genesis),
            record: ClusterRecord::founded(&genesis),
            away: None,
            machines: Vec::new(),
            holds: Vec::new(),
            login: None,
            card_listing: None,
            terminals: Vec::new(),
            orders: Vec::new(),
            consents: Vec::new(),
            applied: BTreeSet::new(),
            applied_at_point: BTreeSet::new(),
            volume: Volume::new(NOW),
            unjournalled: BTreeMap::new(),
            chains: vec![RosterChain::founded(&genesis)],
            served: None,
            genesis,
        };
        for id in cluster.record.node_ids() {
            cluster.new_machine(id, false);
        }
        cluster
    }

    pub(super) fn threshold(&self) -> usize {
        self.record.threshold.0.into()
    }

    pub(super) fn chain(&self) -> &RosterChain {
        self.chains.last().expect("the chains begin with the genesis")
    }

    pub(super) fn new_machine(&mut self, id: NodeId, is_planted: bool) -> Machine {
        let seed = FIRST_MACHINE + self.machines.len() as u8;
        let machine = Machine {
            entry: node_entry_of(id, seed),
            identity: NodeIdentity::new(id, self.record.cluster, SigningKey::from_bytes(&[seed; 32])),
            store: StoreId::new([seed; StoreId::LEN]),
            is_planted,
        };
        self.machines.push(machine.clone());
        machine
    }

    /// Returns the machines that a roster names, in its order.
    pub(super) fn seated(&self, roster: &ClusterRecord) -> Vec<Machine> {
        let of = |entry: &NodeEntry| self.machines.iter().find(|machine| machine.entry.identity == entry.identity);
        roster.nodes.iter().filter_map(of).cloned().collect()
    }

    /// Returns true if the group has the machine's keys. Its sites are those with the lowest numbers.
    pub(super) fn is_groups(&self, machine: &Machine) -> bool {
        let is_retired = self.record.retired.iter().any(|retired| retired.identity == machine.entry.identity);
        let is_last = usize::from(machine.entry.id.get()) == self.genesis.body().nodes.len();
        machine.is_planted
            || machine.entry.id.get() <= self.group.count(Member::Site)
            || (is_retired && is_last && self.group.has(Member::RetiredStore))
    }

    pub(super) fn groups_seats(&self, roster: &ClusterRecord) -> Vec<Machine> {
        self.seated(roster).into_iter().filter(|machine| self.is_groups(machine)).collect()
    }

    pub(super) fn state_at(&self, site: NodeId) -> &MemoryStore {
        self.away.as_ref().filter(|(sites, _)| sites.contains(&site)).map_or(&self.state, |(_, state)| state)
    }

    /// Logs a command as an honest leader does.
    pub(super) fn log(&mut self, command: Command) -> Result<()> {
        self.log_in_version(command, registry::log_version(&self.state)?)
    }

    /// Logs a command, and fails if the registry refuses it.
    pub(super) fn log_in_version(&mut self, command: Command, version: u16) -> Result<()> {
        let entry = LogEntry { version, at: self.now, command };
        self.index += 1;
        let mut overlay = Overlay::new(&self.state);
        // `LogEntry::encode` would refuse a version that is too old for the command, and a lying leader does not.
        let outcome = registry::apply(&mut overlay, self.index, &postcard::to_vec(&entry)?)?.verdict.outcome;
        // Raft reaches each planned membership at once.
        let plan = overlay.membership_plans()?;
        if !plan.reached {
            registry::membership_applied(&mut overlay, &[plan.current.voters], &plan.current.nodes)?;
        }
        let changes = overlay.into_changes();
        self.state.write(&changes);
        outcome.with_context(|| entry.command.kind())?;
        if let Command::Order(order) = entry.command {
            self.applied.insert(order.body.digest());
            self.unjournalled.insert(self.index, order.clone());
            if self.record.version_for(&order.body.command).is_some() {
                self.follow_roster()?;
            }
        }
        Ok(())
    }

    /// Reads the changed cluster record, and starts each machine that it admits.
    pub(super) fn follow_roster(&mut self) -> Result<()> {
        let before = std::mem::replace(&mut self.record, self.state.cluster()?);
        let orders = self.state.roster_orders(0, usize::MAX)?;
        // A chain that askers refuse changes nothing for them.
        self.chains.extend(RosterChain::verify(&self.genesis, orders, &self.consents));
        for machine in self.seated(&self.record) {
            if before.nodes.iter().all(|entry| entry.identity != machine.entry.identity) {
                self.start(&machine, LOG_ENTRY_VERSION)?;
                // There may be no key to repair.
                let _ = self.report_shares(&machine, |found| Command::SharesFound(machine.identity.sign(found)));
            }
        }
        Ok(())
    }

    pub(super) fn start(&mut self, machine: &Machine, log_version: u16) -> Result<()> {
        let known = self.state.node(machine.entry.id)?;
        self.log(Command::NodeStarted(machine.identity.sign(NodeStarted {
            store: machine.store,
            incarnation: self.index + 1,
            boot: BootId::new(u128::from(self.index + 1).to_be_bytes()),
            audit_size: 1,
            raft_index: self.index,
            earlier: known.iter().map(|record| record.boot).collect(),
            log_version,
        })))
    }

    /// Logs a machine's next report about its shares of both holders' keys.
    pub(super) fn report_shares(&mut self, machine: &Machine, sign: impl FnOnce(SharesFound) -> Command) -> Result<()> {
        let number = self.state.node(machine.entry.id)?.context("the node never started")?.next_share_report_seq();
        let mut shares = Vec::new();
        for key in [CAST.doctor.credential(), NEXT_KEY, CAST.newcomer.credential()] {
            shares.extend(self.state.key_record(key)?.map(|record| (key, record.epoch)));
        }
        self.log(sign(SharesFound { number, shares }))
    }

    pub(super) fn open_session(
        &mut self,
        credential: CredentialId,
        card: &Card,
        terminal: TerminalId,
        key: &TestSigner,
    ) -> Result<SessionId> {
        let opening = self.opening(credential, card, terminal, key);
        let session = opening.statement.session();
        self.log(Command::SessionOpened(opening)).map(|()| session)
    }

    pub(super) fn opening(
        &self,
        credential: CredentialId,
        card: &Card,
        terminal: TerminalId,
        key: &TestSigner,
    ) -> SessionOpening {
        let nonce = Challenge::new(warifu_protocol::canonical::sha256(&self.index.to_be_bytes()));
        let statement =
            Statement { terminal, nonce, ..statement(self.record.cluster, credential, key.public(), self.now) };
        card.opening(statement, key, key)
    }
}
