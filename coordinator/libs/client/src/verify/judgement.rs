//! The judgement of valid paths by their times and revocations, and the choice of the path that decides.

use warifu_document::signature::instant;
use warifu_pki::{Certificate, RevocationEffect};

use super::checks::{Check, Concern};
use super::hierarchy::is_same_ca;
use super::status::Status;
use super::times::{SKEW_MILLIS, Times};

/// A finding on one certificate, the mildest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Flaw {
    RevokedLater,
    Uncovered,
    ExpiredUnproven,
    RevokedUnproven,
    NotValid,
    Revoked,
}

/// A path and its flaws.
pub(super) struct Judgement<'a> {
    pub(super) path: Vec<Status<'a>>,
    /// The gravest comes last.
    pub(super) flaws: Vec<(Flaw, &'a Certificate)>,
}

impl<'a> Judgement<'a> {
    /// Judges at least one path. A clean one suffices. Without one, a revoked path outweighs those that only lack a
    /// CRL: else a signer could hide a revocation behind a further path.
    pub(super) fn of_paths(paths: impl IntoIterator<Item = Vec<Status<'a>>>, times: Times) -> Self {
        let mut all = Vec::from_iter(paths.into_iter().map(|path| Self::of(path, times)));
        all.sort_by_key(|one| (Vec::from_iter(one.flaws.iter().rev().map(|(flaw, _)| *flaw)), one.path.len()));
        let is_clean = all[0].gravest() <= Some(Flaw::RevokedLater);
        let is_revoked = |one: &Self| matches!(one.gravest(), Some(Flaw::Revoked | Flaw::RevokedUnproven));
        let revoked = all.iter().rposition(|one| is_revoked(one) && !all.iter().any(|other| other.replaces(one)));
        all.swap_remove(revoked.filter(|_| !is_clean).unwrap_or(0))
    }

    fn of(path: Vec<Status<'a>>, times: Times) -> Self {
        let of_certificate = |(position, status): (usize, &Status<'a>)| {
            // A trust anchor is a name and a key (RFC 5280, 6.1.1), and its file may have been issued again since.
            let is_anchor = position > 0 && position + 1 == path.len();
            let is_early = !is_anchor && times.of_judgement().plus(SKEW_MILLIS) < status.certificate.not_before();
            let found = [
                if is_early { Some(Flaw::NotValid) } else { expiry(status.certificate, times) },
                status.revocation.map(|effect| revocation(effect, times)),
                (!status.is_covered).then_some(Flaw::Uncovered),
            ];
            found.map(|flaw| Some((flaw?, status.certificate)))
        };
        let mut flaws = Vec::from_iter(path.iter().enumerate().rev().flat_map(of_certificate).flatten());
        flaws.sort_by_key(|(flaw, _)| *flaw);
        Self { path, flaws }
    }

    fn gravest(&self) -> Option<Flaw> {
        self.flaws.last().map(|(flaw, _)| *flaw)
    }

    pub(super) fn has(&self, flaw: Flaw) -> bool {
        self.flaws.iter().any(|(found, _)| *found == flaw)
    }

    /// Returns true if the other path has a CA certificate that was revoked routinely, and this one has its successor.
    fn replaces(&self, other: &Self) -> bool {
        let is_unrevoked = |new: &Status<'_>| {
            self.flaws.iter().all(|(flaw, one)| {
                matches!(flaw, Flaw::Uncovered | Flaw::ExpiredUnproven) || one.hash() != new.certificate.hash()
            })
        };
        let mut ended = other.path.iter().filter(|old| matches!(old.revocation, Some(RevocationEffect::Ended(_))));
        ended.any(|Status { certificate: old, .. }| {
            self.path.iter().any(|new| {
                is_same_ca(new.certificate, old)
                    && new.certificate.issuer() == old.issuer()
                    && new.certificate.not_before() >= old.not_before()
                    && is_unrevoked(new)
            })
        })
    }
}

fn expiry(certificate: &Certificate, times: Times) -> Option<Flaw> {
    // notAfter is the last second of validity.
    let end = certificate.not_after().plus(1000);
    match times.has_reached(end).then(|| times.precede(end))? {
        Check::Passed => None,
        Check::NotChecked | Check::Waived => Some(Flaw::ExpiredUnproven),
        Check::Failed => Some(Flaw::NotValid),
    }
}

fn revocation(effect: RevocationEffect, times: Times) -> Flaw {
    match effect.routine_end().map(|end| times.precede(end)) {
        Some(Check::Passed) => Flaw::RevokedLater,
        Some(Check::NotChecked | Check::Waived) => Flaw::RevokedUnproven,
        Some(Check::Failed) | None => Flaw::Revoked,
    }
}

impl Flaw {
    /// Returns the warning for a flaw that does not fail the signature.
    pub(super) const fn concern(self) -> Option<Concern> {
        match self {
            Self::RevokedLater => Some(Concern::RevokedLater),
            Self::Uncovered => Some(Concern::RevocationNotChecked),
            Self::ExpiredUnproven => Some(Concern::ExpiredUnproven),
            Self::RevokedUnproven => Some(Concern::RevokedUnproven),
            Self::NotValid | Self::Revoked => None,
        }
    }

    pub(super) fn describe(self, certificate: &Certificate) -> String {
        let subject = certificate.subject();
        match self {
            Self::Uncovered => {
                format!("no fresh CRL of `{}` covers the certificate of `{subject}`", certificate.issuer())
            }
            Self::ExpiredUnproven | Self::NotValid => {
                let (start, end) = (instant(certificate.not_before()), instant(certificate.not_after()));
                format!("the certificate of `{subject}` is valid from {start} to {end} only")
            }
            Self::RevokedLater | Self::RevokedUnproven | Self::Revoked => {
                format!("the certificate of `{subject}` is revoked")
            }
        }
    }
}
