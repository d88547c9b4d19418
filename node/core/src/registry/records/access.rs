//! Records of sessions, facilities, terminals and nodes.

use serde::{Deserialize, Serialize};
use warifu_protocol::wire::SessionView;
use warifu_protocol::{BootId, CertificateHash, Name, ObjectVersion, PublicKey, Sha256, Statement, StoreId};

/// An open or closed session. Kept until its end, so that its statement cannot be used again.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SessionRecord {
    /// The statement's fields.
    pub statement: Statement,
    /// The card that opened it.
    pub card: CertificateHash,
    /// Whether it was closed.
    pub closed: bool,
}

/// An enrolled facility.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FacilityRecord {
    /// Raised by each change.
    pub version: ObjectVersion,
}

/// An enrolled terminal.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TerminalRecord {
    /// Raised by each change.
    pub version: ObjectVersion,
    /// The only facility at which it may open sessions.
    pub facility: Name,
    pub key: PublicKey,
    /// No session is opened at a retired terminal.
    pub retired: bool,
}

/// The cluster's record of a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeRecord {
    pub store: StoreId,
    /// How often the node was admitted on a new store in place of a lost one, from 0.
    pub store_number: u32,
    /// Starts of that store.
    pub incarnation: u64,
    /// Its latest start.
    pub boot: BootId,
    /// Log index of its latest `NodeStarted`.
    pub started_at: u64,
    /// Largest raft index that it has reported.
    pub raft_index: u64,
    /// Its latest witnessed audit checkpoint; at least this many entries must be in its log.
    pub audit_size: u64,
    /// Root of the latest checkpoint.
    pub audit_root: Option<Sha256>,
    /// The number of its last report of lost or found shares that took effect. It begins at the log index that created
    /// this record, so that no number recurs under one node identifier, even on a new store.
    pub share_report_seq: u64,
}

impl NodeRecord {
    /// Returns the record of a node before its first start on a store. `index` is that of the entry which admits it.
    pub(in crate::registry) const fn admitted(store: StoreId, store_number: u32, index: u64) -> Self {
        Self {
            store,
            store_number,
            incarnation: 0,
            boot: BootId::new([0; BootId::LEN]),
            started_at: 0,
            raft_index: 0,
            audit_size: 0,
            audit_root: None,
            share_report_seq: index,
        }
    }

    /// Whether it has started on its store; if not, an order admitted the store and nothing is known of it yet.
    #[must_use]
    pub const fn has_started(&self) -> bool {
        self.started_at > 0
    }

    /// The number of its next report on its shares ([`SharesLost`](warifu_protocol::SharesLost),
    /// [`SharesFound`](warifu_protocol::SharesFound)).
    #[must_use]
    pub const fn next_share_report_seq(&self) -> u64 {
        self.share_report_seq.saturating_add(1)
    }
}

impl SessionRecord {
    /// Returns the public view of the record.
    #[must_use]
    pub fn view(&self) -> SessionView {
        SessionView { session: self.statement.session(), statement: self.statement.clone(), closed: self.closed }
    }
}
