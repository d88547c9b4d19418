//! Signing jobs: documents, CSRs and key tests.

use std::sync::Arc;

use warifu_prescription::{RenderError, RenderedSignature, SignatureFields, render_hashed};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::limits::SIGNATURE_BYTES_MAX;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::SignWork;
use warifu_protocol::{CertificateHash, CredentialId, Epoch, ObjectVersion, SignedRequest, canonical};
use warifu_threshold::Suite;

use crate::GroupKey;

/// One signature to gather: the request to the nodes, and the message that each of them must derive independently.
#[derive(Clone, Debug)]
pub struct Job {
    pub(crate) work: SignWork,
    pub(crate) message: Vec<u8>,
    pub(crate) epoch: Epoch,
    pub(crate) key: Arc<GroupKey>,
}

/// A document's job with the parts of its signature, to be put into the document once the value is there.
#[derive(Clone, Debug)]
pub struct DocumentJob {
    /// To gather.
    pub job: Job,
    /// To embed.
    pub rendered: RenderedSignature,
}

/// The reason why a job cannot be created.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JobError {
    /// The fields cannot be rendered; the request or the certificate is at fault.
    #[error("the signature cannot be rendered: {source}")]
    Render {
        #[source]
        source: RenderError,
    },
    /// The signature is longer than any allowed algorithm produces.
    #[error("the request's signature has {size} bytes, more than {SIGNATURE_BYTES_MAX}")]
    SignatureTooLong {
        /// Its size.
        size: usize,
    },
}

impl Job {
    /// A holder's document. Renders the signature from the request and the certificate (DER), as every node does.
    ///
    /// # Errors
    /// Fails if the request's signature is too long, or if the XML signature cannot be rendered.
    pub fn document(
        request: SignedRequest,
        certificate: &[u8],
        epoch: Epoch,
        key: Arc<GroupKey>,
    ) -> Result<DocumentJob, JobError> {
        let size = request.signature.len();
        if size > SIGNATURE_BYTES_MAX {
            return Err(JobError::SignatureTooLong { size });
        }
        let fields = SignatureFields {
            kind: request.request.kind,
            request: request.request.hash(),
            document: request.request.digest,
            signing_time: request.request.signing_time,
            certificate,
        };
        let certificate = CertificateHash::new(canonical::sha256(certificate));
        let rendered =
            render_hashed(&fields, key.suite(), certificate).map_err(|source| JobError::Render { source })?;
        let job = Self {
            work: SignWork::Document { request, certificate },
            message: rendered.signed_info.clone(),
            epoch,
            key,
        };
        Ok(DocumentJob { job, rendered })
    }

    /// Returns true if the signers do all their arithmetic on request, as with RSA, which has no precomputed nonces.
    #[must_use]
    pub fn is_costly(&self) -> bool {
        !self.key.suite().has_nonces()
    }

    /// Returns what the nodes are asked to sign.
    #[must_use]
    pub const fn work(&self) -> &SignWork {
        &self.work
    }

    /// Returns the suite of the key.
    #[must_use]
    pub fn suite(&self) -> Suite {
        self.key.suite()
    }

    /// Returns the algorithm of the key.
    #[must_use]
    pub fn algorithm(&self) -> KeyAlgorithm {
        if self.key.suite() == Suite::Ed25519 { KeyAlgorithm::Ed25519 } else { KeyAlgorithm::Rsa }
    }

    /// Creates the job for the first signature of a dealt key, over its test message.
    #[must_use]
    pub const fn key_test(credential: CredentialId, line: Vec<u8>, epoch: Epoch, key: Arc<GroupKey>) -> Self {
        Self { work: SignWork::KeyTest { credential }, message: line, epoch, key }
    }

    /// A credential's CSR; `info` is the DER of the CertificationRequestInfo that every node renders from this version
    /// of the credential's record.
    #[must_use]
    pub const fn csr(
        credential: CredentialId,
        version: ObjectVersion,
        info: Vec<u8>,
        epoch: Epoch,
        key: Arc<GroupKey>,
    ) -> Self {
        Self { work: SignWork::CsrAt { credential, version }, message: info, epoch, key }
    }

    /// As [`Self::csr`], for the next key with this handle. The epoch is that key's.
    #[must_use]
    pub const fn next_csr(
        credential: CredentialId,
        handle: KeyHandle,
        version: ObjectVersion,
        info: Vec<u8>,
        epoch: Epoch,
        key: Arc<GroupKey>,
    ) -> Self {
        Self { work: SignWork::NextCsr { credential, key: handle, version }, message: info, epoch, key }
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{DocumentDigest, DocumentKind, Request, SessionId, Threshold, UnixMillis};
    use warifu_testkit::{dealt, node};

    use super::*;

    fn must_key() -> Arc<GroupKey> {
        Arc::new(GroupKey::parse(&dealt(1).serialize().expect("serializes"), Threshold(3)).expect("valid"))
    }

    fn must_request(signature: usize) -> SignedRequest {
        let request = Request {
            session: SessionId::new([1; 32]),
            seq: 1,
            kind: DocumentKind::Prescription,
            document_id: "a".parse().expect("an id"),
            digest: DocumentDigest::new([2; 32]),
            signing_time: UnixMillis(1_000),
        };
        SignedRequest { request, signature: vec![0; signature].into() }
    }

    #[test]
    fn job_requests_bytes_rendered_under_its_certificate() {
        let DocumentJob { job, rendered } =
            Job::document(must_request(64), b"certificate", Epoch(1), must_key()).expect("renders");
        assert_eq!(job.message, rendered.signed_info);
        let SignWork::Document { certificate, .. } = job.work else { panic!("a document's job") };
        assert_eq!(certificate, CertificateHash::new(canonical::sha256(b"certificate")));
    }

    #[test]
    fn unrenderable_or_oversized_job_is_refused_early() {
        let refused = Job::document(must_request(64), b"", Epoch(1), must_key()).map(|_| ());
        assert_eq!(refused, Err(JobError::Render { source: RenderError::CertificateEmpty }));
        let refused = Job::document(must_request(SIGNATURE_BYTES_MAX + 1), b"c", Epoch(1), must_key()).map(|_| ());
        assert_eq!(refused, Err(JobError::SignatureTooLong { size: SIGNATURE_BYTES_MAX + 1 }));
    }

    #[test]
    fn nodes_that_lost_their_shares_are_not_among_the_signers() {
        let held_by = |nodes: [u8; 4]| GroupKey::clone(&must_key()).held_by(&nodes.map(node));
        assert_eq!(held_by([1, 3, 4, 9]).map(|key| key.share_nodes().clone()), Ok([1, 3, 4].map(node).into()));
        assert_eq!(held_by([1, 3, 8, 9]), Err(crate::GroupKeyError::TooFewShareNodes));
    }

    #[test]
    fn a_group_key_is_of_the_clusters_threshold() {
        let package = dealt(1).serialize().expect("serializes");
        let refused = GroupKey::parse(&package, Threshold(4));
        assert_eq!(refused, Err(crate::GroupKeyError::Threshold { found: Some(3), threshold: 4 }));
        let cut = package.split_last().expect("not empty").1;
        for bytes in [cut, &[], &[0xff; 64]] {
            assert!(GroupKey::parse(bytes, Threshold(3)).is_err());
        }
    }
}
