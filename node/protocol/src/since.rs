//! The version of the log that introduced each command. Orders are dated in their [`crate::OrderSpec`].
//!
//! In an entry of an earlier version such a command cannot be decoded, so programs of two versions come to the same
//! state. The matches name every kind, so that whoever adds one must date it. A stored type does not grow: what is new
//! gets records and tables of its own.

use crate::backup::{BackupStep, NEEDS_MACHINE_SINCE, Placement};
use crate::handover::HandoverAction;
use crate::versions::LOG_ENTRY_VERSION_FIRST;
use crate::{Command, InboxCommand, NodeSigned, StopCommand};

impl Command {
    /// The version of log entries since which there is such a command.
    #[must_use]
    pub fn since(&self) -> u16 {
        match self {
            Self::Order(order) => order.body.command.since(),
            Self::SessionClosedByCard(_)
            | Self::OneTimeKey(_)
            | Self::KeyDealt(_)
            | Self::KeysReady(_)
            | Self::KeyTested(_)
            | Self::DealingOverdue(_) => 2,
            Self::Inbox(InboxCommand::Post(postings)) => {
                postings.iter().map(|posting| posting.order.body.command.since()).fold(3, u16::max)
            }
            Self::RsaRefresh(_) | Self::Inbox(_) => 3,
            Self::Handover(signed) if matches!(signed.statement.action, HandoverAction::CancelCard { .. }) => 6,
            Self::Handover(_) => 5,
            Self::CardStatus(_) => 6,
            Self::Backup(NodeSigned { body: BackupStep::Checked { check, .. }, .. }) => {
                if check.placement == Placement::NeedsMachine { NEEDS_MACHINE_SINCE } else { 5 }
            }
            Self::RsaGeneration(signed) if matches!(signed.body.step, crate::generation::GenerationStep::JoinBusy) => 6,
            Self::RsaGeneration(_) | Self::Backup(_) | Self::ConsentDemanded(_) | Self::ReplacementConsented(_) => 4,
            Self::NodeStarted(_)
            | Self::CrlChunk { .. }
            | Self::SessionOpened(_)
            | Self::SessionClosed(_)
            | Self::CeremonyRound1(_)
            | Self::CeremonyRound2Hash(_)
            | Self::CeremonyConfirm(_)
            | Self::CeremonyAbort(_)
            | Self::CheckpointWitnessed(_)
            | Self::CeremonyAccused(_)
            | Self::CeremonyOverdue(_)
            | Self::RepairStarted(_)
            | Self::RepairCommitted(_)
            | Self::RepairAccused(_)
            | Self::RepairConfirmed(_)
            | Self::RepairAborted(_)
            | Self::EpochReceived(_)
            | Self::EpochRetired(_)
            | Self::RefreshStarted(_)
            | Self::SharesLost(_)
            | Self::ImportConfirmed(_)
            | Self::ImportAborted(_)
            | Self::SharesFound(_) => LOG_ENTRY_VERSION_FIRST,
        }
    }
}

impl StopCommand {
    /// The version of log entries since which there is such a stop.
    #[must_use]
    pub fn since(&self) -> u16 {
        match self {
            Self::Order(order) => order.body.command.since(),
            Self::CardClosing(_) => 2,
            Self::SessionClosing(_) => LOG_ENTRY_VERSION_FIRST,
        }
    }
}
