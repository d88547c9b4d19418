//! The messages and timers of a run.

use warifu_coordinator_core::AttemptId;
use warifu_core::site::Parcel;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, OrderCall, OrderReply, SignCall, SignReply};
use warifu_protocol::{BootId, Command, CredentialId, Epoch, Name, NodeId, StopCommand, StopId};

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

#[derive(Debug)]
pub(super) struct Call {
    pub(super) from: Party,
    /// Which process of it.
    pub(super) generation: u64,
    /// What goes on with the answer.
    pub(super) then: Then,
}

/// What goes on with an answer, or without one.
#[derive(Debug)]
pub(super) enum Then {
    /// A node: secret parts of a ceremony were taken.
    Delivered {
        to: NodeId,
        parcel: Parcel,
    },
    /// A node: its message in the generation of an RSA key was taken.
    Round {
        to: NodeId,
        epoch: Epoch,
        round: u32,
    },
    /// A node: shares of RSA keys that it lacks, and this peer holds.
    Shares(NodeId),
    /// A node: a peer's root.
    Root(NodeId),
    /// A node: whether a peer has found its journal.
    Journal(NodeId),
    /// A node: a witness's answer to its checkpoint.
    Witness(NodeId),
    /// A node: what a peer's state was.
    Mark(NodeId),
    /// A node: what a peer remembers.
    Remembered(NodeId),
    /// A node: a command's verdict.
    Proposed(Box<Proposal>),
    /// A coordinator: fresh commitments.
    Commitments {
        node: NodeId,
        wanted: usize,
        asked: u64,
    },
    /// A coordinator: an item's answer.
    Item {
        job: u64,
        /// How many further views it might have gathered by then: each gathering counts its signer sets from 0.
        views_left: u32,
        attempt: AttemptId,
        node: NodeId,
        wanted: usize,
        asked: u64,
    },
    /// A lying coordinator: commitments to keep, whatever else was asked for.
    Hoard(NodeId),
    /// A coordinator: a node's status.
    Status {
        node: NodeId,
        asked: u64,
    },
    /// A coordinator: a node's view of a credential.
    View {
        node: NodeId,
        credential: CredentialId,
    },
    /// A coordinator: a stop's answer.
    Stop {
        node: NodeId,
        stop: StopId,
    },
    /// A coordinator: a command's verdict for a client.
    Order {
        errand: u64,
        /// Nodes that were tried.
        tried: u32,
    },
    Nothing,
}

#[derive(Debug)]
pub(super) enum Proposal {
    /// To be confirmed under this boot id.
    Announcement(BootId),
    /// A ceremony's effect, for which so many shares were stored.
    Effect(Command, u64),
    /// For a coordinator.
    Relay(ReplyTo),
    /// What it holds, or a checkpoint: nothing depends on the answer.
    Own,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Store {
    Local,
    State,
}

#[derive(Debug)]
pub(super) enum Event {
    Packet(Box<Packet>),
    /// Nobody answered.
    Expire(CallId),
    Tick {
        place: Place,
        generation: u64,
    },
    Written {
        place: Place,
        generation: u64,
        store: Store,
    },
    /// A node hears of the log.
    Replicate(Place),
    Commit,
    Elect,
    Start(Place),
    /// The copy of a node is found out, and switched off.
    EndCopy(NodeId),
    /// A node that was removed is switched off.
    SwitchOff(NodeId),
    StartCoordinator(usize),
    CoordinatorTick {
        coordinator: usize,
        generation: u64,
    },
    /// A job's instant has come.
    Job {
        coordinator: usize,
        generation: u64,
        job: u64,
    },
    /// The people do something.
    Work,
    /// The adversary asks once more.
    Insist(Box<super::attack::Insistence>),
    Fault(Fault),
    /// A fault that comes once.
    Strike(Fault),
    /// A fault that is half present begins, goes on or ends.
    OutageTick,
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

/// What a stop is on its way as.
#[derive(Clone, Debug)]
pub(super) struct StopErrand {
    pub(super) stop: StopCommand,
    /// Whether the client was told.
    pub(super) is_acknowledged: bool,
    /// Sent again until then.
    pub(super) until: u64,
}
