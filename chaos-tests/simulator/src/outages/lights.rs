//! Whenever requests fail for more than 10 s, a light says so and names the right part.
//!
//! The lights are the coordinator's own judgement of its nodes, from their answers. CRLs and certificates are left out.

use std::collections::BTreeMap;

use warifu_coordinator_core::MonotonicMillis;
use warifu_coordinator_core::readiness::{
    Clocks, Findings, Meters, Probe, Signers, is_reached, log_reserve, why_cut_off,
};
use warifu_protocol::health::{KeyAlgorithm, NodeHealth};
use warifu_protocol::{ClusterRecord, NodeId};

use crate::invariants::Violation;
use crate::world::World;

pub(crate) const LASTING_FAILURES_ARE_SHOWN: &str = "lasting_failures_are_shown";
const LASTING_MILLIS: u64 = 10_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Service {
    Documents,
    /// Logins and orders.
    Log,
}

/// What one coordinator has heard of the nodes.
#[derive(Default)]
pub(crate) struct Answers {
    probes: BTreeMap<NodeId, Probe>,
    meters: BTreeMap<NodeId, Meters>,
    heard: BTreeMap<NodeId, MonotonicMillis>,
}

impl Answers {
    /// Takes a node's health with the offset of its clock, or its silence.
    pub(crate) fn note(&mut self, node: NodeId, answer: Option<(NodeHealth, i64)>, liars: u8, now: MonotonicMillis) {
        self.heard.extend(answer.is_some().then_some((node, now)));
        let meters = self.meters.entry(node).or_default();
        let probe = answer.map_or_else(
            || Probe::Failed("no answer".to_owned()),
            |(health, offset)| meters.measure(health, offset, self.probes.values(), liars, now),
        );
        self.probes.insert(node, probe);
    }

    fn why_cut_off(&self, cluster: &ClusterRecord, now: MonotonicMillis) -> Option<String> {
        let is_reached = |node: &NodeId| is_reached(self.probes.get(node), self.heard.get(node).copied(), now);
        why_cut_off(cluster.node_ids().into_iter().filter(is_reached).count(), cluster)
    }
}

/// Requests at one coordinator that have failed, with no success between them.
#[derive(Debug)]
pub(super) struct Failures {
    first: u64,
    last: u64,
    /// Each second's time, and what the lights said then if it was not enough.
    readings: Vec<(u64, Option<String>)>,
}

impl World {
    /// Notes whether a request got an answer from the cluster. A refusal is one.
    pub(crate) fn note_request(&mut self, coordinator: usize, service: Service, is_served: bool) {
        let now = self.now;
        let Some(outage) = &mut self.outage else { return };
        let key = (coordinator, service);
        if !is_served {
            outage.failures.entry(key).or_insert(Failures { first: now, last: now, readings: Vec::new() }).last = now;
        } else if let Some(failures) = outage.failures.remove(&key) {
            self.judge_lights(key, &failures);
        }
    }

    pub(super) fn read_lights(&mut self) {
        let Some(mut outage) = self.outage.take() else { return };
        for (&(coordinator, service), failures) in &mut outage.failures {
            let (is_red, text) = self.lights(coordinator, service);
            let is_shown = is_red && outage.names.iter().any(|name| text.contains(name));
            let fault = (!is_shown).then(|| format!("red: {is_red}, \"{text}\", and not one of {:?}", outage.names));
            failures.readings.push((self.now, fault));
        }
        self.outage = Some(outage);
    }

    /// Most readings must show the failures, from their tenth second on: a slow disk lets a light flicker.
    pub(super) fn judge_lights(&mut self, (coordinator, service): (usize, Service), failures: &Failures) {
        let lasting = failures.first + LASTING_MILLIS..=failures.last;
        let readings = Vec::from_iter(failures.readings.iter().filter(|(at, _)| lasting.contains(at)));
        let wrong = Vec::from_iter(readings.iter().filter_map(|(_, fault)| fault.as_ref()));
        if let Some(said) = wrong.last().filter(|_| 2 * wrong.len() > readings.len()) {
            let what =
                format!("{service:?} failed at coordinator {coordinator} in {lasting:?}; its lights were {said}");
            self.violations.push(Violation { invariant: LASTING_FAILURES_ARE_SHOWN, what });
        }
        self.counters.injected("requests failed for more than 10 s", u64::from(!readings.is_empty()));
    }

    /// Returns whether a coordinator denies the service, and all that it says.
    fn lights(&self, coordinator: usize, service: Service) -> (bool, String) {
        let (coordinator, cluster, now) =
            (&self.coordinators[coordinator], self.log.cluster(), self.coordinator_clock());
        let (nodes, probes) = (cluster.node_ids(), &coordinator.answers.probes);
        let findings = Findings {
            cluster,
            probes,
            views: &nodes.iter().filter_map(|node| Some((*node, coordinator.fleet.view(*node, now)?))).collect(),
            failing_probes: &[],
            clocks: &Clocks::of(probes, 0, cluster.policy.clock_skew_millis_max),
        };
        let signers = Signers::of(&findings, KeyAlgorithm::Rsa);
        let cut_off = coordinator.answers.why_cut_off(cluster, now);
        let no_signature = (signers.current.len() < findings.threshold()).then(|| signers.shortage(&findings, &nodes));
        let no_login = log_reserve(&findings).err();
        let is_denied = match service {
            Service::Documents => no_signature.is_some(),
            Service::Log => no_login.is_some(),
        };
        let is_red = is_denied || cut_off.is_some();
        (is_red, Vec::from_iter([cut_off, no_signature, no_login].into_iter().flatten()).join("; "))
    }
}
