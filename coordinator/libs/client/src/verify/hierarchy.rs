//! Trusted CAs, and the search for every certification path to them. AWS-LC validates each path.

use std::collections::{BTreeMap, BTreeSet};

use const_oid::ObjectIdentifier;
use warifu_pki::Certificate;
use warifu_pki::path::names_issuer;
use warifu_protocol::CertificateHash;

/// Most issuers that one search tries. A real hierarchy takes 2, and one with link certificates some 20.
const STEPS_MAX: usize = 256;

/// A certificate, its issuer, and so on up to a trust anchor.
pub(super) type Path = Vec<Certificate>;

/// The CAs that a user has listed.
#[derive(Debug, Default)]
pub(super) struct Hierarchy {
    /// In the order of their hashes, so that the order of files cannot matter.
    listed: BTreeMap<CertificateHash, Certificate>,
    anchors: BTreeSet<CertificateHash>,
    /// Every path through such a CA needs one of its policies.
    policies: Vec<(Certificate, Vec<String>)>,
    /// The keys whose CRLs also cover what a linked key of their CA has issued.
    pub(super) crl_signers: Vec<Certificate>,
}

/// The reason why a certificate has no valid path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum NoPath {
    #[error("no path leads from its issuer `{0}` to a topmost trusted CA")]
    Unknown(String),
    #[error("the certificate of `{subject}` is refused: {reason}")]
    Invalid { subject: String, reason: String },
    #[error("its path has none of the policies that are required below `{ca}`: {policies}")]
    Policy { ca: String, policies: String },
    #[error("the search for its paths takes more than {STEPS_MAX} steps")]
    TooMany,
}

impl NoPath {
    pub(super) fn invalid(certificate: &Certificate, reason: String) -> Self {
        Self::Invalid { subject: certificate.subject().to_string(), reason }
    }
}

impl Hierarchy {
    pub(super) fn new(listed: impl IntoIterator<Item = Certificate>) -> Self {
        let listed = BTreeMap::from_iter(listed.into_iter().map(|ca| (ca.hash(), ca)));
        // A bad signature must not make an anchor. Only roots without key identifiers are told apart by signatures.
        let is_below = |ca: &Certificate, other: &Certificate| {
            !is_same_ca(ca, other) && names_issuer(ca, other) && (!names_issuer(ca, ca) || is_issued_by(ca, other))
        };
        let topmost = listed.values().filter(|ca| !listed.values().any(|other| is_below(ca, other)));
        Self { anchors: topmost.map(Certificate::hash).collect(), listed, ..Self::default() }
    }

    /// Requires one of these policies on every path through a CA, unless there are none.
    pub(super) fn require(&mut self, ca: &Certificate, policies: &[ObjectIdentifier]) {
        if !policies.is_empty() {
            self.policies.push((ca.clone(), policies.iter().map(ToString::to_string).collect()));
        }
    }

    pub(super) fn listed(&self) -> impl Iterator<Item = &Certificate> + Clone {
        self.listed.values()
    }

    /// Returns true if any certificate of this CA is listed.
    pub(super) fn lists(&self, ca: &Certificate) -> bool {
        self.listed().any(|other| is_same_ca(other, ca))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.listed.is_empty()
    }

    /// Returns the sets of policies that were given with a CA.
    pub(super) fn policies_of(&self, ca: &Certificate) -> BTreeSet<&[String]> {
        self.policies.iter().filter(|(given, _)| is_same_ca(given, ca)).map(|(_, set)| set.as_slice()).collect()
    }

    /// Returns true if a listed link certificate shows that two keys belong to one CA.
    pub(super) fn are_linked(&self, one: &Certificate, other: &Certificate) -> bool {
        let certifies =
            |issuer, subject| self.listed().any(|link| is_same_ca(link, subject) && is_issued_by(link, issuer));
        one.subject() == other.subject() && (certifies(one, other) || certifies(other, one))
    }

    /// Returns every valid path, and at least one. `others` came with the certificate, and prove nothing themselves.
    /// Neither validity periods nor revocations are considered.
    pub(super) fn paths(&self, target: &Certificate, others: &[Certificate]) -> Result<Vec<Path>, NoPath> {
        let candidates = BTreeMap::from_iter(others.iter().chain(self.listed()).map(|ca| (ca.hash(), ca)));
        let (mut open, mut found, mut refusal, mut steps) = (vec![vec![target]], Vec::new(), None, 0);
        while let Some(path) = open.pop() {
            let last = path[path.len() - 1];
            if self.anchors.contains(&last.hash()) {
                match self.validate(&path) {
                    Ok(()) => found.push(path.into_iter().cloned().collect()),
                    Err(error) => refusal = Some(error),
                }
                continue;
            }
            let is_new = |issuer| !path.iter().any(|earlier| is_same_ca(earlier, issuer));
            for issuer in candidates.values().copied().filter(|issuer| names_issuer(last, issuer) && is_new(issuer)) {
                steps += 1;
                if steps > STEPS_MAX {
                    return Err(NoPath::TooMany);
                }
                // AWS-LC's C code therefore decodes only what a trusted CA has vouched for.
                match last.verify_signature(issuer.key()) {
                    Ok(()) if !issuer.is_ca() && !self.anchors.contains(&issuer.hash()) => {
                        refusal =
                            refusal.or_else(|| Some(NoPath::invalid(issuer, "it is not a CA certificate".to_owned())));
                    }
                    Ok(()) => open.push([&path[..], &[issuer]].concat()),
                    Err(error) => refusal = refusal.or_else(|| Some(NoPath::invalid(last, error.to_string()))),
                }
            }
        }
        if found.is_empty() {
            return Err(refusal.unwrap_or_else(|| NoPath::Unknown(target.issuer().to_string())));
        }
        Ok(found)
    }

    fn validate(&self, path: &[&Certificate]) -> Result<(), NoPath> {
        let der = Vec::from_iter(path.iter().map(|certificate| certificate.der()));
        if path.len() > 1 {
            warifu_x509::validate(&der, &[])
                .map_err(|error| NoPath::invalid(path.get(error.position).unwrap_or(&path[0]), error.reason))?;
        }
        for (position, ca) in path.iter().enumerate().skip(1) {
            // AWS-LC ignores this constraint in roots and link certificates.
            let below = path[1..position].iter().filter(|one| one.subject() != one.issuer()).count();
            if ca.path_len().is_some_and(|allowed| below > allowed.into()) {
                return Err(NoPath::invalid(ca, "path length constraint exceeded".to_owned()));
            }
            for policies in self.policies_of(ca) {
                warifu_x509::validate(&der[..=position], policies)
                    .map_err(|_| NoPath::Policy { ca: ca.subject().to_string(), policies: policies.join(", ") })?;
            }
        }
        Ok(())
    }
}

/// Returns true if both certify the same name and key.
pub(super) fn is_same_ca(one: &Certificate, other: &Certificate) -> bool {
    one.spki_hash() == other.spki_hash() && one.subject() == other.subject()
}

pub(super) fn is_issued_by(certificate: &Certificate, issuer: &Certificate) -> bool {
    names_issuer(certificate, issuer) && certificate.verify_signature(issuer.key()).is_ok()
}
