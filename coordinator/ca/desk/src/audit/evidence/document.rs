//! The signed document that evidence is about.

use warifu_client::verify::{VerifyOptions, verify};
use warifu_document::signature::{Findings, SigningTime, check_signature};
use warifu_document::{Canonicalization, SignaturePlace, XmlDocument, canonical_digest, to_utf8};
use warifu_pki::Certificate;
use warifu_prescription::{SignatureFields, render_with, uri};
use warifu_protocol::canonical::sha256;
use warifu_protocol::printable::error_chain;
use warifu_protocol::{AuditEvent, DocumentDigest, DocumentKind, UnixMillis};

/// A document with a valid signature. In a dispensing record, that is the pharmacist's.
pub(super) struct SignedDocument {
    pub(super) kind: DocumentKind,
    pub(super) digest: DocumentDigest,
    pub(super) certificate: Certificate,
    pub(super) algorithm: &'static str,
    pub(super) signed_at: UnixMillis,
    /// The bytes that the holder's key signed.
    signed_info: Vec<u8>,
}

impl SignedDocument {
    /// Returns the identifier of the signer's key, if that is an RSA key.
    pub(super) fn rsa_key(&self) -> Option<warifu_protocol::Sha256> {
        let key = self.certificate.key();
        key.rsa_modulus().and_then(|_| crate::facts::key_id(key))
    }

    /// Verifies a document as `warifu verify` does without trust anchors, or returns the reason why it is not valid.
    pub(super) fn read(file: &[u8]) -> Result<Self, String> {
        let report = verify(file, &VerifyOptions::default());
        if !report.valid {
            let problems = report.signatures.into_iter().filter_map(|signature| signature.problem);
            return Err(report.problem.into_iter().chain(problems).collect::<Vec<_>>().join("; "));
        }
        Self::of_valid(file).map_err(|error| error_chain(&*error))
    }

    fn of_valid(file: &[u8]) -> Result<Self, Box<dyn std::error::Error>> {
        let text = to_utf8(file)?;
        let document = XmlDocument::parse(text.as_bytes())?;
        let kind = document.kind()?;
        let place = SignaturePlace::of(kind);
        let signature = document.signature_at(place)?.ok_or("it is not signed")?;
        let mut findings = Findings::default();
        check_signature(&document, place, signature, None, &mut findings)?;
        let signed_info = document.children_named(signature, Some(uri::XMLDSIG), "SignedInfo").next();
        let (Some(certificate), Some(algorithm), Some(SigningTime::At(signed_at)), Some(signed_info)) =
            (findings.certificate, findings.algorithm, findings.signing_time, signed_info)
        else {
            return Err("its signature has no exact signing time, so no Warifu cluster made it".into());
        };
        let signed_info = document.canonicalize(signed_info, Canonicalization::Exclusive)?;
        Ok(Self {
            kind,
            digest: canonical_digest(text.as_bytes(), kind)?,
            certificate,
            algorithm,
            signed_at,
            signed_info,
        })
    }

    /// Returns whether an event records a partial signature of exactly this signature. The request is rendered again,
    /// so a node cannot attach another request to the document.
    pub(super) fn is_signed_by(&self, event: &AuditEvent) -> bool {
        let AuditEvent::DocumentShare { request, certificate, rendered, .. } = event else { return false };
        let request = &request.request;
        let fields = SignatureFields {
            kind: request.kind,
            request: request.hash(),
            document: request.digest,
            signing_time: request.signing_time,
            certificate: self.certificate.der(),
        };
        let again = self.certificate.key().suite().and_then(|suite| render_with(&fields, suite).ok());
        *certificate == self.certificate.hash()
            && *rendered.as_bytes() == sha256(&self.signed_info)
            && again.is_some_and(|again| again.signed_info == self.signed_info)
    }
}
