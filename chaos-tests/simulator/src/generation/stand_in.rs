//! A stand-in for the generation protocol, whose arithmetic would allow one switch in a run. The nodes log the real steps
//! and store real shares, but of a trial key that each of them deals alike.

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::ceremony::GenerationEffect;
use warifu_core::origin::parameters;
use warifu_core::registry::{GenerationReads as _, Registry as _};
use warifu_core::signer::ShareRecord;
use warifu_protocol::generation::{GenerationStep, RsaGeneration};
use warifu_protocol::{Blob, Command, Epoch};
use warifu_testkit::trial_key;
use warifu_threshold::rsa::{Dealt, Shares};

use super::BITS;
use crate::cost::{self, Of};
use crate::event::Place;
use crate::world::World;

/// The testkit's keys that no CA, card or dealing of a run has. Further next keys stay in the queue.
const TRIAL_KEYS: u64 = crate::dealings::FIRST_KEY as u64;
/// The chance in a thousand that a node acts in a step, which spaces its retries.
const ACTS: u32 = 500;

/// The key of one attempt.
pub(super) struct TrialDealing {
    public: Blob,
    shares: Vec<Shares>,
}

impl TrialDealing {
    fn of(dealt: Dealt, epoch: Epoch) -> Self {
        let public = Blob(dealt.order.encode());
        let state = dealt.order.check(epoch.0).expect("a trial key is sound");
        let shares = dealt.packets.iter().map(|(site, packet)| Shares::from_packet(&state, *site, packet));
        Self { public, shares: shares.collect::<Result<_, _>>().expect("its packets fit it") }
    }
}

impl World {
    /// Returns what a confirmed node does next for the queue.
    pub(crate) fn stand_in_step(&mut self, place: Place) -> Option<GenerationEffect> {
        let site = self.sites.get_mut(&place)?;
        let state = &site.disk.state.registry;
        let record = state.generation().ok().filter(|record| record.queued > 0 && record.generated < TRIAL_KEYS)?;
        if !site.dice.permille(ACTS) {
            return None;
        }
        let log = |epoch, step| {
            GenerationEffect::Propose(Command::RsaGeneration(site.identity.sign(RsaGeneration { epoch, step })))
        };
        let Some(attempt) = record.attempts.first() else {
            let epoch = Epoch(state.dealing_epoch().ok()?.0 + 1);
            return (self.log.leader == Some(place.node)).then(|| log(epoch, GenerationStep::Start));
        };
        if !attempt.not_joined.is_empty() || attempt.confirmed.contains_key(&place.node) {
            return attempt.not_joined.contains(&place.node).then(|| log(attempt.epoch, GenerationStep::Join));
        }
        let members = parameters(&site.disk.state.cluster, BITS).ok()?.members();
        let deal = || {
            let mut rng = ChaCha20Rng::from_seed(*attempt.context.as_bytes());
            TrialDealing::of(trial_key(record.generated as usize).deal(members, &mut rng), attempt.epoch)
        };
        let dealing = self.generating.dealings.entry(attempt.context).or_insert_with(|| cost::of(Of::Threshold, deal));
        if site.disk.local.shares.contains_key(&(attempt.credential, attempt.epoch)) {
            let key = dealing.public.clone();
            return Some(log(attempt.epoch, GenerationStep::Confirm { context: attempt.context, key }));
        }
        let own = dealing.shares.iter().find(|shares| shares.site() == place.node.get())?;
        Some(GenerationEffect::Store(ShareRecord::of_rsa(attempt.credential, own)))
    }
}
