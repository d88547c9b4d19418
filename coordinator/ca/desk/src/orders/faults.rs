//! The details of an [`OrderError`].

use std::path::PathBuf;

use warifu_api::{ApiError, MissingReceipt, Problem};
use warifu_client::error::chain;
use warifu_pki::{Crl, CrlError};
use warifu_protocol::limits::DEALING_MILLIS_MAX;
use warifu_protocol::{Name, NodeId, OrderId, PacketError, Reference, Refusal, Sha256};
use warifu_threshold::rsa::{MembersError, SiteSetError};

use super::crl_set::crl_name;
use super::error::OrderError;
use super::status::OrderStatus;

/// The reason why a request cannot be made into an order, or why its attachment does not match it.
#[derive(Debug, thiserror::Error)]
pub enum RequestFault {
    #[error("node {node} is already in the roster; if it lost its disk, use `warifu roster replace-store`")]
    NodeExists { node: NodeId },
    #[error("officer {officer} is in the roster already; choose another identifier")]
    OfficerExists { officer: Name },
    #[error(
        "{coordinator} is the only coordinator, and new keys would lock it out: add them under a new id, start that coordinator, and then remove this one"
    )]
    OnlyCoordinator { coordinator: Name },
    #[error("there is no {0}; `warifu roster show` lists the current entries")]
    NoEntry(RosterEntry),
    #[error(
        "{found} pinned CAs have a key whose SHA-256 begins with `{digits}`, but exactly one must; `warifu roster show` \
         lists the keys"
    )]
    CaKey { digits: String, found: usize },
    /// The nodes would refuse the order.
    #[error("{0}")]
    Refused(Box<Refusal>),
    #[error("{}", .0.english())]
    Application(warifu_application::Refusal),
    #[error("officer {officer} is an {role}, who may only read")]
    Reader { officer: Name, role: warifu_protocol::OfficerRole },
    #[error("officer {officer} is an administrator, who may only load CRLs")]
    Administrator { officer: Name },
    #[error("{dealer} cannot deal keys: the dealer must be an officer whose role approves new keys")]
    NoDealer { dealer: Name },
    #[error(
        "order {reference} lacks approvals under the current roster and policy: decline it, and order the keys again"
    )]
    ApprovalsOutdated { reference: Reference },
    #[error(
        "another run started dealing this key and did not finish; the cluster abandons it within {} minutes, and you \
         can then deal it again",
        DEALING_MILLIS_MAX.div_ceil(60_000)
    )]
    DealingUnfinished,
    #[error("node {node} is not part of the dealing")]
    NotInDealing { node: NodeId },
    #[error(transparent)]
    Sites(SiteSetError),
    #[error(transparent)]
    Members(MembersError),
    #[error(transparent)]
    Packet(PacketError),
    #[error("the order is no stop, so it has no receipts")]
    NoStop,
    #[error("the order does not bind a card, so no card can agree to it")]
    NoBinding,
    #[error(
        "approve a handover through its application on the work list, so that this machine compares the names; if it \
         has no application, decline it"
    )]
    Handover,
    #[error("these are not the CRLs that the order announces: provide the files that the order was written with")]
    OtherCrls,
    #[error("the packets do not belong to this order")]
    OtherPackets,
    #[error("the order names no roster version, so the nodes cannot check who gets the shares: write it again")]
    NoRosterVersion,
}

/// An entry of the roster or of the trust anchors.
#[derive(Debug, thiserror::Error)]
pub enum RosterEntry {
    #[error("node {0}")]
    Node(NodeId),
    #[error("coordinator {0}")]
    Coordinator(Name),
    #[error("officer {0}")]
    Officer(Name),
    #[error("CA {0}")]
    Anchor(Sha256),
}

/// The way in which a coordinator's inbox contradicts itself or the officers' signatures.
#[derive(Debug, thiserror::Error)]
pub enum InboxFault {
    #[error("an open entry has no order")]
    NoOrder,
    #[error("an order does not match its hash, or is for another cluster")]
    OtherOrder,
    #[error("it returned an order that was not asked for")]
    NotAskedFor,
    #[error("its pages do not end")]
    Endless,
    #[error("an order that was applied waits again")]
    WaitsAgain,
    #[error("it asks this officer for keys that the officers have not ordered")]
    KeysNotOrdered,
}

/// The reason why the one-time keys from a coordinator are refused.
#[derive(Debug, thiserror::Error)]
pub enum OneTimeKeyFault {
    #[error("the coordinator returned the dealing of order {order}")]
    OtherDealing { order: OrderId },
    #[error("the coordinator lists different nodes than the roster")]
    OtherNodes,
    #[error("a one-time key is not signed by node {node} of the roster")]
    Unsigned { node: NodeId },
    #[error("the one-time key of node {node} was generated for another order")]
    OtherOrder { node: NodeId },
    #[error("node {node} has two one-time keys")]
    Repeated { node: NodeId },
}

/// A reason why the receipts do not prove a stop.
#[derive(Debug, thiserror::Error)]
pub enum ReceiptFault {
    #[error("it returned no receipts")]
    NoReceipts,
    #[error("node {}: {}", .0.node, .0.reason)]
    Missing(MissingReceipt),
    /// The remembered genesis may be that of another cluster.
    #[error("the genesis is the one remembered in `{}`", path.display())]
    RememberedGenesis { path: PathBuf },
}

/// A node that has not confirmed its share of an import.
#[derive(Debug, thiserror::Error)]
#[error(
    "node {node}: {}{}",
    if *is_refused { "refused: " } else { "" },
    problem.as_ref().map_or("its confirmation is not in the log yet", |problem| problem.detail.as_str())
)]
pub struct MissingShare {
    pub node: NodeId,
    pub is_refused: bool,
    pub problem: Option<Problem>,
}

/// A reason why keys were not dealt.
#[derive(Debug, thiserror::Error)]
pub enum DealingFault {
    #[error("holder {holder}: {}", chain(error))]
    Key { holder: Name, error: OrderError },
    #[error("node {node} has not generated a one-time key")]
    NoOneTimeKey { node: NodeId },
    #[error("{}", chain(.0))]
    Api(ApiError),
    /// The order stays in this state.
    #[error("{0}")]
    Stalled(OrderStatus),
}

/// A CRL that the cluster has refused.
#[derive(Debug, thiserror::Error)]
#[error("{}: {}", self.name(), problem.detail)]
pub struct CrlFault {
    pub hash: Sha256,
    /// Absent if the set has no CRL with this hash.
    pub crl: Option<Result<Crl, CrlError>>,
    pub problem: Problem,
}

impl CrlFault {
    fn name(&self) -> String {
        match &self.crl {
            Some(Ok(crl)) => crl_name(crl),
            Some(Err(error)) => format!("CRL {} ({})", self.hash, chain(error)),
            None => format!("CRL {}", self.hash),
        }
    }
}
