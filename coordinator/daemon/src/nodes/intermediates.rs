//! The certificates of CAs below a pinned root, which terminals need and do not have.

use std::sync::Arc;
use std::time::Instant;

use moka::sync::Cache;
use warifu_api::Problem;
use warifu_pki::Certificate;
use warifu_pki::path::names_issuer;
use warifu_protocol::Blob;
use warifu_protocol::wire::Read;

use super::fleet::Nodes;
use crate::limits::{ISSUER_CACHE_ENTRIES, ISSUER_CACHE_LIFE};

/// The roster's revision, and the name and key identifier of an issuer.
type Issuer = (u64, Vec<u8>, Option<Vec<u8>>);
/// Each entry has the time at which the nodes were last asked.
type Known = Cache<Issuer, (Instant, Vec<Blob>)>;

/// A cache by issuer, so that a signature costs the nodes no further read.
#[derive(Clone)]
pub(crate) struct Intermediates {
    nodes: Arc<Nodes>,
    known: Known,
}

impl Intermediates {
    pub(crate) fn new(nodes: Arc<Nodes>) -> Self {
        Self { nodes, known: Cache::new(ISSUER_CACHE_ENTRIES) }
    }

    /// Returns the certificates between this one and a pinned CA. There are none if its issuer is pinned or unknown.
    pub(crate) async fn of(&self, der: &Blob) -> Result<Vec<Blob>, Problem> {
        let Ok(certificate) = Certificate::parse(der.as_slice()) else { return Ok(Vec::new()) };
        let cluster = self.nodes.cluster();
        let key_id = certificate.authority_key_id().map(<[u8]>::to_vec);
        let issuer = (cluster.revision(), certificate.issuer().der().to_vec(), key_id);
        let read_again = || {
            let (this, der) = (self.clone(), der.clone());
            async move { this.read(&der).await.unwrap_or_default() }
        };
        if let Some(known) = cached(&self.known, &issuer, Instant::now(), read_again) {
            return Ok(known);
        }
        let is_pinned = cluster
            .node_anchors()
            .filter_map(|entry| Certificate::parse(entry.certificate.as_slice()).ok())
            .any(|anchor| names_issuer(&certificate, &anchor));
        let found = if is_pinned { Vec::new() } else { self.read(der).await? };
        // An unknown issuer becomes known with its next CRL.
        if is_pinned || !found.is_empty() {
            self.known.insert(issuer, (Instant::now(), found.clone()));
        }
        Ok(found)
    }

    async fn read(&self, der: &Blob) -> Result<Vec<Blob>, Problem> {
        Ok(self.nodes.read(Read::Intermediates(der.clone())).await?.unwrap_or_default())
    }
}

/// Returns an entry, and has an old one read again. No signature or login waits for that read, or fails with it.
fn cached<F>(known: &Known, issuer: &Issuer, now: Instant, read_again: impl FnOnce() -> F) -> Option<Vec<Blob>>
where
    F: Future<Output = Vec<Blob>> + Send + 'static,
{
    let (asked_at, certificates) = known.get(issuer)?;
    if now >= asked_at + ISSUER_CACHE_LIFE && !certificates.is_empty() {
        known.insert(issuer.clone(), (now, certificates.clone()));
        let (known, issuer, reading) = (known.clone(), issuer.clone(), read_again());
        tokio::spawn(async move {
            let found = reading.await;
            if !found.is_empty() {
                known.insert(issuer, (now, found));
            }
        });
    }
    Some(certificates)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn stale_entry_survives_failed_background_refresh() {
        let (known, issuer, start) = (Known::new(9), Issuer::default(), Instant::now());
        known.insert(issuer.clone(), (start, vec![Blob(vec![1])]));
        for (lives, at_nodes, expected) in
            [(0, Some(2), 1), (1, None, 1), (1, Some(2), 1), (2, Some(2), 1), (2, None, 2)]
        {
            let read = || std::future::ready(Vec::from_iter(at_nodes.map(|byte: u8| Blob(vec![byte]))));
            let found = cached(&known, &issuer, start + ISSUER_CACHE_LIFE * lives, read);
            assert_eq!(found, Some(vec![Blob(vec![expected])]), "after {lives} lives");
            tokio::task::yield_now().await;
        }
    }
}
