//! The rules by which a verdict differs from OpenSSL's, applied to OpenSSL's findings.

use super::hierarchy::{Certificate, Crl, End, Hierarchy, NAMES, Revocation};
use super::programs::{Errors, Programs};

pub(super) const NO_CRL: u32 = 3;
pub(super) const EXPIRED: u32 = 10;
pub(super) const STALE_CRL: u32 = 12;
pub(super) const REVOKED: u32 = 23;
pub(super) const PATH_TOO_LONG: u32 = 25;
pub(super) const NO_POLICY: u32 = 43;

/// The worst of a signature's checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Failed,
    NotChecked,
    Passed,
}

impl Verdict {
    pub(super) fn of(errors: &Errors) -> Self {
        let of_code = |code| if matches!(code, NO_CRL | STALE_CRL) { Self::NotChecked } else { Self::Failed };
        errors.iter().map(|(code, _)| of_code(*code)).min().unwrap_or(Self::Passed)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rule {
    /// One clean path suffices. OpenSSL judges only the first that it finds.
    EveryPathIsTried,
    /// An anchor needs no CRL, also if it is no root. Its issuer is not listed, so a CRL of that CA does not count.
    AnchorNeedsNoCrl,
    /// A path without a CRL still fails for its other faults. OpenSSL stops at the missing CRL.
    MissingCrlHidesNothing,
    /// A key's CRL does not cover the CA's next key merely because it is higher in the path.
    HigherKeyDoesNotCover,
    /// A CRL file counts only if the CA that signed it is listed.
    CrlSignerIsListed,
    /// A CRL by any key with the issuer's name proves a revocation.
    OtherKeyRevokes,
    /// It proves that there is none if it is named as a CRL signer, a listed link certificate ties both keys, and its own key is in force.
    LinkedKeyCovers,
    /// An expiry or a routine revocation after the claimed signing time is not checked, instead of failed.
    LaterEndIsUnproven,
    /// A compromise fails every path through that key, whichever of its certificates was revoked.
    CompromiseFailsTheKey,
    /// Without a clean path, a revoked one outweighs those that are not checked.
    RevokedPathOutweighs,
    /// It does not if the revocation is routine, and the issuer has certified the same key again.
    ReplacedCaIsLeftOut,
}

impl Rule {
    /// The rules that tell OpenSSL's own verdict from the best of its verdicts on each path.
    pub(super) const OF_SEARCH: [Self; 4] =
        [Self::EveryPathIsTried, Self::AnchorNeedsNoCrl, Self::MissingCrlHidesNothing, Self::HigherKeyDoesNotCover];
    /// The rules that lead from there to Warifu's verdict.
    pub(super) const OF_JUDGEMENT: [Self; 7] = [
        Self::CrlSignerIsListed,
        Self::OtherKeyRevokes,
        Self::LinkedKeyCovers,
        Self::LaterEndIsUnproven,
        Self::CompromiseFailsTheKey,
        Self::RevokedPathOutweighs,
        Self::ReplacedCaIsLeftOut,
    ];
}

/// What OpenSSL says about a hierarchy.
pub(super) struct Findings<'a> {
    hierarchy: &'a Hierarchy,
    pub(super) on_all: Errors,
    on_each: Vec<Errors>,
    /// The paths that have no fault but expiry.
    paths: Vec<(Vec<&'a Certificate>, Errors)>,
}

impl<'a> Findings<'a> {
    pub(super) fn new(hierarchy: &'a Hierarchy, programs: &Programs<'_>) -> Self {
        let paths = hierarchy.paths().into_iter().filter_map(|path| {
            let errors = programs.openssl_on_path(&path);
            errors.iter().all(|(code, _)| *code == EXPIRED).then_some((path, errors))
        });
        Self {
            hierarchy,
            on_all: programs.openssl_on_all(),
            on_each: programs.openssl_on_each(),
            paths: paths.collect(),
        }
    }

    /// Returns the rule that explains why OpenSSL's own verdict is not that of its best path.
    pub(super) fn rule_of_search(&self) -> Option<Rule> {
        let Self { hierarchy, on_all, paths, .. } = self;
        let (own, best) = (Verdict::of(on_all), self.verdict(&[]));
        let mut on_paths = paths.iter().flat_map(|(path, _)| path);
        let is_about_anchor = |path: &[&Certificate]| {
            let anchor = path.len() - 1;
            (*on_all == [(NO_CRL, anchor)] || *on_all == [(REVOKED, anchor)]) && !path[anchor].is_root()
        };
        let has_higher_crl = |one: &&Certificate| {
            one.is_link() && hierarchy.crls[one.key] != Crl::Fresh && hierarchy.crls[one.issuer] != Crl::Missing
        };
        if best == Verdict::Failed {
            on_all.iter().any(|(code, _)| *code == NO_CRL).then_some(Rule::MissingCrlHidesNothing)
        } else if best == Verdict::Passed && paths.iter().any(|(path, _)| is_about_anchor(path)) {
            Some(Rule::AnchorNeedsNoCrl)
        } else if best > own && on_paths.clone().any(|one| hierarchy.certificates_of(one.key).count() > 1) {
            Some(Rule::EveryPathIsTried)
        } else {
            (best == Verdict::NotChecked && on_paths.any(has_higher_crl)).then_some(Rule::HigherKeyDoesNotCover)
        }
    }

    /// Returns the verdict under these rules of judgement.
    pub(super) fn verdict(&self, rules: &[Rule]) -> Verdict {
        let of_end = |end| match end {
            Some(End::AfterSigning) if rules.contains(&Rule::LaterEndIsUnproven) => Verdict::NotChecked,
            _ => Verdict::Failed,
        };
        let status = |one: &&Certificate| match self.revocation(one, rules) {
            _ if self.is_compromised(one.key, rules) => Verdict::Failed,
            _ if self.hierarchy.is_anchor(one) => Verdict::Passed,
            Some(Revocation::Routine(end)) => of_end(Some(end)),
            Some(_) => Verdict::Failed,
            None if self.is_covered(one, rules) => Verdict::Passed,
            None => Verdict::NotChecked,
        };
        let of_paths = self.paths.iter().filter_map(|(path, expired)| {
            expired.iter().map(|(_, depth)| of_end(path[*depth].expiry)).chain(path.iter().map(status)).min()
        });
        let best = of_paths.max().unwrap_or(Verdict::Failed);
        let mut kept = self.paths.iter().filter(|(path, _)| !path.iter().any(|one| self.is_replaced(one, rules)));
        let is_outweighed = rules.contains(&Rule::RevokedPathOutweighs)
            && kept.any(|(path, _)| path.iter().any(|one| status(one) == Verdict::Failed));
        if best != Verdict::Passed && is_outweighed { Verdict::Failed } else { best }
    }

    fn has(&self, one: &Certificate, code: u32) -> bool {
        self.on_each[one.number].contains(&(code, 0))
    }

    fn may_sign_crls(&self, key: usize, rules: &[Rule]) -> bool {
        self.hierarchy.is_listed(key) || !rules.contains(&Rule::CrlSignerIsListed)
    }

    fn revocation(&self, one: &Certificate, rules: &[Rule]) -> Option<Revocation> {
        let lists_it = |key: usize| match key == one.issuer {
            true => self.has(one, REVOKED),
            false => rules.contains(&Rule::OtherKeyRevokes) && self.hierarchy.crls[key] != Crl::Missing,
        };
        let mut keys = (0..NAMES.len()).filter(|key| NAMES[*key] == NAMES[one.issuer]);
        one.revocation.filter(|_| keys.any(|key| self.may_sign_crls(key, rules) && lists_it(key)))
    }

    fn is_covered(&self, one: &Certificate, rules: &[Rule]) -> bool {
        let links = self.hierarchy.certificates.iter().filter(|link| link.is_listed && link.is_link());
        let linked = links.map(|link| [link.key, link.issuer]).filter(|keys| keys.contains(&one.issuer)).flatten();
        let vouches = |key: usize| {
            self.hierarchy.crls[key] == Crl::Fresh
                && self.hierarchy.certificates_of(key).any(|own| own.is_listed && self.is_in_force(own, rules))
        };
        self.may_sign_crls(one.issuer, rules) && !self.has(one, NO_CRL) && !self.has(one, STALE_CRL)
            || rules.contains(&Rule::LinkedKeyCovers)
                && linked.filter(|key| ![one.issuer, one.key].contains(key)).any(vouches)
    }

    fn is_compromised(&self, key: usize, rules: &[Rule]) -> bool {
        rules.contains(&Rule::CompromiseFailsTheKey)
            && self
                .hierarchy
                .certificates_of(key)
                .any(|one| self.revocation(one, rules) == Some(Revocation::Compromise))
    }

    fn is_in_force(&self, one: &Certificate, rules: &[Rule]) -> bool {
        one.expiry.is_none() && self.revocation(one, rules).is_none() && !self.is_compromised(one.key, rules)
    }

    fn is_replaced(&self, old: &Certificate, rules: &[Rule]) -> bool {
        let mut of_same_key = self.paths.iter().flat_map(|(path, _)| path).filter(|new| new.key == old.key);
        rules.contains(&Rule::ReplacedCaIsLeftOut)
            && matches!(self.revocation(old, rules), Some(Revocation::Routine(_)))
            && of_same_key.any(|new| NAMES[new.issuer] == NAMES[old.issuer] && self.is_in_force(new, rules))
    }
}
