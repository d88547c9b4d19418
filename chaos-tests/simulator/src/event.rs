//! The parties, messages and faults of a run.

use warifu_protocol::wire::{CeremonyCall, CeremonyReply, OrderCall, OrderReply, SignCall, SignReply};
use warifu_protocol::{Command, Name, NodeId};

/// A process of a node: copies of a node have numbers of their own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Place {
    pub(super) node: NodeId,
    /// 0 for the node itself.
    pub(super) copy: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Party {
    Site(Place),
    Coordinator(usize),
}

/// Names a call until its answer or its deadline.
pub(super) type CallId = u64;

/// What is asked of a node.
#[derive(Clone, Debug)]
pub(super) enum Request {
    /// On `warifu-sign/1`, by a coordinator of this name.
    Sign(Name, SignCall),
    /// On `warifu-order/1`.
    Order(OrderCall),
    /// On `warifu-ceremony/1`.
    Ceremony(CeremonyCall),
    /// On `warifu-raft/1`: the leader is to bring a command into the log.
    Forward(Command),
}

#[derive(Clone, Debug)]
pub(super) enum Reply {
    Sign(SignReply),
    /// To [`Request::Order`] and [`Request::Forward`].
    Order(OrderReply),
    Ceremony(CeremonyReply),
}

#[derive(Clone, Debug)]
pub(super) enum Packet {
    Request { from: Party, to: NodeId, call: CallId, request: Request },
    Reply { from: Place, to: Party, call: CallId, reply: Reply },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ReplyTo {
    pub(super) party: Party,
    pub(super) call: CallId,
}

/// Faults that come by themselves, again and again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    /// A one-way cut.
    Cut,
    Crash,
    Full,
    /// An image of a disk is taken, to be put back later.
    Restore,
    /// A copy of a node is started.
    Clone,
    Jump,
    CoordinatorCrash,
    Election,
    /// The lying coordinator asks for what it should not.
    Attack,
    /// A node is replaced by order.
    Replace,
    /// A share is gone from a disk.
    Rot,
    /// A node comes or goes for good.
    Roster,
}

impl Fault {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Cut => "cut",
            Self::Crash => "process killed",
            Self::Full => "disk full",
            Self::Restore => "old disk",
            Self::Clone => "copy",
            Self::Jump => "clock",
            Self::CoordinatorCrash => "coordinator killed",
            Self::Election => "leader",
            Self::Attack => "attack",
            Self::Replace => "replaced",
            Self::Rot => "share lost",
            Self::Roster => "roster",
        }
    }
}
