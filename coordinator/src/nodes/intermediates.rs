//! The certificates of CAs below a pinned root, which terminals need and do not have.

use std::sync::Arc;
use std::time::Instant;

use moka::sync::Cache;
use warifu_pki::Certificate;
use warifu_pki::path::names_issuer;
use warifu_protocol::Blob;
use warifu_protocol::wire::{OrderCall, Read, View};

use super::fleet::Nodes;
use super::reads::ReadError;
use crate::limits::{ISSUER_CACHE_ENTRIES, ISSUER_CACHE_LIFE};

/// The roster's revision, and the name and key identifier of an issuer.
type Issuer = (u64, Vec<u8>, Option<Vec<u8>>);

/// A cache by issuer, so that a signature costs the nodes no further read.
#[derive(Clone)]
pub(crate) struct Intermediates {
    nodes: Arc<Nodes>,
    /// Each entry has the time at which the nodes were last asked.
    known: Cache<Issuer, (Instant, Vec<Blob>)>,
}

impl Intermediates {
    pub(crate) fn new(nodes: Arc<Nodes>) -> Self {
        Self { nodes, known: Cache::new(ISSUER_CACHE_ENTRIES) }
    }

    /// Returns the certificates between this one and a pinned CA. There are none if its issuer is pinned or unknown.
    pub(crate) async fn of(&self, der: &Blob) -> Result<Vec<Blob>, ReadError> {
        let Ok(certificate) = Certificate::parse(der.as_slice()) else { return Ok(Vec::new()) };
        let cluster = self.nodes.cluster();
        let key_id = certificate.authority_key_id().map(<[u8]>::to_vec);
        let issuer = (cluster.revision(), certificate.issuer().der().to_vec(), key_id);
        if let Some((asked_at, known)) = self.known.get(&issuer) {
            if asked_at.elapsed() >= ISSUER_CACHE_LIFE && !known.is_empty() {
                // No signature or login waits for this read, or fails with it.
                self.known.insert(issuer.clone(), (Instant::now(), known.clone()));
                tokio::spawn(self.clone().read_again(issuer, der.clone()));
            }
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

    async fn read_again(self, issuer: Issuer, der: Blob) {
        if let Some(found) = self.read(&der).await.ok().filter(|found| !found.is_empty()) {
            self.known.insert(issuer, (Instant::now(), found));
        }
    }

    async fn read(&self, der: &Blob) -> Result<Vec<Blob>, ReadError> {
        let read = Read::Intermediates(der.clone());
        let call = OrderCall::Read(read.clone());
        let able =
            self.nodes.cluster().node_ids().into_iter().filter(|node| !self.nodes.is_too_old_for(*node, &call)).count();
        if able < usize::from(self.nodes.facts.threshold.0) {
            return Ok(Vec::new());
        }
        match self.nodes.read(&read).await? {
            Some(View::Intermediates(found)) => Ok(found),
            Some(_) | None => Ok(Vec::new()),
        }
    }
}
