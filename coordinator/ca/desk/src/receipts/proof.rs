//! Verification of receipts against the roster alone.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use warifu_api::StopReport;
use warifu_protocol::{
    ClusterRecord, DestructionReceipt, NodeId, NodeSigned, Receipt, ReceiptError, ReceiptQuorum, StopCommand, StopKind,
    UnixMillis, check_gone, check_receipt, check_receipts, limits,
};

/// The receipts of one stop, with the stop itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReceiptsFile {
    /// The stop, with its signatures.
    pub stop: StopCommand,
    /// The receipts of the nodes that enforce the stop.
    pub receipts: Vec<NodeSigned<Receipt>>,
    /// For a destruction: the nodes' attestations that no share is left.
    #[serde(default)]
    pub gone: Vec<NodeSigned<DestructionReceipt>>,
}

/// The strength of a proof. Each level includes those before it, assuming at most f Byzantine nodes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProofLevel {
    /// t nodes that are Byzantine or have no receipt could still sign.
    Nothing,
    /// Fewer than t nodes would start a signature.
    CannotSign,
    /// All nodes attest that no readable share of the key is left.
    Gone,
    /// All nodes also attest that the keys which sealed the shares were destroyed, under key-encryption keys (KEKs)
    /// that keep no copy.
    GoneProvably,
}

/// The result of verifying receipts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Proof {
    /// A description of the stop.
    pub what: String,
    /// The roster that was used, as the number of orders since the genesis.
    pub revision: u64,
    /// The nodes that enforce the stop, ascending.
    pub nodes: Vec<NodeId>,
    /// The number of receipts that are needed: n − t + 1 + max(1, f).
    pub needed: usize,
    pub liars: u8,
    pub level: ProofLevel,
    /// The level then held only until a resumption, if there was one.
    #[serde(skip)]
    pub is_suspension: bool,
    /// The time, by the nodes' clocks, when the last nonce from before the stop expired; absent while receipts are
    /// missing.
    pub over_at: Option<UnixMillis>,
    /// For a destruction: the nodes that attest that no share is left, ascending.
    pub gone: Vec<NodeId>,
    /// The nodes of the roster that have not attested it, ascending.
    pub not_gone: Vec<NodeId>,
}

/// Verifies receipts offline. Each must be for this stop, and signed by a node of the roster with its key in that
/// roster.
///
/// # Errors
/// The first invalid receipt.
///
/// # Security
/// Receipts must be verified against the roster that was in force when they were issued. An older or newer roster may
/// give a different count.
pub fn prove(cluster: &ClusterRecord, file: &ReceiptsFile) -> Result<Proof, ReceiptError> {
    let (object, kind) = file.stop.target().ok_or(ReceiptError::NotStopping)?;
    let nodes = check_receipts(cluster.cluster, &cluster.nodes, &file.stop, &file.receipts)?;
    let quorum = ReceiptQuorum { nodes: cluster.nodes.len(), threshold: cluster.threshold, liars: cluster.liars };
    let needed = quorum.needed();
    let mut since: Vec<UnixMillis> = file.receipts.iter().map(|receipt| receipt.body.held_since).collect();
    since.sort_unstable();
    let over_at =
        needed.checked_sub(1).and_then(|last| since.get(last)).map(|since| since.plus(limits::NONCE_LIFE_MILLIS));
    let mut gone = BTreeSet::new();
    for receipt in &file.gone {
        check_gone(cluster.cluster, &cluster.nodes, &file.stop, receipt)?;
        if !gone.insert(receipt.node) {
            return Err(ReceiptError::Duplicate { node: receipt.node });
        }
    }
    let not_gone: Vec<NodeId> = cluster.node_ids().into_iter().filter(|node| !gone.contains(node)).collect();
    let level = if not_gone.is_empty() {
        let proved =
            file.gone.iter().all(|receipt| receipt.body.proves_destruction && !receipt.body.destroyed.is_empty());
        if proved { ProofLevel::GoneProvably } else { ProofLevel::Gone }
    } else if nodes.len() >= needed {
        ProofLevel::CannotSign
    } else {
        ProofLevel::Nothing
    };
    Ok(Proof {
        what: format!("{kind}: {object}"),
        revision: cluster.revision(),
        nodes: nodes.into_iter().collect(),
        needed,
        liars: quorum.liars,
        level,
        is_suspension: file.is_suspension(),
        over_at,
        gone: gone.into_iter().collect(),
        not_gone,
    })
}

impl Proof {
    /// Describes the proof for a reader.
    #[must_use]
    pub fn words(&self) -> String {
        let list = |nodes: &[NodeId]| nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let Self { what, revision, nodes, needed, liars, level, is_suspension, over_at, gone, not_gone } = self;
        let mut lines = vec![
            what.clone(),
            format!("verified against the roster after {revision} orders since the genesis"),
            format!("receipts of nodes {}: {} of {needed} needed (f = {liars})", list(nodes), nodes.len()),
        ];
        lines.extend(over_at.map(|at| {
            format!(
                "no signature that began before the stop can be completed after {at}, according to the nodes' clocks"
            )
        }));
        if !gone.is_empty() && !not_gone.is_empty() {
            lines.push(format!(
                "nodes {} attest that no share is left; nodes {} have not attested it",
                list(gone),
                list(not_gone)
            ));
        }
        lines.push(
            match level {
                ProofLevel::Nothing => "NOT PROVED: t nodes that are faulty or have no receipt could still sign",
                ProofLevel::CannotSign if *is_suspension => {
                    "CANNOT SIGN UNLESS RESUMED SINCE: receipts prove a suspension, but not that it still holds"
                }
                ProofLevel::CannotSign => "CANNOT SIGN: fewer than t nodes would start a signature",
                ProofLevel::Gone => {
                    "GONE, as all nodes attest: no readable share is left, but the KEK of at least one node cannot \
                     prove it"
                }
                ProofLevel::GoneProvably => {
                    "GONE: all nodes destroyed the keys that sealed the shares, and their KEKs keep no copy"
                }
            }
            .to_owned(),
        );
        lines.join("\n")
    }
}

impl ReceiptsFile {
    /// Returns the file without the receipts that do not count under this roster, such as those of a replaced store.
    #[must_use]
    pub fn valid_under(&self, ClusterRecord { cluster, nodes, .. }: &ClusterRecord) -> Self {
        let mut file = self.clone();
        file.receipts.retain(|receipt| check_receipt(*cluster, nodes, &self.stop, receipt).is_ok());
        file.gone.retain(|gone| check_gone(*cluster, nodes, &self.stop, gone).is_ok());
        file
    }

    /// Returns true for a suspension. Its receipts stay valid after a resumption, so they prove only the past.
    #[must_use]
    pub fn is_suspension(&self) -> bool {
        matches!(self.stop.target(), Some((_, StopKind::Suspend | StopKind::SuspendBinding)))
    }

    /// Adds the receipts of nodes that the file has none of.
    #[must_use]
    pub fn with(mut self, report: &StopReport) -> Self {
        for receipt in &report.receipts {
            if self.receipts.iter().all(|known| known.node != receipt.node) {
                self.receipts.push(receipt.clone());
            }
        }
        for gone in &report.gone {
            if self.gone.iter().all(|known| known.node != gone.node) {
                self.gone.push(gone.clone());
            }
        }
        self.receipts.sort_by_key(|receipt| receipt.node);
        self.gone.sort_by_key(|gone| gone.node);
        self
    }
}
