//! Verification of a whole document.

use uppsala::NodeId;
use warifu_document::signature::{
    Covered, Findings, SignatureProblem, SigningTime, archived_certificates, check_signature, instant,
};
use warifu_document::{DocumentError, Prescriber, SignaturePlace, XmlDocument, to_utf8};
use warifu_pki::folding::is_same_name;
use warifu_pki::{Certificate, named_issuers, names_and_serial};
use warifu_protocol::{DocumentKind, UnixMillis};

use super::checks::{Check, Checks, Concern};
use super::coverage::uncovered;
use super::report::{Report, SignatureReport, SignerReport, TrustReport, Verdict};
use super::trust::check_trust;
use crate::error::chain;

/// The trust anchors and the time to verify a document against.
#[derive(Debug, Clone, Default)]
pub struct VerifyOptions {
    /// Trusted CA certificates; with none, chains are not checked.
    pub anchors: Vec<Certificate>,
    /// The instant at which certificates must be valid, in place of each signature's own claimed SigningTime.
    pub at: Option<UnixMillis>,
}

/// Checks a prescription or dispensing document and all its signatures.
///
/// The document is valid if it has the signature of its own kind and every signature in it passes all checks: value,
/// References, certificate, licence and, if `options` has trusted certificates, the chain to one of them. Nothing is
/// fetched, and timestamps are not checked. A [`Verifier`](super::Verifier) adds revocation.
#[must_use]
pub fn verify(xml: &[u8], options: &VerifyOptions) -> Report {
    let report = to_utf8(xml).and_then(|text| verify_document(&XmlDocument::parse(text.as_bytes())?, options));
    report.unwrap_or_else(|error| {
        let verdict = if error.is_form() { Verdict::Unsupported } else { Verdict::Invalid };
        Report::refused(verdict, chain(&error))
    })
}

fn verify_document(document: &XmlDocument<'_>, options: &VerifyOptions) -> Result<Report, DocumentError> {
    let kind = document.kind()?;
    let mut stray: Vec<_> = document.nodes().filter(|&node| document.is_signature(node)).collect();
    let mut signatures = Vec::new();
    let mut covered = Vec::new();
    for &place in places(kind) {
        let Some(signature) = document.signature_at(place)? else { continue };
        stray.retain(|&other| other != signature);
        let (report, elements) = verify_signature(document, place, signature, options);
        signatures.push(report);
        covered.extend(elements);
    }
    let signed = |place: SignaturePlace| {
        signatures.iter().any(|signature| signature.place == SignatureReport::place_text(place))
    };
    let problem = if stray.is_empty() {
        // A pharmacist's signature says nothing of who prescribed.
        places(kind).iter().find(|place| !signed(**place)).map(|place| match place {
            SignaturePlace::ReferencedPrescription => {
                "the prescription that the dispensing refers to is not signed".to_owned()
            }
            SignaturePlace::Prescription | SignaturePlace::Dispensing => format!("the {kind} is not signed"),
        })
    } else {
        Some("the document has a Signature element where the format allows none".to_owned())
    };
    // The worst verdict counts.
    let of_signatures = signatures.iter().map(|signature| signature.verdict).max().unwrap_or(Verdict::Invalid);
    let verdict = if problem.is_some() { Verdict::Invalid } else { of_signatures };
    Ok(Report {
        valid: verdict == Verdict::Valid,
        verdict,
        problem,
        kind: Some(kind),
        document_id: document.document_id().ok().map(|id| id.to_string()),
        signatures,
        uncovered: uncovered(document, &covered),
    })
}

/// Returns the places where a document of this kind may hold signatures, in signing order.
const fn places(kind: DocumentKind) -> &'static [SignaturePlace] {
    match kind {
        DocumentKind::Prescription => &[SignaturePlace::Prescription],
        DocumentKind::Dispensing => &[SignaturePlace::ReferencedPrescription, SignaturePlace::Dispensing],
    }
}

/// Checks one signature. Returns its report and what it covers, which is nothing unless it is valid.
fn verify_signature(
    document: &XmlDocument<'_>,
    place: SignaturePlace,
    element: NodeId,
    options: &VerifyOptions,
) -> (SignatureReport, Vec<Covered>) {
    let mut findings = Findings::default();
    let outcome = check_signature(document, place, element, options.at, &mut findings);
    let mut report = SignatureReport::at(place);
    report.algorithm = findings.algorithm;
    report.signer = findings.certificate.as_ref().map(SignerReport::of);
    let claimed = findings.signing_time.and_then(SigningTime::claimed);
    report.claimed_signing_time = claimed.map(|claimed| instant(claimed).to_string());
    report.checked_at = findings.checked_at.map(|at| instant(at).to_string());
    report.trust = if options.anchors.is_empty() { TrustReport::NotAsked } else { TrustReport::NotReached };
    let outcome = outcome.and_then(|covered| {
        if let (Some(certificate), Some(at), false) =
            (&findings.certificate, findings.checked_at, options.anchors.is_empty())
        {
            let intermediates = [findings.others.clone(), archived_certificates(document, element)].concat();
            report.detail.names_trusted_issuer = !named_issuers(certificate, &options.anchors).is_empty();
            let found = check_trust(certificate, &intermediates, &options.anchors, at);
            report.trust = match &found {
                Ok((anchor, _)) => TrustReport::Chained { anchor: anchor.subject().to_string() },
                Err(problem) => TrustReport::Refused { reason: chain(problem) },
            };
            report.detail.path = found?.1;
        }
        Ok(covered)
    });
    report.detail.checks = checks_of(outcome.as_ref().err(), !options.anchors.is_empty());
    report.detail.signed_at = claimed;
    if place.kind() == DocumentKind::Prescription
        && let Some(certificate) = &findings.certificate
    {
        let own = names_and_serial(certificate.der()).0;
        let own = Vec::from_iter(own.iter().filter(|name| !name.is_ascii()));
        let is_own = |name: &String| own.iter().any(|own| is_same_name(own, name));
        if !own.is_empty() && !Prescriber::at(document, place).names.iter().all(is_own) {
            report.detail.concerns.push(Concern::SignerDiffers);
        }
    }
    match outcome {
        Ok(covered) => {
            report.conclude(Verdict::Valid);
            report.note = match findings.signing_time {
                Some(SigningTime::WithoutZone(_)) => Some(
                    "SigningTime has no time zone and is read as Japan Standard Time, so the time at which the \
                     certificate was checked may be off by hours",
                ),
                Some(SigningTime::Unsaid) if options.at.is_none() => Some(
                    "the signature states no signing time, so the certificate was checked at the start of its \
                     validity period",
                ),
                _ => None,
            };
            report.detail.has_unsure_time = report.note.is_some();
            (report, covered)
        }
        Err(problem) => {
            if problem.is_form() {
                report.conclude(Verdict::Unsupported);
                report.note =
                    Some("Warifu cannot check this form of signature; the checks that did run found no fault");
            }
            report.problem = Some(chain(&problem));
            (report, Vec::new())
        }
    }
}

/// Tells from the first problem how far the checks got.
const fn checks_of(problem: Option<&SignatureProblem>, has_anchors: bool) -> Checks {
    use Check::{Failed, NotChecked, Passed};
    use SignatureProblem::{HcRole, KeyUsage, Path, Role, Validity};
    let (signature, chain, role) = match problem {
        None => (Passed, if has_anchors { Passed } else { NotChecked }, Passed),
        Some(Path { .. }) => (Passed, Failed, Passed),
        Some(Role { .. } | HcRole { .. }) => (Passed, NotChecked, Failed),
        Some(KeyUsage | Validity { .. }) => (Passed, Failed, NotChecked),
        Some(problem) => (if problem.is_form() { NotChecked } else { Failed }, NotChecked, NotChecked),
    };
    Checks { signature, chain, role, revocation: NotChecked }
}
