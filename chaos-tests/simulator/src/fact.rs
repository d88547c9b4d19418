//! Facts: the events of a run as an all-seeing observer records them. Invariants are checked on facts alone.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;
use warifu_protocol::wire::{CredentialState, SignAnswer, SignItem, SignWork};
use warifu_protocol::{
    Blob, BootId, CeremonyId, Command, CredentialId, Epoch, LogFault, LogId, Name, NodeId, NonceId, OrderId, Request,
    RequestHash, SessionId, Sha256, StopId, StopKind, StopObject, StoreId, UnixMillis,
};
use warifu_threshold::rsa::Members;

#[derive(Clone, Debug, Serialize)]
pub enum Fact {
    /// A node put a snapshot in the place of its state.
    SnapshotInstalled {
        site: NodeId,
        /// Index of its last entry.
        index: u64,
        root: Sha256,
        /// Whether its sender had changed it.
        forged: bool,
    },
    Started {
        site: NodeId,
        /// On which of its disks: 0, or a copy of that.
        copy: u8,
        store: StoreId,
        boot: BootId,
    },
    Crashed {
        site: NodeId,
        boot: BootId,
    },
    Disk {
        site: NodeId,
        /// Which of its disks: 0, or a copy of that.
        copy: u8,
        what: &'static str,
        /// Whether the disk now has less than the cluster remembers of it.
        is_less: bool,
    },
    /// A node was turned away by what its peers remember, before it joined.
    TurnedAway {
        site: NodeId,
    },
    Confirmed {
        site: NodeId,
        store: StoreId,
        boot: BootId,
        /// Index of its `NodeStarted`.
        index: u64,
        by: Vec<NodeId>,
    },
    /// A node needs a new confirmation.
    Unconfirmed {
        site: NodeId,
        /// The start that counts no more.
        before: BootId,
        /// The boot id that it starts again under.
        boot: BootId,
    },
    Alarmed {
        site: NodeId,
        boot: BootId,
        text: String,
    },
    /// An entry is in the log, and this is what it comes to.
    Committed {
        index: u64,
        kind: &'static str,
        /// Why it must not take effect, if it must not.
        void: Option<&'static str>,
        refused: Option<String>,
        /// The stop that it is, if no node needs to hold that any longer: it took effect, or was refused for the sake
        /// of what it stops.
        settles: Option<StopId>,
        root: Sha256,
        #[serde(skip)]
        bytes: Unshown,
        /// What the bytes decode to; none for a change of membership.
        #[serde(skip)]
        command: Unshown<Option<Command>>,
    },
    Applied {
        site: NodeId,
        index: u64,
        root: Sha256,
    },
    /// A node told commitments to a coordinator.
    NoncesOffered {
        site: NodeId,
        boot: BootId,
        coordinator: Name,
        nonces: Vec<NonceId>,
    },
    /// An audit entry for a share is on a node's disk.
    AuditDurable {
        site: NodeId,
        /// The nonce pair it names; `None` of an RSA key, which takes none.
        nonce: Option<NonceId>,
        of: SignatureOf,
        /// Digest of the rendered bytes it names.
        rendered: Sha256,
    },
    /// A signature share, a part or a proof left a node.
    ShareGiven(Box<ShareGiven>),
    /// Key shares are on a node's disk.
    SharesStored {
        site: NodeId,
        store: StoreId,
        shares: Vec<(CredentialId, Epoch)>,
        /// Their scalars, of Ed25519 keys.
        #[serde(skip)]
        scalars: Unshown<Vec<[u8; 32]>>,
    },
    /// A node has its shares of an RSA key on its disk.
    RsaSharesStored {
        site: NodeId,
        credential: CredentialId,
        epoch: Epoch,
        /// As they are stored.
        #[serde(skip)]
        record: Unshown,
    },
    /// An honest node sent shares of RSA keys to another that had lost them.
    RsaSharesSent {
        from: NodeId,
        to: NodeId,
        #[serde(skip)]
        shares: Unshown<Vec<Vec<u8>>>,
    },
    RsaSeedsSent(SeedsSent),
    /// A node asks the log to count it in an attempt to generate an RSA key.
    GenerationJoined {
        site: NodeId,
        boot: BootId,
        epoch: Epoch,
        /// The last epoch that its disk has as joined.
        recorded: Epoch,
        /// The epochs of the shares that its disk has for the attempt's credential.
        kept: Vec<Epoch>,
    },
    /// A node's core sends a message in such an attempt.
    RoundSent {
        from: NodeId,
        to: NodeId,
        epoch: Epoch,
        round: u32,
        #[serde(skip)]
        body: Unshown,
    },
    /// A forked log shows one node such an attempt as void.
    ShownVoid {
        site: NodeId,
        epoch: Epoch,
    },
    /// A node's state and audit log.
    DiskRead {
        site: NodeId,
        #[serde(skip)]
        bytes: Unshown,
    },
    /// A node stopped signing when it applied an entry of this kind.
    GateClosed {
        site: NodeId,
        kind: &'static str,
    },
    /// An officers' tool has cut an RSA key into shares, and sealed for each node the seeds of its own.
    RsaKeyCut {
        credential: CredentialId,
        #[serde(skip)]
        seeds: Unshown<BTreeMap<NodeId, Vec<[u8; 32]>>>,
    },
    /// An honest node sent secret scalars to another: round-2 packages or parts of a repair.
    ScalarsSent {
        from: NodeId,
        to: NodeId,
        ceremony: CeremonyId,
        attempt: u32,
        /// What they are parts of.
        what: Sent,
        /// The scalars, one for each key.
        #[serde(skip)]
        scalars: Unshown<Vec<[u8; 32]>>,
    },
    /// An officer's tool has split an Ed25519 key that exists already, and sealed a share for each node.
    SharesDealt {
        credential: CredentialId,
        sites: Vec<NodeId>,
        /// The scalars, one for each node.
        #[serde(skip)]
        scalars: Unshown<Vec<[u8; 32]>>,
        group_key: Option<[u8; 32]>,
    },
    /// What is on the disks of all nodes once everything is well: whose share of which epoch.
    SharesLeft {
        shares: Vec<(NodeId, CredentialId, Epoch)>,
    },
    /// Key shares were deleted from a node's disk.
    SharesDeleted {
        site: NodeId,
        store: StoreId,
        credential: CredentialId,
        /// Which epoch's; `None` for all, as the credential is destroyed.
        epoch: Option<Epoch>,
    },
    ReceiptGiven {
        site: NodeId,
        /// On which store it remembers the stop.
        store: StoreId,
        /// In which start it was made.
        boot: BootId,
        stop: StopId,
        object: StopObject,
        kind: StopKind,
        /// Until when the log takes it; `None` for the end of a session, which it always takes.
        not_after: Option<UnixMillis>,
    },
    /// A coordinator told a client that no t nodes are left that would start to sign.
    StopAcknowledged {
        stop: StopId,
        object: StopObject,
        kind: StopKind,
        /// Until when signatures that were begun may still be completed.
        until: UnixMillis,
    },
    /// A coordinator told a client that an order is in the log.
    OrderAcknowledged {
        order: OrderId,
        index: u64,
    },
    /// Somebody who has the session's key asked for a signature of a document.
    Asked {
        request: AskedFor,
        /// Whether it was a client, by a coordinator; otherwise the adversary, of nodes.
        by_client: bool,
    },
    /// A client heard nothing of what it asked for.
    Unanswered {
        request: AskedFor,
    },
    Signed(Box<Released>),
    NotSigned {
        request: Option<AskedFor>,
        reason: String,
        /// Whether it is that nodes have given the number to another document.
        is_number_used: bool,
    },
    /// A coordinator blamed a node for a false share.
    Blamed {
        coordinator: Name,
        site: NodeId,
    },
    /// A corrupt node offers a checkpoint of a log that it has changed from this position on.
    LogForged {
        log: LogId,
        position: u64,
        root: Sha256,
    },
    /// A witness has stored a checkpoint, and cosigns it.
    LogCosigned {
        witness: LogId,
        log: LogId,
        size: u64,
        root: Sha256,
    },
    /// A witness has recorded that a log does not continue.
    LogNamed {
        witness: LogId,
        log: LogId,
        fault: LogFault,
    },
    FaultsOff,
    Healed {
        /// Stops that honest nodes hold and the log does not have.
        open_holds: Vec<StopId>,
        /// Nodes of the roster, each with its store.
        stores: Vec<(NodeId, StoreId)>,
    },
    /// A cluster begins with the state that a recovery has derived.
    Recovered(Box<Inherited>),
    /// A fence is due to hold an old machine from now on.
    Fenced {
        site: NodeId,
        store: StoreId,
        by: &'static str,
    },
}

/// What a recovered cluster owes to those before it.
#[derive(Clone, Debug, Serialize)]
pub struct Inherited {
    /// The index at which its log begins.
    pub index: u64,
    /// The root that the first site has derived.
    pub root: Sha256,
    /// The stops that were acknowledged and not lifted.
    pub stops: Vec<(StopId, StopObject, StopKind)>,
    /// The point's keys that no carried order ends.
    pub keys: Vec<(CredentialId, [u8; 32])>,
    /// Every earlier session.
    pub sessions: BTreeSet<SessionId>,
    /// The digests of the lost orders that an honest named site knew.
    pub lost: BTreeSet<Sha256>,
}

/// A request: its session, its number and what it is of.
pub type AskedFor = (SessionId, u32, RequestHash);

pub(super) fn asked_for(request: &Request) -> AskedFor {
    (request.session, request.seq, request.hash())
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
pub enum SignatureOf {
    /// A document, by its request.
    Request(RequestHash),
    /// What nodes know of a credential: a CSR, or the line by which a dealt key is tested.
    Credential(CredentialId),
}

impl SignatureOf {
    /// What work is for; `None` for a proof, which is judged as what it is of.
    pub(super) fn work(work: &SignWork) -> Option<Self> {
        match work {
            SignWork::Document { request, .. } => Some(Self::Request(request.request.hash())),
            other => other.credential().map(Self::Credential),
        }
    }
}

/// What a node has to judge when it is asked for this: for a proof the same as for the part that it proves.
pub(super) fn judged(item: SignItem) -> SignItem {
    match item.work {
        SignWork::Proof(of) => SignItem { work: *of, ..item },
        work => SignItem { work, ..item },
    }
}

/// What a node gives for a signature.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub enum Contribution {
    /// A signature share, with an Ed25519 key.
    Share([u8; 32]),
    /// A part, with an RSA key.
    Part(Blob),
    /// What shows that a part was right.
    Proof(Blob),
}

impl Contribution {
    /// What an answer gives, if it gives anything.
    pub(super) fn read(answer: &SignAnswer) -> Option<Self> {
        match answer {
            SignAnswer::CommittedShare { share, .. } | SignAnswer::Share(share) => Some(Self::Share(*share)),
            SignAnswer::Part(part) => Some(Self::Part(part.clone())),
            SignAnswer::Proof(proof) => Some(Self::Proof(proof.clone())),
            SignAnswer::Refused(_) | SignAnswer::NotYet { .. } => None,
        }
    }
}

/// What an honest dealer sealed for a member in a refresh of RSA keys.
#[derive(Clone, Debug, Serialize)]
pub struct SeedsSent {
    pub from: NodeId,
    pub to: NodeId,
    pub epoch: Epoch,
    #[serde(skip)]
    pub members: Unshown<Members>,
    /// `None` if the member's one-time key does not open them.
    #[serde(skip)]
    pub seeds: Unshown<Option<Vec<[u8; 32]>>>,
}

/// What secret scalars are parts of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub enum Sent {
    /// Of shares of new keys, or of new shares of old ones.
    Round2,
    /// Of what a helper of a repair contributes, to another helper.
    Delta(RepairOf),
    /// Of what the node that lacks shares is to have, to that node.
    Sigma(RepairOf),
}

/// An attempt at a repair.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RepairOf {
    /// Whose shares, and of which epoch, in the order of the scalars.
    pub keys: Vec<(CredentialId, Epoch)>,
    /// Who helps, ascending.
    pub helpers: Vec<NodeId>,
    /// Who lacks them.
    pub receiver: NodeId,
}

/// A signature share that left a node, with what an onlooker knew of the node at that moment.
#[derive(Clone, Debug, Serialize)]
pub struct ShareGiven {
    pub site: NodeId,
    pub store: StoreId,
    pub boot: BootId,
    pub coordinator: Name,
    /// What was asked, as it is judged.
    pub item: SignItem,
    pub share: Contribution,
    /// The last entry that the node had applied.
    pub applied: u64,
    /// What the node's state said of the session: `None` when it did not know it, otherwise whether it was closed.
    pub session_closed: Option<bool>,
    /// What the node's state said of the credential.
    pub credential_state: Option<CredentialState>,
    /// What it had said when the node checked the request, before it wrote its audit entry.
    pub checked: Checked,
}

/// What a node's state said of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Checked {
    pub clock: UnixMillis,
    /// The last entry that the node had applied.
    pub applied: u64,
    /// Of the session: `None` when it did not know it, otherwise whether it was closed.
    pub session_closed: Option<bool>,
    /// Of the credential.
    pub credential_state: Option<CredentialState>,
    /// Of the terminal of the session.
    pub terminal_retired: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CardLife {
    pub serial: u64,
    /// The end of its certificate.
    pub ends: UnixMillis,
    /// The log index at which a list that names it became active.
    pub listed_at: Option<u64>,
    /// True if its CA lists it as superseded, and not as lost.
    pub is_renewed: bool,
}

/// A signature that a coordinator gave out.
#[derive(Clone, Debug, Serialize)]
pub struct Released {
    pub coordinator: Name,
    pub credential: CredentialId,
    /// The request; `None` for anything but a document.
    pub request: Option<AskedFor>,
    #[serde(skip)]
    pub message: Unshown,
    pub signature: Blob,
    pub signers: Vec<NodeId>,
}

/// Something that invariants look at and nobody wants to read.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Unshown<T = Vec<u8>>(pub T);

impl<T> fmt::Debug for Unshown<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

impl ShareGiven {
    /// Returns true for the CSR of a suspended holder's next key. A logged suspension allows it: she may need it most.
    pub fn is_csr_while_suspended(&self) -> bool {
        matches!(self.item.work, SignWork::NextCsr { .. })
            && self.checked.credential_state == Some(CredentialState::Suspended)
    }

    /// The nonce pair of the node that was used; none with an RSA key.
    pub fn nonce(&self) -> Option<NonceId> {
        if !matches!(self.share, Contribution::Share(_)) {
            return None;
        }
        self.item.signers.iter().find(|signer| signer.node == self.site).map(|signer| signer.nonce)
    }
}
