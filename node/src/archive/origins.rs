//! Keeping the proofs of origin. The state has the latest proof and the hash of each, so a node that lacks one takes it
//! from any other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use warifu_core::registry::GenerationReads as _;
use warifu_protocol::generation::{OriginProof, PROOFS_ASKED_MAX};
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{CredentialId, NodeId, Sha256};

use crate::blocking;
use crate::service::NodeContext;
use crate::state::StateView;

/// The pause between two pages. It limits a check to 500 files a second.
const PAGE_REST: Duration = Duration::from_millis(200);
/// The pause after a check that left proofs missing, and after one that did not.
const RETRY_REST: Duration = Duration::from_secs(60);
const CHECK_REST: Duration = Duration::from_secs(24 * 60 * 60);
/// The time for one node's proofs.
const CALL_DEADLINE: Duration = Duration::from_secs(5);

/// Writes proofs to the archive, checks them daily, and exchanges them with other nodes.
pub struct OriginProofs {
    context: NodeContext,
    /// The number of generated keys when the latest proof was last written. Whoever writes a proof holds this lock.
    kept: Mutex<u64>,
}

impl OriginProofs {
    /// Creates the service of a node.
    #[must_use]
    pub const fn new(context: NodeContext) -> Self {
        Self { context, kept: Mutex::new(0) }
    }

    /// Writes the state's latest proof, unless that is done. Blocks.
    pub(crate) fn keep_latest(&self, view: &StateView) -> anyhow::Result<()> {
        let (generated, mut kept) = (view.generation()?.generated, self.kept.lock());
        if *kept != generated
            && let Some(proof) = view.latest_origin_proof()?
        {
            self.context.local.attached()?.archive().keep_origin_proof(&proof)?;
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

    /// Checks until `stop` says so.
    pub async fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let work = async {
            loop {
                while !self.context.gate.is_open() {
                    tokio::time::sleep(PAGE_REST).await;
                }
                let missing = self.check().await;
                match &missing {
                    Ok(count) => self.context.metrics.origin_proofs_missing.set(*count),
                    Err(error) => tracing::warn!("cannot check the proofs of origin: {error:#}"),
                }
                tokio::time::sleep(if matches!(missing, Ok(0)) { CHECK_REST } else { RETRY_REST }).await;
            }
        };
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = work => {}
        }
    }

    /// Fetches the proofs that are missing or damaged, and returns the number of those that still are.
    async fn check(self: &Arc<Self>) -> anyhow::Result<i64> {
        let (mut after, mut missing) = (None, 0);
        let mut others = self.context.current.cluster().node_ids();
        others.retain(|node| *node != self.context.identity.node());
        loop {
            let NodeContext { state, local, .. } = self.context.clone();
            let look = move || {
                let (mut page, archive) =
                    (state.view()?.origin_digests(after, PROOFS_ASKED_MAX)?, local.attached()?.archive());
                let last = page.last().map(|(credential, _)| *credential);
                page.retain(|(id, digest)| archive.origin_proof(*id).is_none_or(|proof| proof.digest() != *digest));
                anyhow::Ok((last, BTreeMap::from_iter(page)))
            };
            let (Some(last), mut lacking) = blocking::run_behind_signing(look).await?? else { return Ok(missing) };
            for node in others.clone() {
                if !lacking.is_empty()
                    && let Err(error) = self.fetch(node, &mut lacking).await
                {
                    tracing::warn!(%node, "cannot restore proofs of origin from a node: {error:#}");
                    // It is not waited for again on every page.
                    others.retain(|other| *other != node);
                }
            }
            (after, missing) = (Some(last), missing + lacking.len() as i64);
            tokio::time::sleep(PAGE_REST).await;
        }
    }

    async fn fetch(self: &Arc<Self>, node: NodeId, lacking: &mut BTreeMap<CredentialId, Sha256>) -> anyhow::Result<()> {
        let request = postcard::to_stdvec(&CeremonyCall::OriginProofs(lacking.keys().copied().collect()))?;
        let reply = self.context.peers.call(node, Role::Ceremony, &request, CALL_DEADLINE).await?;
        let CeremonyReply::OriginProofs(proofs) = postcard::from_bytes(&reply)? else { anyhow::bail!("it sent none") };
        for proof in proofs {
            let (credential, service) = (proof.credential, Arc::clone(self));
            if lacking.get(&credential) == Some(&proof.digest()) {
                let keep = move || {
                    let _writing = service.kept.lock();
                    service.context.local.attached()?.archive().keep_origin_proof(&proof)
                };
                blocking::run(keep).await??;
                lacking.remove(&credential);
            }
        }
        Ok(())
    }
}

/// Returns those proofs of the first [`PROOFS_ASKED_MAX`] credentials that this node has undamaged. Blocks.
pub(crate) fn read_proofs(context: &NodeContext, credentials: &[CredentialId]) -> anyhow::Result<Vec<OriginProof>> {
    let (view, archive) = (context.state.view()?, context.local.attached()?.archive());
    let (latest, mut proofs) = (view.latest_origin_proof()?, Vec::new());
    for credential in credentials.iter().take(PROOFS_ASKED_MAX) {
        let Some(digest) = view.origin_digest(*credential)? else { continue };
        let logged = latest.as_ref().filter(|proof| proof.credential == *credential).cloned();
        proofs.extend(logged.or_else(|| archive.origin_proof(*credential)).filter(|proof| proof.digest() == digest));
    }
    Ok(proofs)
}
