//! Refreshes of RSA keys: the seeds that honest dealers send, and the misbehaviour of Byzantine nodes.

use warifu_core::ceremony::CeremonyEffect;
use warifu_core::import::OpenPacket as _;
use warifu_core::registry::{MemoryStore, Registry as _, RsaRefreshReads as _, RsaRefreshRecord, RsaRefreshStep};
use warifu_protocol::{
    Blob, Command, CredentialId, Epoch, NodeId, RsaRefresh, RsaRefreshFault, RsaRefreshMessage, Sha256, seeds_context,
};
use warifu_testkit::Dice;

use super::counters::Counters;
use super::event::Place;
use super::fact::{Fact, SeedsSent, Unshown};
use super::plan::Misbehaviour;
use super::sealing::Sealing;
use super::site::Site;
use super::world::World;

/// Bytes of the remainder and of an image in a piece of a key of 2048 bits.
const REMAINDER_BYTES: usize = 148;
const IMAGE_BYTES: usize = 256;
/// A corrupt node is honest in one attempt of so many, so that epochs change while it is there.
const HONEST_EVERY: u32 = 3;
/// Steps, of a thousand, at which a node that accuses falsely does so.
const ACCUSES: u32 = 300;

impl World {
    /// Looks at what a node's step has just asked for: tells an honest node's seeds, and puts a corrupt node's lies in.
    pub(super) fn watch_rsa_refresh(&mut self, place: Place, effects: Vec<CeremonyEffect>) -> Vec<CeremonyEffect> {
        let Some(site) = self.sites.get(&place) else { return effects };
        let Ok(Some(record)) = site.disk.state.registry.rsa_refresh() else { return effects };
        let Some(mischief) = site.mischief else {
            self.tell_seeds(place, &record, &effects);
            return effects;
        };
        if record.epoch.0.is_multiple_of(HONEST_EVERY) {
            return effects;
        }
        // With more than n − t nodes lying or lost, a false confirmation may lose the key, as the design says.
        let is_honest = |(node, site): &(NodeId, &Site)| {
            !self.suspects.contains(node) && !self.may_go(*node) && !site.is_lost && record.members.contains(node)
        };
        let confirms_blindly = self.reached_sites().filter(is_honest).count() >= usize::from(self.plan.threshold);
        let (dice, counters) = (&mut self.adversary.dice, &mut self.counters);
        ByzantineNode { site, mischief, record, confirms_blindly, seed: self.plan.seed, dice, counters }
            .distort(effects)
    }

    /// Counts a command that has just taken effect, if it starts an attempt or switches one.
    pub(super) fn count_rsa_refresh(&mut self, command: &Command) {
        let (Command::RsaRefresh(signed), Ok(Some(open))) = (command, self.truth().rsa_refresh()) else { return };
        match signed.body.message {
            RsaRefreshMessage::Start { .. } => self.counters.rsa_refreshes += 1,
            RsaRefreshMessage::Confirm { .. } if open.step == RsaRefreshStep::Switch => self.counters.rsa_switches += 1,
            _ => {}
        }
    }

    fn tell_seeds(&mut self, place: Place, record: &RsaRefreshRecord, effects: &[CeremonyEffect]) {
        for effect in effects {
            let CeremonyEffect::SendSeeds { to, epoch, sealed, .. } = effect else { continue };
            let (Some(site), Ok(attempt)) = (self.sites.get(&place), record.attempt()) else { return };
            let envelope = envelope(self.plan.seed, &site.disk.state.registry, *epoch, place.node, *to);
            let opened = envelope.and_then(|(key, context)| key.open(&context, sealed.as_slice()).ok());
            let seeds = opened.map(|bytes| bytes.as_chunks().0.to_vec());
            self.secrets.extend(seeds.iter().flatten());
            let (members, seeds) = (Unshown(attempt.members()), Unshown(seeds));
            self.tell(Fact::RsaSeedsSent(SeedsSent { from: place.node, to: *to, epoch: *epoch, members, seeds }));
        }
    }
}

/// The member's one-time key by the log, and the context that a dealer seals with.
fn envelope(
    seed: u64,
    state: &MemoryStore,
    epoch: Epoch,
    dealer: NodeId,
    member: NodeId,
) -> Option<(Sealing, Vec<u8>)> {
    let key = Sealing::new(seed, state.member_keys(member).ok()?.one_time_key.as_slice());
    Some((key, seeds_context(state.cluster().ok()?.cluster, epoch, dealer, member)))
}

/// A corrupt node in the open attempt. What it does depends on the epoch where it has to be the same at every step.
struct ByzantineNode<'a> {
    site: &'a Site,
    mischief: Misbehaviour,
    record: RsaRefreshRecord,
    /// Whether it may confirm shares that it has not checked or stored.
    confirms_blindly: bool,
    seed: u64,
    dice: &'a mut Dice,
    counters: &'a mut Counters,
}

impl ByzantineNode<'_> {
    fn distort(mut self, effects: Vec<CeremonyEffect>) -> Vec<CeremonyEffect> {
        let mut effects: Vec<_> = effects.into_iter().filter_map(|effect| self.change(effect)).collect();
        if self.mischief == Misbehaviour::AccusesFalsely && self.dice.permille(ACCUSES) {
            effects.extend(self.accusation());
        }
        effects
    }

    fn change(&mut self, effect: CeremonyEffect) -> Option<CeremonyEffect> {
        let is_even = self.record.epoch.0.is_multiple_of(2);
        match (self.mischief, effect) {
            (Misbehaviour::Withholds, CeremonyEffect::SendSeeds { to, .. }) if self.is_victim(to) => {
                self.counters.injected("seeds of an RSA refresh withheld", 1);
                None
            }
            (Misbehaviour::FalseRound2, CeremonyEffect::SendSeeds { to, epoch, sealed, terms })
                if self.is_victim(to) =>
            {
                let state = &self.site.disk.state.registry;
                let (key, context) = envelope(self.seed, state, epoch, self.site.identity.node(), to)?;
                let mut seeds = key.open(&context, sealed.as_slice()).ok()?;
                *seeds.last_mut()? ^= 1;
                self.counters.injected("false seed in an RSA refresh", 1);
                Some(CeremonyEffect::SendSeeds { to, epoch, sealed: key.seal(&context, &seeds), terms })
            }
            (Misbehaviour::FalseConfirm, CeremonyEffect::StorePending { shares, .. })
                if is_even
                    && self.confirms_blindly
                    && shares.iter().all(|share| self.is_new(share.credential, share.epoch)) =>
            {
                self.blind_confirmation()
            }
            (_, CeremonyEffect::Propose(Command::RsaRefresh(signed))) => self.change_message(signed.body, is_even),
            (_, effect) => Some(effect),
        }
    }

    fn change_message(&mut self, RsaRefresh { epoch, message }: RsaRefresh, is_even: bool) -> Option<CeremonyEffect> {
        let message = match (self.mischief, message) {
            (Misbehaviour::FalseRound1, RsaRefreshMessage::Pieces(mut pieces)) => {
                let Blob(piece) = pieces.last_mut()?;
                match piece.get_mut(REMAINDER_BYTES..REMAINDER_BYTES + 2 * IMAGE_BYTES).filter(|_| is_even) {
                    // The product stays right, so only the holders of these two shares notice.
                    Some(images) => {
                        images.rotate_left(IMAGE_BYTES);
                        self.counters.injected("swapped images in an RSA refresh", 1);
                    }
                    None => {
                        *piece.get_mut(REMAINDER_BYTES - 1)? ^= 1;
                        self.counters.injected("shifted remainder in an RSA refresh", 1);
                    }
                }
                RsaRefreshMessage::Pieces(pieces)
            }
            // Its honest core has noticed its own lie.
            (Misbehaviour::FalseRound1, RsaRefreshMessage::Abort(_)) if self.confirms_blindly => {
                return self.blind_confirmation();
            }
            (Misbehaviour::FalseConfirm, RsaRefreshMessage::Confirm { .. }) if self.dice.permille(500) => {
                self.counters.injected("false outcome of an RSA refresh", 1);
                RsaRefreshMessage::Confirm { outcome: Sha256::new(self.dice.bytes()) }
            }
            (Misbehaviour::FallsSilent, RsaRefreshMessage::Receipt) if self.dice.permille(700) => {
                self.counters.injected("receipt of an RSA refresh withheld", 1);
                return None;
            }
            (_, message) => message,
        };
        Some(self.proposal(epoch, message))
    }

    fn blind_confirmation(&mut self) -> Option<CeremonyEffect> {
        let RsaRefreshStep::Confirm { outcome } = self.record.step else { return None };
        self.record.awaited.contains(&self.site.identity.node()).then(|| {
            self.counters.injected("blind confirmation of an RSA refresh", 1);
            self.proposal(self.record.epoch, RsaRefreshMessage::Confirm { outcome })
        })
    }

    /// At any step, also after its own confirmation and after the switch.
    fn accusation(&mut self) -> Option<CeremonyEffect> {
        let (site, (key, _)) = (*self.dice.pick(&self.record.members)?, *self.dice.pick(&self.record.keys)?);
        let faults = [RsaRefreshFault::Site(site), RsaRefreshFault::Key(key)].map(RsaRefreshMessage::Abort);
        let message = self.dice.pick(&[&faults[0], &faults[1], &RsaRefreshMessage::Overdue]).copied()?.clone();
        self.counters.injected("false accusation in an RSA refresh", 1);
        Some(self.proposal(self.record.epoch, message))
    }

    /// One other member for each attempt.
    fn is_victim(&self, member: NodeId) -> bool {
        let others = self.record.members.iter().filter(|other| **other != self.site.identity.node());
        others.cycle().nth(self.record.epoch.0 as usize) == Some(&member)
    }

    fn is_new(&self, credential: CredentialId, epoch: Epoch) -> bool {
        epoch == self.record.epoch && self.record.keys.iter().any(|(id, _)| *id == credential)
    }

    fn proposal(&self, epoch: Epoch, message: RsaRefreshMessage) -> CeremonyEffect {
        CeremonyEffect::Propose(Command::RsaRefresh(self.site.identity.sign(RsaRefresh { epoch, message })))
    }
}

#[cfg(test)]
mod tests {
    use warifu_core::registry::{CredentialRecord, VoidCause};
    use warifu_core::signer::KeyShare;
    use warifu_protocol::OrderCommand;

    use super::super::invariants::check_rsa_signs;
    use super::super::scenarios::{assert_well, quiet_with_rsa, wait_for};
    use super::*;

    fn rsa_key(world: &World) -> (CredentialId, CredentialRecord) {
        let mut keys = world.keys.iter().filter(|(_, record)| record.is_rsa() && record.needs_shares());
        keys.next().cloned().expect("an RSA key")
    }

    fn open(world: &World) -> Option<RsaRefreshRecord> {
        world.truth().rsa_refresh().expect("a map in memory does not fail")
    }

    #[track_caller]
    fn run_until(world: &mut World, what: &str, is_there: impl Fn(&World) -> bool) {
        let end = world.now + 200_000;
        wait_for(world, what, end, is_there);
    }

    fn order_refresh(world: &mut World) -> Epoch {
        let (id, record) = rsa_key(world);
        world.order(None, OrderCommand::Refresh { credentials: vec![id] });
        record.epoch
    }

    #[track_caller]
    fn until_refreshed(world: &mut World, what: &str, before: Epoch) {
        run_until(world, what, |world| rsa_key(world).1.epoch > before && open(world).is_none());
        run_until(world, what, |world| world.is_swept() && world.is_well());
    }

    /// The epoch that the log has as the current one signs with what is on the disks of the honest nodes.
    #[track_caller]
    fn assert_whole(world: &World, what: &str) {
        let (id, record) = rsa_key(world);
        let honest = world.reached_sites().filter(|(_, site)| site.mischief.is_none());
        let stored = honest.filter_map(|(_, site)| site.disk.local.shares.get(&(id, record.epoch))?.open().ok());
        let stored = stored.filter_map(KeyShare::rsa).map(|shares| shares.encode());
        let state = record.key.and_then(|key| key.rsa()).expect("a state");
        assert_eq!(check_rsa_signs(&state, stored), Ok(()), "{what}");
    }

    #[test]
    fn refresh_survives_crash_at_each_step() {
        type IsAt = fn(&RsaRefreshRecord) -> bool;
        let steps: [(&str, IsAt); 6] = [
            ("some keys are logged", |open| open.step == RsaRefreshStep::Keys && open.awaited.len() < 3),
            ("seeds travel", |open| open.step == RsaRefreshStep::Pieces),
            ("shares are being stored", |open| matches!(open.step, RsaRefreshStep::Confirm { .. })),
            ("most have confirmed", |open| {
                matches!(open.step, RsaRefreshStep::Confirm { .. }) && open.awaited.len() < 3
            }),
            ("the switch", |open| open.step == RsaRefreshStep::Switch),
            ("most receipts are logged", |open| open.step == RsaRefreshStep::Switch && open.awaited.len() < 3),
        ];
        let mut world = quiet_with_rsa(1);
        let places = world.places();
        for (step, is_at) in steps {
            for (who, victims) in [("a dealer", &places[..1]), ("all sites", &places[..])] {
                let what = &format!("{step}, {who}");
                let before = order_refresh(&mut world);
                run_until(&mut world, what, |world| open(world).as_ref().is_some_and(is_at));
                victims.iter().for_each(|place| world.crash(*place));
                assert_whole(&world, what);
                until_refreshed(&mut world, what, before);
                assert_whole(&world, what);
            }
        }
    }

    /// Two of five nodes lie, which is both t − 1 and n − t, and they are other nodes in each attempt.
    #[test]
    fn changing_liars_neither_destroy_nor_learn_key() {
        let lies = [
            (Misbehaviour::FalseRound2, "false seed in an RSA refresh", Some(VoidCause::Disputed)),
            (Misbehaviour::Withholds, "seeds of an RSA refresh withheld", Some(VoidCause::Disputed)),
            (Misbehaviour::FalseRound1, "shifted remainder in an RSA refresh", Some(VoidCause::WrongShares)),
            (Misbehaviour::FalseRound1, "swapped images in an RSA refresh", Some(VoidCause::Disputed)),
            (Misbehaviour::FalseConfirm, "blind confirmation of an RSA refresh", None),
        ];
        let mut world = quiet_with_rsa(1);
        let corrupt = |world: &mut World, liars: &[NodeId], mischief| {
            world.suspects = liars.iter().copied().collect();
            for (place, site) in &mut world.sites {
                site.mischief = liars.contains(&place.node).then_some(mischief);
            }
        };
        for (mischief, lie, cause) in lies {
            world.counters.faults.clear();
            // What a liar does depends on the epoch, and repeats after six.
            let has_lied = (0..6).any(|_| {
                let before = order_refresh(&mut world);
                run_until(&mut world, lie, |world| open(world).is_some());
                let attempt = open(&world).expect("it is open");
                // One of the first two dealers, which have several images, and a member that does not deal.
                let turn = attempt.epoch.0 as usize / 2 % 2;
                let others: Vec<_> = attempt.members.iter().filter(|node| !attempt.dealers.contains(node)).collect();
                corrupt(&mut world, &[attempt.dealers[turn], *others[turn]], mischief);
                run_until(&mut world, lie, |world| open(world).is_none_or(|open| open.epoch != attempt.epoch));
                assert_whole(&world, lie);
                let has_lied = world.counters.faults.contains_key(lie);
                if has_lied {
                    let failures = world.truth().rsa_refresh_failures().expect("a map in memory does not fail");
                    assert_eq!(failures.map(|failures| failures.cause), cause, "{lie}");
                }
                corrupt(&mut world, &[], mischief);
                if rsa_key(&world).1.epoch == before {
                    // The next attempt starts by itself, and ends before a liar could be chosen for it.
                    until_refreshed(&mut world, lie, before);
                }
                run_until(&mut world, lie, |world| open(world).is_none() && world.is_swept());
                has_lied
            });
            assert!(has_lied, "{lie}");
        }
        let before = order_refresh(&mut world);
        until_refreshed(&mut world, "without liars", before);
        assert_well(&world);
    }
}
