//! Signing documents in an open session.

use warifu_agent_core::signing_time;
use warifu_api::{ApiClient, SignAnswerBody, SignBody, SignDocument, SignResult};
use warifu_document::signature::check_prescription_inside;
use warifu_document::{Embedding, Gap};
use warifu_pki::{Certificate, TrustAnchor};
use warifu_protocol::limits::INTERMEDIATES_MAX;
use warifu_protocol::{
    DocumentDigest, DocumentId, DocumentKind, Request, RequestHash, SessionId, SignedRequest, UnixMillis,
};

use super::answer::{check_in_place, parse_cached};
use super::error::TerminalError;
use crate::keys::LocalKey;

/// A document to sign, with the caller's options.
#[derive(Clone, Debug)]
pub struct Draft {
    pub xml: String,
    /// The kind that the document must have.
    pub kind: DocumentKind,
    /// The caller's own reference. The default is the id in the document, or else one derived from the document's
    /// digest.
    pub reference: Option<DocumentId>,
    /// The pharmacist has waived a check of the doctor's signature. A missing or wrong one is refused all the same.
    pub accept_unverified_prescription: bool,
}

impl Draft {
    /// Creates a draft with the default options.
    #[must_use]
    pub const fn new(xml: String, kind: DocumentKind) -> Self {
        Self { xml, kind, reference: None, accept_unverified_prescription: false }
    }

    /// Reads the document as it is shown, checks that it can take its signature, and computes its digest.
    ///
    /// # Errors
    /// [`TerminalError::Document`], also when it is of another kind or signed already; [`TerminalError::Prescription`].
    pub fn check(self) -> Result<CheckedDraft, TerminalError> {
        let Self { xml, kind, reference, accept_unverified_prescription } = self;
        let embedding = Embedding::new(xml, kind)?;
        let digest = embedding.digest();
        let document_id =
            reference.or_else(|| embedding.document_id().cloned()).unwrap_or_else(|| derived_reference(digest));
        // The request only names the signature's parts, and the coordinator checks again with the real one.
        embedding.check(RequestHash::new([0; 32]))?;
        // The coordinator checks whether the certificate's CA issued it.
        if kind == DocumentKind::Dispensing
            && let Err(problem) = check_prescription_inside(embedding.xml().as_bytes())
            && !(accept_unverified_prescription && problem.can_be_waived())
        {
            return Err(TerminalError::Prescription { problem });
        }
        let (xml, gap) = embedding.into_parts();
        Ok(CheckedDraft { xml, kind, document_id, digest, accept_unverified_prescription, gap })
    }
}

/// A document that can be signed, and has no request yet.
#[derive(Clone, Debug)]
pub struct CheckedDraft {
    xml: String,
    pub kind: DocumentKind,
    pub document_id: DocumentId,
    pub digest: DocumentDigest,
    accept_unverified_prescription: bool,
    gap: Gap,
}

impl CheckedDraft {
    pub(super) fn request(&self, session: SessionId, seq: u32, now: UnixMillis) -> Request {
        let (kind, document_id, digest) = (self.kind, self.document_id.clone(), self.digest);
        Request { session, seq, kind, document_id, digest, signing_time: signing_time(now) }
    }

    #[must_use]
    pub fn with_request(self, request: SignedRequest) -> Prepared {
        let Self { xml, accept_unverified_prescription, gap, .. } = self;
        Prepared { xml, request, accept_unverified_prescription, gap }
    }
}

/// A document with the request that the session's key signed for it.
#[derive(Clone, Debug)]
pub struct Prepared {
    /// The document as it will be sent.
    pub xml: String,
    pub request: SignedRequest,
    /// The pharmacist has waived a check of the doctor's signature.
    pub accept_unverified_prescription: bool,
    /// The position of the signature in the document.
    gap: Gap,
}

/// A document that came back signed and was checked.
#[derive(Clone, Debug)]
pub struct SignedDocument {
    pub xml: String,
    /// The holder's certificate.
    pub certificate: Certificate,
    /// The number of sets of nodes that the coordinator tried; 1 if nothing went wrong.
    pub attempts: u32,
}

impl Prepared {
    /// As [`Self::of`], with the default options.
    pub fn new(
        xml: String,
        kind: DocumentKind,
        session: SessionId,
        seq: u32,
        key: &LocalKey,
        now: UnixMillis,
    ) -> Result<Self, TerminalError> {
        Self::of(Draft::new(xml, kind), session, seq, key, now)
    }

    /// Checks the document, and signs the request for it.
    ///
    /// # Errors
    /// As [`Draft::check`], or [`TerminalError::Key`].
    pub fn of(
        draft: Draft,
        session: SessionId,
        seq: u32,
        key: &LocalKey,
        now: UnixMillis,
    ) -> Result<Self, TerminalError> {
        let draft = draft.check()?;
        let request = draft.request(session, seq, now);
        let signature = key.sign(&request.message())?;
        Ok(draft.with_request(SignedRequest { request, signature }))
    }

    /// As [`Self::sign_under`], with only the intermediates that the response brings.
    pub async fn sign(&self, client: &ApiClient, anchors: &[TrustAnchor]) -> Result<SignedDocument, TerminalError> {
        self.sign_under(client, anchors, &[]).await
    }

    /// Has the document signed, and checks the response as [`check_answer`](super::check_answer) does. It may be
    /// repeated if the outcome is unknown.
    pub async fn sign_under(
        &self,
        client: &ApiClient,
        anchors: &[TrustAnchor],
        intermediates: &[Certificate],
    ) -> Result<SignedDocument, TerminalError> {
        let mut signed = sign_all(client, &[self], anchors, intermediates).await?;
        signed.pop().expect("as many outcomes as documents")
    }

    fn check(
        &self,
        result: SignResult,
        anchors: &[TrustAnchor],
        intermediates: &[Certificate],
    ) -> Result<SignedDocument, TerminalError> {
        match result {
            SignResult::Failed { problem, .. } => Err(TerminalError::Refused { problem: Box::new(problem) }),
            SignResult::Signed { xml, signature, attempts, .. } => {
                let (document, authorities) = ((self.xml.as_str(), &self.gap), (anchors, intermediates));
                let certificate =
                    check_in_place(document, &self.request.request, &xml, signature.as_slice(), authorities)?;
                Ok(SignedDocument { xml, certificate, attempts })
            }
        }
    }
}

/// Has documents signed in one request, and checks each result separately. Returns one result for each document, in
/// order.
///
/// # Errors
/// [`TerminalError::Api`] or [`TerminalError::Answer`] when nothing is known of any of them.
pub async fn sign_all(
    client: &ApiClient,
    documents: &[&Prepared],
    anchors: &[TrustAnchor],
    intermediates: &[Certificate],
) -> Result<Vec<Result<SignedDocument, TerminalError>>, TerminalError> {
    let body = documents.iter().map(|document| SignDocument {
        xml: document.xml.clone(),
        request: document.request.clone(),
        accept_unverified_prescription: document.accept_unverified_prescription,
    });
    let SignAnswerBody { results, intermediates: sent } = client.sign(&SignBody { documents: body.collect() }).await?;
    if results.len() != documents.len() {
        return Err(TerminalError::Answer { reason: "it does not have one result for each document".to_owned() });
    }
    let sent = sent.into_iter().flatten().take(documents.len() * INTERMEDIATES_MAX);
    let sent = sent.filter_map(|der| parse_cached(der.as_slice()).ok());
    let intermediates = &Vec::from_iter(sent.chain(intermediates.iter().cloned()));
    Ok(documents.iter().zip(results).map(|(document, result)| document.check(result, anchors, intermediates)).collect())
}

/// Derives a reference for a document that has none. It is deterministic, so that a request whose response was lost is
/// recognized.
fn derived_reference(digest: DocumentDigest) -> DocumentId {
    hex::encode(&digest.as_bytes()[..DERIVED_REFERENCE_BYTES]).parse().expect("hexadecimal digits are allowed")
}

/// As many as a UUID has.
const DERIVED_REFERENCE_BYTES: usize = 16;
