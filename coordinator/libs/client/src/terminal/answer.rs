//! Verification that a coordinator's response is the requested document, correctly signed.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use parking_lot::Mutex;
use warifu_document::{Embedding, Gap, SignaturePlace, XmlDocument};
use warifu_pki::path::{INTERMEDIATES_MAX, names_issuer};
use warifu_pki::{Certificate, TrustAnchor, verify_path};
use warifu_prescription::{PartIds, SignatureFields, render_hashed, uri};
use warifu_protocol::AnchorEntry;
use warifu_protocol::{AnchorKind, Request};

use super::error::TerminalError;

/// The certificates of earlier responses, by their bytes. An entry implies no trust.
static CERTIFICATES: Mutex<BTreeMap<Vec<u8>, Certificate>> = Mutex::new(BTreeMap::new());
/// At this many certificates, the cache is emptied.
const CERTIFICATES_MAX: usize = 256;

/// Rebuilds the signed document from the terminal's own document and request and from the response's certificate and
/// signature value. The result must equal the response byte for byte, the signature must verify under the certificate's
/// key, and the certificate must chain to a pinned CA at the signing time, directly or through one of `intermediates`.
/// A document carries only the holder's certificate.
///
/// Returns the holder's certificate.
///
/// # Errors
/// [`TerminalError::Answer`], [`TerminalError::Certificate`] or [`TerminalError::Path`]: the coordinator is at fault.
pub fn check_answer(
    document: &str,
    request: &Request,
    signed: &str,
    signature: &[u8],
    anchors: &[TrustAnchor],
    intermediates: &[Certificate],
) -> Result<Certificate, TerminalError> {
    let (document, gap) = Embedding::new(document.to_owned(), request.kind)?.into_parts();
    check_in_place((&document, &gap), request, signed, signature, (anchors, intermediates))
}

/// As [`check_answer`], for a document whose place for the signature is known.
pub(super) fn check_in_place(
    (document, gap): (&str, &Gap),
    request: &Request,
    signed: &str,
    signature: &[u8],
    (anchors, intermediates): (&[TrustAnchor], &[Certificate]),
) -> Result<Certificate, TerminalError> {
    let refused = |reason: &str| TerminalError::Answer { reason: reason.to_owned() };
    let certificate = parse_cached(&certificate_of(signed, request)?)?;
    let fields = SignatureFields {
        kind: request.kind,
        request: request.hash(),
        document: request.digest,
        signing_time: request.signing_time,
        certificate: certificate.der(),
    };
    let key = certificate.key();
    let suite =
        key.suite().ok_or_else(|| refused("its certificate has a type of key that Warifu does not sign with"))?;
    let rendered = render_hashed(&fields, suite, certificate.hash()).map_err(|error| refused(&error.to_string()))?;
    key.verify_threshold(&rendered.signed_info, signature)
        .map_err(|_| refused("the signature does not verify under its certificate"))?;
    if gap.fill(document, &rendered.signature_element(signature)) != signed {
        return Err(refused("it is not the document that was sent, with the signature added"));
    }
    // A response for several holders has more of them than one path may be given.
    let issuers = intermediates.iter().filter(|issuer| names_issuer(&certificate, issuer));
    let issuers = Vec::from_iter(issuers.take(INTERMEDIATES_MAX).cloned());
    verify_path(&certificate, &issuers, anchors, AnchorKind::HpkiSigning, request.signing_time)?;
    Ok(certificate)
}

/// Parses a response's certificate once for all documents of its holder. A [`Certificate`] remembers the key under which
/// its signature has verified, so that is not repeated either. The rest of its path is checked for each document.
pub(super) fn parse_cached(der: &[u8]) -> Result<Certificate, TerminalError> {
    if let Some(known) = CERTIFICATES.lock().get(der) {
        return Ok(known.clone());
    }
    let certificate = Certificate::parse(der)?;
    let mut known = CERTIFICATES.lock();
    if known.len() >= CERTIFICATES_MAX {
        known.clear();
    }
    known.insert(der.to_vec(), certificate.clone());
    Ok(certificate)
}

/// Extracts the certificate from the response's signature. In a correct response it follows a known id; any other
/// response is parsed in order to report what is wrong with it.
fn certificate_of(signed: &str, request: &Request) -> Result<Vec<u8>, TerminalError> {
    let refused = |reason: &str| TerminalError::Answer { reason: reason.to_owned() };
    let opening =
        format!("Id=\"{}\"><xs:X509Data><xs:X509Certificate>", PartIds::derive(request.kind, request.hash()).key_info);
    let text = signed.split_once(&opening).and_then(|(_, rest)| Some(rest.split_once('<')?.0));
    if let Some(certificate) = text.and_then(|text| BASE64.decode(text).ok()) {
        return Ok(certificate);
    }
    let document = XmlDocument::parse(signed.as_bytes()).map_err(|error| refused(&error.to_string()))?;
    let holder = document
        .element_at(SignaturePlace::of(request.kind).holder_path())
        .map_err(|error| refused(&error.to_string()))?;
    let step = |parent, name| document.children_named(parent, Some(uri::XMLDSIG), name).next();
    let element = ["Signature", "KeyInfo", "X509Data", "X509Certificate"]
        .iter()
        .try_fold(holder, |parent, name| step(parent, name))
        .ok_or_else(|| refused("it has no certificate"))?;
    BASE64
        .decode(document.tree().text_content_deep(element).trim())
        .map_err(|_| refused("its certificate is not base64"))
}

/// Reads pinned CAs.
///
/// # Errors
/// [`TerminalError::Anchor`] when one cannot be read.
pub fn trust_anchors(entries: &[AnchorEntry]) -> Result<Vec<TrustAnchor>, TerminalError> {
    entries.iter().map(|entry| TrustAnchor::from_entry(entry).map_err(TerminalError::from)).collect()
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::{Signer as _, SigningKey};
    use warifu_document::{DocumentError, embed, sample};
    use warifu_prescription::render;
    use warifu_protocol::{AnchorEntry, AnchorKind, DocumentKind, SessionId, SubjectFields, UnixMillis};
    use warifu_testkit::{Ca, NOW};

    use super::*;
    use crate::keys::{KeyKind, LocalKey};
    use crate::terminal::Prepared;

    /// A holder with an unsplit key, in place of a cluster.
    struct Signer {
        key: SigningKey,
        certificate: Vec<u8>,
        ca: Ca,
        root: Ca,
    }

    impl Signer {
        fn new(seed: u8) -> Self {
            let key = SigningKey::from_bytes(&[seed; 32]);
            let subject = SubjectFields::new("JP", None, "TRIAL Ishi", "1").expect("a subject");
            let root = Ca::new(AnchorKind::HpkiSigning, "Root");
            let ca = root.under(2, "Signing CA", |_| {});
            let certificate = ca.certify(3, &key.verifying_key().to_bytes(), &subject, "Medical Doctor", |_| {}).0;
            Self { key, certificate, ca, root }
        }

        /// The answer of a coordinator to `request`, for the document `xml`.
        fn answer(&self, xml: &str, request: &Request) -> (String, [u8; 64]) {
            let fields = SignatureFields {
                kind: request.kind,
                request: request.hash(),
                document: request.digest,
                signing_time: request.signing_time,
                certificate: &self.certificate,
            };
            let rendered = render(&fields).expect("renders");
            let signature = self.key.sign(&rendered.signed_info).to_bytes();
            (embed(xml.as_bytes(), request.kind, &rendered.signature_element(&signature)).expect("embeds"), signature)
        }

        fn anchors(&self) -> Vec<TrustAnchor> {
            vec![TrustAnchor::from_entry(&self.ca.anchor()).expect("an anchor")]
        }
    }

    fn must_prepare(document_id: &str, at: UnixMillis) -> Prepared {
        let key = LocalKey::generate(KeyKind::Ed25519).expect("a key");
        let session = SessionId::new([7; 32]);
        Prepared::new(sample::prescription(document_id), DocumentKind::Prescription, session, 1, &key, at)
            .expect("a sample")
    }

    #[test]
    fn answer_must_sign_this_document_under_pinned_ca() {
        let (doctor, stranger) = (Signer::new(1), Signer::new(2));
        let prepared = must_prepare("mine", NOW);
        let (xml, request) = (&prepared.xml, &prepared.request.request);
        let anchors = doctor.anchors();
        let check = |signed: &str, signature: &[u8]| check_answer(xml, request, signed, signature, &anchors, &[]);
        let (signed, signature) = doctor.answer(xml, request);
        let certificate = check(&signed, &signature).expect("an honest answer");
        assert_eq!(certificate.der(), doctor.certificate);

        let answer = |outcome: Result<Certificate, TerminalError>| matches!(outcome, Err(TerminalError::Answer { .. }));
        let other = must_prepare("other", NOW);
        let (other_signed, other_signature) = doctor.answer(&other.xml, &other.request.request);
        assert!(answer(check(&other_signed, &other_signature)), "another document, signed for another request");
        assert!(answer(check(&other_signed, &signature)), "another document with this one's signature value");
        let (swapped, swapped_signature) = doctor.answer(&other.xml, request);
        assert!(answer(check(&swapped, &swapped_signature)), "this request's signature in another document");
        assert!(answer(check(&signed.replace("EP.xsd", "EQ.xsd"), &signature)), "an unsigned part was changed");
        assert!(answer(check(xml, &signature)), "not signed at all");
        assert!(answer(check("<html/>", &signature)), "not a document");
        assert!(answer(check(&signed, &signature[..63])), "a short value");
        let mut flipped = signature;
        flipped[10] ^= 1;
        assert!(answer(check(&signed, &flipped)), "another value");
        let (foreign, foreign_signature) = stranger.answer(xml, request);
        assert!(
            matches!(check(&foreign, &foreign_signature), Err(TerminalError::Path(_))),
            "a holder under a CA that is not pinned"
        );
    }

    #[test]
    fn a_certificate_under_a_pinned_root_counts_with_the_ca_between_them() {
        let (doctor, stranger) = (Signer::new(1), Signer::new(2));
        let prepared = must_prepare("mine", NOW);
        let (xml, request) = (&prepared.xml, &prepared.request.request);
        let (signed, signature) = doctor.answer(xml, request);
        let root = doctor.root.anchor().certificate;
        let root =
            TrustAnchor::from_entry(&AnchorEntry { certificate: root, ..doctor.ca.anchor() }).expect("an anchor");
        let check = |intermediates: &[Certificate]| {
            check_answer(xml, request, &signed, &signature, std::slice::from_ref(&root), intermediates)
        };
        let [own, foreign] = [&doctor, &stranger]
            .map(|signer| Certificate::parse(signer.ca.anchor().certificate.as_slice()).expect("a CA"));
        assert!(check(&[root.certificate.clone(), root.certificate.clone(), foreign.clone(), own]).is_ok());
        assert!(matches!(check(&[]), Err(TerminalError::Path(_))), "nothing leads to the root");
        assert!(matches!(check(&[foreign]), Err(TerminalError::Path(_))), "a CA of the same name under another root");
    }

    #[test]
    fn the_cache_of_certificates_is_bounded() {
        let mut der = Signer::new(1).certificate;
        for number in 0..=CERTIFICATES_MAX {
            // The signature comes last, and parsing does not verify it.
            *der.last_chunk_mut().expect("a signature") = number.to_be_bytes();
            assert_eq!(parse_cached(&der).expect("a certificate").der(), der);
        }
        assert!(CERTIFICATES.lock().len() <= CERTIFICATES_MAX);
    }

    #[test]
    fn a_document_of_the_other_kind_is_refused_before_it_is_sent() {
        let key = LocalKey::generate(KeyKind::Ed25519).expect("a key");
        let prepare =
            |xml: &str| Prepared::new(xml.to_owned(), DocumentKind::Dispensing, SessionId::new([7; 32]), 1, &key, NOW);
        assert!(matches!(
            prepare(&sample::prescription("mine")),
            Err(TerminalError::Document(DocumentError::WrongKind { .. }))
        ));
        assert!(matches!(prepare("<!DOCTYPE x><x/>"), Err(TerminalError::Document(_))));
        let at = must_prepare("mine", UnixMillis(1_234_567)).request.request.signing_time;
        assert_eq!(at, UnixMillis(1_234_000), "whole seconds");
    }
}
