//! Accusations between two participants. Every node decides who is at fault from the log and the accuser's evidence.

use warifu_protocol::canonical::Hasher;
use warifu_protocol::wire::{Applied, Round2};
use warifu_protocol::{Blob, CeremonyAccusation, NodeId, NodeSigned, Refusal, Round1, Round2Hashes, Sha256};
use warifu_threshold::ed25519::dkg::{round1_is_right, round2_is_right};

use super::generation::{at_attempt, restart};
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::nodes::check_signature;
use crate::registry::reader::{CeremonyMessage, Registry};
use crate::registry::records::{CeremonyRecord, CeremonyStep};
use crate::registry::refusals::{check_participant, malformed};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Leaves the accused out of the next attempt, or the accuser if the package is right. An accusation without evidence
/// is refused.
pub(in crate::registry) fn judge<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<CeremonyAccusation>,
) -> Result<Applied, ApplyAbort> {
    let (accuser, body) = (message.node, &message.body);
    check_signature(context, message)?;
    let record = at_attempt(state, body.ceremony, body.attempt)?;
    check_participant(&record.participants, accuser)?;
    check_participant(&record.participants, body.culprit)?;
    if accuser == body.culprit {
        return Err(Refusal::CeremonyParticipant { node: accuser }.into());
    }
    let place = record.credentials.iter().position(|credential| *credential == body.credential);
    let place = place.ok_or(Refusal::CeremonyPackages { expected: record.credentials.len() as u64 })?;
    let case = Case { record: &record, accuser, body, place, threshold: u16::from(context.cluster.threshold.0) };
    let right = match &body.round2 {
        None if record.step == CeremonyStep::Round1 => return Err(Refusal::CeremonyStep.into()),
        None => case.round1(state)?.is_some_and(|package| {
            round1_is_right(record.kind.into(), body.culprit.get(), accuser.get(), case.threshold, package.as_slice())
        }),
        Some(_) if record.step != CeremonyStep::Confirm => return Err(Refusal::CeremonyStep.into()),
        Some(sent) => {
            case.check_evidence(context, sent)?;
            case.round2_is_right(state, sent)?
        }
    };
    // A false accusation costs the accuser its place, so a Byzantine node cannot push honest ones out.
    restart(state, context, body.ceremony, record, &[if right { accuser } else { body.culprit }])?;
    Ok(Applied::Done)
}

struct Case<'a> {
    record: &'a CeremonyRecord,
    accuser: NodeId,
    body: &'a CeremonyAccusation,
    place: usize,
    threshold: u16,
}

impl Case<'_> {
    /// The culprit's logged round-1 package for the credential.
    fn round1<S: StateStore>(&self, state: &S) -> Result<Option<Blob>, StateStoreError> {
        let (ceremony, attempt) = (self.body.ceremony, self.body.attempt);
        let logged: Option<NodeSigned<Round1>> =
            state.ceremony_message(ceremony, attempt, CeremonyMessage::Round1, self.body.culprit)?;
        Ok(logged.and_then(|message| message.body.packages.get(self.place).cloned()))
    }

    /// Checks that the message is one that the accused signed for the accuser in this attempt.
    fn check_evidence(&self, context: &Context<'_>, sent: &NodeSigned<Round2>) -> Result<(), Refusal> {
        let belongs = sent.node == self.body.culprit
            && (sent.body.ceremony, sent.body.attempt, sent.body.to)
                == (self.body.ceremony, self.body.attempt, self.accuser);
        if !belongs {
            let reason = "it is not of the accused, for the accuser, in this attempt";
            return Err(malformed("the round-2 message", reason));
        }
        check_signature(context, sent)
    }

    fn round2_is_right<S: StateStore>(&self, state: &S, sent: &NodeSigned<Round2>) -> Result<bool, StateStoreError> {
        let (ceremony, attempt, culprit) = (self.body.ceremony, self.body.attempt, self.body.culprit);
        let logged: Option<NodeSigned<Round2Hashes>> =
            state.ceremony_message(ceremony, attempt, CeremonyMessage::Round2Hashes, culprit)?;
        let hash = logged.and_then(|logged| logged.body.hashes.into_iter().find(|(to, _)| *to == self.accuser));
        let as_logged = hash.is_some_and(|(_, hash)| hash == round2_hash(&sent.body.packages));
        let (Some(round1), Some(package)) = (self.round1(state)?, sent.body.packages.get(self.place)) else {
            return Ok(false);
        };
        let complete = sent.body.packages.len() == self.record.credentials.len();
        let fits = || {
            round2_is_right(
                self.record.kind.into(),
                self.accuser.get(),
                self.threshold,
                round1.as_slice(),
                package.as_slice(),
            )
        };
        Ok(as_logged && complete && fits())
    }
}

/// The hash of one recipient's round-2 packages, as [`Round2Hashes`] names it: SHA-256 of their number and of each with
/// its length before it, both as 32-bit big-endian numbers.
///
/// The packages are hashed where they lie, since a second encoding of them would be a second copy of secrets.
///
/// # Panics
/// When there are 2³² packages or bytes.
#[must_use]
pub fn round2_hash(packages: &[Blob]) -> Sha256 {
    let length = |length: usize| u32::try_from(length).expect("packages are bounded far below 4 GiB").to_be_bytes();
    let mut hasher = Hasher::default();
    hasher.update(length(packages.len()));
    for package in packages {
        hasher.update(length(package.len()));
        hasher.update(package.as_slice());
    }
    Sha256::new(hasher.finish())
}
