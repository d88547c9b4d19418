//! An index of what verified CRLs say.
//!
//! AWS-LC's own CRL check does not serve here. It hashes the whole CRL for each certificate, consults only one CRL of
//! a CA, and reports no dates.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pki::{Certificate, CertificateSerial, Crl, CrlNumber, CrlScope, RevocationEffect};
use warifu_protocol::{Sha256, SpkiHash, UnixMillis};

/// The place of an added CRL in its series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddedCrl {
    /// True if no CRL of the series has a later date.
    pub is_latest: bool,
    /// True if it replaces a CRL with a permanent revocation that it lacks, or states more mildly.
    pub drops_revocations: bool,
}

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
    /// thisUpdate and nextUpdate of the CRLs that may still be fresh.
    periods: BTreeSet<(UnixMillis, UnixMillis)>,
    /// Permanent revocations, each with the date of the last CRL that stated it.
    revoked: BTreeMap<CertificateSerial, (RevocationEffect, UnixMillis)>,
    /// Holds, each with the date of the last CRL that stated it.
    held: BTreeMap<CertificateSerial, UnixMillis>,
}

impl Revocations {
    /// Adds a CRL whose signature was verified. Nobody will ask whether it was fresh before `at`.
    pub(super) fn add(&mut self, crl: &Crl, signer: &Certificate, at: UnixMillis) -> AddedCrl {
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
        let drops_revocations = rank > series.latest
            && series.revoked.iter().any(|(serial, (effect, stated))| {
                *stated == series.latest.0 && crl.is_revoked(serial).is_none_or(|entry| entry.effect > *effect)
            });
        for entry in crl.revoked() {
            if entry.effect == RevocationEffect::Hold {
                let stated = series.held.entry(entry.serial).or_insert(date);
                *stated = date.max(*stated);
            } else {
                let (effect, stated) = series.revoked.entry(entry.serial).or_insert((entry.effect, date));
                if (entry.effect, *stated) < (*effect, date) {
                    (*effect, *stated) = (entry.effect, date);
                }
            }
        }
        series.periods.retain(|(_, until)| *until >= at);
        series.periods.insert((date, crl.next_update()));
        series.latest = series.latest.max(rank);
        AddedCrl { is_latest: series.latest == rank, drops_revocations }
    }

    pub(super) fn series(&self) -> impl Iterator<Item = &Series> + Clone {
        self.0.values()
    }
}

impl Series {
    /// Returns true if the certificate is in scope, whichever key of its issuer's name signs the series.
    pub(super) fn concerns(&self, certificate: &Certificate) -> bool {
        self.signer.subject() == certificate.issuer() && self.scope.covers(certificate).is_ok()
    }

    /// Returns the effect of the certificate's entries, without a hold that was last stated before `released`.
    pub(super) fn effect(&self, certificate: &Certificate, released: Option<UnixMillis>) -> Option<RevocationEffect> {
        let hold = self.held.get(certificate.serial()).filter(|stated| Some(**stated) >= released);
        let permanent = self.revoked.get(certificate.serial()).map(|(effect, _)| *effect);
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
