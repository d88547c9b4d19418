//! Witnessing of audit logs, and corrupt nodes that show their witnesses a log that they have cut or rewritten.

use std::collections::BTreeSet;

use warifu_core::audit::{Judgement, MemoryTree, Round, consistency_proof, judge, open_checkpoint};
use warifu_core::site::ANSWER_MILLIS;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{AuditEntry, CheckpointOffer, LogFault, LogId, NodeId, WitnessAnswer};

use crate::disk::LocalWrite;
use crate::event::{Place, Reply, ReplyTo};
use crate::fact::Fact;
use crate::world::World;

/// The interval between rounds: shorter than the daemon's, since a run is short.
const ROUND_MILLIS: u64 = 10_000;
/// Rounds before which a corrupt node tampers with its log, of a thousand.
const TAMPERS: u32 = 300;

/// A corrupt node's change to the log that it shows. Its disk keeps the true log, which other invariants read.
#[derive(Clone, Copy)]
pub(crate) struct Tampering {
    fault: LogFault,
    /// The entry that is rewritten, or the first one that is cut off.
    position: u64,
}

/// A process's part in witnessing.
#[derive(Default)]
pub(super) struct Witnessing {
    /// The log that the node shows, as of its last round.
    tree: MemoryTree,
    round: Option<Round>,
    /// Witnesses whose answer the round waits for.
    awaited: BTreeSet<NodeId>,
    next_round_at: u64,
    /// Logs whose records are being written.
    storing: BTreeSet<LogId>,
}

impl World {
    /// Makes a node cut or rewrite its log from its next round on.
    pub(crate) fn tamper(&mut self, place: Place, fault: LogFault) {
        let Some(site) = self.sites.get_mut(&place).filter(|site| site.tampering.is_none()) else { return };
        let Some(process) = site.process.as_mut() else { return };
        let shown = process.witnessing.tree.checkpoint().size;
        if shown > 1 && process.witnessing.awaited.is_empty() {
            site.tampering = Some(Tampering { fault, position: site.dice.between(1, shown - 1) });
            process.witnessing.tree = MemoryTree::default();
            self.counters.injected(if fault == LogFault::Cut { "audit log cut" } else { "audit log rewritten" }, 1);
        }
    }

    /// Begins a round if one is due.
    pub(super) fn witness_tick(&mut self, place: Place) {
        let now = self.now;
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = site.process.as_mut().filter(|process| process.gate.is_open()) else { return };
        if now < process.witnessing.next_round_at || !process.witnessing.awaited.is_empty() {
            return;
        }
        process.witnessing.next_round_at = now + ROUND_MILLIS;
        if site.mischief.is_some() && site.dice.permille(TAMPERS) {
            let fault = if site.dice.permille(500) { LogFault::Cut } else { LogFault::Rewritten };
            self.tamper(place, fault);
        }
        self.begin_round(place);
    }

    fn begin_round(&mut self, place: Place) {
        let Some(cluster) = self.cluster_of(place).cloned() else { return };
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(Witnessing { tree, round, awaited, .. }) = site.process.as_mut().map(|one| &mut one.witnessing) else {
            return;
        };
        for (position, entry) in (0..).zip(&site.disk.local.audit).skip(tree.checkpoint().size as usize) {
            match site.tampering.filter(|tampering| tampering.position == position).map(|tampering| tampering.fault) {
                Some(LogFault::Cut) => break,
                Some(LogFault::Rewritten) => tree.push(b"another entry"),
                None => tree.push(&entry.encode()),
            }
        }
        let checkpoint = tree.checkpoint();
        *round = Round::begin(&site.identity, &cluster, checkpoint.clone());
        let Some(offer) = round.as_ref().map(Round::offer) else { return };
        *awaited = cluster.node_ids().into_iter().filter(|node| *node != place.node).collect();
        let (witnesses, log) = (awaited.clone(), cluster.log_of(place.node));
        if let Some(Tampering { position, .. }) = site.tampering {
            self.tell(Fact::LogForged { log, position, root: checkpoint.root });
        }
        witnesses.into_iter().for_each(|witness| self.offer(place, witness, offer.clone()));
    }

    fn offer(&mut self, place: Place, witness: NodeId, offer: CheckpointOffer) {
        let then = move |world: &mut Self, reply| world.witness_answered(place, witness, reply);
        self.ask_peer(place, witness, CeremonyCall::Witness(offer), ANSWER_MILLIS, then);
    }

    fn witness_answered(&mut self, place: Place, witness: NodeId, reply: Option<CeremonyReply>) {
        let Some(cluster) = self.cluster_of(place).cloned() else { return };
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(Witnessing { tree, round: Some(round), awaited, .. }) =
            site.process.as_mut().map(|process| &mut process.witnessing)
        else {
            return;
        };
        if let Some(CeremonyReply::Witness(answer)) = reply {
            let next = round.hear(witness, answer, &cluster, |size, old| consistency_proof(size, old, tree));
            if let Some(offer) = next.expect("a tree in memory has its hashes") {
                return self.offer(place, witness, offer);
            }
        }
        awaited.remove(&witness);
        if let Some(text) = round.alarm().filter(|_| awaited.is_empty() && site.tampering.is_none()) {
            self.alarm(place, text);
        }
    }

    /// Judges another node's offer. A corrupt witness invents a longer log of that node.
    pub(super) fn witness_called(&mut self, place: Place, from: ReplyTo, asker: NodeId, offer: CheckpointOffer) {
        let (Some(cluster), now) = (self.cluster_of(place).cloned(), self.clock_of(place)) else { return };
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = site.process.as_mut() else { return };
        let (log, witness) = (cluster.log_of(asker), cluster.log_of(place.node));
        if site.mischief.is_some() && site.dice.permille(500) {
            self.counters.injected("false checkpoint from a witness", 1);
            let answer = WitnessAnswer::Conflict(offer.note.replacen('\n', "\n9", 1));
            return self.reply(place, from, Reply::Ceremony(CeremonyReply::Witness(answer)));
        }
        let (note, kept) = (offer.note.clone(), site.disk.local.witnessed.get(&log));
        let is_free = process.gate.is_open() && !process.witnessing.storing.contains(&log);
        let reply = match is_free.then(|| judge(&site.identity, &cluster, (log, kept), offer, now)).flatten() {
            None => CeremonyReply::NotYet,
            Some(Judgement { record: None, answer, .. }) => CeremonyReply::Witness(answer),
            Some(Judgement { record: Some(record), event, answer }) => {
                process.witnessing.storing.insert(log);
                let checkpoint = open_checkpoint(&note, &cluster).expect("it was judged").checkpoint;
                let fact = match record.summary(log).broken {
                    Some(fault) => Fact::LogNamed { witness, log, fault },
                    None => Fact::LogCosigned { witness, log, size: checkpoint.size, root: checkpoint.root },
                };
                let write = LocalWrite::Witnessed(log, record, event.map(|event| AuditEntry::new(now, event)));
                return self.write_local_then(place, write, move |world, outcome| {
                    let Some(process) = world.process_mut(place) else { return };
                    process.witnessing.storing.remove(&log);
                    if outcome.is_some() {
                        world.tell(fact);
                        world.reply(place, from, Reply::Ceremony(CeremonyReply::Witness(answer)));
                    }
                });
            }
        };
        self.reply(place, from, Reply::Ceremony(reply));
    }
}
