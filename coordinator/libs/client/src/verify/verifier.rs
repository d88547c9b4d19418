//! The verifier: trusted CAs, and what CRLs and the cluster have said about their certificates.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use const_oid::ObjectIdentifier;
use parking_lot::Mutex;
use warifu_api::{ApiClient, ApiError, ProblemCode, RevocationsBody, SignersAnswer};
use warifu_pki::{Certificate, Crl, TrustAnchor};
use warifu_protocol::limits::REVOCATION_QUERIES_MAX;
use warifu_protocol::wire::{RevocationQuery, SignerRevocation};
use warifu_protocol::{AnchorEntry, AnchorKind, CertificateHash, SpkiHash, UnixMillis};

use super::hierarchy::{Hierarchy, Path, is_same_ca};
use super::report::{Report, SignatureReport};
use super::revocations::Revocations;
use super::signer::HPKI_TEST_POLICY;
use super::status::{Answers, Enclosed, Sources};
use super::times::{SKEW_MILLIS, Times};
use crate::error::chain;

/// A pharmacist waits for the verdict.
const CLUSTER_DEADLINE: Duration = Duration::from_secs(5);
/// Revoked certificates that are remembered for the time in which the cluster cannot be asked.
const REMEMBERED_MAX: usize = 100_000;

/// What a user trusts.
#[derive(Debug, Clone, Default)]
pub struct VerifyOptions {
    /// The CAs of signers; with none, chains are not checked.
    pub anchors: Vec<Certificate>,
    /// If there are any, every path through one of the `anchors` needs one of these policies.
    pub policies: Vec<ObjectIdentifier>,
    /// The CAs of timestamp authorities.
    pub timestamp_anchors: Vec<Certificate>,
    /// Keys whose CRLs also cover what a linked key of their CA has issued.
    pub crl_signers: Vec<Certificate>,
    /// Lets a test card pass where no policy is required.
    pub allow_test_policy: bool,
    /// True if the user lists no CRLs, and leaves it to the verdicts to find them.
    pub finds_crls: bool,
    /// The time that stands in for the present.
    pub at: Option<UnixMillis>,
}

/// Trusted CAs, and what is known of their revocations.
#[derive(Debug, Default)]
pub struct Verifier {
    pub(super) signers: Hierarchy,
    pub(super) stampers: Hierarchy,
    pub(super) are_cas_listed: bool,
    pub(super) allows_test_policy: bool,
    pub(super) finds_crls: bool,
    /// The CAs below the trusted ones that are known only from documents.
    pub(super) learned: Mutex<Vec<Certificate>>,
    pub(super) at: Option<UnixMillis>,
    /// The CAs whose CRLs the cluster has.
    pinned: Vec<Certificate>,
    pub(super) known: Arc<Mutex<Known>>,
}

#[derive(Debug, Default)]
pub(super) struct Known {
    crls: Revocations,
    /// The revocations that the cluster has reported.
    reported: Answers,
    /// For the key of a CA, the rest of the last path from an unlisted certificate that a verdict found uncovered.
    pub(super) uncovered: BTreeMap<SpkiHash, Path>,
}

/// What the cluster has just said about some certificates.
#[derive(Debug, Default)]
pub struct ClusterAnswers(Answers);

/// The reason why a CRL is not used.
#[derive(Debug, thiserror::Error)]
pub enum CrlRefused {
    #[error(
        "no trusted CA has signed this CRL; if it is genuine, add the certificate of `{0}` to the trusted CAs \
         or timestamp CAs; it needs the key usage cRLSign"
    )]
    Untrusted(String),
    #[error("this CRL is dated {0}, which is in the future; check the clock")]
    Early(UnixMillis),
}

impl Verifier {
    /// Trusts the CAs of `options`, and the signing CAs among those that a cluster pins.
    #[must_use]
    pub fn new(options: VerifyOptions, pinned: &[AnchorEntry]) -> Self {
        let pins = TrustAnchor::usable(pinned.iter().filter(|anchor| anchor.kind == AnchorKind::HpkiSigning));
        let pinned = Vec::from_iter(pins.iter().map(|pin| pin.certificate.clone()));
        let mut signers = Hierarchy::new(options.anchors.iter().chain(&pinned).cloned());
        options.anchors.iter().for_each(|ca| signers.require(ca, &options.policies));
        for ca in &pinned {
            // The sites accept the policies of either pin of one CA.
            let own = pins.iter().filter(|pin| is_same_ca(&pin.certificate, ca));
            signers.require(ca, &Vec::from_iter(own.flat_map(|pin| pin.policies.clone())));
        }
        signers.crl_signers = options.crl_signers;
        let is_trial =
            !pins.is_empty() && pins.iter().flat_map(|pin| &pin.policies).all(|policy| *policy == HPKI_TEST_POLICY);
        Self {
            signers,
            stampers: Hierarchy::new(options.timestamp_anchors),
            are_cas_listed: !options.anchors.is_empty(),
            allows_test_policy: options.allow_test_policy || is_trial,
            finds_crls: options.finds_crls,
            learned: Mutex::default(),
            at: options.at,
            pinned,
            known: Arc::default(),
        }
    }

    /// Shares the revocations that an earlier verifier knows.
    #[must_use]
    pub fn succeeding(self, earlier: &Self) -> Self {
        Self { known: Arc::clone(&earlier.known), ..self }
    }

    #[must_use]
    pub fn has_timestamp_cas(&self) -> bool {
        !self.stampers.is_empty()
    }

    /// Verifies a CRL, and counts its entries beside those of all others. Returns whether it is the latest of its series.
    pub fn add_crl(&self, crl: &Crl, now: UnixMillis) -> Result<bool, CrlRefused> {
        let learned = self.learned.lock().clone();
        let signer =
            self.signers.listed().chain(self.stampers.listed()).chain(&learned).find(|ca| crl.verify(ca).is_ok());
        let signer = signer.ok_or_else(|| CrlRefused::Untrusted(crl.issuer().to_string()))?;
        if crl.this_update() > now.plus(SKEW_MILLIS) {
            return Err(CrlRefused::Early(crl.this_update()));
        }
        Ok(self.known.lock().crls.add(crl, signer))
    }

    /// Judges reports again, after asking the cluster about the paths through the CAs that it pins.
    pub async fn check_revocation_at(
        &self,
        cluster: &ApiClient,
        reports: &mut [Report],
        now: UnixMillis,
    ) -> ClusterAnswers {
        let queries = self.queries(reports);
        let mut answers = Answers::new();
        for part in queries.chunks(REVOCATION_QUERIES_MAX) {
            let body = RevocationsBody { certificates: part.iter().map(|(_, query)| query.clone()).collect() };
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
        drop(known);
        let answers = ClusterAnswers(answers);
        self.judge_again(reports, &answers);
        answers
    }

    /// Judges reports again, with the CRLs that were added since.
    pub fn judge_again(&self, reports: &mut [Report], answers: &ClusterAnswers) {
        for report in reports {
            report.signatures.iter_mut().for_each(|signature| self.judge(signature, &answers.0));
            report.conclude();
        }
    }

    fn queries(&self, reports: &[Report]) -> Vec<(CertificateHash, RevocationQuery)> {
        let signers = reports.iter().flat_map(|report| &report.signatures).flat_map(|one| &one.detail.signer);
        let paths = signers.flat_map(|signer| &signer.paths).flatten().flatten().filter(|path| self.is_pinned(path));
        let mut links = BTreeMap::from_iter(paths.flat_map(|path| path.windows(2)).map(|link| (link[0].hash(), link)));
        // One certificate outside the nodes' profile would fail the whole request.
        links.retain(|_, link| Certificate::parse(link[0].der()).is_ok());
        let query =
            |link: &[Certificate]| RevocationQuery { certificate: link[0].der().into(), issuer: link[1].spki_hash() };
        links.into_iter().map(|(hash, link)| (hash, query(link))).collect()
    }

    /// Returns true if the cluster pins one of these CAs.
    pub(super) fn is_pinned(&self, cas: &[Certificate]) -> bool {
        cas.iter().any(|ca| self.pinned.iter().any(|pinned| is_same_ca(pinned, ca)))
    }

    /// Judges a signature's signer, if the checks got that far.
    pub(super) fn judge(&self, signature: &mut SignatureReport, answers: &Answers) {
        let Some(signer) = signature.detail.signer.clone() else { return };
        let mut known = self.known.lock();
        let judgement = signature.judge(&signer, known.sources(&self.signers, &signer.enclosed, answers, signer.times));
        for (position, link) in judgement.path.windows(2).enumerate().filter(|(_, link)| !link[0].is_covered) {
            let (certificate, issuer) = (link[0].certificate, link[1].certificate);
            if !self.signers.lists(certificate) && certificate.is_valid_at(signer.times.now) {
                let rest = judgement.path[position..].iter().map(|status| status.certificate.clone());
                known.uncovered.insert(issuer.spki_hash(), rest.collect());
            }
        }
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
    pub(super) fn sources<'a>(
        &'a self,
        hierarchy: &'a Hierarchy,
        enclosed: &'a Enclosed,
        answers: &'a Answers,
        times: Times,
    ) -> Sources<'a> {
        let cluster = [&self.reported, answers];
        Sources { hierarchy, loaded: &self.crls, enclosed, cluster, at: times.present(), stamped: times.stamped }
    }
}
