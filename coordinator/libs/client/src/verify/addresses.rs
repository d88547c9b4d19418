//! The addresses at which trusted CAs publish their CRLs.
//!
//! Anybody can write an address into a certificate. It is therefore taken only from one whose path has been verified.

use serde::{Deserialize, Serialize};
use warifu_pki::{Certificate, Profile};
use warifu_protocol::{Blob, UnixMillis};

use super::checks::Check;
use super::report::Report;
use super::status::Answers;
use super::verifier::Verifier;

/// The most CAs that are known only from documents. All of HPKI has fewer than ten.
const LEARNED_MAX: usize = 256;

/// An HTTP or HTTPS address of a CRL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrlAddress {
    pub url: String,
    /// The end of the certificate that names it.
    pub until: UnixMillis,
    /// The certificates of the CA that has named it, and of those above it.
    cas: Vec<Blob>,
}

impl Verifier {
    /// Returns the addresses of the CRLs that these reports lack, or have only on the cluster's word. From now on,
    /// [`Self::add_crl`] takes the CRLs of their CAs, also of one that is known only from a document.
    #[must_use]
    pub fn missing_crls(&self, reports: &[Report]) -> Vec<CrlAddress> {
        let (known, no_answers, mut found) = (self.known.lock(), Answers::new(), Vec::new());
        for signature in reports.iter().flat_map(|report| &report.signatures) {
            let checks = signature.checks;
            let is_verified = checks.chain == Check::Passed && checks.revocation != Check::Failed;
            let Some(signer) = signature.detail.signer.as_ref().filter(|_| is_verified) else { continue };
            let sources = known.sources(&self.signers, &signer.enclosed, &no_answers, signer.times);
            for path in signer.paths.iter().flatten().flatten() {
                for (position, status) in sources.of_path(path).iter().enumerate().take(path.len() - 1) {
                    // An expired certificate may be covered by an old CRL, and listed in today's.
                    if !status.is_covered || !status.certificate.is_valid_at(sources.at) {
                        found.extend(addresses_in(&path[position..]));
                    }
                }
            }
        }
        drop(known);
        found.sort_by(|one, other| (&one.url, other.until).cmp(&(&other.url, one.until)));
        found.dedup_by(|later, first| later.url == first.url);
        found.retain(|address| self.admit(address));
        found
    }

    /// Returns the addresses of the CRLs that cover the listed CAs below the topmost ones.
    #[must_use]
    pub fn crls_of_listed_cas(&self, now: UnixMillis) -> Vec<CrlAddress> {
        let valid = self.signers.listed().filter(|ca| ca.is_valid_at(now));
        let paths = valid.filter_map(|ca| self.signers.paths(ca, &[]).ok()).flatten();
        paths.filter(|path| path.len() > 1).flat_map(|path| addresses_in(&path)).collect()
    }

    /// Returns true if the CA of an address has a path to the CAs that are trusted now, and then takes its CRLs.
    pub fn admit(&self, address: &CrlAddress) -> bool {
        let parse = |der: &Blob| Certificate::parse_in(Profile::RelyingParty, der.as_slice()).ok();
        let cas = Vec::from_iter(address.cas.iter().map_while(parse));
        let Some(issuer) = cas.first() else { return false };
        if self.signers.lists(issuer) || self.learned.lock().contains(issuer) {
            return true;
        }
        let has_path = self.signers.paths(issuer, &cas).is_ok();
        let mut learned = self.learned.lock();
        let is_taken = has_path && learned.len() < LEARNED_MAX;
        learned.extend(is_taken.then(|| issuer.clone()));
        is_taken
    }
}

/// Returns the addresses in the first certificate of a verified path.
fn addresses_in(path: &[Certificate]) -> Vec<CrlAddress> {
    let (cas, until) = (Vec::from_iter(path[1..].iter().map(|ca| Blob::from(ca.der()))), path[0].not_after());
    let urls =
        path[0].published_at().into_iter().filter(|url| url.starts_with("http://") || url.starts_with("https://"));
    urls.map(|url| CrlAddress { url, until, cas: cas.clone() }).collect()
}
