//! The real generation of an RSA key, with all its rounds.

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::ceremony::GenerationEffect;
use warifu_core::registry::MemoryStore;
use warifu_protocol::ObjectVersion;
use warifu_protocol::generation::RoundMessage;
use warifu_protocol::wire::CeremonyReply;

use super::{Site, Sites, TICK_MILLIS};
use crate::node;

const ROSTER: ObjectVersion = ObjectVersion(1);
const TICKS_MAX: usize = 5_000;

/// Changes or drops a message of a generation, given its sender and recipient.
pub type Network = Box<dyn FnMut(u8, u8, RoundMessage) -> Option<RoundMessage> + Send + Sync>;

impl Site {
    /// What the site would do next for a generation, if it were shown this state.
    pub fn generation_step(&self, state: &MemoryStore) -> Vec<GenerationEffect> {
        let mut rng = ChaCha20Rng::seed_from_u64(self.inputs.now.0);
        self.generations.step(&self.inputs, state, &self.disk, &mut rng).unwrap().0
    }
}

impl Sites {
    /// Lets a second pass, in which each site takes one step of the generation.
    pub fn generation_tick(&mut self) {
        self.world.now = self.world.now.plus(TICK_MILLIS);
        for from in self.up() {
            self.site(from).inputs.now = self.world.now;
            for effect in self.sites[&from].generation_step(&self.world.store) {
                let site = self.sites.get_mut(&from).unwrap();
                match effect {
                    GenerationEffect::Propose(command) => drop(self.world.apply(command)),
                    GenerationEffect::RecordEpoch(_) | GenerationEffect::Store(_) if site.is_disk_full => {}
                    GenerationEffect::RecordEpoch(epoch) => site.inputs.recorded_epoch = epoch,
                    GenerationEffect::Store(shares) => site.disk.store(shares),
                    GenerationEffect::Erase(credential, epoch) => drop(site.disk.0.remove(&(credential, epoch))),
                    GenerationEffect::Send { to, message } => {
                        let (epoch, round, recipient) = (message.epoch, message.round, &self.sites[&to.get()]);
                        self.round = self.round.max(Some(round));
                        if (self.network)(from, to.get(), message).is_some_and(|message| {
                            recipient.generations.handle(node(from), ROSTER, message) == CeremonyReply::Taken
                        }) {
                            self.sites[&from].generations.acknowledged(to, epoch, round);
                        }
                    }
                }
            }
        }
    }

    /// Ticks until it is so, and returns the seconds that it took.
    pub fn generate_until(&mut self, mut is_so: impl FnMut(&Self) -> bool) -> usize {
        let mut tick = || {
            self.generation_tick();
            is_so(self)
        };
        (1..TICKS_MAX).find(|_| tick()).expect("the condition comes true")
    }
}
