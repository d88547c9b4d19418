//! Orders and stops on their way from a client to the nodes.

use std::sync::Arc;

use warifu_coordinator_core::{StopProgress, StopRules, StopState};
use warifu_protocol::wire::{OrderCall, OrderReply};
use warifu_protocol::{Command, NodeId, ReceiptQuorum, StopCommand, StopId};

use super::StopErrand;
use crate::cost;
use crate::event::{Party, Reply, Request};
use crate::fact::Fact;
use crate::outages::Service;
use crate::workload::Acknowledged;
use crate::world::World;

/// Deadlines of the coordinator's shell.
const PROPOSE_CALL_DEADLINE: u64 = 4_000;
const PROPOSE_DEADLINE: u64 = 10_000;
const STOP_CALL_DEADLINE: u64 = 2_000;
const STOP_PURSUED_FOR: u64 = 600_000;

impl World {
    /// A client brings a command into the log; [`World::errand_over`] hears of the end.
    pub(crate) fn errand(&mut self, number: usize, errand: u64, command: Command) {
        let until = self.now + PROPOSE_DEADLINE;
        let Some(coordinator) = self.coordinators.get_mut(number).filter(|one| one.is_up) else {
            return self.errand_over(errand, None);
        };
        coordinator.errands.insert(errand, (command, until));
        self.propose_errand(number, errand, 0);
    }

    fn propose_errand(&mut self, number: usize, errand: u64, tried: u32) {
        let now = self.now;
        let clock = self.coordinator_clock();
        let coordinator = &mut self.coordinators[number];
        let Some((command, until)) = coordinator.errands.get(&errand).cloned() else { return };
        let order = coordinator.fleet.by_health(clock);
        let node = order.get(tried as usize % order.len().max(1)).copied();
        let (Some(node), true) = (node, now < until) else {
            coordinator.errands.remove(&errand);
            self.note_request(number, Service::Log, false);
            return self.errand_over(errand, None);
        };
        let deadline = PROPOSE_CALL_DEADLINE.min(until - now);
        let request = Request::Order(OrderCall::Propose(Box::new(command)));
        self.call(Party::Coordinator(number), node, request, deadline, move |world, reply| {
            let Some(Reply::Order(OrderReply::Verdict(verdict))) = reply else {
                return world.propose_errand(number, errand, tried + 1);
            };
            world.coordinators[number].errands.remove(&errand);
            world.note_request(number, Service::Log, true);
            world.errand_over(errand, Some(verdict));
        });
    }

    /// A client stops something: at every node directly and through the log at the same time.
    pub(crate) fn stop(&mut self, number: usize, errand: u64, stop: StopCommand) {
        let cluster = Arc::clone(self.log.cluster());
        let until = self.now + STOP_PURSUED_FOR;
        let Some(coordinator) = self.coordinators.get_mut(number).filter(|one| one.is_up) else {
            return self.errand_over(errand, None);
        };
        let quorum = ReceiptQuorum { nodes: cluster.nodes.len(), threshold: cluster.threshold, liars: cluster.liars };
        let rules = StopRules {
            cluster: cluster.cluster,
            nodes: cluster.nodes.clone(),
            quorum,
            clock_skew_millis_max: cluster.policy.clock_skew_millis_max,
        };
        let Some(progress) = StopProgress::new(rules, stop.clone()) else { return };
        let pursued = StopErrand { stop: stop.clone(), progress, is_acknowledged: false, until };
        coordinator.stops.insert(stop.id(), pursued);
        self.errand(number, errand, stop.into_command());
        self.pursue_stops(number);
    }

    /// Sends stops to the nodes that do not obey yet.
    pub(super) fn pursue_stops(&mut self, number: usize) {
        let now = self.now;
        let coordinator = &mut self.coordinators[number];
        coordinator.stops.retain(|_, errand| now < errand.until);
        let mut sends = Vec::new();
        for (id, errand) in &coordinator.stops {
            sends.extend(errand.progress.missing().into_iter().map(|(node, _)| (node, *id, errand.stop.clone())));
        }
        for (node, id, stop) in sends {
            let request = Request::Order(OrderCall::Stop(Box::new(stop)));
            let then = move |world: &mut Self, reply| world.stop_answered(number, node, id, reply);
            self.call(Party::Coordinator(number), node, request, STOP_CALL_DEADLINE, then);
        }
    }

    fn stop_answered(&mut self, number: usize, node: NodeId, stop: StopId, reply: Option<Reply>) {
        let now = self.unix();
        let Some(errand) = self.coordinators[number].stops.get_mut(&stop) else { return };
        match reply {
            Some(Reply::Order(OrderReply::Stop(answer))) => {
                cost::count(1, 0);
                errand.progress.answered(now, node, answer);
            }
            Some(_) | None => errand.progress.failed(node, "no answer".to_owned()),
        }
        self.look_at_stops(number);
    }

    /// Tells clients of stops that are obeyed.
    pub(super) fn look_at_stops(&mut self, number: usize) {
        let now = self.unix();
        let coordinator = &mut self.coordinators[number];
        let mut told = Vec::new();
        for (stop, errand) in &mut coordinator.stops {
            let until = match errand.progress.state(now) {
                StopState::Incomplete => continue,
                StopState::Draining { until } => until,
                StopState::Done { since } => since,
            };
            if !std::mem::replace(&mut errand.is_acknowledged, true) {
                let (object, kind) = errand.progress.target();
                told.push(Fact::StopAcknowledged { stop: *stop, object, kind, until });
            }
            if errand.progress.missing().is_empty() {
                errand.until = 0;
            }
        }
        for fact in told {
            self.counters.stops += 1;
            // More liars than f can talk a coordinator into a stop that no honest node heard of.
            if let Fact::StopAcknowledged { stop, object, kind, .. } = &fact
                && self.suspects.len() <= usize::from(self.plan.liars)
            {
                self.workload.acknowledged.push(Acknowledged::Stop(*stop, *object, *kind));
            }
            self.tell(fact);
        }
    }
}
