//! What can be wrong with a site, and what that does to its honest answers.

use warifu_protocol::Refusal;
use warifu_protocol::wire::{Applied, EntryVerdict, OrderReply, SignAnswer, SignReply, View};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// Calls fail at once.
    Down,
    /// Calls never end.
    Hang,
    /// It is not confirmed.
    Unconfirmed,
    /// Its clock is two minutes ahead.
    FastClock,
    /// It says that it is well, and its probes fail.
    FailsProbes,
    /// Its signature shares are wrong.
    FalseShare,
    /// Its commitments are no points.
    FalseCommitments,
    /// It answers reads with another credential's certificate and a higher version.
    LiesOnReads,
    /// Its answer to the read before a signature differs from every other.
    LiesBeforeSigning,
    /// It knows of no credential.
    KnowsNoCredential,
    /// It answers sooner than the others, and has not heard of any session.
    HeardOfNoSession,
    /// It serves the roster without the sites' consents.
    HidesConsents,
    /// It says that a recovery plan has stopped it, and goes on.
    OutlivesPlans,
    /// It knows no leader.
    NoLeader,
    /// It brings commands into the log and does not say so.
    LosesVerdicts,
    /// It brings commands into the log and never answers.
    SwallowsVerdicts,
    /// It drops commands, and says that their outcome is unknown.
    LosesCommands,
    /// It says that commands were applied which it keeps to itself.
    InventsVerdicts,
    /// It says that commands were applied before, and keeps them to itself.
    InventsReplays,
}

impl Fault {
    pub(super) fn spoil_signing(self, is_probe: bool, reply: &mut SignReply) {
        match self {
            Self::FailsProbes if is_probe => reply.answers.push(SignAnswer::Refused(Refusal::ShareMissing)),
            Self::FalseShare => reply.answers.iter_mut().for_each(|answer| match answer {
                SignAnswer::CommittedShare { share, .. } => share[0] ^= 1,
                SignAnswer::Part(part) => *part.0.last_mut().unwrap() ^= 1,
                _ => {}
            }),
            Self::FalseCommitments => reply.commitments.iter_mut().for_each(|one| one.commitments = vec![7; 69].into()),
            _ => {}
        }
    }

    pub(super) fn spoil_view(self, number: u8, mut view: View) -> Option<View> {
        match (self, &mut view) {
            (Self::KnowsNoCredential, View::Credential(_) | View::SessionWithCredential(..))
            | (Self::HeardOfNoSession, View::Session(_) | View::SessionWithCredential(..)) => return None,
            (Self::LiesBeforeSigning, View::SessionWithCredential(_, view)) => view.version.0 += u64::from(number),
            (Self::LiesOnReads, View::Credential(view) | View::SessionWithCredential(_, view)) => {
                view.certificate = Some(vec![6; 6].into());
                view.version.0 += 50;
            }
            (Self::HidesConsents, View::RosterConsents(page)) => page.clear(),
            _ => {}
        }
        Some(view)
    }

    /// The reply to a proposal, if the site does not log it. `index` is that of the next entry.
    pub(super) fn instead_of_logging(self, index: u64) -> Option<OrderReply> {
        let outcome = match self {
            Self::NoLeader | Self::LosesCommands => return Some(no_verdict()),
            Self::InventsVerdicts => Ok(Applied::Done),
            Self::InventsReplays => Err(Refusal::OrderReplayed),
            _ => return None,
        };
        Some(OrderReply::Verdict(EntryVerdict { index, outcome }))
    }
}

pub(super) fn no_verdict() -> OrderReply {
    OrderReply::Unknown { reason: "the leader went away".to_owned() }
}
