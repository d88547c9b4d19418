//! An index of what verified CRLs say.
//!
//! AWS-LC's own CRL check does not serve here. It hashes the whole CRL for each certificate, consults only one CRL of
//! a CA, and reports no dates.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pki::{Certificate, CertificateSerial, Crl, CrlNumber, CrlScope, RevocationEffect};
use warifu_protocol::{Sha256, SpkiHash, UnixMillis};

/// The periods that are kept of one series: over a year of hourly CRLs.
const PERIODS_MAX: usize = 10_000;

/// The entries of all CRLs that were added, in whatever order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Revocations(BTreeMap<(SpkiHash, Sha256), Series>);

/// The CRLs of one key and scope.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Series {
    pub(super) signer: Certificate,
    pub(super) scope: CrlScope,
    is_complete: bool,
    /// The date comes first, because a CA's numbers go back when it is restored.
    latest: (UnixMillis, CrlNumber, Sha256),
    /// thisUpdate and nextUpdate of its CRLs. A stale one still covers a certificate that expired in its time.
    periods: BTreeSet<(UnixMillis, UnixMillis)>,
    /// Permanent revocations, which no later CRL undoes.
    revoked: BTreeMap<CertificateSerial, RevocationEffect>,
    /// Holds, each with the date of the last CRL that stated it.
    held: BTreeMap<CertificateSerial, UnixMillis>,
}

impl Revocations {
    /// Adds a verified CRL, and returns whether it is the latest of its series.
    pub(super) fn add(&mut self, crl: &Crl, signer: &Certificate) -> bool {
        let date = crl.this_update();
        let rank = (date, crl.number(), crl.hash());
        let series = self.0.entry((signer.spki_hash(), crl.series())).or_insert_with(|| Series {
            signer: signer.clone(),
            scope: crl.scope().clone(),
            is_complete: crl.is_complete(),
            latest: rank,
            periods: BTreeSet::new(),
            revoked: BTreeMap::new(),
            held: BTreeMap::new(),
        });
        // Files are read again every minute, and verdicts wait meanwhile.
        if series.latest == rank && series.periods.contains(&(date, crl.next_update())) {
            return true;
        }
        for entry in crl.revoked() {
            if entry.effect == RevocationEffect::Hold {
                let stated = series.held.entry(entry.serial).or_insert(date);
                *stated = date.max(*stated);
            } else {
                let effect = series.revoked.entry(entry.serial).or_insert(entry.effect);
                *effect = effect.and(entry.effect);
            }
        }
        series.periods.insert((date, crl.next_update()));
        if series.periods.len() > PERIODS_MAX {
            series.periods.pop_first();
        }
        series.latest = series.latest.max(rank);
        series.latest == rank
    }

    pub(super) fn series(&self) -> impl Iterator<Item = &Series> + Clone {
        self.0.values()
    }
}

impl Series {
    /// Returns true if the certificate is in scope, whichever key of its issuer's name signs the series.
    pub(super) fn concerns(&self, certificate: &Certificate) -> bool {
        // A certificate is read without its distribution points for some reasons only.
        self.signer.subject() == certificate.issuer() && (!self.is_complete || self.scope.covers(certificate).is_ok())
    }

    /// Returns the effect of the certificate's entries, without a hold that was last stated before `released`.
    pub(super) fn effect(&self, certificate: &Certificate, released: Option<UnixMillis>) -> Option<RevocationEffect> {
        let hold = self.held.get(certificate.serial()).filter(|stated| Some(**stated) >= released);
        let permanent = self.revoked.get(certificate.serial()).copied();
        permanent.into_iter().chain(hold.map(|_| RevocationEffect::Hold)).reduce(RevocationEffect::and)
    }

    /// Returns the date of the latest CRL, if that is complete.
    pub(super) fn complete_at(&self) -> Option<UnixMillis> {
        self.is_complete.then_some(self.latest.0)
    }

    /// Returns the date of the earliest complete CRL that is not stale at `at`.
    pub(super) fn fresh_since(&self, at: UnixMillis) -> Option<UnixMillis> {
        self.periods.iter().find(|(_, until)| self.is_complete && *until >= at).map(|(date, _)| *date)
    }
}
