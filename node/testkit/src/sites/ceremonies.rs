//! Refreshes and repairs of RSA keys, which the sites run with each other step by step.

use warifu_core::ceremony::{CeremonyEffect, bind};
use warifu_core::identity::NodeIdentity;
use warifu_core::map_items::InTurn;
use warifu_core::registry::RsaRefreshReads as _;
use warifu_core::signer::MonotonicMillis;
use warifu_core::site::{Parcel, Scans, StepBudget};
use warifu_protocol::Sha256;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, CeremonySecret};

use super::{Sites, TICK_MILLIS};
use crate::node;

const TICKS_MAX: usize = 400;

/// Changes or drops what a site is about to do.
pub type Mischief = Box<dyn FnMut(&NodeIdentity, CeremonyEffect) -> Option<CeremonyEffect> + Send + Sync>;

pub fn honest() -> Mischief {
    Box::new(|_, effect| Some(effect))
}

impl Sites {
    /// One step of one site, with its effects. The first site that is up leads.
    pub fn step(&mut self, number: u8) {
        let leads = self.up().first() == Some(&number);
        let (site, world) = (self.sites.get_mut(&number).unwrap(), &self.world);
        if site.sweeps {
            site.disk.0.retain(|(id, epoch), _| !world.store.is_epoch_over(&world.credential(*id), *epoch).unwrap());
        }
        let budget = StepBudget { starts: usize::MAX, may_ask: true, leads, batch: 64, scans: Scans::ALL };
        let step = site.ceremonies.step(
            &site.gate,
            self.world.now,
            &self.world.store,
            &site.disk,
            &mut self.rng,
            budget,
            &InTurn,
        );
        assert!(step.failures.is_empty(), "{:?}", step.failures);
        for effect in step.effects {
            match (self.mischief)(&self.sites[&number].identity, effect) {
                Some(CeremonyEffect::Propose(command)) => drop(self.world.apply(command)),
                Some(CeremonyEffect::StorePending { shares, .. }) => {
                    shares.into_iter().for_each(|share| self.site(number).disk.store(share));
                }
                Some(CeremonyEffect::Erase(over)) => self.site(number).disk.0.retain(|key, _| !over.contains(key)),
                Some(CeremonyEffect::SendSeeds { to, epoch, sealed, terms }) => {
                    let reply = self.send(number, to.get(), CeremonySecret::Seeds { epoch, sealed }, terms);
                    if reply == CeremonyReply::Taken {
                        self.sites[&number].ceremonies.delivered(to, Parcel::Seeds { epoch });
                    }
                }
                Some(CeremonyEffect::AskShares { of, keys, sealing }) => {
                    if let CeremonyReply::Shares(shares) =
                        self.call(number, of.get(), CeremonyCall::Shares { keys, sealing })
                    {
                        self.sites[&number].ceremonies.take_shares(of, &shares, &self.world.store).unwrap();
                    }
                }
                Some(other) => panic!("there are no Ed25519 keys here: {other:?}"),
                None => {}
            }
        }
    }

    pub fn send(&self, from: u8, to: u8, secret: CeremonySecret, terms: Sha256) -> CeremonyReply {
        self.call(from, to, bind(&self.sites[&from].identity, &self.world.store, node(to), secret, terms).unwrap())
    }

    pub fn call(&self, from: u8, to: u8, call: CeremonyCall) -> CeremonyReply {
        let Some(site) = self.sites.get(&to).filter(|site| site.is_up) else { return CeremonyReply::NotYet };
        let stores = (&self.world.store, &site.disk);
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
        panic!("it never comes to that: {:?}, {:?}", state.rsa_refresh(), state.rsa_refresh_failures());
    }

    pub fn run_for(&mut self, millis: u64) {
        let end = self.world.now.plus(millis);
        self.run_until(|all| all.world.now > end);
    }

    pub fn up(&self) -> Vec<u8> {
        self.sites.iter().filter(|(_, site)| site.is_up).map(|(number, _)| *number).collect()
    }
}
