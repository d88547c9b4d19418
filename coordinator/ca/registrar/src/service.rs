//! The registrar's two requests that change something: a submission and a decision.

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::task::block_in_place;
use warifu_api::{ProblemCode, RevocationsBody};
use warifu_application::{
    Application, Dossier, Reason, SignedDecision, Stage, Standing, Submission, Task, Verdict, cms,
};
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::files;
use warifu_facts::directory::Lookup;
use warifu_facts::{Fallback, Sites};
use warifu_protocol::canonical::sha256;
use warifu_protocol::transport::KnownKeys;
use warifu_protocol::wire::RevocationQuery;
use warifu_protocol::{Blob, ClusterRecord, Name, Sha256, SpkiHash};

use crate::authority::Exchange;
use crate::config::{Client, Config};
use crate::error::{Failure, StartError};
use crate::issuers::{Issuers, SKEW_MILLIS};
use crate::licences::Licences;
use crate::metrics::Metrics;
use crate::store::Store;
use crate::{examine, holder};

/// The state that requests and the worker share. It needs a multi-threaded runtime, because it blocks in place.
pub(crate) struct Registrar {
    pub(crate) config: Config,
    /// The clients of the last reload.
    pub(crate) clients: Mutex<Vec<Client>>,
    pub(crate) metrics: Metrics,
    pub(crate) sites: Sites,
    pub(crate) issuers: Issuers,
    /// Wakes the worker.
    pub(crate) work: Notify,
    /// The reason why the worker advances no application.
    pub(crate) stall: Mutex<Option<String>>,
    pub(crate) licences: Licences,
    submissions: Semaphore,
    store: Mutex<Store>,
}

/// Submissions that are checked at once; further ones wait. Each may run a licence command.
const SUBMISSIONS_MAX: usize = 8;

impl KnownKeys for Registrar {
    fn knows(&self, spki: &SpkiHash) -> bool {
        self.clients.lock().iter().any(|client| client.spki == *spki)
    }
}

impl Registrar {
    pub(crate) fn open(config: Config) -> Result<Self, StartError> {
        let trust = Trust::load(&config.genesis, None, config.roster_pin)?;
        let cluster = trust.genesis.cluster();
        let sites = Sites::new(&config.connection(), trust, Fallback::Never)?;
        let issuers = Issuers::load(&config.issuers, config.crl_hours)?;
        let licences = Licences::load(&config.licences, &config.directory)?;
        let store = Mutex::new(Store::open(&config.data, &config.sealing_key, cluster)?);
        files::make_directory(&config.ca.directory)?;
        let (work, submissions) = (Notify::new(), Semaphore::new(SUBMISSIONS_MAX));
        let (clients, metrics) = (Mutex::new(config.clients.clone()), Metrics::new());
        Ok(Self {
            config,
            clients,
            metrics,
            sites,
            issuers,
            work,
            stall: Mutex::default(),
            licences,
            submissions,
            store,
        })
    }

    pub(crate) fn store<T>(&self, work: impl FnOnce(&mut Store) -> T) -> T {
        block_in_place(|| work(&mut self.store.lock()))
    }

    /// Returns the officers and anchors of the roster that t nodes have applied.
    pub(crate) async fn cluster(&self) -> Result<ClusterRecord, Failure> {
        Ok(self.sites.applied_roster().await.map_err(Failure::unavailable)?.cluster().clone())
    }

    /// Tells the reader of an accepted application what the worker waits for.
    pub(crate) fn explain(&self, dossier: &mut Dossier) {
        if let Some(reason) = self.stall.lock().as_ref().filter(|_| Stage::RUNNING.contains(&dossier.standing.stage)) {
            dossier.problem = Some(format!("the registrar is waiting: {reason}"));
        }
    }

    /// Checks and stores an application. Of those that it refuses, it keeps only the ones that the register refused.
    pub(crate) async fn submit(&self, portal: &Name, submission: &Submission) -> Result<Standing, Failure> {
        let _permit = self.submissions.acquire().await.map_err(Failure::unavailable)?;
        let verified = block_in_place(|| verify(submission))?;
        let new = match block_in_place(|| examine::authenticate(&verified, &self.issuers, portal, now())) {
            Ok(new) => new,
            Err(failure) => {
                return self.store(|store| accepted_before(store, &verified.content, submission)).ok_or(failure);
            }
        };
        let standing = match self.store(|store| store.repeated(&new))? {
            Some(old) => old.standing,
            None => {
                let checked = self.check(new).await?;
                self.store(|store| store.insert(checked, submission))?.standing
            }
        };
        tracing::info!(application = %standing.id, %portal, stage = standing.stage.word(), "received an application");
        match standing.refusal {
            Some(refusal) => Err(refusal.into()),
            None => Ok(standing),
        }
    }

    async fn check(&self, mut dossier: Dossier) -> Result<Dossier, Failure> {
        let cluster = self.cluster().await?;
        let issuer = examine::check_terms(&dossier.application, &cluster, self.config.application_days, now())?;
        self.check_card(&dossier.application, issuer).await?;
        let answer = self.licences.ask(&dossier.application, dossier.birth_date()).await;
        examine::judge(&mut dossier, answer);
        if dossier.standing.stage == Stage::Review {
            let Application { licence, registration_number, binding, .. } = &dossier.application;
            let existing = holder::existing(&self.sites, *licence, registration_number).await?;
            let named = self.sites.look_up(&[Lookup::Credential(binding.credential)]).await;
            let is_id_used = named.map_err(Failure::unavailable)?.iter().any(|rows| !rows.is_empty());
            holder::place(&mut dossier, existing, is_id_used, now())?;
        }
        Ok(dossier)
    }

    /// Asks a coordinator whether the card is revoked. Nodes check that themselves, but only when the key exists already.
    async fn check_card(&self, application: &Application, issuer: SpkiHash) -> Result<(), Failure> {
        let certificates = vec![RevocationQuery { certificate: application.card_certificate.clone(), issuer }];
        let answer =
            self.sites.client().revocations(&RevocationsBody { certificates }).await.map_err(Failure::unavailable)?;
        match answer.results.first() {
            Some(view) if view.listed => Err(Reason::CardRefused.because("its certificate is revoked").into()),
            Some(view) if view.fresh_until.is_some_and(|until| until >= now()) => Ok(()),
            _ => Err(Failure::Unavailable(
                "the cluster has no fresh CRL of the card's CA; its desk must upload one".into(),
            )),
        }
    }

    /// Repeats the checks whose result can change while an application waits for review.
    async fn check_again(&self, mut dossier: Dossier, cluster: &ClusterRecord) -> Result<(), Failure> {
        let signer = verify(&self.store(|store| store.original(dossier.id()))?)?.signer;
        block_in_place(|| self.issuers.check(&signer, now()))?;
        // The application's age counts only when it is handed in.
        let issuer = examine::check_terms(&dossier.application, cluster, u16::MAX, now())?;
        self.check_card(&dossier.application, issuer).await?;
        let answer = self.licences.ask(&dossier.application, dossier.birth_date()).await;
        examine::judge(&mut dossier, answer);
        match dossier.standing.refusal {
            Some(refusal) => Err(refusal.into()),
            None => Ok(()),
        }
    }

    /// Records an officer's decision.
    pub(crate) async fn decide(&self, signed: SignedDecision) -> Result<Standing, Failure> {
        let (id, officer) = (signed.decision.application, signed.decision.officer.clone());
        let cluster = self.cluster().await?;
        if !signed.is_authorized(&cluster) {
            let detail = "the decision is not signed by an operator or security officer of the cluster";
            return Err(Failure::request(403, ProblemCode::DecisionUnauthorized, detail));
        }
        if signed.decision.at.distance(now()) > SKEW_MILLIS {
            return Err(Failure::request(
                422,
                ProblemCode::DecisionExpired,
                "the decision is not current; check the clock",
            ));
        }
        let waiting = self.store(|store| store.find(&id.to_string()))?;
        if waiting.standing.stage == Stage::Review && matches!(signed.decision.verdict, Verdict::Accept { .. }) {
            self.check_again(waiting, &cluster).await?;
        }
        let dossier = self.store(|store| store.update(id, now(), |dossier| record(dossier, signed)))?;
        if dossier.standing.stage == Stage::Refused && self.config.ca.command.is_none() {
            // A person must not carry its CSR to the CA. A certificate's file stays, because the CA must revoke it.
            Exchange::of(&self.config, &dossier).withdraw_csr();
        }
        let standing = dossier.standing;
        tracing::info!(application = %id, %officer, stage = standing.stage.word(), "recorded a decision");
        self.work.notify_one();
        Ok(standing)
    }
}

/// Verifies the signature of a submission.
pub(crate) fn verify(Submission { cms, application }: &Submission) -> Result<cms::Verified, Failure> {
    Ok(cms::verify(cms.as_slice(), application.as_ref().map(Blob::as_slice))?)
}

/// Returns the standing of an accepted application that is handed in again, whatever has become of its signer's
/// certificate.
pub(crate) fn accepted_before(store: &Store, content: &[u8], submission: &Submission) -> Option<Standing> {
    let id = Sha256::new(sha256(content));
    let standing = store.find(&id.to_string()).ok()?.standing;
    let is_same = store.original(id).ok()?.cms == submission.cms;
    (is_same && !matches!(standing.stage, Stage::Review | Stage::Refused)).then_some(standing)
}

/// Applies a decision. A repetition changes nothing, and an application can be refused until it is done.
pub(crate) fn record(dossier: &mut Dossier, signed: SignedDecision) -> Result<(), Failure> {
    let standing = &mut dossier.standing;
    match (&signed.decision.verdict, standing.stage) {
        (Verdict::Accept { .. }, Stage::Refused) | (Verdict::Refuse { .. }, Stage::Done) => {
            let detail = format!("the application is {} already", standing.stage.word());
            return Err(Failure::request(409, ProblemCode::ApplicationClosed, detail));
        }
        (Verdict::Accept { checked: None }, Stage::Review) if !dossier.doubts.is_empty() => {
            let detail = "a person must check this application; state what was checked";
            return Err(Failure::request(422, ProblemCode::CheckNeeded, detail));
        }
        (Verdict::Accept { .. }, Stage::Review) => {
            standing.stage = match dossier.task {
                Task::New => Stage::Key,
                Task::Renewal { .. } => Stage::Certificate,
                Task::FurtherCard => Stage::Installation,
            };
        }
        (Verdict::Accept { .. }, _) | (Verdict::Refuse { .. }, Stage::Refused) => return Ok(()),
        (Verdict::Refuse { reason }, _) => {
            (standing.stage, standing.refusal) =
                (Stage::Refused, Some(Reason::RefusedByOfficer.because(reason.as_str())));
            dossier.problem = None;
        }
    }
    dossier.decisions.push(signed);
    Ok(())
}
