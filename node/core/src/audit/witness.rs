//! Witnessing: nodes cosign a checkpoint of another node's log only if it continues the one that they cosigned last.
//!
//! 1. A node signs a checkpoint and offers it to every other node ([`Round`]).
//! 2. A witness that has cosigned this log before responds with that earlier note.
//! 3. The node repeats the offer with a consistency proof from the earlier note.
//! 4. The witness verifies the proof, stores the checkpoint, and only then releases its cosignature ([`judge`]).
//!
//! A witness names a log only for an offer that starts from the size that the witness has stored. An honest node makes
//! such an offer only after it has seen its own signature on that size, so late or repeated offers and lying witnesses
//! cannot get it named. A crash loses at most a round. Nothing here needs a leader or writes to the Raft log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use warifu_protocol::{
    AuditEvent, Checkpoint, CheckpointOffer, ClusterRecord, CosignedCheckpoint, LogFault, LogId, NodeId, Sha256,
    UnixMillis, WitnessAnswer, WitnessedLog,
};

use super::note::{checkpoint_note, cosignature, cosigner, open_checkpoint};
use super::tree::verify_consistency;
use crate::identity::NodeIdentity;

/// Proofs that a witness gets in one round. A second one is needed if an offer of an earlier round arrives late.
const PROOFS_MAX: u8 = 2;

/// What a witness stores about another node's log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WitnessRecord {
    /// The note that the witness cosigned last.
    note: String,
    checkpoint: Checkpoint,
    at: UnixMillis,
    broken: Option<LogFault>,
}

/// A witness's decision. The answer may be sent only after the record and the event are durable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Judgement {
    /// The record to store, if it has changed.
    pub record: Option<WitnessRecord>,
    /// The audit event that names a broken log. It is returned once for each log.
    pub event: Option<AuditEvent>,
    pub answer: WitnessAnswer,
}

/// One node's collection of cosignatures for one checkpoint of its own log.
#[derive(Debug)]
pub struct Round {
    log: LogId,
    checkpoint: Checkpoint,
    note: String,
    cosignatures: BTreeMap<NodeId, String>,
    proofs_sent: BTreeMap<NodeId, u8>,
    fault: Option<(LogFault, u64)>,
}

impl WitnessRecord {
    /// Summarizes the record, which is about `log`.
    #[must_use]
    pub const fn summary(&self, log: LogId) -> WitnessedLog {
        WitnessedLog { log, size: self.checkpoint.size, at: self.at, broken: self.broken }
    }
}

/// Decides on an offer from the node of `log`, given the record that this witness keeps of that log. Calls for one log
/// must not overlap until the record is stored.
///
/// Returns `None` if the offer is not a checkpoint of `log` or the witness is not in `cluster`. This also happens
/// between honest nodes while one of them has not applied a change of the roster.
#[must_use]
pub fn judge(
    witness: &NodeIdentity,
    cluster: &ClusterRecord,
    (log, kept): (LogId, Option<&WitnessRecord>),
    offer: CheckpointOffer,
    now: UnixMillis,
) -> Option<Judgement> {
    let own = own_log(witness, cluster).filter(|own| own.node != log.node)?;
    let unchanged = |answer| Some(Judgement { record: None, event: None, answer });
    match kept {
        // The fault is permanent, so a node cannot get a rewritten log cosigned by offering it again.
        Some(WitnessRecord { broken: Some(fault), .. }) => return unchanged(WitnessAnswer::Broken(*fault)),
        Some(kept) if kept.checkpoint.size != offer.old => {
            return unchanged(WitnessAnswer::Conflict(kept.note.clone()));
        }
        Some(_) | None => {}
    }
    let checkpoint = bare_checkpoint(&offer.note, log, cluster)?;
    if let Some(kept) = kept
        && let Some(fault) = fault(&kept.checkpoint, &checkpoint, &offer.proof)
    {
        return Some(Judgement {
            record: Some(WitnessRecord { broken: Some(fault), ..kept.clone() }),
            event: Some(AuditEvent::LogBroken { log, fault, cosigned: kept.note.clone(), offered: offer.note }),
            answer: WitnessAnswer::Broken(fault),
        });
    }
    let answer = WitnessAnswer::Cosigned(cosignature(witness, own.store, &offer.note, now));
    let record = WitnessRecord { note: offer.note, checkpoint, at: now, broken: None };
    Some(Judgement { record: Some(record), event: None, answer })
}

impl Round {
    /// Signs a checkpoint of the durable part of the node's log. A round must begin after the previous one has ended.
    /// Returns `None` if the node is not in `cluster`.
    #[must_use]
    pub fn begin(identity: &NodeIdentity, cluster: &ClusterRecord, checkpoint: Checkpoint) -> Option<Self> {
        let log = own_log(identity, cluster)?;
        let note = checkpoint_note(identity, log.store, &checkpoint);
        Some(Self { log, checkpoint, note, cosignatures: BTreeMap::new(), proofs_sent: BTreeMap::new(), fault: None })
    }

    /// Returns the offer to send to every other node.
    #[must_use]
    pub fn offer(&self) -> CheckpointOffer {
        CheckpointOffer { old: 0, proof: Vec::new(), note: self.note.clone() }
    }

    /// Takes a witness's answer, and returns the next offer for that witness, if any. `prove(size, old)` returns the
    /// consistency proof between two sizes of the node's log.
    ///
    /// # Errors
    /// The error of `prove`.
    pub fn hear<E>(
        &mut self,
        witness: NodeId,
        answer: WitnessAnswer,
        cluster: &ClusterRecord,
        prove: impl FnOnce(u64, u64) -> Result<Vec<Sha256>, E>,
    ) -> Result<Option<CheckpointOffer>, E> {
        match answer {
            WitnessAnswer::Cosigned(line) => {
                if cosigner(&self.note, &line, cluster) == Some(cluster.log_of(witness)) && witness != self.log.node {
                    self.cosignatures.insert(witness, line);
                }
                Ok(None)
            }
            WitnessAnswer::Conflict(note) => {
                let sent = self.proofs_sent.entry(witness).or_default();
                let Some(old) = bare_checkpoint(&note, self.log, cluster).filter(|_| *sent < PROOFS_MAX) else {
                    return Ok(None);
                };
                *sent += 1;
                let size = self.checkpoint.size;
                let proof = if old.size <= size { prove(size, old.size)? } else { Vec::new() };
                self.fault =
                    self.fault.or_else(|| fault(&old, &self.checkpoint, &proof).map(|fault| (fault, old.size)));
                // A damaged log is offered too, so that the witness records it.
                Ok(Some(CheckpointOffer { old: old.size, proof, note: self.note.clone() }))
            }
            // One witness's word is no proof.
            WitnessAnswer::Broken(_) => Ok(None),
        }
    }

    /// Returns the checkpoint with all cosignatures so far, if there are enough.
    #[must_use]
    pub fn cosigned(&self, cluster: &ClusterRecord) -> Option<CosignedCheckpoint> {
        (self.cosignatures.len() >= cluster.witnesses_needed()).then(|| CosignedCheckpoint {
            log: self.log,
            checkpoint: self.checkpoint.clone(),
            note: self.cosignatures.values().fold(self.note.clone(), |note, line| note + line),
        })
    }

    /// Returns the text of an alarm if a witness has shown a checkpoint that this node signed and that its log does not
    /// continue.
    #[must_use]
    pub fn alarm(&self) -> Option<String> {
        self.fault.map(|(fault, size)| {
            format!("this node's audit log was {fault}: it does not continue its own checkpoint of {size} entries")
        })
    }
}

fn own_log(identity: &NodeIdentity, cluster: &ClusterRecord) -> Option<LogId> {
    let log = cluster.log_of(identity.node());
    (cluster.log_key(log) == Some(identity.public_key())).then_some(log)
}

/// Opens a note that only the node of `log` has signed. An empty log is never witnessed: no proof starts from it.
fn bare_checkpoint(note: &str, log: LogId, cluster: &ClusterRecord) -> Option<Checkpoint> {
    let opened = open_checkpoint(note, cluster).ok()?;
    (opened.log == log && opened.witnesses.is_empty() && opened.checkpoint.size > 0).then_some(opened.checkpoint)
}

fn fault(old: &Checkpoint, new: &Checkpoint, proof: &[Sha256]) -> Option<LogFault> {
    if new.size < old.size {
        return Some(LogFault::Cut);
    }
    verify_consistency(proof, new.size, new.root, old.size, old.root).err().map(|_| LogFault::Rewritten)
}
