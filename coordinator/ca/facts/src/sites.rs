//! Asking the sites through one coordinator after the other, and the rule for clusters that sign no facts.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use warifu_api::retry::patiently;
use warifu_api::{ApiClient, ApiError, FactsAnswer, ProblemCode};
use warifu_client::cluster::Trust;
use warifu_client::connection::{Connection, ConnectionError};
use warifu_client::error::chain;
use warifu_protocol::facts::{Answer, FactQuery, QUESTIONS_MAX, Question, TallyError};
use warifu_protocol::{Challenge, ClusterRecord, ConsentsFile, NodeId, RosterChain, Sha256};

use crate::error::{FactsError, Failure};
use crate::memory::Memory;

/// Further rounds through all coordinators while nodes are merely behind. The error is returned after the last.
const REPEATS_MAX: u32 = 3;
const REPEAT_PAUSE: Duration = Duration::from_millis(300);
/// The time for the journals' answer, which only comments on orders that are already in force.
const JOURNALS_DEADLINE: Duration = Duration::from_secs(2);

/// The sites of one cluster, as reached through its coordinators. Clones share what they have learnt.
#[derive(Clone, Debug)]
pub struct Sites {
    client: ApiClient,
    /// The time for t nodes to show a change.
    pub(crate) timeout: Duration,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// Its roster is the newest under which nodes have signed facts, or else the local one.
    trust: Mutex<Option<Arc<Trust>>>,
    /// The file that the genesis is from, if it was remembered and not given.
    recalled: Option<PathBuf>,
    fallback: Fallback,
    has_had_facts: AtomicBool,
    has_fallen_back: AtomicBool,
}

/// The behaviour towards a cluster that is too old to sign facts.
#[derive(Clone, Debug)]
pub enum Fallback {
    /// It is an error. This is for a service that nobody watches.
    Never,
    /// The coordinator is believed, and `warn` is called once. It is still an error with a roster pin, or if `memory`
    /// shows that the cluster has signed facts before.
    Warn { memory: Option<Memory>, warn: fn(&str) },
}

impl Sites {
    /// Creates the client; nothing is sent.
    pub fn new(connection: &Connection, trust: Trust, fallback: Fallback) -> Result<Self, ConnectionError> {
        Ok(Self::of(connection.client()?, connection.timeout, Some(trust), None, fallback))
    }

    /// As [`Self::new`], with the genesis that is remembered for the coordinator. Without one, there are no facts.
    pub fn recall(
        connection: &Connection,
        roster: Option<&Path>,
        pin: Option<Sha256>,
        fallback: Fallback,
    ) -> Result<Self, FactsError> {
        let client = connection.client()?;
        let recalled = fallback.memory().and_then(|memory| memory.of_coordinators(&client));
        let trust = recalled.as_deref().map(|genesis| Trust::load(genesis, roster, pin)).transpose()?;
        if trust.is_none() && (pin.is_some() || matches!(fallback, Fallback::Never)) {
            return Err(FactsError::NoGenesis);
        }
        Ok(Self::of(client, connection.timeout, trust, recalled, fallback))
    }

    fn of(
        client: ApiClient,
        timeout: Duration,
        trust: Option<Trust>,
        recalled: Option<PathBuf>,
        fallback: Fallback,
    ) -> Self {
        let (trust, has_had_facts, has_fallen_back) = (Mutex::new(trust.map(Arc::new)), false.into(), false.into());
        Self { client, timeout, shared: Arc::new(Shared { trust, recalled, fallback, has_had_facts, has_fallen_back }) }
    }

    /// Returns the client, for requests whose answers are only shown or are verified in another way.
    #[must_use]
    pub const fn client(&self) -> &ApiClient {
        &self.client
    }

    /// Returns the directory in which this machine remembers clusters, if it has one.
    #[must_use]
    pub fn memory(&self) -> Option<&Memory> {
        self.shared.fallback.memory()
    }

    /// Returns true if the latest result rests on the coordinator alone.
    #[must_use]
    pub fn is_unverified(&self) -> bool {
        self.shared.has_fallen_back.load(Ordering::Relaxed) && !self.shared.has_had_facts.load(Ordering::Relaxed)
    }

    /// Returns the file that the genesis is from, if it was remembered and not given.
    pub fn recalled(&self) -> Option<&Path> {
        self.shared.recalled.as_deref()
    }

    /// Fetches the roster, and verifies its signatures and the pin. This needs no facts, so the roster may be old, or end
    /// in an order that was never applied.
    pub async fn served_roster(&self) -> Result<RosterChain, FactsError> {
        let trust = self.trust().ok_or(FactsError::NoGenesis)?;
        served_roster(&self.client, &trust).await
    }

    /// Returns the roster that t nodes have applied. After a fallback it is [`Self::served_roster`].
    pub async fn applied_roster(&self) -> Result<RosterChain, FactsError> {
        match self.ask_part(&[]).await?.and_then(|_| self.trust()) {
            Some(trust) => Ok(trust.roster.clone()),
            None => self.served_roster().await,
        }
    }

    /// Returns true if t nodes have applied a roster with these nodes, so that shares may be sealed for them.
    pub async fn has_nodes_of(&self, cluster: &ClusterRecord) -> Result<bool, FactsError> {
        let is_same = || self.trust().is_some_and(|trust| trust.roster.cluster().nodes == cluster.nodes);
        let is_known = self.shared.has_had_facts.load(Ordering::Relaxed) && is_same();
        Ok(is_known || self.ask_part(&[]).await?.is_none() || is_same())
    }

    /// Returns the roster under which receipts count, or `None` without a genesis. It asks for no facts.
    pub async fn roster_for_receipts(&self) -> Result<Option<ClusterRecord>, FactsError> {
        let Some(trust) = self.trust_or_warn() else { return Ok(None) };
        match self.served_roster().await {
            Ok(roster) => Ok(Some(roster.cluster().clone())),
            // The coordinator could as well have served this one.
            Err(error) => trust.pinned().map(|cluster| Some(cluster.clone())).map_err(|_| error),
        }
    }

    /// Returns whether enough sites have journalled these recent orders for them to outlast any recovery. It is `None`
    /// without backups, or without an answer in time.
    pub async fn are_journalled(&self, orders: &[Sha256]) -> Option<bool> {
        let trust = self.trust().filter(|_| !orders.is_empty())?;
        for part in orders.chunks(QUESTIONS_MAX) {
            let questions = Vec::from_iter(part.iter().copied().map(Question::Journalled));
            let asked = self.ask_one(self.client.clone(), &trust, &questions);
            match tokio::time::timeout(JOURNALS_DEADLINE, asked).await.ok()? {
                Ok(answers) if answers.iter().all(|answer| *answer == Answer::Journalled(Some(true))) => {}
                Err(Failure::Tally { error: TallyError::Disagreement { .. }, .. }) => return Some(false),
                _ => return None,
            }
        }
        Some(true)
    }

    /// Returns the answer that t nodes have signed for each question, or `None` after a fallback.
    pub(crate) async fn ask(&self, questions: &[Question]) -> Result<Option<Vec<Answer>>, FactsError> {
        let mut all = Vec::with_capacity(questions.len());
        for part in questions.chunks(QUESTIONS_MAX) {
            let Some(answers) = self.ask_part(part).await? else { return Ok(None) };
            all.extend(answers);
        }
        Ok(Some(all))
    }

    async fn ask_part(&self, questions: &[Question]) -> Result<Option<Vec<Answer>>, FactsError> {
        let Some(trust) = self.trust_or_warn() else { return Ok(None) };
        let mut repeats = 0;
        let failures = loop {
            let failures = match from_any(&self.client, |one| self.ask_one(one, &trust, questions)).await {
                Ok(answers) => {
                    if !self.shared.has_had_facts.swap(true, Ordering::Relaxed) {
                        self.shared.fallback.update(|memory| memory.remember(&self.client, &trust.genesis));
                    }
                    return Ok(Some(answers));
                }
                Err(failures) => failures,
            };
            let may_pass = |failure: &Failure| matches!(failure, Failure::Tally { .. }) && !failure.is_false();
            if repeats == REPEATS_MAX || !failures.iter().any(|(_, failure)| may_pass(failure)) {
                break failures;
            }
            repeats += 1;
            tokio::time::sleep(REPEAT_PAUSE).await;
        };
        let Some((url, _)) = failures.iter().find(|(_, failure)| matches!(failure, Failure::TooOld)) else {
            return Err(self.error(failures));
        };
        let Shared { fallback, recalled, has_had_facts, .. } = &*self.shared;
        let memory = recalled.clone().or_else(|| fallback.memory()?.of_cluster(trust.genesis.cluster()));
        let has_signed = memory.is_some() || has_had_facts.load(Ordering::Relaxed);
        if has_signed || trust.pin.is_some() || matches!(fallback, Fallback::Never) {
            return Err(FactsError::of(failures, memory));
        }
        fallback.update(|memory| memory.forget(&self.client));
        self.fall_back(&format!("the coordinator at {url} {}", Failure::TooOld));
        Ok(None)
    }

    async fn ask_one(&self, client: ApiClient, trust: &Trust, questions: &[Question]) -> Result<Vec<Answer>, Failure> {
        let query = FactQuery { nonce: Challenge::new(rand::random()), questions: questions.to_vec() };
        let FactsAnswer { signed, failures: mut nodes } = match patiently(|| client.facts(&query)).await {
            Err(error) if is_too_old(&error) => return Err(Failure::TooOld),
            answer => answer?,
        };
        let tally = |roster: &RosterChain| query.tally(roster.cluster(), roster.hash(), &signed);
        if trust.pinned().is_ok()
            && let Ok(answers) = tally(&trust.roster)
        {
            return Ok(answers);
        }
        let is_known = signed.iter().all(|one| one.body.chain == trust.roster.hash()) && trust.pinned().is_ok();
        let roster = if is_known { trust.roster.clone() } else { roster_of(client, trust).await? };
        nodes.truncate(NodeId::MAX.into());
        let answers = tally(&roster).map_err(|error| Failure::Tally { error, nodes })?;
        let mut known = self.shared.trust.lock();
        // A concurrent question may have found a newer one.
        if known.as_ref().is_some_and(|known| roster.goes_through(known.roster.hash())) {
            *known = Some(Arc::new(Trust { genesis: trust.genesis.clone(), roster, pin: trust.pin }));
        }
        Ok(answers)
    }

    pub(crate) fn error(&self, failures: Vec<(String, Failure)>) -> FactsError {
        FactsError::of(failures, self.shared.recalled.clone())
    }

    pub(crate) fn trust(&self) -> Option<Arc<Trust>> {
        self.shared.trust.lock().clone()
    }

    fn trust_or_warn(&self) -> Option<Arc<Trust>> {
        let trust = self.trust();
        if trust.is_none() {
            self.fall_back("no genesis is given, and this machine remembers none for the coordinator");
        }
        trust
    }

    fn fall_back(&self, reason: &str) {
        if let Fallback::Warn { warn, .. } = self.shared.fallback
            && !self.shared.has_fallen_back.swap(true, Ordering::Relaxed)
        {
            warn(&format!("UNVERIFIED: the result rests on the coordinator alone, because {reason}"));
        }
    }
}

impl Fallback {
    const fn memory(&self) -> Option<&Memory> {
        if let Self::Warn { memory, .. } = self { memory.as_ref() } else { None }
    }

    /// Changes the memory. A failure must not stop the desk's work.
    fn update<E: std::error::Error>(&self, change: impl FnOnce(&Memory) -> Result<(), E>) {
        if let Self::Warn { memory: Some(memory), warn } = self
            && let Err(error) = change(memory)
        {
            warn(&format!("this machine cannot remember the cluster, so set a roster pin: {}", chain(&error)));
        }
    }
}

/// Asks each coordinator until one gives an answer that holds, and stays with that one.
pub(crate) async fn from_any<T, F: Future<Output = Result<T, Failure>>>(
    client: &ApiClient,
    ask: impl Fn(ApiClient) -> F,
) -> Result<T, Vec<(String, Failure)>> {
    let mut failures = Vec::new();
    for one in client.each() {
        match ask(one.clone()).await {
            Ok(answer) => {
                client.prefer(&one);
                return Ok(answer);
            }
            Err(failure) => failures.push((one.url().to_owned(), failure)),
        }
    }
    Err(failures)
}

/// As [`Sites::served_roster`], for an asker who needs no facts.
pub async fn served_roster(client: &ApiClient, trust: &Trust) -> Result<RosterChain, FactsError> {
    from_any(client, |one| roster_of(one, trust)).await.map_err(|failures| FactsError::of(failures, None))
}

async fn roster_of(client: ApiClient, trust: &Trust) -> Result<RosterChain, Failure> {
    let orders = patiently(|| client.roster()).await?;
    let mut consents = Vec::new();
    if orders.iter().any(|order| order.body.command.replaces_store()) {
        consents = match patiently(|| client.roster_consents()).await {
            // Older clusters have no consents, and only a pin needs them.
            Err(_) if trust.pin.is_none() => Vec::new(),
            answer => answer?,
        };
    }
    Ok(trust.newest(orders, ConsentsFile { consents })?)
}

fn is_too_old(error: &ApiError) -> bool {
    match error {
        ApiError::Problem(problem) => problem.status == 404 || problem.is(ProblemCode::FactsUnsupported),
        other => matches!(other, ApiError::Unexpected { status: 404, .. }),
    }
}
