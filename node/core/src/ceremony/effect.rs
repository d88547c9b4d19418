//! Effects that a ceremony asks the shell to perform, and ceremony errors.

use warifu_protocol::wire::{RepairScalars, Round2};
use warifu_protocol::{Blob, CeremonyId, Command, CredentialId, Epoch, NodeId, NodeSigned, Sha256};

use crate::registry::StateStoreError;
use crate::signer::ShareRecord;

/// Something for the shell to do.
///
/// Effects are carried out in order, and when one fails the rest of its list is dropped: the next steps ask for them
/// again. None needs to be carried out exactly once. [`super::bind`] makes the call for a secret and its terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CeremonyEffect {
    /// Brings a command into the log. Asked for again until it is there, so its verdict needs no handling.
    Propose(Command),
    /// Sends round-2 packages to their recipient; [`super::Dkg::round2_acknowledged`] is called when it answers that
    /// they are taken.
    ///
    /// # Security
    /// The message holds parts of the recipient's shares: it goes over a confidential, mutually authenticated channel
    /// and nowhere else.
    SendRound2 { to: NodeId, message: NodeSigned<Round2>, terms: Sha256 },
    /// Sends parts of a repair to their recipient; [`super::Repairs::acknowledged`] is called when it answers
    /// that they are taken.
    ///
    /// # Security
    /// As for [`Self::SendRound2`].
    SendRepair { to: NodeId, message: RepairScalars, terms: Sha256 },
    /// Asks another node for shares of RSA keys that this one lacks; its answer goes to
    /// [`super::RsaRepairs::answered`].
    AskShares {
        of: NodeId,
        keys: Vec<(CredentialId, Epoch)>,
        /// What they are to be sealed for.
        sealing: Blob,
    },
    /// Sends a dealer's sealed seeds to a member; [`super::RsaRefreshes::acknowledged`] is called when it answers that
    /// they are taken.
    SendSeeds { to: NodeId, epoch: Epoch, sealed: Blob, terms: Sha256 },
    /// Deletes these shares, whose epochs the log has ended. If that fails, the next sweep finds them.
    Erase(Vec<(CredentialId, Epoch)>),
    /// Seals these shares and makes them durable as pending, in place of what this ceremony had pending before.
    ///
    /// The confirmation that follows in the list tells the others that it was done. Pending shares come into use when
    /// the registry says that the ceremony is done: for a repair, that this node holds them.
    StorePending {
        /// Of which ceremony.
        ceremony: CeremonyId,
        /// Of which attempt.
        attempt: u32,
        /// One for each credential, in the order of the enrolments.
        shares: Vec<ShareRecord>,
    },
}

/// A ceremony cannot go on at this node; no other node is at fault.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CeremonyError {
    /// The state store failed.
    #[error(transparent)]
    Store(#[from] StateStoreError),
    /// The registry says that a message is in the log, but does not have it.
    #[error(
        "the registry lacks a message from node {node} that ceremony {ceremony} counts as received; the state is damaged"
    )]
    MessageMissing {
        ceremony: CeremonyId,
        /// Whose message.
        node: NodeId,
    },
    /// A repaired share does not fit this node's verifying share although every part was checked: the state is damaged.
    #[error(
        "the values of repair {ceremony} match their commitments but not this node's verifying share; the state is damaged"
    )]
    SharesUnfit { ceremony: CeremonyId },
    /// The state has something that no log leads to.
    #[error(
        "ceremony {ceremony} has {what}; the state is forged or damaged, and the administrator must compare it with the other nodes' states"
    )]
    StateForged { ceremony: CeremonyId, what: &'static str },
    /// FROST refuses the numbers of participants or this node's own packages.
    #[error("ceremony {ceremony} cannot run on this node")]
    Own {
        ceremony: CeremonyId,
        /// What it found.
        #[source]
        source: warifu_threshold::ed25519::Error,
    },
}
