//! The revocation status of a path's certificates, from every source.

use std::collections::BTreeMap;

use warifu_pki::{Certificate, Crl, Profile, RevocationEffect};
use warifu_protocol::wire::SignerRevocation;
use warifu_protocol::{CertificateHash, UnixMillis};

use super::hierarchy::{Hierarchy, Path, is_issued_by, is_same_ca};
use super::revocations::{Revocations, Series};

/// A cluster's answers about certificates.
pub(super) type Answers = BTreeMap<CertificateHash, SignerRevocation>;

/// What is known of one certificate of a path.
#[derive(Debug, Clone, Copy)]
pub(super) struct Status<'a> {
    pub(super) certificate: &'a Certificate,
    pub(super) revocation: Option<RevocationEffect>,
    /// True if a fresh CRL would list it. A trust anchor needs none.
    pub(super) is_covered: bool,
}

/// What came with a document. Its signer chose it, so it can prove a revocation, but never that there is none today.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Enclosed {
    pub(super) certificates: Vec<Certificate>,
    pub(super) crls: Revocations,
}

impl Enclosed {
    /// Keeps the certificates and CRLs that a listed CA, or one on these paths, has signed.
    pub(super) fn new(
        mut certificates: Vec<Certificate>,
        crls: &[Vec<u8>],
        hierarchy: &Hierarchy,
        paths: &[Path],
    ) -> Self {
        let cas = paths.iter().flat_map(|path| &path[1..]).chain(hierarchy.listed());
        let cas = BTreeMap::from_iter(cas.map(|ca| (ca.hash(), ca)));
        certificates.retain(|one| cas.values().any(|ca| is_issued_by(one, ca)));
        let mut verified = Revocations::default();
        for crl in crls.iter().filter_map(|der| Crl::parse_in(Profile::RelyingParty, der).ok()) {
            if let Some(signer) = cas.values().find(|ca| crl.verify(ca).is_ok()) {
                verified.add(&crl, signer);
            }
        }
        Self { certificates, crls: verified }
    }
}

/// The sources of revocation status.
#[derive(Clone, Copy)]
pub(super) struct Sources<'a> {
    pub(super) hierarchy: &'a Hierarchy,
    pub(super) loaded: &'a Revocations,
    pub(super) enclosed: &'a Enclosed,
    /// The cluster's earlier and present answers.
    pub(super) cluster: [&'a Answers; 2],
    /// The time at which CRLs must be fresh.
    pub(super) at: UnixMillis,
    /// The time of the verified signature timestamp.
    pub(super) stamped: Option<UnixMillis>,
}

impl Sources<'_> {
    pub(super) fn of_path<'p>(&self, path: &'p [Certificate]) -> Vec<Status<'p>> {
        let status = |(position, certificate)| {
            let (issuer, revocation) = (path.get(position + 1), self.revocation(certificate));
            let is_covered = issuer.is_none_or(|issuer| self.is_covered(certificate, issuer, revocation.is_some()));
            // A root is withdrawn by taking it out of the trusted CAs. Its serial may recur under its other keys.
            let revocation = revocation.filter(|_| issuer.is_some());
            let compromise = self.is_compromised(certificate).then_some(RevocationEffect::Compromise);
            Status { certificate, revocation: compromise.or(revocation), is_covered }
        };
        path.iter().enumerate().map(status).collect()
    }

    /// Returns true if a fresh CRL covers at least some of a CA's holders.
    pub(super) fn covers_holders_of(&self, ca: &Certificate) -> bool {
        self.speaking_for(ca).any(|series| series.scope.lists_end_entities() && series.fresh_since(self.at).is_some())
    }

    fn revocation(&self, certificate: &Certificate) -> Option<RevocationEffect> {
        // This leaves out the CRLs of the other hierarchy, and of CAs that were trusted only earlier.
        let is_trusted = |signer| self.hierarchy.lists(signer) || is_issued_by(certificate, signer);
        let loaded = self.loaded.series().filter(|series| series.concerns(certificate) && is_trusted(&series.signer));
        let enclosed = self.enclosed.crls.series().filter(|series| series.concerns(certificate));
        let of_crls = loaded.clone().chain(enclosed).filter_map(|series| {
            let of_same_key = loaded.clone().filter(|other| is_same_ca(&other.signer, &series.signer));
            series.effect(certificate, of_same_key.filter_map(Series::complete_at).max())
        });
        // The cluster tells only whether the reason is routine.
        let listed = self.answers(certificate).filter(|answer| answer.listed);
        let of_cluster =
            listed.map(|answer| answer.routine_since.map_or(RevocationEffect::Compromise, RevocationEffect::Ended));
        of_crls.chain(of_cluster).reduce(RevocationEffect::and)
    }

    /// Returns true if any certificate for the same key was revoked for a compromise.
    fn is_compromised(&self, certificate: &Certificate) -> bool {
        let known = self.hierarchy.listed().chain(&self.enclosed.certificates);
        known
            .filter(|other| other.spki_hash() == certificate.spki_hash())
            .any(|other| self.revocation(other) == Some(RevocationEffect::Compromise))
    }

    fn is_covered(&self, certificate: &Certificate, issuer: &Certificate, is_listed: bool) -> bool {
        // A CA may drop an expired certificate from its CRL. If a timestamp shows that it signed in time, any CRL from
        // between that and its end covers it.
        let end = certificate.not_after().as_secs();
        let stamped = self.stamped.filter(|_| end < self.at.as_secs());
        let since = stamped.unwrap_or(self.at);
        let enclosed =
            self.enclosed.crls.series().filter(|series| stamped.is_some() && is_same_ca(&series.signer, issuer));
        // No key vouches for its own certificate.
        let series = self.speaking_for(issuer).chain(enclosed);
        let series = series.filter(|series| series.concerns(certificate) && !is_same_ca(&series.signer, certificate));
        // Each key may have a CRL of its own, so a linked key's must name the certificate's distribution point.
        let is_named = |series: &Series| !series.scope.points().is_empty() || certificate.published_at().is_empty();
        let series = series.filter(|series| is_same_ca(&series.signer, issuer) || is_named(series));
        let of_crls = series.filter_map(|series| series.fresh_since(since));
        let of_cluster =
            self.answers(certificate).filter(|answer| answer.fresh_until >= Some(self.at)).map(|_| self.at);
        of_crls.chain(of_cluster).any(|date| is_listed || date.max(since).as_secs() <= end)
    }

    /// Returns the series whose silence counts for a CA's key. A CA that has changed its key may sign one CRL for both
    /// (RFC 5280 section 6.3.3), or one for each. Only the user can tell, so he must name the other key.
    fn speaking_for(&self, ca: &Certificate) -> impl Iterator<Item = &Series> {
        self.loaded.series().filter(move |Series { signer, .. }| {
            let is_named = self.hierarchy.crl_signers.iter().any(|named| is_same_ca(named, signer));
            is_same_ca(signer, ca) || is_named && self.hierarchy.are_linked(ca, signer) && self.is_in_force(signer)
        })
    }

    fn is_in_force(&self, ca: &Certificate) -> bool {
        let is_clean = |one: &Certificate| one.is_valid_at(self.at) && self.revocation(one).is_none();
        self.hierarchy.listed().any(|one| is_same_ca(one, ca) && is_clean(one)) && !self.is_compromised(ca)
    }

    fn answers(&self, certificate: &Certificate) -> impl Iterator<Item = &SignerRevocation> {
        let hash = certificate.hash();
        self.cluster.into_iter().filter_map(move |answers| answers.get(&hash))
    }
}
