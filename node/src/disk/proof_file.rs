//! The file in which a site keeps the proofs of its cluster's finished recovery plans.
//!
//! They are not in the registry: a second recovery from the same point would lose them, and sites that apply a plan with
//! different releases must reach the same state root.

use std::path::{Path, PathBuf};

use warifu_core::recovery::finished_plans;
use warifu_protocol::{Genesis, NodeId, PlanProof, RosterChain};

use crate::base::durable;

pub(crate) struct ProofFile(PathBuf);

impl ProofFile {
    pub(crate) fn new(directory: &Path, node: NodeId) -> Self {
        Self(directory.join(format!("finished-plans-{node}.json")))
    }

    pub(crate) fn exists(&self) -> bool {
        self.0.exists()
    }

    /// Reads the proofs, unverified. A damaged file has none, and the node then gets them from its peers.
    pub(crate) fn read(&self) -> Vec<PlanProof> {
        std::fs::read(&self.0).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
    }

    /// Adds proofs, and returns all that hold for this chain. The file keeps only those.
    pub(crate) fn add(
        &self,
        genesis: &Genesis,
        chain: &RosterChain,
        new: Vec<PlanProof>,
    ) -> anyhow::Result<Vec<PlanProof>> {
        let before = self.read();
        let plans = finished_plans(genesis, chain, [before.clone(), new].concat());
        let proofs: Vec<PlanProof> = plans.into_iter().map(|plan| plan.proof).collect();
        if proofs != before {
            durable::write(&self.0, &serde_json::to_vec(&proofs)?)?;
        }
        Ok(proofs)
    }
}
