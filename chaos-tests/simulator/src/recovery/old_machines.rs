//! The machines that a recovery leaves behind. They keep running or start again, with their old coordinators and clients.

use std::collections::BTreeMap;

use anyhow::Result;
use warifu_protocol::NodeId;

use super::Recovery;
use crate::event::Place;
use crate::fact::Fact;
use crate::plan::Faults;
use crate::site::Mount;
use crate::world::World;

/// The time in which a running node finds its marker.
const MARKER_MILLIS: u64 = 2_000;
/// The further time until a desk comes. Every machine has started by then, and could have been confirmed.
pub(super) const UNMET_MILLIS: u64 = 8_000;
/// The time for which clients go on asking after that.
const MET_MILLIS: u64 = 3_000;

/// What becomes of one old machine.
#[derive(Clone, Copy)]
pub(super) struct Fate {
    pub(super) mount: Mount,
    pub(super) keeps_running: bool,
}

impl World {
    /// The named sites mostly treat their journals alike. The absent ones leave theirs alone.
    pub(super) fn draw_fates(&mut self, recovery: &Recovery) -> BTreeMap<NodeId, Fate> {
        let mounts = [Mount::Gone, Mount::Empty, Mount::Whole, Mount::Marked];
        let usual = *self.dice.pick(&mounts).expect("the list is not empty");
        let survival = if self.dice.permille(500) { 0 } else { 600 };
        let mut fates = BTreeMap::new();
        for node in self.reached.keys() {
            let drawn = self.dice.pick(&mounts).copied().filter(|_| self.dice.permille(200)).unwrap_or(usual);
            let mount = if recovery.states.contains_key(node) { drawn } else { Mount::Whole };
            fates.insert(*node, Fate { mount, keeps_running: self.dice.permille(survival) });
        }
        fates
    }

    pub(super) fn run_old_machines(&mut self, recovery: &Recovery, fates: &BTreeMap<NodeId, Fate>) -> Result<()> {
        self.leave_behind(fates);
        self.run_for(MARKER_MILLIS);
        for place in self.places().into_iter().filter(|place| fates[&place.node].mount == Mount::Marked) {
            self.expect_fence(place, "the fence of the marker");
        }
        self.run_for(UNMET_MILLIS);
        self.meet_desk(recovery)?;
        self.run_for(MET_MILLIS);
        Ok(())
    }

    /// Ends the faults too, so that only the fences keep these machines from signing.
    pub(super) fn leave_behind(&mut self, fates: &BTreeMap<NodeId, Fate>) {
        self.recovering.is_left_behind = true;
        self.faults = Faults::none();
        self.cuts.clear();
        let without_journal = fates.values().filter(|fate| fate.mount != Mount::Whole).count();
        let too_few_vouch = without_journal >= self.log.cluster().recovery_quorum();
        for place in self.places() {
            let Fate { mount, keeps_running } = fates[&place.node];
            self.sites.entry(place).and_modify(|site| site.mount = mount);
            if !keeps_running {
                self.crash(place);
            }
            if !keeps_running && too_few_vouch && matches!(mount, Mount::Gone | Mount::Empty) {
                self.expect_fence(place, "the fence of the missing journal");
            }
        }
    }

    /// Shows each running machine the plan. One with another roster than the plan's need not stop: a later replacement
    /// may lack its consents, or have retired the sites that consented.
    pub(super) fn meet_desk(&mut self, recovery: &Recovery) -> Result<()> {
        let before = &recovery.plan.chain;
        for place in self.places() {
            if !self.is_running(place) {
                continue;
            }
            let applied = self.applied_chain(place)?.hash();
            let can_verify =
                applied == before.hash() || (self.people.genesis.body().is_strict() && before.goes_through(applied));
            if can_verify && self.sites[&place].is_in(before.cluster(), place.node) {
                self.expect_fence(place, "the fence of the shown plan");
            }
            self.show_plan(place, &recovery.finished)?;
        }
        Ok(())
    }

    fn expect_fence(&mut self, place: Place, by: &'static str) {
        self.counters.injected(by, 1);
        self.tell(Fact::Fenced { site: place.node, store: self.sites[&place].disk.local.starts.store, by });
    }
}
