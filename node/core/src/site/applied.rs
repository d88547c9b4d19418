//! The local consequences of an applied entry, beyond the registry.

use warifu_protocol::{
    AuditEvent, BootId, Command, LogEntry, NodeId, NodeStarted, Refusal, Sha256, StopId, StopObject, StoreId, canonical,
};

use super::gate::Gate;
use super::hold_record::HoldEnd;
use super::holds::Holds;
use crate::registry::EntryOutcome;
use crate::signer::MonotonicMillis;

/// The log's verdict on this node's start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnStart {
    /// The boot id of the start.
    pub boot: BootId,
    /// Where it is in the log.
    pub index: u64,
    /// The state root after it, or why it was refused.
    pub outcome: Result<Sha256, Refusal>,
}

impl OwnStart {
    /// Records the outcome of an entry with this node's current boot id. If the start is logged twice, the first
    /// success counts. A refusal for a bad signature or a malformed entry is ignored: another node can cause either,
    /// for example by changing the entry's unsigned version, so it says nothing about this store.
    fn note(known: &mut Option<Self>, boot: BootId, index: u64, outcome: Result<Sha256, Refusal>) {
        if matches!(outcome, Err(Refusal::SignatureInvalid { .. } | Refusal::Malformed { .. })) {
            return;
        }
        if known.as_ref().is_none_or(|start| start.boot != boot || start.outcome.is_err()) {
            *known = Some(Self { boot, index, outcome });
        }
    }
}

/// The parts of the node that applied entries affect.
#[derive(Clone, Copy)]
pub struct Watcher<'a> {
    /// This node.
    pub node: NodeId,
    /// Its store.
    pub store: StoreId,
    /// The boot ids that the store has drawn; nothing when they are not known.
    pub boots: Option<&'a [BootId]>,
    /// Whether its state is confirmed.
    pub gate: &'a Gate,
    /// The stops that this node enforces.
    pub holds: &'a Holds,
}

impl Watcher<'_> {
    /// Looks at an entry that was applied; returns the holds that it ends.
    pub fn notice(
        &self,
        own_start: &mut Option<OwnStart>,
        payload: &[u8],
        outcome: &EntryOutcome,
        boot_now: MonotonicMillis,
    ) -> Vec<(StopId, HoldEnd)> {
        for session in &outcome.replaced {
            // A replaced session is treated as stopped, so work that was already checked for it gets no share.
            self.holds.note(StopObject::Session(*session), boot_now);
        }
        let (index, refusal) = (outcome.verdict.index, outcome.verdict.outcome.as_ref().err());
        let Ok(LogEntry { at, command, .. }) = LogEntry::decode(payload) else { return Vec::new() };
        match (command.as_stop(), command) {
            // An unconfirmed state may be forged, so it never ends a hold.
            (Some(stop), _) if self.gate.is_sound() => {
                return self.holds.ended_by(&stop, (index, at), refusal, boot_now);
            }
            (_, Command::NodeStarted(signed)) if signed.node == self.node && signed.body.store == self.store => {
                let NodeStarted { boot, .. } = signed.body;
                if boot == self.gate.boot() {
                    OwnStart::note(own_start, boot, index, refusal.cloned().map_or(Ok(outcome.root), Err));
                } else if refusal.is_none() && self.boots.is_some_and(|boots| !boots.contains(&boot)) {
                    // The log has accepted a start that this store never made, so somebody else runs a copy with its
                    // keys.
                    self.gate.raise_alarm(format!(
                        "this node was started elsewhere (boot {boot}): a copy of its store is running"
                    ));
                }
            }
            _ => {}
        }
        Vec::new()
    }
}

/// Returns the audit event for an applied entry.
#[must_use]
pub fn applied_event(index: u64, payload: &[u8], outcome: &EntryOutcome) -> AuditEvent {
    AuditEvent::EntryApplied {
        index,
        entry: Sha256::new(canonical::sha256(payload)),
        kind: outcome.kind.to_owned(),
        refusal: outcome.verdict.outcome.as_ref().err().cloned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forged_own_start_is_ignored() {
        let boot = BootId::new([1; 16]);
        let node = NodeId::new(2).expect("a node id");
        let (forged, rolled_back) =
            (Refusal::SignatureInvalid { signer: "node 2".to_owned() }, Refusal::NodeRolledBack { node });
        let root = Sha256::new([3; 32]);
        let mut known = None;
        OwnStart::note(&mut known, boot, 5, Err(forged.clone()));
        let too_old = Refusal::Malformed { what: "log entry".to_owned(), reason: "version 1".to_owned() };
        OwnStart::note(&mut known, boot, 5, Err(too_old));
        assert_eq!(known, None, "its own start is still to come");
        OwnStart::note(&mut known, boot, 6, Err(rolled_back.clone()));
        assert_eq!(known, Some(OwnStart { boot, index: 6, outcome: Err(rolled_back.clone()) }));
        OwnStart::note(&mut known, boot, 7, Ok(root));
        let counted = Some(OwnStart { boot, index: 7, outcome: Ok(root) });
        assert_eq!(known, counted);
        for outcome in [Err(rolled_back), Err(forged), Ok(root)] {
            OwnStart::note(&mut known, boot, 8, outcome);
            assert_eq!(known, counted, "the first that counted stays");
        }
        let later = BootId::new([2; 16]);
        OwnStart::note(&mut known, later, 9, Ok(root));
        assert_eq!(known, Some(OwnStart { boot: later, index: 9, outcome: Ok(root) }));
    }
}
