//! The two sources of trust in evidence: the cluster's history from the genesis, and entries of cosigned logs.

use warifu_core::audit::{OpenedCheckpoint, open_cosigned, verify_inclusion};
use warifu_pki::{Certificate, TrustAnchor, verify_path};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::INTERMEDIATES_MAX;
use warifu_protocol::{AnchorKind, AuditEntry, AuditEvent, Blob, ClusterRecord, LogEntry, Order, UnixMillis};

use super::file::{LogExcerpt, ProvedEntry};
use super::flaw::{Flaw, list, refuted, require};
use crate::audit::revisions::Revisions;

/// An excerpt whose checkpoint and proofs were verified.
pub(super) struct VerifiedLog {
    pub(super) checkpoint: OpenedCheckpoint,
    pub(super) events: Vec<AuditEvent>,
    /// The accepted commands, with their Raft indexes.
    pub(super) records: Vec<(u64, LogEntry)>,
}

/// A certificate's path to a trust anchor.
pub(super) struct Chain {
    pub(super) intermediate: Option<Certificate>,
    pub(super) anchor: Certificate,
}

impl Revisions {
    /// Returns the result of a check under the newest revision that passes it, or else the error under the latest.
    ///
    /// Evidence cannot show which revision was in force at a given time, because its maker could leave later orders out.
    /// The node's entry attests that the check passed under the one in force.
    pub(super) fn under_any<T, E>(&self, check: impl Fn(&ClusterRecord) -> Result<T, E>) -> Result<T, E> {
        check(self.latest())
            .or_else(|error| self.records.iter().rev().skip(1).find_map(|one| check(one).ok()).ok_or(error))
    }

    /// Verifies an order's approvals, and returns the names of its officers.
    pub(super) fn approvers(&self, order: &Order, what: &str) -> Result<String, Flaw> {
        require(order.body.cluster == self.latest().cluster, &format!("{what} is for another cluster"))?;
        self.under_any(|cluster| cluster.check_approvals(order, order.body.command.class()))
            .map_err(refuted(format!("{what} is not approved")))?;
        Ok(list(order.approvals.iter().map(|approval| &approval.officer)))
    }

    /// Validates a certificate at a time, under the anchors of one kind.
    pub(super) fn chain(
        &self,
        certificate: &Certificate,
        intermediates: &[Blob],
        kind: AnchorKind,
        at: UnixMillis,
    ) -> Result<Chain, Flaw> {
        let intermediates = intermediates.iter().take(INTERMEDIATES_MAX).map(|der| Certificate::parse(der.as_slice()));
        let intermediates: Vec<Certificate> =
            intermediates.collect::<Result<_, _>>().map_err(refuted("an intermediate certificate is malformed"))?;
        self.under_any(|cluster| {
            let pinned = cluster.anchors.iter().filter(|entry| entry.kind == kind);
            let anchors = TrustAnchor::usable(pinned);
            let path = verify_path(certificate, &intermediates, &anchors, kind, at)
                .map_err(refuted("the certificate is not valid under the cluster's trust anchors"))?;
            Ok(Chain { intermediate: path.intermediate().cloned(), anchor: path.anchor().certificate.clone() })
        })
    }
}

impl VerifiedLog {
    /// Verifies an excerpt. `cluster` must know its stores, as the latest revision does.
    pub(super) fn of(excerpt: &LogExcerpt, cluster: &ClusterRecord) -> Result<Self, Flaw> {
        let checkpoint = open_cosigned(&excerpt.checkpoint, cluster).map_err(refuted("a log cannot be trusted"))?;
        let (mut events, mut records) = (Vec::new(), Vec::new());
        for ProvedEntry { position, entry, proof, record } in &excerpt.entries {
            let flaw = |what: &str| Flaw::False(format!("entry {position} of {} {what}", checkpoint.log));
            let (size, root) = (checkpoint.checkpoint.size, checkpoint.checkpoint.root);
            verify_inclusion(proof, size, root, *position, entry.as_slice())
                .map_err(|_| flaw("is not in the cosigned log: the entry or its proof was changed"))?;
            let Ok(AuditEntry { event, .. }) = postcard::from_bytes_exact(entry.as_slice()) else {
                return Err(flaw("cannot be decoded"));
            };
            if let Some(record) = record {
                let named = event.record().filter(|(_, hash)| *hash.as_bytes() == sha256(record.as_slice()));
                let (index, _) = named.ok_or_else(|| flaw("does not name its record as an accepted command"))?;
                let record = LogEntry::decode(record.as_slice()).map_err(|_| flaw("has a malformed record"))?;
                records.push((index, record));
            }
            events.push(event);
        }
        Ok(Self { checkpoint, events, records })
    }
}

impl Chain {
    pub(super) fn issuer(&self) -> &Certificate {
        self.intermediate.as_ref().unwrap_or(&self.anchor)
    }
}

/// Returns the name by which people know a certificate's subject.
pub(super) fn name_of(certificate: &Certificate) -> String {
    let subject = certificate.subject();
    subject.common_name().map_or_else(|| subject.to_string(), str::to_owned)
}
