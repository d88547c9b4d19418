//! The checks `chain` and `revocation` of a signature whose content has been verified.

use const_oid::ObjectIdentifier;

use super::checks::{Check, Concern};
use super::judgement::{Flaw, Judgement};
use super::report::{SignatureReport, SignerFacts, TrustReport};
use super::status::{Sources, Status};

/// HPKI's policy for test cards, which production CAs issue too.
pub(super) const HPKI_TEST_POLICY: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.392.100495.1.5.1.1.0.1");

impl SignatureReport {
    /// Writes the verdict, in place of an earlier one. Returns the path that decided it.
    pub(super) fn judge<'a>(&mut self, signer: &'a SignerFacts, sources: Sources<'_>) -> Judgement<'a> {
        let judgement = match &signer.paths {
            Some(Ok(paths)) => Judgement::of_paths(paths.iter().map(|path| sources.of_path(path)), signer.times),
            // A certificate of an unknown CA expires too.
            _ => {
                let alone = Status { certificate: &signer.certificate, revocation: None, is_covered: true };
                Judgement::of_paths([vec![alone]], signer.times)
            }
        };
        let failure =
            |wanted| judgement.flaws.iter().rfind(|(flaw, _)| *flaw == wanted).map(|(flaw, one)| flaw.describe(one));
        let has_policies =
            judgement.path[1..].iter().any(|ca| !sources.hierarchy.policies_of(ca.certificate).is_empty());
        let is_test_card = !has_policies && signer.certificate.policies().contains(&HPKI_TEST_POLICY);
        let no_path = signer.paths.as_ref().and_then(|paths| paths.as_ref().err().cloned());
        let is_test_refused = is_test_card && signer.paths.is_some() && !signer.allows_test_policy;
        let refusal = failure(Flaw::NotValid)
            .or_else(|| no_path.clone().filter(|_| signer.are_cas_listed || !signer.is_of_unknown_ca))
            .or_else(|| is_test_refused.then(|| "the certificate is an HPKI test card's".to_owned()));
        let has_path = matches!(signer.paths, Some(Ok(_)));
        let check = |has_failed, doubts: &[Flaw]| match has_failed {
            true => Check::Failed,
            false if has_path && !doubts.iter().any(|flaw| judgement.has(*flaw)) => Check::Passed,
            false => Check::NotChecked,
        };
        let detail = &mut self.detail;
        self.checks.chain = check(refusal.is_some(), &[Flaw::ExpiredUnproven]);
        self.checks.revocation =
            check(judgement.has(Flaw::Revoked), &[Flaw::Uncovered, Flaw::RevokedUnproven, Flaw::NotValid]);
        detail.is_only_unknown = (signer.is_of_unknown_ca || signer.paths.is_none()) && !judgement.has(Flaw::NotValid);
        self.problem = failure(Flaw::Revoked).or_else(|| refusal.clone());
        self.trust = match (&signer.paths, refusal.or(no_path)) {
            (None, _) => TrustReport::NotAsked,
            (_, Some(reason)) => TrustReport::Refused { reason },
            (_, None) => TrustReport::Chained {
                anchor: judgement.path[judgement.path.len() - 1].certificate.subject().to_string(),
            },
        };

        detail.concerns =
            Vec::from_iter(signer.concerns.iter().copied().chain(is_test_card.then_some(Concern::TestPolicy)));
        detail.subjects.clear();
        if self.problem.is_none() || detail.is_only_unknown {
            let warned =
                judgement.flaws.iter().filter_map(|(flaw, one)| Some((flaw.concern()?, one.subject().to_string())));
            detail.subjects.extend(warned);
            detail.concerns.extend(detail.subjects.iter().map(|(concern, _)| *concern));
            detail.concerns.dedup();
        }
        if signer.is_of_unknown_ca && self.problem.is_none() {
            detail.concerns.push(Concern::IssuerUnknown);
        }
        // Some clients read only the note, so it gets the gravest concern.
        let gravest = detail.concerns.last().map(|concern| concern.texts()[2]);
        self.note = gravest.or(signer.note).filter(|_| self.problem.is_none());
        self.conclude();
        judgement
    }
}
