//! The current cluster record: the genesis, changed only by orders. Nodes keep it in their state; anyone who has the
//! genesis and the orders can derive the same record offline.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::card_status::StatusSource;
use crate::chain::check_converted_chain;
use crate::genesis::{Agreement, GenesisError};
use crate::wire::ObjectRef;
use crate::{
    AnchorEntry, ClusterId, CommandClass, Consent, CoordinatorEntry, Genesis, Name, NodeEntry, NodeId, NodeSigned,
    ObjectVersion, OfficerEntry, Order, OrderBody, OrderCommand, OrderId, Policy, PublicKey, Refusal, RosterChain,
    RosterNames, SpkiHash, Strictness, Threshold,
};

/// Nodes, coordinators, officers, policy and pinned CAs, each part with its version; the genesis is version 1 of each.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterRecord {
    pub cluster: ClusterId,
    pub threshold: Threshold,
    pub liars: u8,
    /// Whether t may be less than a majority of the nodes.
    pub minority_threshold: bool,
    /// The cluster's settings.
    pub policy: Policy,
    pub nodes: Vec<NodeEntry>,
    pub coordinators: Vec<CoordinatorEntry>,
    pub officers: Vec<OfficerEntry>,
    /// The pinned CAs.
    pub anchors: Vec<AnchorEntry>,
    /// Raised by each change of nodes, coordinators or officers.
    pub roster_version: ObjectVersion,
    /// Raised by each change of the policy.
    pub policy_version: ObjectVersion,
    /// Raised by each change of the pinned CAs.
    pub anchors_version: ObjectVersion,
    /// Keys of nodes that were removed or replaced; they never come back.
    pub retired: Vec<RetiredNode>,
    /// `None` in a legacy cluster. The stored encoding has no room for it, so whoever stores the record stores this
    /// beside it.
    #[serde(skip)]
    pub strict: Option<Strictness>,
    /// The pinned CAs that do not sign their own CRLs. It is stored beside the record too.
    #[serde(skip)]
    pub status_sources: Vec<StatusSource>,
    /// The names of officers and sites. They are stored beside the record too.
    #[serde(skip)]
    pub names: RosterNames,
}

/// A node's keys that count no more.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RetiredNode {
    /// The node that had them.
    pub id: NodeId,
    /// Its TLS identity.
    pub tls_spki: SpkiHash,
    /// Its identity key.
    pub identity: PublicKey,
}

impl ClusterRecord {
    /// The cluster as its founders agreed on it.
    #[must_use]
    pub fn founded(genesis: &Genesis) -> Self {
        let body = genesis.body();
        Self {
            cluster: genesis.cluster(),
            threshold: body.threshold,
            liars: body.liars,
            minority_threshold: body.minority_threshold,
            policy: body.effective_policy(),
            nodes: body.nodes.clone(),
            coordinators: body.coordinators.clone(),
            officers: body.officers.clone(),
            anchors: body.anchors.clone(),
            roster_version: ObjectVersion(1),
            policy_version: ObjectVersion(1),
            anchors_version: ObjectVersion(1),
            retired: Vec::new(),
            strict: body.key_rules.map(|key_rules| Strictness { since: 0, key_rules }),
            status_sources: body.status_sources.clone(),
            names: body.names.clone(),
        }
    }

    /// A site's entry.
    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&NodeEntry> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// A coordinator's entry.
    #[must_use]
    pub fn coordinator(&self, id: &Name) -> Option<&CoordinatorEntry> {
        self.coordinators.iter().find(|coordinator| coordinator.id == *id)
    }

    /// An officer's entry.
    #[must_use]
    pub fn officer(&self, id: &Name) -> Option<&OfficerEntry> {
        self.officers.iter().find(|officer| officer.id == *id)
    }

    /// All sites, ascending.
    #[must_use]
    pub fn node_ids(&self) -> Vec<NodeId> {
        let mut ids: Vec<_> = self.nodes.iter().map(|node| node.id).collect();
        ids.sort_unstable();
        ids
    }

    /// n−t+1+max(1, f): nodes whose receipts make a stop certain.
    #[must_use]
    pub fn stop_quorum(&self) -> usize {
        crate::ReceiptQuorum { nodes: self.nodes.len(), threshold: self.threshold, liars: self.liars }.needed()
    }

    /// Returns the number of times that a node with this id was removed or replaced. Shares that it received under a
    /// lower number are lost.
    #[must_use]
    pub fn store_number(&self, id: NodeId) -> u32 {
        u32::try_from(self.retired.iter().filter(|retired| retired.id == id).count()).unwrap_or(u32::MAX)
    }

    /// Number of orders that changed it since the genesis.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        let raised = self.roster_version.0 + self.policy_version.0 + self.anchors_version.0 - 3;
        // A conversion raises all three versions.
        if self.is_converted() { raised.saturating_sub(2) } else { raised }
    }

    /// The version that an order must name; `None` if it does not change the cluster record.
    #[must_use]
    pub fn version_for(&self, command: &OrderCommand) -> Option<ObjectVersion> {
        match command.versioned_object()? {
            ObjectRef::Roster => Some(self.roster_version),
            ObjectRef::Policy => Some(self.policy_version),
            ObjectRef::Anchors => Some(self.anchors_version),
            ObjectRef::Credential(_) | ObjectRef::Facility(_) | ObjectRef::Terminal(_) | ObjectRef::Client(_) => None,
        }
    }

    /// Checks that t sites of the present roster consent where the class asks for that; any consent that is wrong
    /// refuses the order.
    ///
    /// # Errors
    /// The first consent that is wrong or not asked for, or [`Refusal::ConsentsMissing`].
    pub fn check_consents(&self, order: &Order, class: CommandClass) -> Result<(), Refusal> {
        if !class.needs_consent() {
            // Officers do not sign the consents, so unneeded ones would let a relay put unchecked bytes into the log.
            return if order.consents.is_empty() { Ok(()) } else { Err(Refusal::ConsentUnneeded) };
        }
        let present = self.verify_consents(order)?;
        let needed = self.threshold.0;
        if present < usize::from(needed) {
            return Err(Refusal::ConsentsMissing { needed, present: present as u8 });
        }
        Ok(())
    }

    /// Number of consents, if each that is there is right.
    ///
    /// # Errors
    /// The first consent that is wrong.
    pub fn verify_consents(&self, order: &Order) -> Result<usize, Refusal> {
        let limit = u64::from(NodeId::MAX);
        if order.consents.len() as u64 > limit {
            return Err(Refusal::TooLarge { what: "consents".to_owned(), limit });
        }
        let digest = order.body.digest();
        let mut seen = BTreeSet::new();
        for consent in &order.consents {
            let node = consent.node;
            let entry = self.node(node).ok_or(Refusal::NodeUnknown { node })?;
            if consent.body.order != digest {
                return Err(Refusal::ConsentForeign { node });
            }
            if !seen.insert(node) {
                return Err(Refusal::ConsentDuplicate { node });
            }
            let invalid = |_| Refusal::SignatureInvalid { signer: format!("node {node} on its consent") };
            consent.verify(self.cluster, &entry.identity).map_err(invalid)?;
        }
        Ok(seen.len())
    }

    /// The cluster after an order that changes it. Says nothing about who approved it.
    ///
    /// # Errors
    /// [`Refusal::RosterRefused`], [`Refusal::PolicyRefused`] or [`Refusal::AnchorsRefused`] with the rule that would
    /// be broken; [`Refusal::ObjectVersionMoved`] for another version.
    pub fn revised(&self, order: &OrderBody) -> Result<Self, Refusal> {
        if let Some(current) = self.version_for(&order.command)
            && current != order.object_version
        {
            return Err(Refusal::ObjectVersionMoved { written: order.object_version, current });
        }
        let mut revised = self.clone();
        match &order.command {
            OrderCommand::UpdatePolicy { policy } => {
                revised.policy = self.effective_policy(policy);
                revised.policy_version.0 += 1;
                revised.check().map_err(|error| Refusal::PolicyRefused { reason: error.to_string() })?;
            }
            OrderCommand::UpdateAnchors { anchors } => {
                revised.anchors.clone_from(anchors);
                revised.anchors_version.0 += 1;
                revised.check().map_err(|error| Refusal::AnchorsRefused { reason: error.to_string() })?;
            }
            OrderCommand::SetStatusSources { sources } => {
                revised.status_sources.clone_from(sources);
                revised.anchors_version.0 += 1;
            }
            OrderCommand::UpdateRoster { nodes, coordinators, officers } => {
                revised.nodes.clone_from(nodes);
                revised.nodes.sort_by_key(|node| node.id);
                revised.coordinators.clone_from(coordinators);
                revised.officers.clone_from(officers);
                revised.forget_former_names();
                revised.roster_version.0 += 1;
                revised.check().map_err(|error| Refusal::RosterRefused { reason: error.to_string() })?;
                self.check_steps(&revised)?;
                for node in &self.nodes {
                    if revised.node(node.id).is_none() {
                        revised.retire(node);
                    }
                }
                revised.check_retired()?;
            }
            OrderCommand::SetRosterNames { names } => {
                names
                    .check(&self.nodes, &self.officers)
                    .map_err(|error| Refusal::RosterRefused { reason: error.to_string() })?;
                revised.names.clone_from(names);
                revised.policy_version.0 += 1;
            }
            OrderCommand::SetMinorityThreshold { allowed } => {
                revised.minority_threshold = *allowed;
                revised.roster_version.0 += 1;
                revised.check().map_err(|error| Refusal::RosterRefused { reason: error.to_string() })?;
            }
            OrderCommand::ReplaceStore { node, .. } => {
                let old = self.node(node.id).ok_or(Refusal::NodeUnknown { node: node.id })?;
                let has_old_keys = old.tls_spki == node.tls_spki
                    || old.identity == node.identity
                    || old.sealing_key == node.sealing_key;
                if has_old_keys {
                    let reason =
                        format!("node {} needs new keys: anyone who has its lost disk has the old ones", node.id);
                    return Err(Refusal::RosterRefused { reason });
                }
                revised.nodes.retain(|other| other.id != node.id);
                revised.nodes.push(node.clone());
                revised.nodes.sort_by_key(|node| node.id);
                revised.roster_version.0 += 1;
                revised.check().map_err(|error| Refusal::RosterRefused { reason: error.to_string() })?;
                revised.retire(old);
                revised.check_retired()?;
            }
            OrderCommand::MakeStrict(conversion) => return self.converted(conversion),
            OrderCommand::SetKeyRules { rules } => {
                let Some(strict) = &mut revised.strict else {
                    let reason = "a legacy cluster has no rules on keys; make it strict first".to_owned();
                    return Err(Refusal::PolicyRefused { reason });
                };
                strict.key_rules = *rules;
                revised.policy_version.0 += 1;
            }
            _ => {
                return Err(Refusal::Malformed {
                    what: "the order".to_owned(),
                    reason: "it does not change the cluster".to_owned(),
                });
            }
        }
        Ok(revised)
    }

    /// The cluster after an order, checked as every node checked it when it was applied, but for its time.
    ///
    /// # Errors
    /// Why a node would have refused it.
    pub fn follow(&self, order: &Order) -> Result<Self, Refusal> {
        self.check_authority(order)?;
        self.revised(&order.body)
    }

    /// Checks who gave an order: its cluster, approvals and consents, and the rules on keys. The log, a roster chain and
    /// a recovery plan all judge by this.
    pub fn check_authority(&self, order: &Order) -> Result<(), Refusal> {
        if order.body.cluster != self.cluster {
            return Err(Refusal::WrongCluster { found: order.body.cluster });
        }
        let class = order.body.command.class();
        let approved = self.check_approvals(order, class);
        if let Err(Refusal::ApprovalsMissing { needed, present, .. }) = approved
            && class == CommandClass::Revoke
            && self.is_strict()
        {
            return Err(Refusal::RevocationIncomplete { needed, present });
        }
        approved?;
        self.check_consents(order, class)?;
        self.check_key_rules(&order.body.command)?;
        Ok(())
    }

    pub(crate) fn check(&self) -> Result<(), GenesisError> {
        Agreement {
            is_strict: self.is_strict(),
            threshold: self.threshold,
            liars: self.liars,
            minority_threshold: self.minority_threshold,
            policy: &self.policy,
            nodes: &self.nodes,
            coordinators: &self.coordinators,
            officers: &self.officers,
            anchors: &self.anchors,
        }
        .check()
    }

    /// One node comes or goes at a time, so that the majorities before and after overlap and at most one share is lost.
    fn check_steps(&self, revised: &Self) -> Result<(), Refusal> {
        let refused = |reason: String| Err(Refusal::RosterRefused { reason });
        let gone = self.nodes.iter().filter(|node| revised.node(node.id).is_none()).count();
        let come = revised.nodes.iter().filter(|node| self.node(node.id).is_none()).count();
        if gone + come > 1 {
            return refused(format!(
                "it adds {come} nodes and removes {gone}; only one node may be added or removed at a time"
            ));
        }
        for node in &revised.nodes {
            let Some(old) = self.node(node.id) else { continue };
            // New keys must come by `ReplaceStore`, which retires the old ones and counts the node's shares as lost.
            if old.tls_spki != node.tls_spki || old.identity != node.identity || old.sealing_key != node.sealing_key {
                return refused(format!(
                    "the keys of node {} have changed; use a separate order to replace a lost node",
                    node.id
                ));
            }
        }
        Ok(())
    }

    fn retire(&mut self, node: &NodeEntry) {
        self.retired.push(RetiredNode { id: node.id, tls_spki: node.tls_spki, identity: node.identity });
    }

    fn check_retired(&self) -> Result<(), Refusal> {
        let nodes = self.nodes.iter().map(|node| (node.tls_spki, node.identity));
        let coordinators = self.coordinators.iter().map(|coordinator| (coordinator.tls_spki, coordinator.identity));
        // Whoever has the lost disk has the retired keys, so they may not return as a coordinator's either.
        for (tls_spki, identity) in nodes.chain(coordinators) {
            let retired =
                self.retired.iter().find(|retired| retired.tls_spki == tls_spki || retired.identity == identity);
            if let Some(old) = retired {
                let reason =
                    format!("it reuses a key of node {}, which was removed or replaced; generate new keys", old.id);
                return Err(Refusal::RosterRefused { reason });
            }
        }
        Ok(())
    }
}

/// Orders that do not lead on from the genesis.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("order {order} (number {position}) is not a valid next step: {refusal}")]
pub struct RosterChainError {
    /// Which, from 1.
    pub position: u64,
    pub order: OrderId,
    /// Why a node would have refused it.
    #[source]
    pub refusal: Refusal,
}

/// Follows every order that changed a cluster, in the order in which they were applied, from its genesis. Each is
/// checked under the officers, sites and policy before it; expiry is not, since when an order was applied cannot be
/// seen offline.
///
/// A shorter chain is as valid as a longer one, and an order with every signature that was never applied cannot be told
/// from one that was: the result says whom to talk to, and what f + 1 of those say is what stands.
///
/// # Security
/// The consents to replacements are not checked, so officers alone can forge such a chain. A chain from somebody else
/// goes through [`RosterChain::verify`].
///
/// # Errors
/// [`RosterChainError`] with the first order that does not follow.
pub fn verify_roster_chain(genesis: &Genesis, orders: &[Order]) -> Result<ClusterRecord, RosterChainError> {
    check_converted_chain(genesis, orders)?;
    follow_all(ClusterRecord::founded(genesis), orders)
}

/// As [`verify_roster_chain`], from a cluster that is known already.
///
/// # Errors
/// As [`verify_roster_chain`].
pub fn follow_all(start: ClusterRecord, orders: &[Order]) -> Result<ClusterRecord, RosterChainError> {
    orders.iter().zip(1..).try_fold(start, |cluster, (order, position)| {
        cluster.follow(order).map_err(|refusal| RosterChainError { position, order: order.body.id, refusal })
    })
}

/// As [`verify_roster_chain`], but returns the cluster as it was founded and after each order.
pub fn revisions(genesis: &Genesis, orders: &[Order]) -> Result<Vec<ClusterRecord>, RosterChainError> {
    check_converted_chain(genesis, orders)?;
    let mut records = vec![ClusterRecord::founded(genesis)];
    for (place, order) in orders.iter().enumerate() {
        let invalid = |refusal| RosterChainError { position: place as u64 + 1, order: order.body.id, refusal };
        records.push(records[place].follow(order).map_err(invalid)?);
    }
    Ok(records)
}

/// The orders since the genesis in a file (JSON), for a new site, one that was away, or a coordinator.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RosterFile {
    /// Every order that changed nodes, coordinators, officers, policy or anchors, in the order in which they were
    /// applied.
    pub orders: Vec<Order>,
    /// The consents to its replacements. A stored file may have them in a [`ConsentsFile`](crate::ConsentsFile) instead.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consents: Vec<NodeSigned<Consent>>,
}

/// Largest roster file that is read: hundreds of rosters of fifteen nodes.
pub const ROSTER_FILE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Why a roster file is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RosterFileError {
    /// Larger than [`ROSTER_FILE_BYTES_MAX`].
    #[error("the roster has {size} bytes, more than {ROSTER_FILE_BYTES_MAX}")]
    TooLarge {
        /// Bytes found.
        size: usize,
    },
    /// Not JSON of the expected form.
    #[error("the roster cannot be read: {reason}")]
    Malformed {
        /// What the parser says.
        reason: String,
    },
    /// Its orders do not lead on from the genesis.
    #[error(transparent)]
    Chain(#[from] RosterChainError),
}

impl RosterFile {
    /// Returns the file for a chain.
    #[must_use]
    pub fn of(chain: &RosterChain) -> Self {
        Self { orders: chain.orders().to_vec(), consents: chain.consents().to_vec() }
    }

    /// Reads JSON. The orders are not verified.
    ///
    /// # Errors
    /// [`RosterFileError::TooLarge`] or [`RosterFileError::Malformed`].
    pub fn parse(text: &str) -> Result<Self, RosterFileError> {
        if text.len() > ROSTER_FILE_BYTES_MAX {
            return Err(RosterFileError::TooLarge { size: text.len() });
        }
        serde_json::from_str(text).map_err(|error| RosterFileError::Malformed { reason: error.to_string() })
    }

    /// Reads JSON and follows it from the genesis.
    ///
    /// # Errors
    /// [`RosterFileError`].
    pub fn follow(text: &str, genesis: &Genesis) -> Result<ClusterRecord, RosterFileError> {
        let Self { orders, consents } = Self::parse(text)?;
        Ok(RosterChain::verify(genesis, orders, &consents)?.cluster().clone())
    }
}
