//! The signed document that evidence is about.

use warifu_client::verify::uncovered;
use warifu_document::signature::{Findings, SigningTime, check_signature};
use warifu_document::{Canonicalization, SignaturePlace, XmlDocument, to_utf8};
use warifu_pki::Certificate;
use warifu_prescription::{SignatureFields, render_with, uri};
use warifu_protocol::audit_query::Sought;
use warifu_protocol::canonical::sha256;
use warifu_protocol::printable::error_chain;
use warifu_protocol::{AuditEvent, DocumentDigest, DocumentKind, Sha256, UnixMillis};

/// One valid signature of a document.
pub(super) struct SignedDocument {
    pub(super) kind: DocumentKind,
    pub(super) digest: DocumentDigest,
    pub(super) certificate: Certificate,
    pub(super) algorithm: &'static str,
    pub(super) signed_at: UnixMillis,
    /// The parts of the file that this signature does not cover, the largest first.
    pub(super) unsigned: Vec<String>,
    /// The bytes that the holder's key signed.
    signed_info: Vec<u8>,
}

/// The reason why a signature cannot be looked for.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Unfit {
    #[error("{0}")]
    Invalid(String),
    #[error("its signature has no exact signing time, so no Warifu cluster made it")]
    Undated,
}

/// The signatures of a document by what they sign, the outer one last.
pub(super) type Signatures = Vec<(DocumentKind, Result<SignedDocument, Unfit>)>;

impl SignedDocument {
    /// Returns the identifier of the signer's key, if that is an RSA key.
    pub(super) fn rsa_key(&self) -> Option<Sha256> {
        let key = self.certificate.key();
        key.rsa_modulus().and_then(|_| crate::facts::key_id(key))
    }

    pub(super) fn sought(&self) -> Sought {
        let key = crate::facts::key_id(self.certificate.key()).unwrap_or(Sha256::new([0; 32]));
        Sought { rendered: Sha256::new(sha256(&self.signed_info)), signed_at: self.signed_at, digest: self.digest, key }
    }

    /// Verifies each signature on its own, as `warifu verify` does without trust anchors. There is at least one.
    pub(super) fn read_all(file: &[u8]) -> Result<Signatures, String> {
        let unreadable = |error| error_chain(&error);
        let text = to_utf8(file).map_err(unreadable)?;
        let document = XmlDocument::parse(text.as_bytes()).map_err(unreadable)?;
        let places = match document.kind().map_err(unreadable)? {
            DocumentKind::Prescription => &[SignaturePlace::Prescription][..],
            DocumentKind::Dispensing => &[SignaturePlace::ReferencedPrescription, SignaturePlace::Dispensing],
        };
        let placed = Vec::from_iter(places.iter().filter_map(|place| document.signature_at(*place).ok().flatten()));
        if document.nodes().any(|node| document.is_signature(node) && !placed.contains(&node)) {
            return Err("the document has a Signature element where the format allows none".to_owned());
        }
        let read = |place| {
            Self::at(&document, place).map_err(|error| Unfit::Invalid(error_chain(&*error)))?.ok_or(Unfit::Undated)
        };
        Ok(places.iter().map(|place| (place.kind(), read(*place))).collect())
    }

    /// Returns the signature of this kind, or else the outer one.
    pub(super) fn read(file: &[u8], kind: Option<DocumentKind>) -> Result<Self, String> {
        let found = Self::read_all(file)?.into_iter().rfind(|(own, _)| kind.is_none_or(|kind| kind == *own));
        found.ok_or("it has no such signature")?.1.map_err(|unfit| unfit.to_string())
    }

    /// Returns the signature that a file is about, or else the outer one.
    pub(super) fn find(file: &[u8], is_meant: impl Fn(&Self) -> bool) -> Result<Self, String> {
        let mut all = Vec::from_iter(Self::read_all(file)?.into_iter().map(|(_, one)| one));
        let place = all.iter().position(|one| one.as_ref().is_ok_and(&is_meant)).unwrap_or(all.len() - 1);
        all.swap_remove(place).map_err(|unfit| unfit.to_string())
    }

    fn at(document: &XmlDocument<'_>, place: SignaturePlace) -> Result<Option<Self>, Box<dyn std::error::Error>> {
        let (kind, mut findings) = (place.kind(), Findings::default());
        let signature = document.signature_at(place)?.ok_or_else(|| format!("the {kind} is not signed"))?;
        let covered = check_signature(document, place, signature, None, &mut findings)?;
        let signed_info = document.children_named(signature, Some(uri::XMLDSIG), "SignedInfo").next();
        let (Some(certificate), Some(algorithm), Some(SigningTime::At(signed_at)), Some(signed_info)) =
            (findings.certificate, findings.algorithm, findings.signing_time, signed_info)
        else {
            return Ok(None);
        };
        let content = document.canonicalize(place.signed_element(document)?, Canonicalization::Inclusive)?;
        let mut unsigned = uncovered(document, &covered);
        unsigned.sort_by_key(|part| std::cmp::Reverse(part.bytes));
        Ok(Some(Self {
            kind,
            digest: DocumentDigest::new(sha256(&content)),
            certificate,
            algorithm,
            signed_at,
            unsigned: unsigned
                .iter()
                .map(|part| format!("{:.60} ({} B)", part.path.rsplit('/').next().unwrap_or_default(), part.bytes))
                .collect(),
            signed_info: document.canonicalize(signed_info, Canonicalization::Exclusive)?,
        }))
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
