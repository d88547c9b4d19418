//! Readiness: the CAs under which no verdict can pass every check.

use std::collections::BTreeSet;

use warifu_pki::Certificate;
use warifu_protocol::UnixMillis;

use super::hierarchy::is_same_ca;
use super::judgement::{Flaw, Judgement};
use super::status::{Answers, Enclosed, Sources};
use super::times::Times;
use super::verifier::Verifier;

impl Verifier {
    /// Returns a sentence for each valid trusted CA that has no clean path, or no CRL for its holders. The cluster
    /// answers for the CAs that it pins.
    #[must_use]
    pub fn gaps(&self, now: UnixMillis) -> Vec<String> {
        let (known, times) = (self.known.lock(), Times::new(now, self.at));
        let (nothing, no_answers) = (Enclosed::default(), Answers::new());
        let sources = known.sources(&self.signers, &nothing, &no_answers, times);
        let valid = self.signers.listed().filter(|ca| ca.is_valid_at(sources.at));
        let gap_of = |ca: &Certificate| {
            let mut paths = Vec::new();
            for certificate in valid.clone().filter(|other| is_same_ca(other, ca)) {
                paths.extend(self.signers.paths(certificate, &[]).unwrap_or_default());
            }
            if paths.is_empty() {
                return self
                    .signers
                    .paths(ca, &[])
                    .err()
                    .map(|error| format!("`{}` is not usable: {error}", ca.subject()))
                    .into_iter()
                    .collect();
            }
            let is_pinned = paths.iter().any(|path| self.is_pinned(path));
            let judgement = Judgement::of_paths(
                paths.iter().map(|path| {
                    let mut statuses = sources.of_path(path);
                    for (position, status) in statuses.iter_mut().enumerate() {
                        status.is_covered |= self.is_pinned(&path[position + 1..]);
                    }
                    statuses
                }),
                times,
            );
            let mut gaps = Vec::from_iter(judgement.flaws.iter().map(|(flaw, certificate)| match flaw {
                Flaw::Uncovered => flaw.describe(certificate) + &advice(certificate),
                _ => flaw.describe(certificate),
            }));
            gaps.extend(self.gap_below(ca, known.uncovered.get(&ca.spki_hash()), sources).filter(|_| !is_pinned));
            gaps
        };
        BTreeSet::from_iter(valid.clone().flat_map(gap_of)).into_iter().collect()
    }

    /// Only a certificate tells which of its CA's CRLs it needs, so `example` is one that a verdict found uncovered.
    fn gap_below(&self, ca: &Certificate, example: Option<&Certificate>, sources: Sources<'_>) -> Option<String> {
        let is_uncovered = |one: &&Certificate| {
            one.is_valid_at(sources.at) && !sources.of_path(&[(*one).clone(), ca.clone()])[0].is_covered
        };
        let example = example.filter(is_uncovered);
        // A CA with listed CAs below it may have no holders.
        let is_lowest =
            !self.signers.listed().any(|other| other.subject() != ca.subject() && other.issuer() == ca.subject());
        (example.is_some() || is_lowest && !sources.covers_holders_of(ca)).then(|| {
            format!(
                "no fresh CRL of `{}` covers the certificates below it{}",
                ca.subject(),
                example.map_or_else(|| ADD_CRL.to_owned(), advice)
            )
        })
    }
}

const ADD_CRL: &str = ", so revocation is not checked; add that CRL";

fn advice(certificate: &Certificate) -> String {
    let points = certificate.published_at();
    if points.is_empty() {
        ADD_CRL.to_owned()
    } else {
        format!("{ADD_CRL}, which is published at {}", points.join(" or "))
    }
}
