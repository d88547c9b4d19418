//! A leader that forks the log: it shows one node a second version of a corrupt helper's commitments.
//!
//! The registry accepts both versions, and the branches differ in that one record until the attempt ends and deletes it.
//! The second branch is therefore kept as an overlay that the deceived node's ceremonies read. Roots and snapshots stay
//! those of the log, so to all else the fork is an attempt in which a helper withholds its scalars.
//!
//! In the generation of an RSA key, the second branch has a corrupt node's abort where the log goes on to have its join
//! or its confirmation.

use warifu_core::registry::{
    GenerationRecord, MemoryStore, Overlay, Registry as _, encode, key, repair_message_key, table,
};
use warifu_protocol::{Command, Epoch, NodeId};

use super::fact::Fact;
use super::world::World;

/// Attempts, of a thousand, that are forked at the last join. The others can reach the last confirmation.
const FORKED_AT_JOIN: u32 = 300;

/// One record of the state in both branches.
pub(super) struct Fork {
    deceived: NodeId,
    key: Vec<u8>,
    logged: Vec<u8>,
    shown: Vec<u8>,
}

/// Returns a node's state in the branch that it was shown.
pub(super) fn branch<'a>(forks: &[Fork], node: NodeId, state: &'a MemoryStore) -> Overlay<'a, MemoryStore> {
    let mut branch = Overlay::new(state);
    for fork in forks.iter().filter(|fork| fork.deceived == node && state.0.get(&fork.key) == Some(&fork.logged)) {
        branch.put(fork.key.clone(), fork.shown.clone());
    }
    branch
}

impl World {
    /// Shows an honest node an open attempt as void, if the leader lies and only a corrupt node's entry is awaited.
    pub(super) fn fork_generation(&mut self, record: &GenerationRecord, epoch: Epoch) {
        let attempt = record.attempts.iter().find(|attempt| attempt.epoch == epoch);
        let Some(attempt) = attempt.filter(|_| self.faults.leader_forges > 0) else { return };
        let (members, is_joining) = (self.log.cluster().node_ids(), !attempt.not_joined.is_empty());
        let unconfirmed = members.iter().copied().filter(|node| !attempt.confirmed.contains_key(node));
        let awaited = if is_joining { attempt.not_joined.clone() } else { unconfirmed.collect() };
        let awaits_liar = matches!(awaited[..], [last] if self.plan.corrupt.contains_key(&last));
        if !awaits_liar || (is_joining && !self.dice.permille(FORKED_AT_JOIN)) {
            return;
        }
        // The deceived node erases its shares, so the others must be able to repair them.
        let mut honest = members.into_iter().filter(|node| !self.suspects.contains(node));
        let Some(deceived) = honest.find(|node| self.can_spare(*node)) else { return };
        let attempts = record.attempts.iter().filter(|other| other.epoch != epoch).cloned().collect();
        let shown = encode(&GenerationRecord { attempts, ..record.clone() });
        self.log.forks.push(Fork { deceived, key: key(table::GENERATION, &[]), logged: encode(record), shown });
        self.generating.deceived.insert(deceived);
        self.counters.injected(
            if is_joining { "generation: log forked at a join" } else { "generation: log forked at a confirmation" },
            1,
        );
        self.tell(Fact::ShownVoid { site: deceived, epoch: attempt.epoch });
    }

    /// Forks the log at a command that has just taken effect, if the leader lies and its author is corrupt.
    pub(super) fn fork_at(&mut self, command: &Command) {
        let Command::RepairCommitted(logged) = command else { return };
        let author = self.reached.get(&logged.node).and_then(|place| self.sites.get(place));
        let Some(liar) = author.filter(|site| site.mischief.is_some() && site.is_in(self.log.cluster(), logged.node))
        else {
            return;
        };
        let repair = self.truth().repair(logged.body.ceremony).ok().flatten();
        let Some(repair) = repair.filter(|_| self.faults.leader_forges > 0) else { return };
        // The receiver and another helper are deceived in turns.
        let helper = repair.helpers.iter().copied().find(|helper| *helper != logged.node);
        let deceived = helper.filter(|_| repair.attempt.is_multiple_of(2)).unwrap_or(repair.receiver);
        let mut body = logged.body.clone();
        // The registry checks only their sum.
        body.commitments.iter_mut().for_each(|points| points.rotate_left(1));
        let (key, shown) = (repair_message_key(body.ceremony, logged.node), encode(&liar.identity.sign(body)));
        self.log.forks.push(Fork { deceived, key, logged: encode(logged), shown });
        self.counters.injected("log forked by the leader", 1);
    }
}
