//! Ceremonies: the daemon's own steps, one at a time, and their effects in order.

use frost_ed25519::keys::dkg::round2;
use warifu_core::ceremony::{CeremonyEffect, bind};
use warifu_core::map_items::InTurn;
use warifu_core::registry::{
    CredentialRecord, KeyReads as _, MemoryStore, Registry as _, RepairRecord, RsaRefreshReads as _,
};
use warifu_core::signer::{KeyShare, ShareRecord};
use warifu_core::site::{CeremoniesStep, DELIVERY_MILLIS, Parcel, Scans, StepBudget, mark};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, CeremonySecret, CredentialState, OrderReply};
use warifu_protocol::{Blob, Command, NodeId, RepairPartKind, Sha256, StateRoot};

use super::process::Process;
use crate::byzantine;
use crate::cost::{self, Of};
use crate::disk::LocalWrite;
use crate::event::{Party, Place, Reply, ReplyTo};
use crate::fact::{Fact, RepairOf, Sent, Unshown};
use crate::fork::branch;
use crate::invariants::Violation;
use crate::world::World;

/// Credentials in one repair.
const REPAIR_BATCH: usize = 64;
/// Rest between two searches for shares of ended epochs, and between two looks through all shares: shorter than the
/// daemon's, since a run is short.
pub(super) const SWEEP_REST: u64 = 2_000;

impl World {
    /// The next step of everything under way, unless effects of the last one wait.
    pub(super) fn ceremony_step(&mut self, place: Place) {
        let (now, away) = (self.clock_of(place), self.now);
        let leads = self.log.leader == Some(place.node);
        let Some(site) = self.sites.get_mut(&place) else { return };
        let (state, shares, mischief) = (&site.disk.state.registry, &site.disk.local, site.mischief);
        let Some(process) = site.process.as_mut() else { return };
        if process.is_busy || !process.effects.is_empty() || process.is_admitting() {
            return;
        }
        let Process { ceremonies, gate, dice, .. } = process;
        let shown = branch(&self.log.forks, place.node, state);
        let budget = StepBudget { starts: usize::MAX, may_ask: true, leads, batch: REPAIR_BATCH, scans: Scans::ALL };
        let CeremoniesStep { mut effects, failures, .. } =
            cost::of_arithmetic(|| ceremonies.step(gate, now, &shown, shares, &mut dice.0, budget, &InTurn));
        // What a step seals are seeds of a refresh, and no shares for the next caller.
        process.one_time_keys.take_sealed();
        let mut over = Vec::new();
        if gate.is_open() && away >= process.sweep_at {
            process.sweep_at = away + SWEEP_REST;
            let ended = shares.shares.values().filter(|share| is_over(state, share));
            over.extend(ended.map(|share| (share.credential, share.epoch)));
        }
        if let Some(mischief) = mischief {
            effects =
                byzantine::distort(mischief, &site.identity, state, effects, &mut process.dice, &mut self.counters);
        }
        let effects = self.watch_rsa_refresh(place, effects);
        let Some(process) = self.process_mut(place) else { return };
        process.effects.extend(effects);
        if !self.suspects.contains(&place.node) {
            let stuck = failures.into_iter().map(|(what, cause)| format!("site {}: {what}: {cause}", place.node));
            self.violations.extend(
                stuck.map(|what| Violation { invariant: "every_ceremony_can_be_run_where_it_takes_place", what }),
            );
        }
        if !over.is_empty() {
            self.write_local(place, LocalWrite::Drop(over));
        }
        self.perform_effects(place);
    }

    /// Carries effects out in order, until one has to be waited for.
    fn perform_effects(&mut self, place: Place) {
        loop {
            if self.dies_here(place) {
                return;
            }
            let Some(cluster) = self.cluster_of(place).cloned() else { return };
            let Some(process) = self.process_mut(place) else { return };
            if process.is_busy {
                return;
            }
            let Some(effect) = process.effects.pop_front() else { return };
            if let CeremonyEffect::SendRound2 { to, .. }
            | CeremonyEffect::SendRepair { to, .. }
            | CeremonyEffect::SendSeeds { to, .. }
            | CeremonyEffect::AskShares { of: to, .. } = &effect
                && cluster.node(*to).is_none()
            {
                // There is nobody of this name in its roster to be called.
                continue;
            }
            match effect {
                CeremonyEffect::StorePending { shares, .. } => {
                    process.is_busy = true;
                    process.stored = shares.len() as u64;
                    let then =
                        move |world: &mut Self, outcome: Option<_>| world.shares_stored(place, outcome.is_some());
                    self.write_local_then(place, LocalWrite::Shares(shares), then);
                }
                CeremonyEffect::Propose(command) => {
                    process.is_busy = true;
                    let stored = std::mem::take(&mut process.stored);
                    self.propose_then(place, command.clone(), move |world, reply| {
                        world.effect_proposed(place, &command, stored, &reply);
                    });
                }
                CeremonyEffect::SendRound2 { to, message, terms } => {
                    if self.sites.get(&place).is_some_and(|site| site.mischief.is_none()) {
                        let package = |blob: &Blob| round2::Package::deserialize(blob.as_slice()).ok();
                        let scalars = message.body.packages.iter().filter_map(package);
                        let scalars = scalars.filter_map(|package| package.signing_share().serialize().try_into().ok());
                        let (what, scalars) = (Sent::Round2, Unshown(scalars.collect()));
                        let (ceremony, attempt) = (message.body.ceremony, message.body.attempt);
                        self.tell(Fact::ScalarsSent { from: place.node, to, ceremony, attempt, what, scalars });
                    }
                    self.deliver(place, to, CeremonySecret::Round2(message), terms);
                }
                CeremonyEffect::SendSeeds { to, epoch, sealed, terms } => {
                    self.deliver(place, to, CeremonySecret::Seeds { epoch, sealed }, terms);
                }
                CeremonyEffect::Erase(mut over) => {
                    let stored = self.sites.get(&place).map(|site| &site.disk.local.shares);
                    over.retain(|key| stored.is_some_and(|stored| stored.contains_key(key)));
                    self.write_local(place, LocalWrite::Drop(over));
                }
                CeremonyEffect::AskShares { of, keys, sealing } => {
                    let then = move |world: &mut Self, reply| world.shares_answered(place, of, reply);
                    self.ask_peer(place, of, CeremonyCall::Shares { keys, sealing }, DELIVERY_MILLIS, then);
                }
                CeremonyEffect::SendRepair { to, message, terms } => {
                    let part = &message.part.body;
                    let honest = self.sites.get(&place).filter(|site| site.mischief.is_none());
                    let repair = honest.and_then(|site| site.disk.state.registry.repair(part.ceremony).ok().flatten());
                    if let Some(RepairRecord { credentials: keys, helpers, receiver, .. }) = repair {
                        let of = RepairOf { keys, helpers, receiver };
                        let what = match part.kind {
                            RepairPartKind::Delta => Sent::Delta(of),
                            RepairPartKind::Sigma => Sent::Sigma(of),
                        };
                        let (ceremony, attempt) = (part.ceremony, part.attempt);
                        let scalars = Unshown(message.scalars.clone());
                        self.tell(Fact::ScalarsSent { from: place.node, to, ceremony, attempt, what, scalars });
                    }
                    self.deliver(place, to, CeremonySecret::Repair(message), terms);
                }
            }
        }
    }

    fn deliver(&mut self, place: Place, to: NodeId, secret: CeremonySecret, terms: Sha256) {
        let Some(site) = self.sites.get(&place) else { return };
        let parcel = Parcel::of(&secret);
        let call =
            bind(&site.identity, &site.disk.state.registry, to, secret, terms).expect("a map in memory does not fail");
        self.ask_peer(place, to, call, DELIVERY_MILLIS, move |world, reply| {
            if let (Some(process), Some(CeremonyReply::Taken)) = (world.process(place), reply) {
                process.ceremonies.delivered(to, parcel);
            }
        });
    }

    /// Shares are durable, or not: then their confirmation is dropped.
    fn shares_stored(&mut self, place: Place, is_stored: bool) {
        let Some(process) = self.process_mut(place) else { return };
        process.is_busy = false;
        if !is_stored {
            process.effects.pop_front();
        }
        self.perform_effects(place);
    }

    fn effect_proposed(&mut self, place: Place, command: &Command, stored: u64, reply: &OrderReply) {
        let Some(process) = self.process_mut(place) else { return };
        process.is_busy = false;
        if matches!(reply, OrderReply::Verdict(verdict) if verdict.outcome.is_ok()) {
            process.ceremonies.applied(command, stored);
        }
        self.perform_effects(place);
    }

    /// Another node gave shares of RSA keys that this one lacks.
    fn shares_answered(&self, place: Place, of: NodeId, reply: Option<CeremonyReply>) {
        let Some(site) = self.sites.get(&place) else { return };
        let (Some(process), Some(CeremonyReply::Shares(shares))) = (&site.process, reply) else {
            return;
        };
        let taken = cost::of(Of::Threshold, || process.ceremonies.take_shares(of, &shares, &site.disk.state.registry));
        taken.expect("a map in memory does not fail");
    }

    pub(super) fn ceremony_called(&mut self, place: Place, from: ReplyTo, call: CeremonyCall) {
        let Party::Site(asker) = from.party else { return };
        match call {
            CeremonyCall::Generation(message) => return self.round_called(place, from, asker.node, message),
            CeremonyCall::FindJournal(question) => return self.journal_called(place, from, question),
            CeremonyCall::Witness(offer) => return self.witness_called(place, from, asker.node, offer),
            _ => {}
        }
        let Some(site) = self.sites.get(&place) else { return };
        let Some(process) = &site.process else { return };
        let state = &site.disk.state;
        let mark_at = |index| {
            let lie = self.false_mark(index).filter(|_| site.mischief.is_some());
            lie.or_else(|| state.marks.get(&index).map(|root| mark(&index.to_be_bytes(), *root)))
        };
        let shown = branch(&self.log.forks, place.node, &state.registry);
        let (stores, now) = ((&shown, &site.disk.local), self.boot_clock());
        let answer = || process.ceremonies.answer(&process.gate, asker.node, call, stores, mark_at, now);
        let mut reply = cost::of(Of::Threshold, answer).unwrap_or(CeremonyReply::NotYet);
        if let (Some(_), CeremonyReply::StateRoot(signed)) = (site.mischief, &mut reply) {
            let root = byzantine::root(site.mischief, signed.body.root, &mut self.counters);
            *signed = site.identity.sign(StateRoot { root, ..signed.body });
        }
        byzantine::lost_shares(site.mischief, &mut reply, &mut self.counters);
        let sent = process.one_time_keys.take_sealed();
        if site.mischief.is_none() && !sent.is_empty() {
            self.tell(Fact::RsaSharesSent { from: place.node, to: asker.node, shares: Unshown(sent) });
        }
        self.reply(place, from, Reply::Ceremony(reply));
    }

    /// Whether no node has a share of an epoch that is over, or of a key that was destroyed.
    pub(crate) fn is_swept(&self) -> bool {
        let truth = self.truth();
        let is_kept = |record: CredentialRecord, epoch| {
            truth.is_epoch_over(&record, epoch) == Ok(false) && record.state != CredentialState::Destroyed
        };
        let mut shares = self.reached_sites().flat_map(|(_, site)| site.disk.local.shares.values());
        shares.all(|share| match truth.key_record(share.credential).ok().flatten() {
            Some(record) => is_kept(record, share.epoch),
            None => !is_rsa(share),
        })
    }
}

/// A key that was dealt and given up is forgotten with its credential. Of a key generation that came to nothing shares
/// may be left here: the next one has the same credential.
fn is_over(state: &MemoryStore, share: &ShareRecord) -> bool {
    match state.key_record(share.credential).ok().flatten() {
        Some(record) => state.is_epoch_over(&record, share.epoch) == Ok(true),
        None => is_rsa(share),
    }
}

fn is_rsa(share: &ShareRecord) -> bool {
    matches!(share.open(), Ok(KeyShare::Rsa(_)))
}
