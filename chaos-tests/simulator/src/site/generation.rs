//! The generation of RSA keys: the daemon's loop, on this disk and this network.

use std::sync::Arc;

use warifu_core::ceremony::{GenerationEffect, GenerationInputs};
use warifu_core::site::DELIVERY_MILLIS;
use warifu_protocol::NodeId;
use warifu_protocol::generation::RoundMessage;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_threshold::rsa::generate::OneThread;

use crate::cost::{self, Of};
use crate::disk::LocalWrite;
use crate::event::{Place, Reply, ReplyTo};
use crate::fork::branch;
use crate::world::World;

/// Steps, of a thousand, at which signing leaves no room for a round.
const HELD: u32 = 50;

impl World {
    /// Takes one step, unless a write of the last one is under way.
    pub(super) fn generation_step(&mut self, place: Place) {
        if self.plan.renews()
            && self.process(place).is_some_and(|process| process.gate.is_open() && process.generation_writes == 0)
            && let Some(effect) = self.stand_in_step(place)
        {
            self.perform_for_generation(place, effect);
        }
        if !self.plan.generates() {
            return;
        }
        let (now, away) = (self.clock_of(place), self.away_from(place));
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = site.process.as_mut().filter(|process| process.generation_writes == 0) else { return };
        if !process.gate.is_open() {
            return process.generations.forget();
        }
        let shown = branch(&self.log.forks, place.node, &site.disk.state.registry);
        let is_rsa_due = process.ceremonies.rsa_refresh(now, &shown).is_ok_and(|progress| progress.due > 0);
        let inputs = GenerationInputs {
            now,
            recorded_epoch: site.disk.local.generation_epoch,
            // There is no archive here. It would be on the same disk.
            has_latest_proofs: self.now >= site.full_until,
            away,
            leads: self.log.leader == Some(place.node),
            has_room: !process.dice.permille(HELD),
            are_refreshes_due: is_rsa_due || process.ceremonies.missing_and_due().1 > 0,
            may_compute: !process.dice.permille(HELD),
            workers: Arc::new(OneThread),
        };
        let step = || process.generations.step(&inputs, &shown, &site.disk.local, &mut process.dice.0);
        let (effects, _) = cost::of(Of::Threshold, step).expect("a map in memory does not fail");
        let sealed = process.one_time_keys.take_sealed();
        for effect in self.watch_generation(place, effects, &sealed) {
            if self.dies_here(place) {
                return;
            }
            self.perform_for_generation(place, effect);
        }
    }

    /// The nodes that would not answer this one as confirmed.
    fn away_from(&self, place: Place) -> Vec<NodeId> {
        let answers = |other: &Place| {
            self.is_connected(place, *other) && self.process(*other).is_some_and(|process| process.gate.is_open())
        };
        let nodes = self.cluster_of(place).map(|cluster| cluster.node_ids()).unwrap_or_default();
        nodes.into_iter().filter(|node| !self.reached.get(node).is_some_and(answers)).collect()
    }

    fn perform_for_generation(&mut self, place: Place, effect: GenerationEffect) {
        let write = match effect {
            GenerationEffect::Propose(command) => return self.propose(place, command),
            GenerationEffect::Send { to, message } => {
                let (epoch, round, call) = (message.epoch, message.round, CeremonyCall::Generation(message));
                return self.ask_peer(place, to, call, DELIVERY_MILLIS, move |world, reply| {
                    if let (Some(process), Some(CeremonyReply::Taken)) = (world.process(place), reply) {
                        process.generations.acknowledged(to, epoch, round);
                        world.generation_step(place);
                    }
                });
            }
            GenerationEffect::RecordEpoch(epoch) => LocalWrite::GenerationEpoch(epoch),
            GenerationEffect::Store(shares) => LocalWrite::Shares(vec![shares]),
            GenerationEffect::Erase(credential, epoch) => LocalWrite::Drop(vec![(credential, epoch)]),
        };
        if let Some(process) = self.process_mut(place) {
            process.generation_writes += 1;
            self.write_local_then(place, write, move |world, outcome| {
                world.generation_written(place, outcome.is_some())
            });
        }
    }

    /// After a failed write, the next step waits for its tick.
    fn generation_written(&mut self, place: Place, is_written: bool) {
        let Some(process) = self.process_mut(place) else { return };
        process.generation_writes -= 1;
        if is_written {
            self.generation_step(place);
        }
    }

    pub(super) fn round_called(&mut self, place: Place, from: ReplyTo, sender: NodeId, message: RoundMessage) {
        let (Some(process), Some(cluster)) = (self.process(place), self.cluster_of(place)) else { return };
        let reply = process.generations.handle(sender, cluster.roster_version, message);
        let is_taken = reply == CeremonyReply::Taken;
        self.reply(place, from, Reply::Ceremony(reply));
        if is_taken {
            self.generation_step(place);
        }
    }
}
