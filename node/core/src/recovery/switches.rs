//! The journalled switches that a recovery can apply. A plan has no registry, so the offers list their points' next keys.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use warifu_pki::{Certificate, TrustAnchor, check_signing_certificate};
use warifu_protocol::printable::error_chain;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{
    AnchorKind, Blob, ClusterRecord, CredentialId, NodeId, OrderCommand, Sha256, SubjectFields, UnixMillis,
};
use warifu_threshold::rsa::PublicKey;

/// A generated next key, with what its certificate must say.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadyKey {
    pub credential: CredentialId,
    pub handle: KeyHandle,
    /// The identifier of the public key.
    pub key: Sha256,
    pub subject: SubjectFields,
}

/// The reason why a switch only suspends its credential.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SwitchFault {
    /// The offers do not tell whether the point has its order.
    #[error(
        "the point does not have the new key, so she has LOST it: if its order is still queued after the recovery, the \
         sites generate it anew; only otherwise order another"
    )]
    KeyMissing,
    #[error("another order cancels the new key: she needs another next key")]
    Cancelled,
    #[error("her next key is kept, but needs another certificate: {reason}")]
    Certificate { reason: String },
}

/// Judges the switches of one plan.
pub(super) struct SwitchCheck<'a> {
    /// What each site says of each next key of the point.
    offered: BTreeMap<(CredentialId, KeyHandle), BTreeMap<NodeId, &'a ReadyKey>>,
    cancelled: BTreeSet<(CredentialId, KeyHandle)>,
    liars: usize,
    anchors: Vec<TrustAnchor>,
    now: UnixMillis,
}

impl<'a> SwitchCheck<'a> {
    pub(super) fn new(cluster: &ClusterRecord, now: UnixMillis) -> Self {
        let signing = cluster.anchors.iter().filter(|entry| entry.kind == AnchorKind::HpkiSigning);
        let anchors = signing.filter_map(|entry| TrustAnchor::from_entry(entry).ok()).collect();
        Self { offered: BTreeMap::new(), cancelled: BTreeSet::new(), liars: cluster.liars.into(), anchors, now }
    }

    pub(super) fn note_key(&mut self, site: NodeId, ready: &'a ReadyKey) {
        self.offered.entry((ready.credential, ready.handle)).or_default().insert(site, ready);
    }

    /// Notes a cancellation, wherever it stands: one site could put a switch that no log has taken in front of it.
    pub(super) fn note_order(&mut self, command: &OrderCommand) {
        if let OrderCommand::CancelNextKey { credential, key } = command {
            self.cancelled.insert((*credential, *key));
        }
    }

    /// Passes every order but a switch that cannot be applied.
    pub(super) fn check(&self, command: &OrderCommand) -> Result<(), SwitchFault> {
        let OrderCommand::SwitchKey { credential, key, certificate, intermediates } = command else { return Ok(()) };
        let named = (*credential, *key);
        if self.cancelled.contains(&named) {
            return Err(SwitchFault::Cancelled);
        }
        let copies = self.offered.get(&named).ok_or(SwitchFault::KeyMissing)?;
        // A next key in an offer is one site's word, so f + 1 sites must describe it alike.
        let is_vouched = |one: &&&ReadyKey| copies.values().filter(|other| other == one).count() > self.liars;
        let ready = copies.values().find(is_vouched).ok_or(SwitchFault::KeyMissing)?;
        self.check_certificate(ready, certificate, intermediates)
    }

    fn check_certificate(&self, ready: &ReadyKey, der: &Blob, intermediates: &[Blob]) -> Result<(), SwitchFault> {
        let refused = |error: &dyn std::error::Error| SwitchFault::Certificate { reason: error_chain(error) };
        let parse = |der: &Blob| Certificate::parse(der.as_slice()).map_err(|error| refused(&error));
        let certificate = parse(der)?;
        let public = certificate.key().rsa_modulus().and_then(|modulus| PublicKey::from_modulus(&modulus).ok());
        if public.is_none_or(|public| Sha256::new(public.id().0) != ready.key) {
            return Err(refused(&warifu_pki::SigningCertificateError::OtherKey));
        }
        let intermediates = intermediates.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
        check_signing_certificate(
            &certificate,
            certificate.key(),
            &ready.subject,
            &intermediates,
            &self.anchors,
            self.now,
        )
        .map(drop)
        .map_err(|error| refused(&error))
    }
}
