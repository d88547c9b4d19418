//! Verification of a whole document.

use std::sync::Arc;

use uppsala::NodeId;
use warifu_document::signature::{
    Covered, Findings, SignatureProblem, SigningTime, Unsigned, check_signature, instant,
};
use warifu_document::{DocumentError, Prescriber, SignaturePlace, XmlDocument, day_of_dispensing, to_utf8};
use warifu_pki::path::{check_end_entity, names_issuer};
use warifu_pki::{Certificate, KeyUsage};
use warifu_protocol::{AnchorKind, DocumentKind, UnixMillis};

use super::checks::{Check, Checks, Concern};
use super::coverage::uncovered;
use super::hierarchy::{Hierarchy, NoPath, Path};
use super::report::{Report, SignatureReport, SignerFacts, SignerReport, TrustReport, Verdict, japanese_names};
use super::signatory::{Signatory, names_another};
use super::status::{Answers, Enclosed};
use super::times::Times;
use super::verifier::{Verifier, VerifyOptions};
use crate::clock;
use crate::error::chain;

/// As [`Verifier::verify`], now and without CRLs.
#[must_use]
pub fn verify(xml: &[u8], options: &VerifyOptions) -> Report {
    Verifier::new(options.clone(), &[]).verify(xml, clock::now())
}

impl Verifier {
    /// Checks a prescription or dispensing record, with the CRLs at hand. It may take long for a large document.
    ///
    /// The document is valid if it has the signature of its own kind, and every check of every signature passes.
    #[must_use]
    pub fn verify(&self, xml: &[u8], now: UnixMillis) -> Report {
        self.verify_and_read(xml, now, |_| {})
    }

    /// As [`Self::verify`] for an unsigned dispensing record, with the concerns of whoever is about to sign it.
    #[must_use]
    pub fn verify_draft(&self, xml: &[u8], signatory: Signatory<'_>, now: UnixMillis) -> (Report, Vec<Concern>) {
        let mut concerns = Vec::new();
        let report = self.verify_and_read(xml, now, |document| concerns = signatory.concerns_of_dispensing(document));
        (report, concerns)
    }

    fn verify_and_read(&self, xml: &[u8], now: UnixMillis, read: impl FnOnce(&XmlDocument<'_>)) -> Report {
        let report = to_utf8(xml).and_then(|text| {
            let document = XmlDocument::parse(text.as_bytes())?;
            read(&document);
            verify_document(&document, self, now)
        });
        report.unwrap_or_else(|error| {
            let verdict = if error.is_form() { Verdict::Unverified } else { Verdict::Invalid };
            Report::refused(verdict, chain(&error))
        })
    }
}

fn verify_document(document: &XmlDocument<'_>, verifier: &Verifier, now: UnixMillis) -> Result<Report, DocumentError> {
    let kind = document.kind()?;
    let mut stray: Vec<_> = document.nodes().filter(|&node| document.is_signature(node)).collect();
    let mut signatures = Vec::new();
    let mut covered = Vec::new();
    for &place in places(kind) {
        let Some(signature) = document.signature_at(place)? else { continue };
        stray.retain(|&other| other != signature);
        let (report, elements) = verify_signature(document, place, signature, verifier, now);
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
    let mut report = Report {
        valid: false,
        verdict: Verdict::Invalid,
        problem,
        kind: Some(kind),
        document_id: document.document_id().ok().map(|id| id.to_string()),
        signatures,
        uncovered: uncovered(document, &covered),
        has_stray_signature: !stray.is_empty(),
    };
    report.conclude();
    Ok(report)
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
    verifier: &Verifier,
    now: UnixMillis,
) -> (SignatureReport, Vec<Covered>) {
    let (mut report, mut findings) = (SignatureReport::at(place), Findings::default());
    let mut times = Times::new(now, verifier.at);
    let outcome = Unsigned::of(document, element).and_then(|unsigned| {
        (times.stamped, report.timestamps) = verifier.check_timestamps(&unsigned, now);
        let at = times.given.filter(|_| times.stamped.is_none());
        Ok((check_signature(document, place, element, at, &mut findings)?, unsigned))
    });
    let prescriber = match place.kind() {
        DocumentKind::Prescription => Prescriber::at(document, place),
        DocumentKind::Dispensing => Prescriber::default(),
    };
    (times.claimed, times.issued) = (findings.signing_time.and_then(SigningTime::claimed), prescriber.issued);
    times.has_unreadable_day = prescriber.has_unreadable_day;
    report.algorithm = findings.algorithm;
    report.signer = findings.certificate.as_ref().map(SignerReport::of);
    report.claimed_signing_time = times.claimed.map(|claimed| instant(claimed).to_string());
    report.checked_at = findings.checked_at.map(|_| instant(times.of_judgement()).to_string());
    report.trust = if verifier.signers.is_empty() { TrustReport::NotAsked } else { TrustReport::NotReached };
    report.checks = checks_of(outcome.as_ref().err());
    let differs = findings.certificate.as_ref().is_some_and(|signer| names_another_doctor(&prescriber, signer));
    report.detail.concerns.extend(differs.then_some(Concern::SignerDiffers));
    let (covered, unsigned) = match outcome {
        Ok(found) => found,
        Err(problem) => {
            report.conclude();
            if problem.is_form() {
                report.note =
                    Some("Warifu cannot check this form of signature; the checks that did run found no fault");
            }
            report.problem = Some(chain(&problem));
            return (report, Vec::new());
        }
    };

    let certificate = findings.certificate.expect("a verified signature has a certificate");
    let (others, cas) = ([findings.others, unsigned.certificates].concat(), &verifier.signers);
    let paths = (!cas.is_empty()).then(|| paths_of_signer(cas, &certificate, &others));
    let unverified = report.timestamps.problem.as_ref().map(|_| Concern::TimestampUnverified);
    // An archived dispensing record must not look late only because it is read late.
    let dispensed = day_of_dispensing(document);
    let has_ended = prescriber.end.is_some_and(|end| end <= dispensed.unwrap_or_else(|| times.present()));
    let is_early = dispensed.is_some() && dispensed < prescriber.issued;
    let remarks = [has_ended.then_some(Concern::PeriodEnded), is_early.then_some(Concern::DispensedEarly), unverified];
    report.detail.signer = Some(Arc::new(SignerFacts {
        is_of_unknown_ca: matches!(paths, Some(Err(NoPath::Unknown(_))))
            && !cas.listed().any(|ca| names_issuer(&certificate, ca)),
        are_cas_listed: verifier.are_cas_listed,
        allows_test_policy: verifier.allows_test_policy,
        enclosed: match &paths {
            Some(Ok(paths)) => Enclosed::new(others, &unsigned.crls, cas, paths),
            _ => Enclosed::default(),
        },
        paths: paths.map(|paths| {
            paths.map_err(|error| format!("the signer's certificate does not chain to a trusted CA: {error}"))
        }),
        concerns: remarks
            .into_iter()
            .flatten()
            .chain(times.concerns())
            .chain(report.detail.concerns.drain(..))
            .collect(),
        note: match findings.signing_time {
            Some(SigningTime::WithoutZone(_)) => {
                Some("SigningTime has no time zone and is read as Japan Standard Time")
            }
            Some(SigningTime::Unsaid) if times.given.is_none() => Some("the signature states no signing time"),
            _ => None,
        },
        certificate,
        times,
    }));
    verifier.judge(&mut report, &Answers::new());
    let covered = if report.checks.chain == Check::Failed { Vec::new() } else { covered };
    (report, covered)
}

fn paths_of_signer(cas: &Hierarchy, signer: &Certificate, others: &[Certificate]) -> Result<Vec<Path>, NoPath> {
    let paths = cas.paths(signer, others)?;
    check_end_entity(signer, KeyUsage::NON_REPUDIATION, AnchorKind::HpkiSigning)
        .map_err(|error| NoPath::invalid(signer, chain(&error)))?;
    Ok(paths)
}

fn names_another_doctor(prescriber: &Prescriber, signer: &Certificate) -> bool {
    let own = japanese_names(signer);
    !own.is_empty() && names_another(&prescriber.party, &own)
}

/// Tells from the first problem how far the checks of the signature itself got.
const fn checks_of(problem: Option<&SignatureProblem>) -> Checks {
    use Check::{Failed, NotChecked, Passed};
    use SignatureProblem::{HcRole, KeyUsage, Role, Validity};
    let (signature, chain, role) = match problem {
        None => (Passed, NotChecked, Passed),
        Some(Role { .. } | HcRole { .. }) => (Passed, NotChecked, Failed),
        Some(KeyUsage | Validity { .. }) => (Passed, Failed, NotChecked),
        Some(problem) => (if problem.is_form() { NotChecked } else { Failed }, NotChecked, NotChecked),
    };
    Checks { signature, chain, role, revocation: NotChecked }
}
