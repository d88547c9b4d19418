//! Readiness: the CAs under which no verdict can pass every check.

use std::collections::BTreeSet;

use warifu_pki::Certificate;
use warifu_protocol::UnixMillis;

use super::hierarchy::{Path, is_same_ca};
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
        let mut gaps = BTreeSet::new();
        let valid = self.signers.listed().filter(|ca| ca.is_valid_at(sources.at));
        let searches = Vec::from_iter(valid.map(|ca| (ca, self.signers.paths(ca, &[]))));
        for (ca, search) in &searches {
            // A reissued CA is as good as the best of its certificates.
            let own = searches.iter().filter(|(other, _)| is_same_ca(other, ca));
            let paths = Vec::from_iter(own.filter_map(|(_, found)| found.as_ref().ok()).flatten());
            if paths.is_empty() {
                gaps.extend(search.as_ref().err().map(|error| format!("`{}` is not usable: {error}", ca.subject())));
                continue;
            }
            gaps.extend(self.gaps_above(&paths, sources, times));
            if !paths.iter().any(|path| self.is_pinned(path)) {
                let example = known.uncovered.get(&ca.spki_hash()).map(|path| &path[0]);
                gaps.extend(self.gap_below(ca, example, sources));
            }
        }
        for path in known.uncovered.values() {
            let cas = &path[1..];
            if !self.signers.lists(&cas[0]) && !self.is_pinned(cas) && self.signers.paths(&cas[0], cas).is_ok() {
                gaps.extend(self.gap_below(&cas[0], Some(&path[0]), sources));
            }
        }
        gaps.into_iter().collect()
    }

    fn gaps_above(&self, paths: &[&Path], sources: Sources<'_>, times: Times) -> Vec<String> {
        let statuses = paths.iter().map(|path| {
            let mut statuses = sources.of_path(path);
            for (position, status) in statuses.iter_mut().enumerate() {
                status.is_covered |= self.is_pinned(&path[position + 1..]);
            }
            statuses
        });
        let above = Judgement::of_paths(statuses, times).flaws.into_iter().map(|(flaw, certificate)| match flaw {
            Flaw::Uncovered => flaw.describe(certificate) + &advice(certificate),
            _ => flaw.describe(certificate),
        });
        above.collect()
    }

    /// Only a certificate tells which of its CA's CRLs it needs, so `example` is one that a verdict found uncovered.
    fn gap_below(&self, ca: &Certificate, example: Option<&Certificate>, sources: Sources<'_>) -> Option<String> {
        let is_uncovered = |one: &&Certificate| {
            one.is_valid_at(sources.at) && !sources.of_path(&[(*one).clone(), ca.clone()])[0].is_covered
        };
        let example = example.filter(is_uncovered);
        // A CA with listed CAs below it may have no holders. A CRL that is fetched comes with the first prescription.
        let is_lowest =
            !self.signers.listed().any(|other| other.subject() != ca.subject() && other.issuer() == ca.subject());
        (example.is_some() || !self.finds_crls && is_lowest && !sources.covers_holders_of(ca)).then(|| {
            format!(
                "no fresh CRL of `{}` covers the certificates below it{}",
                ca.subject(),
                example.map_or_else(|| ADD_CRL.to_owned(), advice)
            )
        })
    }
}

const ADD_CRL: &str = ", so its prescriptions are refused; add that CRL";

fn advice(certificate: &Certificate) -> String {
    let points = certificate.published_at();
    if points.is_empty() {
        ADD_CRL.to_owned()
    } else {
        format!("{ADD_CRL}, which is published at {}", points.join(" or "))
    }
}
