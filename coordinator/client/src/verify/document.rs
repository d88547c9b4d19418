//! A whole document.

use uppsala::NodeId;
use warifu_document::signature::{Covered, Findings, SigningTime, archived_certificates, check_signature, instant};
use warifu_document::{DocumentError, SignaturePlace, XmlDocument, to_utf8};
use warifu_pki::Certificate;
use warifu_protocol::{DocumentKind, UnixMillis};

use super::coverage::uncovered;
use super::report::{Report, SignatureReport, SignerReport, TrustReport, Verdict, error_chain};
use super::trust::check_trust;

/// What to check a document against.
#[derive(Debug, Clone, Default)]
pub struct VerifyOptions {
    /// Trusted CA certificates; with none, chains are not checked.
    pub anchors: Vec<Certificate>,
    /// The instant at which certificates must be valid, in place of each signature's own claimed SigningTime.
    pub at: Option<UnixMillis>,
}

/// Checks a prescription or dispensing document and all its signatures.
///
/// It is valid when it has the signature of its own kind and every signature in it holds: value, References,
/// certificate, licence and, when `options` name trusted certificates, the chain to one of them. Nothing is fetched;
/// timestamps and revocation are not looked at.
#[must_use]
pub fn verify(xml: &[u8], options: &VerifyOptions) -> Report {
    let report = to_utf8(xml).and_then(|text| verify_document(&XmlDocument::parse(text.as_bytes())?, options));
    report.unwrap_or_else(|error| {
        let verdict = if error.is_form() { Verdict::Unsupported } else { Verdict::Invalid };
        Report::refused(verdict, error_chain(&error))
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
        Some("a Signature stands where the format has none".to_owned())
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

/// Where a document of this kind may hold signatures, in the order in which they are made.
const fn places(kind: DocumentKind) -> &'static [SignaturePlace] {
    match kind {
        DocumentKind::Prescription => &[SignaturePlace::Prescription],
        DocumentKind::Dispensing => &[SignaturePlace::ReferencedPrescription, SignaturePlace::Dispensing],
    }
}

/// Checks one signature; gives what it covers, which is nothing when it does not hold.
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
            let found = check_trust(certificate, &intermediates, &options.anchors, at);
            report.trust = match &found {
                Ok(anchor) => TrustReport::Chained { anchor: anchor.subject().to_string() },
                Err(problem) => TrustReport::Refused { reason: error_chain(problem) },
            };
            found?;
        }
        Ok(covered)
    });
    match outcome {
        Ok(covered) => {
            report.conclude(Verdict::Valid);
            report.note = match findings.signing_time {
                Some(SigningTime::WithoutZone(_)) => Some(
                    "SigningTime has no time zone and is taken as Japan's: the instant of the certificate's check is unsure by hours",
                ),
                Some(SigningTime::Unsaid) if options.at.is_none() => Some(
                    "it does not say when it was made: the certificate was checked for its first instant; --at names another",
                ),
                _ => None,
            };
            (report, covered)
        }
        Err(problem) => {
            if problem.is_form() {
                report.conclude(Verdict::Unsupported);
                report.note =
                    Some("this form is not checked here; nothing was found that speaks against the signature");
            }
            report.problem = Some(error_chain(&problem));
            (report, Vec::new())
        }
    }
}
