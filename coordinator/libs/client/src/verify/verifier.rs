//! Verification with revocation, by CRLs at hand and by those of the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use warifu_api::{ApiClient, ApiError, ProblemCode, RevocationsBody, SignersAnswer};
use warifu_pki::{Certificate, Crl};
use warifu_protocol::limits::REVOCATION_QUERIES_MAX;
use warifu_protocol::wire::{RevocationQuery, SignerRevocation};
use warifu_protocol::{AnchorEntry, AnchorKind, CertificateHash, Sha256, SpkiHash, UnixMillis};

use super::checks::{Check, Concern};
use super::document::{VerifyOptions, verify};
use super::report::{Report, SignatureReport, Verdict};
use super::trust::Link;
use crate::error::chain;

/// A pharmacist waits for the verdict.
const CLUSTER_DEADLINE: Duration = Duration::from_secs(5);
/// Revoked certificates that are remembered for the time in which the cluster cannot be asked.
const REMEMBERED_MAX: usize = 100_000;
/// A CA's clock may be this far ahead.
const SKEW_MILLIS: u64 = 5 * 60 * 1000;

/// Trusted CAs, and what is known of their revocations.
#[derive(Debug, Default)]
pub struct Verifier {
    options: VerifyOptions,
    /// The keys of the CAs whose CRLs the cluster has.
    pinned: Vec<SpkiHash>,
    known: Arc<Mutex<Known>>,
}

#[derive(Debug, Default)]
struct Known {
    /// The latest CRL of each series, by the key that signed it.
    crls: BTreeMap<SpkiHash, BTreeMap<Sha256, Crl>>,
    /// The revocations that the cluster has reported.
    reported: BTreeMap<CertificateHash, SignerRevocation>,
}

/// The reason why a CRL is not used.
#[derive(Debug, thiserror::Error)]
pub enum CrlRefused {
    #[error("no trusted CA has signed this CRL; if it is genuine, add the certificate of `{0}` to the trusted ones")]
    Untrusted(String),
    #[error("this CRL is dated {0}, which is in the future; check the clock")]
    Early(UnixMillis),
}

impl Verifier {
    /// Trusts the anchors of `options`, and the signing CAs among those that a cluster pins.
    #[must_use]
    pub fn new(mut options: VerifyOptions, pinned: &[AnchorEntry]) -> Self {
        let signing = pinned.iter().filter(|anchor| anchor.kind == AnchorKind::HpkiSigning);
        let own = Vec::from_iter(signing.filter_map(|anchor| Certificate::parse(anchor.certificate.as_slice()).ok()));
        let pinned = own.iter().map(Certificate::spki_hash).collect();
        options.anchors.extend(own);
        Self { options, pinned, known: Arc::default() }
    }

    /// Shares the revocations that an earlier verifier knows.
    #[must_use]
    pub fn succeeding(self, earlier: &Self) -> Self {
        Self { known: Arc::clone(&earlier.known), ..self }
    }

    /// Verifies a CRL, and uses it unless a later one is known. Returns whether it is in use.
    pub fn add_crl(&self, crl: Crl, now: UnixMillis) -> Result<bool, CrlRefused> {
        let issuer = self.options.anchors.iter().find(|anchor| crl.verify(anchor).is_ok());
        let issuer = issuer.ok_or_else(|| CrlRefused::Untrusted(crl.issuer().to_string()))?;
        if crl.this_update() > now.plus(SKEW_MILLIS) {
            return Err(CrlRefused::Early(crl.this_update()));
        }
        let mut known = self.known.lock();
        let own = known.crls.entry(issuer.spki_hash()).or_default();
        let is_latest =
            own.get(&crl.series()).is_none_or(|other| other.number() < crl.number() || other.hash() == crl.hash());
        if is_latest {
            own.insert(crl.series(), crl);
        }
        Ok(is_latest)
    }

    /// Returns the names of the trusted CAs that are valid, are not pinned, and have no fresh CRL.
    #[must_use]
    pub fn without_crl(&self, now: UnixMillis) -> Vec<String> {
        let known = self.known.lock();
        let has_crl = |key| {
            self.pinned.contains(&key)
                || known.crls.get(&key).is_some_and(|own| own.values().any(|crl| crl.next_update() >= now))
        };
        let lacking =
            self.options.anchors.iter().filter(|anchor| anchor.is_valid_at(now) && !has_crl(anchor.spki_hash()));
        lacking.map(|anchor| anchor.subject().to_string()).collect()
    }

    /// Checks everything but revocation, which [`Self::check_revocation`] adds. It may take long for a large document.
    #[must_use]
    pub fn verify(&self, xml: &[u8]) -> Report {
        verify(xml, &self.options)
    }

    /// Completes reports with the CRLs at hand and, for the CAs that it pins, with those of the cluster.
    pub async fn check_revocation_at(&self, cluster: &ApiClient, reports: &mut [Report], now: UnixMillis) {
        let paths = reports.iter().flat_map(|report| &report.signatures).map(|signature| &signature.detail.path);
        let own = paths.filter(|path| path.iter().any(|link| self.pinned.contains(&link.issuer.spki_hash())));
        let links = Vec::from_iter(BTreeMap::from_iter(own.flatten().map(|link| (link.certificate.hash(), link))));
        let mut answers = BTreeMap::new();
        for part in links.chunks(REVOCATION_QUERIES_MAX) {
            let query = |(_, link): &(_, &Link)| RevocationQuery {
                certificate: link.certificate.der().into(),
                issuer: link.issuer.spki_hash(),
            };
            let body = RevocationsBody { certificates: part.iter().map(query).collect() };
            let answer = tokio::time::timeout(CLUSTER_DEADLINE, ask(cluster, &body)).await;
            match answer.map_err(|error| chain(&error)).and_then(|answer| answer.map_err(|error| chain(&error))) {
                Ok(answer) => answers.extend(part.iter().map(|(hash, _)| *hash).zip(answer.results)),
                Err(error) => {
                    tracing::warn!(error, "cannot ask the cluster about revocations");
                    break;
                }
            }
        }
        let mut known = self.known.lock();
        for (hash, answer) in &answers {
            if answer.listed && known.reported.len() < REMEMBERED_MAX {
                known.reported.insert(*hash, SignerRevocation { fresh_until: None, ..*answer });
            } else if !answer.listed && answer.fresh_until >= Some(now) {
                // A CA can release a certificate that was on hold.
                known.reported.remove(hash);
            }
        }
        reports.iter_mut().for_each(|report| known.conclude(report, &answers, now));
    }

    /// Completes a report with the CRLs at hand.
    pub fn check_revocation(&self, report: &mut Report, now: UnixMillis) {
        self.known.lock().conclude(report, &BTreeMap::new(), now);
    }
}

/// Waits for a busy coordinator, as the signing of the dispensing record would.
async fn ask(cluster: &ApiClient, body: &RevocationsBody) -> Result<SignersAnswer, ApiError> {
    loop {
        match cluster.check_signers(body).await {
            Err(error) if error.is(ProblemCode::RateLimited) || error.is(ProblemCode::Busy) => {
                tokio::time::sleep(CLUSTER_DEADLINE / 20).await
            }
            outcome => return outcome,
        }
    }
}

impl Known {
    fn conclude(&self, report: &mut Report, answers: &BTreeMap<CertificateHash, SignerRevocation>, now: UnixMillis) {
        let look_up = |Link { certificate, issuer }: &Link| {
            let crls = self.crls.get(&issuer.spki_hash()).into_iter().flat_map(BTreeMap::values);
            let at_hand = crls.filter(|crl| crl.covers(certificate).is_ok()).map(|crl| {
                let entry = crl.is_revoked(certificate.serial());
                SignerRevocation {
                    listed: entry.is_some(),
                    routine_since: entry.and_then(warifu_pki::RevokedEntry::routine_since),
                    fresh_until: Some(crl.next_update()),
                }
            });
            let of_cluster = [answers, &self.reported].map(|all| all.get(&certificate.hash()).copied());
            let found = at_hand
                .chain(of_cluster.into_iter().flatten())
                .fold(SignerRevocation::default(), SignerRevocation::and);
            // A CA may drop an expired certificate from its CRL.
            SignerRevocation { fresh_until: found.fresh_until.min(Some(certificate.not_after())), ..found }
        };
        for signature in report.signatures.iter_mut().filter(|signature| !signature.detail.path.is_empty()) {
            judge(&Vec::from_iter(signature.detail.path.iter().map(look_up)), signature, now);
            report.verdict = report.verdict.max(signature.verdict);
            report.valid &= signature.valid;
        }
    }
}

/// The signer chooses the date, so only a routine revocation spares the signatures that are dated before it.
fn judge(found: &[SignerRevocation], signature: &mut SignatureReport, now: UnixMillis) {
    let detail = &mut signature.detail;
    let is_spared =
        |one: &SignerRevocation| detail.signed_at.zip(one.routine_since).is_some_and(|(at, since)| at < since);
    if let Some(place) = found.iter().position(|one| one.listed && !is_spared(one)) {
        detail.checks.revocation = Check::Failed;
        signature.problem =
            Some(format!("the certificate of `{}` is revoked", detail.path[place].certificate.subject()));
        return signature.conclude(Verdict::Invalid);
    }
    detail.concerns.extend(found.iter().any(|one| one.listed).then_some(Concern::RevokedLater));
    if found.iter().all(|one| one.fresh_until >= Some(now)) {
        detail.checks.revocation = Check::Passed;
    } else {
        detail.concerns.push(Concern::RevocationNotChecked);
    }
    // Released clients read only the note, and the last concern is the gravest.
    signature.note = detail.concerns.last().map(|concern| concern.texts()[2]).or(signature.note);
}
