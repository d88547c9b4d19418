//! RSA keys that the nodes generate together: the officers' orders, and what the observer sees of the attempts.

mod seeds;
mod stand_in;
mod trouble;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use warifu_core::ceremony::GenerationEffect;
use warifu_core::origin::parameters;
use warifu_core::registry::{CredentialRecord, GenerationReads as _, inbox_page};
use warifu_protocol::generation::GenerationStep;
use warifu_protocol::{
    AuditEntry, Command, CredentialId, Epoch, InboxQuery, InboxSelection, NodeId, OrderCommand, OrderId, Sha256,
};

use self::seeds::Seeds;
use self::trouble::Trouble;
use super::event::Place;
use super::fact::{Fact, Unshown};
use super::invariants::Violation;
use super::world::World;

pub(super) const BITS: u16 = 2048;
/// Keys in one run. Further ones are dealt, which costs far less.
const KEYS_MAX: u64 = 2;
/// Chance in a thousand, at each look at a key in the queue, that officers revoke its credential.
const WITHDRAWN: u32 = 1;
/// Chance in a thousand, at each step of the workload, that officers notice keys that wait for a new approval.
const NOTICED: u32 = 20;

#[derive(Default)]
pub(super) struct Generating {
    /// The number of attempts that the log has open.
    open: usize,
    trouble: Trouble,
    seeds: Seeds,
    /// The keys of the stand-in, by the context of their attempt.
    dealings: BTreeMap<Sha256, stand_in::TrialDealing>,
    /// The nodes that a fork may have cost their shares.
    pub(super) deceived: BTreeSet<NodeId>,
}

impl World {
    /// Has officers order that the nodes generate a holder's key. Returns false if the holder gets another kind.
    pub(super) fn order_generation(&mut self, number: usize) -> bool {
        let keys = if self.is_quiet { 1 } else { KEYS_MAX };
        let is_wanted = self.plan.generates() && number < usize::from(self.plan.rsa_holders);
        if !is_wanted || self.counters.rsa_generated >= keys || parameters(self.log.cluster(), BITS).is_err() {
            return false;
        }
        if self.is_warming {
            return true;
        }
        let credential = CredentialId::new(self.workload.dice.bytes());
        self.begin_anew(number, credential);
        let enrolments = vec![self.workload.holders[number].enrolment()];
        let id = OrderId::of_dealing(self.log.cluster().roster_version, self.workload.dice.bytes());
        let Some(order) = self.approved(id, OrderCommand::GenerateRsaKeys { enrolments, bits: BITS }) else {
            return false;
        };
        self.begin_errand(Some(number), Command::Order(order));
        true
    }

    /// Now and then officers approve the orders that the sites have redrafted after a change of the nodes.
    pub(super) fn approve_redrafts(&mut self) {
        let waiting = self.truth().waiting_keys().expect("a map in memory does not fail");
        if waiting.count == 0 || !self.workload.dice.permille(NOTICED) {
            return;
        }
        let open = inbox_page(self.truth(), &InboxQuery { select: InboxSelection::Open, from: 0 });
        let entries = open.expect("a map in memory does not fail").entries.into_iter();
        for order in entries.filter(|entry| Some(entry.batch) == waiting.batch).filter_map(|entry| entry.order) {
            self.counters.injected("generation: order approved again", 1);
            self.begin_errand(None, Command::Order(self.people.approve(&self.log.cluster().policy, order.body)));
        }
    }

    /// Now and then officers revoke a credential whose key is in the queue. They always do if the remaining nodes cannot
    /// generate it, and the holder then gets another kind.
    pub(super) fn maybe_withdraw(&mut self, number: usize, credential: CredentialId, record: &CredentialRecord) {
        let is_queued = self.truth().has_queued_keys(record.enrolled_by) == Ok(true);
        let is_stranded = parameters(self.log.cluster(), BITS).is_err();
        if is_queued && (is_stranded || (!self.is_quiet && self.workload.dice.permille(WITHDRAWN))) {
            self.counters.injected("generation: credential revoked", 1);
            self.stop_something(number, OrderCommand::Revoke { credential });
        }
    }

    /// Looks at a command that has just taken effect, which may have opened or ended an attempt.
    pub(super) fn follow_generation(&mut self, command: &Command) {
        let record = self.truth().generation().expect("a map in memory does not fail");
        let step = if let Command::RsaGeneration(signed) = command { Some(signed.body.epoch) } else { None };
        let open = record.attempts.len();
        match open.cmp(&std::mem::replace(&mut self.generating.open, open)) {
            Ordering::Greater => self.generating.trouble = Trouble::draw(&mut self.dice, self.faults.generation_struck),
            Ordering::Equal => {
                if let Some(epoch) = step.filter(|_| self.plan.generates()) {
                    self.fork_generation(&record, epoch);
                }
            }
            Ordering::Less => {
                if std::mem::replace(&mut self.counters.rsa_generated, record.generated) == record.generated {
                    let cause = record.void.filter(|_| step.is_some()).map_or("order", |void| void.cause.as_str());
                    *self.counters.rsa_generations_void.entry(cause).or_default() += 1;
                }
                self.tell_disks();
            }
        }
    }

    /// Shows the invariants each node's state and audit log.
    pub(super) fn tell_disks(&mut self) {
        for place in self.places() {
            let disk = &self.sites[&place].disk;
            let state = disk.state.registry.0.iter().flat_map(|(key, value)| [key.clone(), value.clone()]);
            let bytes = Vec::from_iter(state.chain(disk.local.audit.iter().map(AuditEntry::encode))).concat();
            self.tell(Fact::DiskRead { site: place.node, bytes: Unshown(bytes) });
        }
    }

    /// Tells what a node's step has sealed and asked for, and returns the effects with a corrupt node's lies in them.
    pub(super) fn watch_generation(
        &mut self,
        place: Place,
        effects: Vec<GenerationEffect>,
        sealed: &[Vec<u8>],
    ) -> Vec<GenerationEffect> {
        if !sealed.is_empty()
            && let Some(members) = self.members(&self.sites[&place].disk.state.cluster.node_ids())
        {
            self.secrets.extend(self.generating.seeds.sealed(place, members, sealed, &effects));
        }
        for effect in &effects {
            match effect {
                GenerationEffect::Send { to, message } => {
                    let (from, epoch, round) = (place.node, message.epoch, message.round);
                    if !self.generating.seeds.sent(place, message) {
                        let what = format!("node {from} has a seed that does not follow from what was sealed");
                        self.violations.push(Violation { invariant: "the_simulator_knows_every_seed", what });
                    }
                    self.tell(Fact::RoundSent { from, to: *to, epoch, round, body: Unshown(message.body.0.clone()) });
                }
                GenerationEffect::Propose(Command::RsaGeneration(signed))
                    if matches!(signed.body.step, GenerationStep::Join | GenerationStep::JoinBusy) =>
                {
                    self.tell_joined(place, signed.body.epoch)
                }
                _ => {}
            }
        }
        effects.into_iter().filter_map(|effect| self.trouble(place, effect)).collect()
    }

    fn tell_joined(&mut self, place: Place, epoch: Epoch) {
        let disk = &self.sites[&place].disk;
        let attempts = disk.state.registry.generation().expect("a map in memory does not fail").attempts;
        let credential = attempts.iter().find(|attempt| attempt.epoch == epoch).map(|attempt| attempt.credential);
        let (Some(process), Some(credential)) = (self.process(place), credential) else { return };
        let kept = disk.local.shares.keys().filter(|(id, _)| *id == credential).map(|(_, epoch)| *epoch).collect();
        let (boot, recorded) = (process.gate.boot(), disk.local.generation_epoch);
        self.tell(Fact::GenerationJoined { site: place.node, boot, epoch, recorded, kept });
    }
}

#[cfg(test)]
mod tests {
    use super::super::plan::{FaultPlan, Focus};
    use super::super::scenarios::{faultless, wait_for};
    use super::*;

    fn started(nodes: u8, threshold: u8) -> World {
        let plan =
            FaultPlan { focus: Some(Focus::Generation), holders: 1, rsa_holders: 1, ..faultless(nodes, threshold, 0) };
        let mut world = World::found(plan, false).expect("a world");
        world.start();
        world.is_warming = false;
        world
    }

    #[track_caller]
    fn run_until(world: &mut World, is_there: fn(&World) -> bool) {
        wait_for(world, "within the first minute", 60_000, is_there);
    }

    #[test]
    fn a_key_returns_to_the_queue_after_a_site_is_replaced() {
        let mut world = started(3, 2);
        run_until(&mut world, |world| world.generating.open > 0);
        world.replace_site(world.places()[0].node);
        run_until(&mut world, |world| world.truth().waiting_keys().is_ok_and(|keys| keys.count == 1));
        let credential = world.workload.holders[0].credential;
        run_until(&mut world, |world| world.truth().generation().is_ok_and(|record| record.queued == 1));
        assert_eq!(world.truth().first_queued().expect("a state").map(|(id, _)| id), Some(credential));
    }

    #[test]
    fn a_key_is_withdrawn_if_too_few_sites_remain_to_generate_it() {
        let mut world = started(5, 3);
        run_until(&mut world, |world| world.generating.open > 0);
        // No key is withdrawn by chance from here on.
        world.is_quiet = true;
        world.order_sites(world.log.cluster().nodes[..4].to_vec());
        run_until(&mut world, |world| world.truth().waiting_keys().is_ok_and(|keys| keys.count == 1));
        run_until(&mut world, |world| world.truth().waiting_keys().is_ok_and(|keys| keys.count == 0));
    }

    /// It ends with the first batch, so it costs far less than a key.
    #[test]
    fn crash_voids_observed_generation_attempt() {
        let mut world = started(3, 2);
        run_until(&mut world, |world| world.generating.seeds.hashes.len() == 3);
        assert_eq!(world.secrets.len(), 9, "each pair of nodes has two contributions and a seed");
        world.run_for(10);
        world.crash(world.places()[0]);
        run_until(&mut world, |world| world.generating.open == 0);
        assert_eq!(Vec::from_iter(world.counters.rsa_generations_void), [("interrupted", 1)]);
    }
}
