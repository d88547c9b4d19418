//! The registrar's two requests that change something: a submission and a decision.

use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::task::block_in_place;
use warifu_api::ProblemCode;
use warifu_application::{ApplicationStatus, Dossier, OfficerVerdict, Reason, SignedDecision, Stage, Submission, cms};
use warifu_client::clock::now;
use warifu_client::cluster::{ChainMemory, Trust};
use warifu_client::files;
use warifu_facts::applications::{Event, Rejection, note_revocation, place};
use warifu_facts::{Asker, Sites};
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::transport::KnownKeys;
use warifu_protocol::{Blob, ClusterRecord, Name, Sha256, SpkiHash};

use crate::authority::Exchange;
use crate::clients::Clients;
use crate::comparison::Withdrawn;
use crate::config::Config;
use crate::error::{Failure, StartError};
use crate::examine;
use crate::issuers::{Issuers, SKEW_MILLIS};
use crate::licences::Licences;
use crate::metrics::Metrics;
use crate::ocsp::Occasion;
use crate::pinned::{Misfits, check_signer};
use crate::store::Store;
use crate::streaks::Streaks;

/// The state that requests and the worker share. It needs a multi-threaded runtime, because it blocks in place.
pub(crate) struct Registrar {
    pub(crate) config: Config,
    pub(crate) clients: Clients,
    pub(crate) metrics: Metrics,
    pub(crate) sites: Sites,
    pub(crate) issuers: Issuers,
    /// Wakes the worker.
    pub(crate) work: Notify,
    /// The reason why the worker advances no application.
    pub(crate) stall: Mutex<Option<String>>,
    /// The failures to get the CSRs of next keys.
    pub(crate) streaks: Streaks,
    pub(crate) licences: Licences,
    pub(crate) withdrawn: Withdrawn,
    submissions: Semaphore,
    store: Mutex<Store>,
}

/// Submissions that are checked at once; further ones wait. Each may run a licence command.
const SUBMISSIONS_MAX: usize = 8;

impl KnownKeys for Registrar {
    fn knows(&self, spki: &SpkiHash) -> bool {
        self.clients.find(*spki, Instant::now()).is_some()
    }
}

impl Registrar {
    pub(crate) fn open(config: Config) -> Result<Self, StartError> {
        let trust = Trust::load(&config.genesis, None, config.roster_pin)?;
        let cluster = trust.genesis.cluster();
        let sites = Sites::new(&config.connection(), trust, Asker::default())?
            .of_service(ChainMemory::new(&config.data, cluster), |text| tracing::warn!("{text}"));
        let issuers = Issuers::load(&config.issuers, &config.ocsp, config.crl_hours)?;
        let licences = Licences::load(&config.licences, &config.directory)?;
        let mut store = Store::open(&config.data, &config.sealing_key, cluster)?;
        store.notifies = config.notices.is_some();
        files::make_directory(&config.ca.directory)?;
        let (work, submissions) = (Notify::new(), Semaphore::new(SUBMISSIONS_MAX));
        let (clients, metrics) = (Clients::new(config.clients.clone()), Metrics::new());
        Ok(Self {
            config,
            clients,
            metrics,
            sites,
            issuers,
            work,
            stall: Mutex::default(),
            streaks: Streaks::default(),
            licences,
            withdrawn: Withdrawn::default(),
            submissions,
            store: Mutex::new(store),
        })
    }

    pub(crate) fn store<T>(&self, work: impl FnOnce(&mut Store) -> T) -> T {
        block_in_place(|| work(&mut self.store.lock()))
    }

    /// Returns the officers and anchors of the roster that t nodes have applied.
    pub(crate) async fn cluster(&self) -> Result<ClusterRecord, Failure> {
        Ok(self.sites.applied_roster().await?.cluster().clone())
    }

    /// Returns the roster that the sites signed last, for checks that go on while they are away.
    pub(crate) fn known_cluster(&self) -> ClusterRecord {
        self.sites.trust().expect("the sites were opened with a genesis").roster.cluster().clone()
    }

    pub(crate) fn misfits(&self, cluster: &ClusterRecord) -> Misfits {
        Misfits::of(&self.config.keys, &self.issuers, cluster)
    }

    /// Checks and stores an application. Of those that it refuses, it keeps only the ones that the register refused.
    pub(crate) async fn submit(&self, portal: &Name, submission: &Submission) -> Result<ApplicationStatus, Failure> {
        let _permit = self.submissions.acquire().await.map_err(Failure::unavailable)?;
        let verified = block_in_place(|| verify(submission))?;
        let cluster = self.cluster().await;
        let known = cluster.clone().unwrap_or_else(|_| self.known_cluster());
        let signer = self.issuers.check(&verified.signer, &known, Occasion::Submission, now(), now()).await;
        let new = match signer.and_then(|signer| examine::open(&verified, signer, portal, now())) {
            Ok(new) => new,
            Err(failure) => {
                return self.store(|store| accepted_before(store, &verified.content, submission)).ok_or(failure);
            }
        };
        let status = match self.store(|store| store.repeated(&new))? {
            Some(old) => old.status,
            None => {
                let checked = self.check_new(new, &verified.signer, &cluster?).await?;
                self.store(|store| store.insert(checked, submission))?.status
            }
        };
        tracing::info!(application = %status.id, %portal, stage = status.stage.word(), "received an application");
        match status.refusal {
            Some(refusal) => Err(refusal.into()),
            None => Ok(status),
        }
    }

    async fn check_new(
        &self,
        mut dossier: Dossier,
        signer: &Certificate,
        cluster: &ClusterRecord,
    ) -> Result<Dossier, Failure> {
        cluster.check_converted()?;
        if let Some(reason) = self.misfits(cluster).fatal.pop() {
            return Err(Failure::Unavailable(reason));
        }
        check_signer(signer, cluster, now())?;
        let card = self.check_cards(&[&dossier], cluster, self.config.application_days).await?.remove(0);
        // A holder who names the wrong credential is told that, and not that her own card is in use.
        if card != Err(Reason::CardInUse.into()) {
            card.clone()?;
        }
        if let Ok(certificate) = Certificate::parse(dossier.application.card_certificate.as_slice())
            && self.issuers.is_card_revoked(&certificate, cluster, now()).await
        {
            return Err(Reason::CardRefused.because("its certificate is revoked").into());
        }
        let answer = self.licences.ask(&dossier.application, dossier.birth_date()).await;
        examine::judge(&mut dossier, answer);
        if dossier.status.stage == Stage::Review {
            let found = self.find_holder(&dossier).await?;
            place(&mut dossier, found.existing, found.is_id_used, now())?;
            note_revocation(&mut dossier, found.revocation);
            card?;
            // Her earlier application must not be in the way if it would fail now.
            let mut earlier = self.store(|store| store.of_holder(&dossier.application.holder()))?;
            earlier.retain(|earlier| Stage::OPEN.contains(&earlier.status.stage));
            if !earlier.is_empty() {
                self.refresh(earlier).await?;
            }
        }
        Ok(dossier)
    }

    /// Records an officer's decision.
    pub(crate) async fn decide(&self, signed: SignedDecision) -> Result<Dossier, Failure> {
        let (id, officer) = (signed.decision.application, signed.decision.officer.clone());
        let cluster = self.cluster().await?;
        if !signed.is_authorized(&cluster) {
            let detail = "the decision is not signed by an operator or security officer of the cluster";
            return Err(Failure::request(403, ProblemCode::DecisionUnauthorized, detail));
        }
        if signed.decision.at.distance(now()) > SKEW_MILLIS {
            let detail = "the decision is not current; check the clock";
            return Err(Failure::request(422, ProblemCode::DecisionExpired, detail));
        }
        let waiting = self.store(|store| store.find(&id.to_string()))?;
        if matches!(signed.decision.verdict, OfficerVerdict::Accept { .. })
            && Stage::OPEN.contains(&waiting.status.stage)
        {
            cluster.check_converted()?;
            self.store(|store| store.check_turn(&waiting))?;
            let checked = self.check(vec![waiting.clone()], &cluster).await?.remove(0);
            if let Some(refusal) = checked.status.refusal {
                return Err(refusal.into());
            }
            if checked.has_more_doubts_than(&waiting) {
                return Err(Rejection::CheckNeeded.into());
            }
        }
        let mut decided = [self.apply(id, Event::Decided(signed))?];
        if decided[0].status.stage == Stage::Withdrawal && self.config.ca.command.is_none() {
            // A person must not carry its CSR to the CA. A certificate's file stays, because the CA must revoke it.
            Exchange::of(&self.config, &decided[0]).withdraw_csr();
        }
        self.bring_up_to_date(&mut decided).await;
        let [dossier] = decided;
        tracing::info!(application = %id, %officer, stage = dossier.status.stage.word(), "recorded a decision");
        self.work.notify_one();
        Ok(dossier)
    }
}

/// Verifies the signature of a submission.
pub(crate) fn verify(Submission { cms, application, .. }: &Submission) -> Result<cms::Verified, Failure> {
    Ok(cms::verify(cms.as_slice(), application.as_ref().map(Blob::as_slice))?)
}

/// Returns the status of an accepted application that is handed in again, whatever has become of its signer's
/// certificate.
pub(crate) fn accepted_before(store: &Store, content: &[u8], submission: &Submission) -> Option<ApplicationStatus> {
    let id = Sha256::new(sha256(content));
    let status = store.find(&id.to_string()).ok()?.status;
    let is_same = store.original(id).ok()?.cms == submission.cms;
    (is_same && !matches!(status.stage, Stage::Review | Stage::Refused)).then_some(status)
}
