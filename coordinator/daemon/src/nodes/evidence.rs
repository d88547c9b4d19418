//! Gathers the inputs of [`Readiness`], among them what documents have shown about keys and clocks.

use std::sync::atomic::Ordering;

use warifu_api::{Problem, ProblemCode};
use warifu_coordinator_core::readiness::Findings;
use warifu_protocol::health::{KeyAlgorithm, clock_offset_millis};
use warifu_protocol::{CredentialId, Fault, NodeId, UnixMillis};

use super::fleet::Nodes;
use crate::clock::wall_now;
use crate::limits::{FAULTY_KEY_SHOWN_MILLIS, FAULTY_KEYS_MAX};
use crate::readiness::{Clocks, Inputs, Local, Readiness};

impl Nodes {
    /// Returns the current readiness for signing and logins.
    pub(crate) fn readiness(&self, local: &Local) -> Readiness {
        let (cluster, now) = (self.cluster(), self.clock.now());
        let views = {
            let fleet = self.fleet.lock();
            cluster.node_ids().into_iter().filter_map(|node| Some((node, fleet.view(node, now)?))).collect()
        };
        let faulty_keys: Vec<CredentialId> = {
            let mut faulty = self.faulty_keys.lock();
            faulty.retain(|_, seen| now.since(*seen) < FAULTY_KEY_SHOWN_MILLIS);
            faulty.keys().copied().collect()
        };
        let (clocks, cut_off) = (self.clocks(), self.why_cut_off());
        let probes = self.probes.lock().clone();
        let mut readiness = Readiness::of(&Inputs {
            nodes: Findings {
                cluster: &cluster,
                probes: &probes,
                views: &views,
                failing_probes: &Vec::from_iter(cluster.node_ids().into_iter().filter(|node| self.fails_probes(*node))),
                clocks: &clocks,
            },
            cut_off: cut_off.as_deref(),
            crls: self.crls.lock().as_deref(),
            faulty_keys: &faulty_keys,
            local,
            now: wall_now(),
        });
        readiness.warnings.extend(self.log_warning.lock().clone());
        readiness.warnings.extend(self.storage_warnings());
        // It learns the roster from f + 1 nodes, and must be able to while n − t are down.
        let known = cluster.nodes.iter().filter(|node| self.nodes_at_start.contains(node)).count();
        if known + usize::from(cluster.threshold.0) <= cluster.nodes.len() + usize::from(cluster.liars) {
            readiness.warnings.push(format!(
                "this coordinator's roster file is outdated, and a restart would find only {known} node(s): set `roster` \
                 to the file of `warifu roster export`, and restart it"
            ));
        }
        readiness
    }

    /// The nodes' clocks at their last answers.
    pub(crate) fn clocks(&self) -> Clocks {
        let skew_millis = self.cluster().policy.clock_skew_millis_max;
        Clocks::of(&self.probes.lock(), self.terminal_offset_millis.load(Ordering::Relaxed), skew_millis)
    }

    /// Notes the signing time of a document that was signed.
    pub(crate) fn note_signing_time(&self, signing_time: UnixMillis) {
        let now = wall_now();
        self.terminal_offset_millis.store(clock_offset_millis(signing_time, now, now), Ordering::Relaxed);
    }

    /// Raises the alarm for a key whose shares do not combine to a valid signature.
    pub(crate) fn note_faulty_key(&self, credential: CredentialId) {
        self.metrics.count_key_fault();
        tracing::error!(%credential, "ALARM: every node proved its partial signature, but the shares of this key do not combine to a valid \
             signature");
        let mut faulty = self.faulty_keys.lock();
        if faulty.len() < FAULTY_KEYS_MAX || faulty.contains_key(&credential) {
            faulty.insert(credential, self.clock.now());
        }
    }

    /// Returns the problem that replaces a time-related refusal if at least `enough` of the `refusing` nodes have wrong
    /// clocks. The clinic is then not told to set its own clock.
    pub(crate) fn blame_clocks(
        &self,
        refusing: &[NodeId],
        enough: usize,
        algorithm: Option<KeyAlgorithm>,
    ) -> Option<Problem> {
        let clocks = self.clocks();
        let why = |node: &NodeId| Some(format!("node {node} {}", clocks.why_wrong(*node, algorithm)?));
        let wrong: Vec<String> = refusing.iter().filter_map(why).collect();
        (wrong.len() >= enough).then(|| {
            let detail = format!(
                "{}: the operators of these nodes must correct their clocks; try again later",
                wrong.join(", ")
            );
            Problem::of(503, ProblemCode::SignersUnavailable, Fault::Cluster, detail)
        })
    }
}
