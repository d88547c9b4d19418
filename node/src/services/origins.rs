//! Keeping the proofs of origin. The state has the latest proofs and the hash of each, so a node that lacks one takes it
//! from any other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use warifu_core::registry::GenerationReads as _;
use warifu_protocol::generation::{OriginProof, PROOFS_ASKED_MAX};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{CredentialId, NodeId, Sha256};

use crate::base::blocking;
use crate::replicated::context::NodeContext;
use crate::replicated::state::StateView;

/// The pause between two pages. It limits a check to 500 files a second.
const PAGE_REST: Duration = Duration::from_millis(200);
/// The pause before missing proofs are asked for again, and the interval of checks.
const RETRY_REST: Duration = Duration::from_secs(60);
const CHECK_REST: Duration = Duration::from_secs(24 * 60 * 60);
/// The time for one node's proofs.
const CALL_DEADLINE: Duration = Duration::from_secs(5);

type Lacking = BTreeMap<CredentialId, Sha256>;

/// Writes proofs to the archive, checks them daily, and exchanges them with other nodes.
pub struct OriginProofs {
    context: NodeContext,
    /// The number of generated keys when the latest proofs were last written. Whoever writes a proof holds this lock.
    kept: Mutex<u64>,
}

impl OriginProofs {
    /// Creates the service of a node.
    #[must_use]
    pub const fn new(context: NodeContext) -> Self {
        Self { context, kept: Mutex::new(0) }
    }

    /// Writes the state's latest proofs, unless that is done. Blocks.
    pub(crate) fn keep_latest(&self, view: &StateView) -> anyhow::Result<()> {
        let (generated, mut kept) = (view.generation()?.generated, self.kept.lock());
        if *kept != generated {
            let archive = self.context.local.attached()?.archive();
            for proof in view.latest_origin_proofs()? {
                if archive.origin_proof(proof.credential).as_ref() != Some(&proof) {
                    archive.keep_origin_proof(&proof)?;
                }
            }
            *kept = generated;
        }
        Ok(())
    }

    /// Answers another node.
    pub async fn handle(&self, credentials: Vec<CredentialId>) -> CeremonyReply {
        let context = self.context.clone();
        match blocking::run_behind_signing(move || read_proofs(&context, &credentials)).await {
            Ok(Ok(proofs)) => CeremonyReply::OriginProofs(proofs),
            Ok(Err(_)) | Err(_) => CeremonyReply::NotYet,
        }
    }

    /// Checks the proofs once a day, and restores those that are missing.
    pub async fn run(self: Arc<Self>) {
        loop {
            while !self.context.gate.is_open() {
                tokio::time::sleep(PAGE_REST).await;
            }
            let next = Instant::now() + CHECK_REST;
            match self.lacking().await {
                Ok(lacking) => {
                    self.restore(lacking, next).await;
                    tokio::time::sleep_until(next).await;
                }
                Err(error) => {
                    tracing::warn!("cannot check the proofs of origin: {error:#}");
                    tokio::time::sleep(RETRY_REST).await;
                }
            }
        }
    }

    /// Returns the hashes of the proofs that are missing or damaged, in pages.
    async fn lacking(&self) -> anyhow::Result<Vec<Lacking>> {
        let (mut after, mut pages) = (None, Vec::new());
        loop {
            let NodeContext { state, local, .. } = self.context.clone();
            let look = move || {
                let (mut page, archive) =
                    (state.view()?.origin_digests(after, PROOFS_ASKED_MAX)?, local.attached()?.archive());
                let last = page.last().map(|(credential, _)| *credential);
                page.retain(|(id, digest)| archive.origin_proof(*id).is_none_or(|proof| proof.digest() != *digest));
                anyhow::Ok((last, Lacking::from_iter(page)))
            };
            let (Some(last), page) = blocking::run_behind_signing(look).await?? else { return Ok(pages) };
            after = Some(last);
            pages.push(page);
            tokio::time::sleep(PAGE_REST).await;
        }
    }

    /// Asks the other nodes for these proofs until it has them all, or the next check is due.
    async fn restore(self: &Arc<Self>, mut pages: Vec<Lacking>, until: Instant) {
        loop {
            for node in self.context.peer_ids() {
                pages.retain(|page| !page.is_empty());
                for page in &mut pages {
                    if let Err(error) = self.fetch(node, page).await {
                        tracing::warn!(%node, "cannot restore proofs of origin from a node: {error:#}");
                        break;
                    }
                    tokio::time::sleep(PAGE_REST).await;
                }
            }
            let missing: usize = pages.iter().map(Lacking::len).sum();
            self.context.metrics.origin_proofs_missing.set(missing as i64);
            if missing == 0 || Instant::now() >= until {
                return;
            }
            tokio::time::sleep(RETRY_REST).await;
        }
    }

    async fn fetch(self: &Arc<Self>, node: NodeId, lacking: &mut Lacking) -> anyhow::Result<()> {
        let call = CeremonyCall::OriginProofs(lacking.keys().copied().collect());
        let reply = self.context.ask_peer(node, call, CALL_DEADLINE).await?;
        let CeremonyReply::OriginProofs(proofs) = reply else { anyhow::bail!("it sent none") };
        for proof in genuine(proofs, lacking) {
            let (credential, service) = (proof.credential, Arc::clone(self));
            let keep = move || {
                let _writing = service.kept.lock();
                service.context.local.attached()?.archive().keep_origin_proof(&proof)
            };
            blocking::run(keep).await??;
            lacking.remove(&credential);
        }
        Ok(())
    }
}

/// Returns those of another node's proofs that were asked for and have the hashes that the state knows.
fn genuine(mut proofs: Vec<OriginProof>, lacking: &Lacking) -> Vec<OriginProof> {
    proofs.truncate(lacking.len());
    proofs.retain(|proof| lacking.get(&proof.credential) == Some(&proof.digest()));
    proofs
}

/// Returns those proofs of the first [`PROOFS_ASKED_MAX`] credentials that this node has undamaged. Blocks.
pub(crate) fn read_proofs(context: &NodeContext, credentials: &[CredentialId]) -> anyhow::Result<Vec<OriginProof>> {
    let (view, archive) = (context.state.view()?, context.local.attached()?.archive());
    let (latest, mut proofs) = (view.latest_origin_proofs()?, Vec::new());
    for credential in credentials.iter().take(PROOFS_ASKED_MAX) {
        let Some(digest) = view.origin_digest(*credential)? else { continue };
        let logged = latest.iter().find(|proof| proof.credential == *credential).cloned();
        proofs.extend(logged.or_else(|| archive.origin_proof(*credential)).filter(|proof| proof.digest() == digest));
    }
    Ok(proofs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_proof_that_the_state_knows_is_restored() {
        let proofs = |reply| if let CeremonyReply::OriginProofs(proofs) = reply { proofs } else { Vec::new() };
        let proof = warifu_testkit::golden().into_iter().flat_map(proofs).next().expect("a sample");
        let lacking = Lacking::from([(proof.credential, proof.digest())]);
        let changed = OriginProof { signatures: Vec::new(), ..proof.clone() };
        let unasked = OriginProof { credential: CredentialId::new([0; 16]), ..proof.clone() };
        let restored = [proof, changed, unasked].map(|sent| genuine(vec![sent; 2], &lacking).len());
        assert_eq!(restored, [1, 0, 0]);
    }
}
