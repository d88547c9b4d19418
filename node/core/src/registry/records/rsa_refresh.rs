//! Refreshes of RSA keys.

use serde::{Deserialize, Serialize};
use warifu_protocol::{Blob, CredentialId, Epoch, NodeId, Sha256, UnixMillis};

/// The open attempt at a refresh. There is at most one, and it is deleted when it ends.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RsaRefreshRecord {
    /// The epoch that it makes.
    pub epoch: Epoch,
    /// Log index of its start.
    pub started: u64,
    /// Its keys, ascending, each with the epoch that it had at the start.
    pub keys: Vec<(CredentialId, Epoch)>,
    /// The roster at the start, ascending. All of them take part.
    pub members: Vec<NodeId>,
    /// The t members that deal, ascending.
    pub dealers: Vec<NodeId>,
    /// Whether every other possible set of dealers has had its turn.
    pub is_last_turn: bool,
    pub step: RsaRefreshStep,
    /// The sites whose message of this step is not in the log yet, ascending.
    pub awaited: Vec<NodeId>,
    /// Entry time from which the step is overdue.
    pub deadline: UnixMillis,
}

/// The step that an attempt waits in.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RsaRefreshStep {
    /// The one-time keys of all members.
    Keys,
    /// The pieces of all dealers.
    Pieces,
    /// The confirmations of all members, each of this outcome.
    Confirm { outcome: Sha256 },
    /// The receipts of all members. Both epochs sign, and nothing undoes the new one.
    Switch,
}

/// The keys that a member logged in the first step.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MemberKeys {
    pub one_time_key: Blob,
    /// Empty unless the member deals.
    pub seed_hashes: Blob,
}

/// The attempts that were void since the last switch or the last departure of a site.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RsaRefreshFailures {
    /// How many. It selects the next set of dealers.
    pub count: u32,
    /// Why the last one was void.
    pub cause: VoidCause,
    /// The sites that the last one names, ascending. Names are hints: a Byzantine site can accuse an honest one.
    pub named: Vec<NodeId>,
    /// No attempt starts before this entry time.
    pub paused_until: UnixMillis,
}

/// Why an attempt was void.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum VoidCause {
    /// The named sites did not answer in time.
    Overdue,
    /// The named site restarted, or cannot read its shares.
    Aborted,
    /// The named site found a one-time key in its name that it did not make.
    ForeignKey,
    /// One of the named sites accuses the other.
    Disputed,
    /// The new shares do not make up a key, and the dealers are named.
    WrongShares,
    /// The named site called a key wrong that is right.
    FalseAccusation,
}

impl VoidCause {
    /// Its name in logs and metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Overdue => "overdue",
            Self::Aborted => "aborted",
            Self::ForeignKey => "foreign-key",
            Self::Disputed => "disputed",
            Self::WrongShares => "wrong-shares",
            Self::FalseAccusation => "false-accusation",
        }
    }
}
