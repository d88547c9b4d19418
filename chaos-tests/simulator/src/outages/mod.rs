//! Faults that are half present, one at a time: disks that hang or crawl, links that work in one direction, and a majority
//! of clocks that jump. Each strikes few nodes or many, so that some stop the service.

mod lights;
mod stall;

use std::collections::BTreeMap;

pub(crate) use lights::{Answers, LASTING_FAILURES_ARE_SHOWN, Service};
pub(crate) use stall::Stall;
use warifu_core::site::DurableFile;

use crate::event::{Party, Place};
use crate::invariants::Violation;
use crate::world::World;

const LOG_KEEPS_TRUE_TIME: &str = "the_log_gets_no_future_time";
const OUTAGE_MILLIS: (u64, u64) = (30_000, 40_000);
/// The time for the cluster to catch up before the next fault.
const PAUSE_MILLIS: u64 = 15_000;
const TICK_MILLIS: u64 = 1_000;
const SLOW_FLUSH_MILLIS: (u64, u64) = (1_500, 8_000);
const YEAR_MILLIS: i64 = 365 * 86_400_000;

#[derive(Clone, Copy, Debug)]
enum Kind {
    DiskHangs(DurableFile),
    DiskCrawls(DurableFile),
    CoordinatorCutOff,
    OneWay,
    ClocksJump,
}

pub(crate) struct Outage {
    until: u64,
    /// A light names the right part if it has one of these texts.
    names: Vec<String>,
    failures: BTreeMap<(usize, Service), lights::Failures>,
}

impl World {
    pub(crate) fn outage_tick(&mut self) {
        if self.outage.as_ref().is_some_and(|outage| self.is_quiet || self.now >= outage.until) {
            self.end_outage();
            return self.after(PAUSE_MILLIS, Self::outage_tick);
        }
        if self.is_quiet {
            return;
        }
        self.after(TICK_MILLIS, Self::outage_tick);
        if self.outage.is_none() && self.has_all_shares_everywhere() {
            let (kind, count) = (self.draw_kind(), self.dice.between(1, self.reached.len() as u64 - 1));
            self.begin_outage(kind, count as usize);
        }
        self.read_lights();
        self.replace_unfit_leader();
    }

    /// Otherwise a key could fail for a cause from before the fault.
    fn has_all_shares_everywhere(&self) -> bool {
        self.keys.iter().all(|(_, record)| !record.needs_shares() || record.share_nodes.len() == self.reached.len())
    }

    fn draw_kind(&mut self) -> Kind {
        let file = *self.dice.pick(&DurableFile::ALL).expect("the list is not empty");
        match self.dice.below(8) {
            0..3 => Kind::DiskHangs(file),
            3..5 => Kind::DiskCrawls(file),
            5 => Kind::CoordinatorCutOff,
            6 => Kind::OneWay,
            _ => Kind::ClocksJump,
        }
    }

    /// Strikes so many nodes, from the leader or from any other one on.
    fn begin_outage(&mut self, kind: Kind, count: usize) {
        let mut places = self.places();
        let leader = places.iter().position(|place| Some(*place) == self.leader()).filter(|_| self.dice.permille(600));
        let first = leader.unwrap_or_else(|| self.dice.below(places.len() as u64) as usize);
        places.rotate_left(first);
        let until = self.now + self.dice.within(OUTAGE_MILLIS);
        let (fault, names) = match kind {
            Kind::DiskHangs(file) => ("disk hangs", self.stall(&places[..count], file, OUTAGE_MILLIS.1, until)),
            Kind::DiskCrawls(file) => {
                let flush_millis = self.dice.within(SLOW_FLUSH_MILLIS);
                ("disk crawls", self.stall(&places[..count], file, flush_millis, until))
            }
            Kind::CoordinatorCutOff => {
                self.cut_one_way(&[Party::Coordinator(0)], &places[..count], until);
                ("coordinator cut off on one side", vec!["this coordinator reaches only".to_owned()])
            }
            Kind::OneWay => {
                let struck = Vec::from_iter(places[..count].iter().copied().map(Party::Site));
                self.cut_one_way(&struck, &places, until);
                ("links of nodes work in one direction", vec!["nodes follow one leader".to_owned()])
            }
            Kind::ClocksJump => ("most clocks jumped by a year", self.jump_clocks(&places[..=places.len() / 2])),
        };
        self.timeline.mark(fault, self.now);
        self.counters.injected(fault, 1);
        self.outage = Some(Outage { until, names, failures: BTreeMap::new() });
    }

    fn stall(&mut self, places: &[Place], file: DurableFile, flush_millis: u64, until: u64) -> Vec<String> {
        for (_, site) in self.sites.iter_mut().filter(|(place, _)| places.contains(place)) {
            site.stall = Some(Stall::new(file, flush_millis, until));
        }
        let name = match file {
            DurableFile::AuditLog => "the audit log",
            DurableFile::State => "the state store",
            DurableFile::RaftLog => "the Raft log",
            DurableFile::Journal => "the journal",
        };
        places.iter().map(|place| format!("node {} reports: a write to {name}", place.node)).collect()
    }

    fn cut_one_way(&mut self, parties: &[Party], places: &[Place], until: u64) {
        let is_deaf = self.dice.permille(500);
        for (one, other) in parties.iter().flat_map(|one| places.iter().map(|place| (*one, Party::Site(*place)))) {
            if one != other {
                self.cuts.insert(if is_deaf { (other, one) } else { (one, other) }, until);
            }
        }
    }

    fn jump_clocks(&mut self, places: &[Place]) -> Vec<String> {
        let skew = if self.dice.permille(750) { YEAR_MILLIS } else { -YEAR_MILLIS };
        self.sites.iter_mut().filter(|(place, _)| places.contains(place)).for_each(|(_, site)| site.skew = skew);
        places.iter().map(|place| format!("node {} has a clock", place.node)).collect()
    }

    fn end_outage(&mut self) {
        for site in self.sites.values_mut() {
            (site.stall, site.skew) = (None, 0);
        }
        for (key, failures) in self.outage.take().into_iter().flat_map(|outage| outage.failures) {
            self.judge_lights(key, &failures);
        }
        let time = warifu_core::registry::Registry::time(self.truth()).expect("a map in memory does not fail");
        if time > self.unix() {
            let what = format!("the log's time is {time} at {}", self.unix());
            self.violations.push(Violation { invariant: LOG_KEEPS_TRUE_TIME, what });
        }
    }

    /// Stands in for the daemon's handover, and for Raft's election after a leader has lost its majority.
    fn replace_unfit_leader(&mut self) {
        let Some(leader) = self.leader() else { return };
        if !self.is_fit_to_lead(leader) && self.places().into_iter().any(|place| self.is_fit_to_lead(place)) {
            self.counters.injected("unfit leader replaced", 1);
            self.depose();
        }
    }

    pub(crate) fn is_fit_to_lead(&mut self, place: Place) -> bool {
        if self.outage.is_none() {
            return true;
        }
        let followers = self.places().into_iter().filter(|other| self.is_connected(place, *other)).count();
        let (now, has_majority) = (self.now, 2 * followers > self.reached.len());
        let stall = self.sites.get_mut(&place).and_then(|site| site.stall.as_mut());
        let is_stalled = stall.is_some_and(|stall| stall.file.costs_leadership(stall.waited_millis(now)));
        has_majority && !is_stalled && !self.doubts_clock(place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{FaultPlan, Focus};
    use crate::scenarios::faultless;

    /// Runs one fault at so many of five nodes, and returns whether requests failed for more than 10 s.
    fn lasts(kind: Kind, count: usize) -> bool {
        let focus = Some(Focus::Outages);
        let plan =
            FaultPlan { focus, holders: 4, rsa_holders: 1, coordinators: 1, warms_up: true, ..faultless(5, 3, 1) };
        let mut world = World::found(plan, false).expect("a world");
        world.begin(world.plan.calm_millis());
        world.begin_outage(kind, count);
        world.run_until(world.now + 2 * OUTAGE_MILLIS.1, |world| world.outage.is_none());
        assert!(world.violations.is_empty(), "{kind:?} at {count}: {:?}", world.violations);
        let signed = world.counters.signed;
        world.run_for(PAUSE_MILLIS - TICK_MILLIS);
        assert!(world.counters.signed > signed, "{kind:?} at {count}: signing is not back");
        world.counters.faults.contains_key("requests failed for more than 10 s")
    }

    #[test]
    fn hanging_disks_cause_outage_only_beyond_reserve() {
        assert!(!lasts(Kind::DiskHangs(DurableFile::RaftLog), 2));
        assert!(lasts(Kind::DiskHangs(DurableFile::AuditLog), 3));
    }

    #[test]
    fn a_coordinator_that_is_cut_off_on_one_side_says_so() {
        assert!(lasts(Kind::CoordinatorCutOff, 3));
    }

    #[test]
    fn clock_jump_is_reported_without_moving_log_time() {
        assert!(lasts(Kind::ClocksJump, 3));
    }
}
