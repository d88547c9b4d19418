//! The version of frames that introduced each request.

use super::{OrderCall, OrderReply, Read, SignAnswer, SignCall, SignItem, SignReply, SignWork, View};
use crate::facts::Question;
use crate::{Blob, CredentialChange, InboxPage};

/// Length of commitments without their cofactor witnesses: a header and two points.
const COMMITMENTS_BYTES: usize = 5 + 2 * 32;

impl OrderCall {
    /// The version of frames since which there is such a call.
    #[must_use]
    pub fn since(&self) -> u8 {
        match self {
            Self::Propose(command) => in_frames(command.since()),
            Self::Stop(stop) => in_frames(stop.since()),
            Self::Read(read) => read.since(),
            Self::Plans | Self::ShowPlan { .. } => 5,
            Self::Health => 3,
            Self::Audit(_) => 3,
            Self::KeyPacket(_) => 2,
            Self::Status | Self::Receipts(_) | Self::ImportPacket(_) => 1,
        }
    }
}

impl Question {
    /// The version of frames since which it can be asked.
    const fn since(&self) -> u8 {
        match self {
            Self::Conversion
            | Self::Lost(_)
            | Self::RecoveryLight
            | Self::Keys(_)
            | Self::Handovers(_)
            | Self::HandoverNews(_)
            | Self::WaitingKeys
            | Self::Redrafted(_)
            | Self::Due(_)
            | Self::Career(_)
            | Self::CredentialsOf(_)
            | Self::Revocation(_) => 5,
            Self::Credentials(_)
            | Self::Shares(_)
            | Self::Note(_)
            | Self::Facility(_)
            | Self::Terminal(_)
            | Self::Version(_)
            | Self::Order(_)
            | Self::Crls(_)
            | Self::Origin(_)
            | Self::BackedUp(_)
            | Self::Journalled(_)
            | Self::Cards(_)
            | Self::CardOwner(_) => 4,
        }
    }
}

impl Read {
    /// The version of frames since which it can be asked.
    #[must_use]
    pub fn since(&self) -> u8 {
        match self {
            Self::RecoveryLight => 5,
            Self::Intermediates(_) => 5,
            Self::Directory(
                crate::directory::DirectoryQuery::Keys { .. } | crate::directory::DirectoryQuery::KeyCounts,
            ) => 5,
            Self::NextKey(_) | Self::KeyReceipt(_) => 5,
            Self::Facts(query) => query.questions.iter().map(Question::since).fold(4, u8::max),
            Self::RosterConsents { .. }
            | Self::ConsentRule
            | Self::Backups
            | Self::SignerRevocations(_)
            | Self::SessionWithCredential(_)
            | Self::Generation
            | Self::Directory(crate::directory::DirectoryQuery::EndingCards { .. })
            | Self::OriginProofs(_) => 4,
            Self::Revocations(_) | Self::Inbox(_) | Self::Directory(_) => 3,
            Self::OpenSessions(_) | Self::Dealing(_) | Self::RsaKeys | Self::CrlsAfter(_) | Self::CredentialOf(_) => 2,
            Self::Credential(_)
            | Self::Session(_)
            | Self::Ceremony(_)
            | Self::ObjectVersion(_)
            | Self::Credentials { .. }
            | Self::Crls
            | Self::RosterOrders { .. }
            | Self::History(_)
            | Self::OrderApplied(_) => 1,
        }
    }
}

impl SignWork {
    /// The version of frames since which it can be asked for.
    #[must_use]
    pub fn since(&self) -> u8 {
        match self {
            Self::NextCsr { .. } => 5,
            Self::Proof(of) if matches!(**of, Self::NextCsr { .. }) => 5,
            Self::CsrAt { .. } | Self::KeyTest { .. } | Self::Proof(_) => 2,
            Self::Document { .. } | Self::Csr { .. } => 1,
        }
    }
}

impl SignItem {
    /// The version of frames since which it can be asked for.
    fn since(&self) -> u8 {
        let has_witnesses = self.signers.iter().any(|signer| signer.commitments.len() > COMMITMENTS_BYTES);
        self.work.since().max(if has_witnesses { 2 } else { 1 })
    }
}

impl SignReply {
    /// Converts it to the form that a client of this protocol version can read.
    #[must_use]
    pub fn in_version(mut self, version: u8) -> Self {
        if version < 2 {
            self.commitments.iter_mut().for_each(|fresh| omit_witnesses(&mut fresh.commitments));
            for answer in &mut self.answers {
                if let SignAnswer::CommittedShare { share, .. } = answer {
                    *answer = SignAnswer::Share(*share);
                }
            }
        }
        self
    }
}

fn omit_witnesses(commitments: &mut Blob) {
    commitments.0.truncate(COMMITMENTS_BYTES);
}

impl SignCall {
    /// The version of frames since which there is such a call.
    #[must_use]
    pub fn since(&self) -> u8 {
        match self {
            Self::SignBatch { items, .. } => items.iter().map(SignItem::since).max().unwrap_or(1),
            Self::Commitments { .. } => 1,
        }
    }

    /// The same call for a node that speaks frames of version 1. Where such a node is in the roster no holder has ever
    /// got another name, so that it renders the same CSR; and it does so only before there is a certificate.
    #[must_use]
    pub fn in_first_version(mut self) -> Self {
        if let Self::SignBatch { items, .. } = &mut self {
            for item in items {
                if let SignWork::CsrAt { credential, .. } = item.work {
                    item.work = SignWork::Csr { credential };
                }
                item.signers.iter_mut().for_each(|signer| omit_witnesses(&mut signer.commitments));
            }
        }
        self
    }
}

impl CredentialChange {
    /// The version of frames since which it can be told.
    #[must_use]
    pub const fn since(&self) -> u8 {
        match self {
            Self::NextKeyOrdered { .. }
            | Self::NextKeyGenerated { .. }
            | Self::NextKeyEnded { .. }
            | Self::KeySwitched { .. }
            | Self::FormerKeyDestroyed { .. } => 5,
            Self::HandoverMade { .. } | Self::HandoverUsed { .. } | Self::HandoverVoid { .. } => 5,
            Self::Renamed { .. }
            | Self::Annotated { .. }
            | Self::KeyDealt { .. }
            | Self::CardPending { .. }
            | Self::CardSuspended { .. }
            | Self::CardResumed { .. }
            | Self::CertificateListed { .. } => 2,
            Self::Enrolled
            | Self::KeyMade { .. }
            | Self::Certified { .. }
            | Self::Bound { .. }
            | Self::Unbound { .. }
            | Self::State { .. }
            | Self::Refreshed { .. }
            | Self::Holders { .. }
            | Self::KeyImported { .. } => 1,
        }
    }
}

impl InboxPage {
    /// Omits the orders that a client of this protocol version cannot read. The inbox began with version 3.
    pub fn omit_newer_than(&mut self, version: u8) {
        let known = version.max(3);
        self.entries.retain(|entry| entry.order.iter().all(|order| in_frames(order.body.command.since()) <= known));
    }
}

impl OrderReply {
    /// Converts it to the form that a client of this protocol version can read, omitting the rest.
    #[must_use]
    pub fn in_version(mut self, version: u8) -> Self {
        match &mut self {
            Self::View(Some(View::History(events))) => events.retain(|event| event.change.since() <= version),
            Self::View(Some(View::Credential(view))) => view.origin.told_in(version),
            Self::View(Some(View::Credentials(views))) => {
                views.iter_mut().for_each(|view| view.origin.told_in(version))
            }
            Self::View(Some(View::OriginProofs(proofs))) => {
                proofs.retain(|proof| in_frames(proof.order.body.command.since()) <= version.max(4))
            }
            Self::View(Some(View::Inbox(page))) => page.omit_newer_than(version),
            // Whoever asks for it did not send it and could not.
            Self::Receipts(kept) if kept.as_ref().is_some_and(|kept| in_frames(kept.stop.since()) > version) => {
                *kept = None
            }
            _ => {}
        }
        self
    }
}

/// The version of frames that carries what is new in log entries of a version.
const fn in_frames(entries: u16) -> u8 {
    match entries {
        0 | 1 => 1,
        2 => 2,
        3 => 3,
        4 => 4,
        _ => 5,
    }
}
