//! The ceremonies that the sites run with each other step by step: all except the generation of RSA keys.

use warifu_core::ceremony::{CeremonyEffect, bind};
use warifu_core::identity::NodeIdentity;
use warifu_core::map_items::InTurn;
use warifu_core::registry::{Registry as _, RsaRefreshReads as _};
use warifu_core::signer::MonotonicMillis;
use warifu_core::site::{CeremoniesStep, Parcel, Scans, StepBudget};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, CeremonySecret};
use warifu_protocol::{Command, NodeId, Sha256};

use super::{Sites, TICK_MILLIS};
use crate::node;

const TICKS_MAX: usize = 400;

/// Changes or drops what a site is about to do.
pub type Mischief = Box<dyn FnMut(&NodeIdentity, CeremonyEffect) -> Option<CeremonyEffect> + Send + Sync>;

pub fn honest() -> Mischief {
    Box::new(|_, effect| Some(effect))
}

impl Sites {
    /// One step of one site, with its effects.
    #[track_caller]
    pub fn step(&mut self, number: u8) {
        let effects = self.effects(number);
        self.carry_out(number, effects);
    }

    /// One step of one site, whose effects are left to the caller. The first site that is up leads.
    pub fn decide(&mut self, number: u8) -> CeremoniesStep {
        let leads = self.up().first() == Some(&number);
        let site = self.sites.get_mut(&number).unwrap();
        let (state, now) = (site.shown.as_ref().unwrap_or(&self.world.store), self.world.now.plus(site.ahead_millis));
        if site.sweeps {
            site.disk.0.retain(|(id, epoch), _| {
                state.credential(*id).unwrap().is_some_and(|record| !state.is_epoch_over(&record, *epoch).unwrap())
            });
        }
        let budget = StepBudget { starts: site.starts, may_ask: self.may_ask, leads, batch: 64, scans: Scans::ALL };
        site.ceremonies.step(&site.gate, now, state, &site.disk, &mut self.rng, budget, &InTurn)
    }

    /// As [`Self::decide`], for a step in which nothing fails.
    #[track_caller]
    pub fn effects(&mut self, number: u8) -> Vec<CeremonyEffect> {
        let step = self.decide(number);
        assert!(step.failures.is_empty(), "{:?}", step.failures);
        step.effects
    }

    /// Does what a site asks for, as far as [`Self::mischief`] lets it.
    pub fn carry_out(&mut self, number: u8, effects: Vec<CeremonyEffect>) {
        let mut has_stored = false;
        for effect in effects {
            let Some(effect) = (self.mischief)(&self.sites[&number].identity, effect) else { continue };
            match effect {
                CeremonyEffect::Propose(command) => {
                    let confirms = matches!(
                        command,
                        Command::CeremonyConfirm(_) | Command::RepairConfirmed(_) | Command::ImportConfirmed(_)
                    );
                    assert!(has_stored || !confirms, "confirmed before the shares were stored");
                    self.world.apply(command);
                }
                CeremonyEffect::StorePending { .. } if self.sites[&number].is_disk_full => return,
                CeremonyEffect::StorePending { shares, .. } => {
                    has_stored = true;
                    shares.into_iter().for_each(|share| self.site(number).disk.store(share));
                }
                CeremonyEffect::Erase(over) => self.site(number).disk.0.retain(|key, _| !over.contains(key)),
                CeremonyEffect::SendRound2 { to, message, terms } => {
                    self.deliver(number, to, CeremonySecret::Round2(message), terms);
                }
                CeremonyEffect::SendRepair { to, message, terms } => {
                    self.deliver(number, to, CeremonySecret::Repair(message), terms);
                }
                CeremonyEffect::SendSeeds { to, epoch, sealed, terms } => {
                    self.deliver(number, to, CeremonySecret::Seeds { epoch, sealed }, terms);
                }
                CeremonyEffect::AskShares { of, keys, sealing } => {
                    if let CeremonyReply::Shares(shares) =
                        self.call(number, of.get(), CeremonyCall::Shares { keys, sealing })
                    {
                        self.sites[&number].ceremonies.take_shares(of, &shares, &self.world.store).unwrap();
                    }
                }
            }
        }
    }

    fn deliver(&self, from: u8, to: NodeId, secret: CeremonySecret, terms: Sha256) {
        let parcel = Parcel::of(&secret);
        if self.send(from, to.get(), secret, terms) == CeremonyReply::Taken {
            self.sites[&from].ceremonies.delivered(to, parcel);
        }
    }

    pub fn send(&self, from: u8, to: u8, secret: CeremonySecret, terms: Sha256) -> CeremonyReply {
        self.call(from, to, bind(&self.sites[&from].identity, &self.world.store, node(to), secret, terms).unwrap())
    }

    pub fn call(&self, from: u8, to: u8, call: CeremonyCall) -> CeremonyReply {
        let Some(site) = self.sites.get(&to).filter(|site| site.is_up) else { return CeremonyReply::NotYet };
        let stores = (site.shown.as_ref().unwrap_or(&self.world.store), &site.disk);
        site.ceremonies.answer(&site.gate, node(from), call, stores, |_| None, MonotonicMillis(0)).unwrap()
    }

    /// The sites step in turn until it is so.
    #[track_caller]
    pub fn run_until(&mut self, mut is_so: impl FnMut(&Self) -> bool) {
        for _ in 0..TICKS_MAX {
            self.world.now = self.world.now.plus(TICK_MILLIS);
            for number in self.up() {
                if is_so(self) {
                    return;
                }
                self.step(number);
            }
        }
        let state = &self.world.store;
        panic!(
            "it never comes to that: {:?}",
            (state.open_ceremonies(1), state.rsa_refresh(), state.rsa_refresh_failures())
        );
    }

    pub fn run_for(&mut self, millis: u64) {
        let end = self.world.now.plus(millis);
        self.run_until(|all| all.world.now > end);
    }

    pub fn up(&self) -> Vec<u8> {
        self.sites.iter().filter(|(_, site)| site.is_up).map(|(number, _)| *number).collect()
    }
}
