//! Asking the sites through one coordinator after the other, and the rule for clusters that sign no facts.

mod plans;
mod rosters;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use warifu_api::retry::patiently;
use warifu_api::{ApiClient, ApiError, FactsAnswer, ProblemCode};
use warifu_client::cluster::{ChainMemory, Trust};
use warifu_client::connection::{Connection, ConnectionError};
use warifu_client::error::chain;
use warifu_protocol::facts::{Answer, FactQuery, NEXT_KEYS_MARK, QUESTIONS_MAX, Question, TallyError};
use warifu_protocol::generation::WaitingKeys;
use warifu_protocol::recovery_light::RecoveryLight;
use warifu_protocol::{Challenge, ClusterRecord, NodeId, RosterChain, Sha256, UnixMillis};

use self::rosters::roster_of;
pub use self::rosters::served_roster;
use crate::directory::DirectoryError;
use crate::error::{FactsError, Failure};
use crate::memory::Memory;

/// Further rounds through all coordinators while nodes are merely behind. The error is returned after the last.
const REPEATS_MAX: u32 = 3;
const REPEAT_PAUSE: Duration = Duration::from_millis(300);
/// The time for the journals' answer, which only comments on orders that are already in force.
const JOURNALS_DEADLINE: Duration = Duration::from_secs(2);
/// The time for an answer that the asker can do without, as the status must during an outage.
const BRIEF_DEADLINE: Duration = Duration::from_secs(5);

/// The sites of one cluster, as reached through its coordinators. Clones share what they have learnt.
#[derive(Clone, Debug)]
pub struct Sites {
    client: ApiClient,
    /// The time for t nodes to show a change.
    pub(crate) timeout: Duration,
    chains: Option<ChainMemory>,
    warn: fn(&str),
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
    /// True once a coordinator has served a strict chain, applied or not.
    was_shown_strict: AtomicBool,
    /// The number of recoveries whose plans were last asked for, and the time.
    plans_fetched: Mutex<Option<(usize, Instant)>>,
    /// The warnings so far, so that each is given once.
    warned: Mutex<BTreeSet<String>>,
}

/// The behaviour towards a cluster that is too old to sign facts.
#[derive(Clone, Debug)]
pub enum Fallback {
    /// It is an error. This is for a service that nobody watches.
    Never,
    /// The coordinator is believed, and `warn` is called once. It is still an error in a strict cluster, with a roster
    /// pin, or if `memory` shows that the cluster has signed facts before.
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
        let chains = trust.as_ref().and_then(|trust| fallback.chains(trust));
        let warn = fallback.warner();
        let shared = Shared {
            trust: Mutex::new(trust.map(Arc::new)),
            recalled,
            fallback,
            has_had_facts: false.into(),
            has_fallen_back: false.into(),
            was_shown_strict: false.into(),
            plans_fetched: Mutex::default(),
            warned: Mutex::default(),
        };
        Self { client, timeout, chains, warn, shared: Arc::new(shared) }
    }

    /// Gives a service, which never falls back, its own memory of the chain and its own log.
    #[must_use]
    pub fn of_service(self, chains: ChainMemory, warn: fn(&str)) -> Self {
        Self { chains: Some(chains), warn, ..self }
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

    /// Returns true if t nodes have applied a roster with these nodes, so that shares may be sealed for them.
    pub async fn has_nodes_of(&self, cluster: &ClusterRecord) -> Result<bool, FactsError> {
        let is_same = || self.trust().is_some_and(|trust| trust.roster.cluster().nodes == cluster.nodes);
        let is_known = self.shared.has_had_facts.load(Ordering::Relaxed) && is_same();
        Ok(is_known || self.ask_part(&[]).await?.is_none() || is_same())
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

    /// Returns the time of the last recovery in the known roster.
    #[must_use]
    pub fn recovered_at(&self) -> Option<UnixMillis> {
        let trust = self.trust()?;
        let first = trust.roster.orders().iter().rfind(|order| warifu_core::recovery::begins_recovery(order))?;
        Some(first.body.not_after)
    }

    /// Returns those of the orders that t nodes show as lost in a recovery. An order that is not returned may be lost too,
    /// since nodes of version 4 cannot say; the log refuses it then.
    pub async fn lost_orders(&self, orders: &[Sha256]) -> BTreeSet<Sha256> {
        let mut lost = BTreeSet::new();
        let Some(trust) = self.trust().filter(|_| self.recovered_at().is_some()) else { return lost };
        for part in orders.chunks(QUESTIONS_MAX) {
            let questions = Vec::from_iter(part.iter().copied().map(Question::Lost));
            let Ok(answers) = from_any(&self.client, |one| self.ask_one(one, &trust, &questions)).await else { break };
            let shown = part.iter().zip(answers).filter(|(_, answer)| *answer == Answer::Lost(true));
            lost.extend(shown.map(|(order, _)| *order));
        }
        lost
    }

    /// Returns whether the cluster could be recovered. It is unknown unless t nodes sign the same answer in time.
    pub async fn recovery_light(&self) -> RecoveryLight {
        match self.ask_briefly(&[Question::RecoveryLight]).await.pop() {
            Some(Answer::RecoveryLight(light)) => light,
            _ => RecoveryLight::default(),
        }
    }

    /// Returns the keys that wait for a new approval, if t nodes sign in time that their queue lasts.
    pub async fn waiting_keys(&self) -> Option<WaitingKeys> {
        match self.ask_briefly(&[Question::WaitingKeys]).await.pop() {
            Some(Answer::WaitingKeys(keys)) => keys,
            _ => None,
        }
    }

    /// Returns those of the orders that t nodes show as written by the sites, for such keys.
    pub async fn redrafted(&self, orders: &[Sha256]) -> BTreeSet<Sha256> {
        let questions = Vec::from_iter(orders.iter().copied().map(Question::Redrafted));
        let answers = Box::pin(self.ask_since_5(&questions)).await.ok().flatten().unwrap_or_default();
        let shown = orders.iter().zip(answers).filter(|(_, answer)| *answer == Answer::Redrafted(true));
        shown.map(|(order, _)| *order).collect()
    }

    /// Asks once, without a fallback. Any failure gives no answers.
    async fn ask_briefly(&self, questions: &[Question]) -> Vec<Answer> {
        let ask = async {
            self.recall_chain().ok()?;
            let trust = self.trust()?;
            from_any(&self.client, |one| self.ask_one(one, &trust, questions)).await.ok()
        };
        tokio::time::timeout(BRIEF_DEADLINE, Box::pin(ask)).await.ok().flatten().unwrap_or_default()
    }

    /// Returns the answer that t nodes have signed for each question, or `None` after a fallback.
    pub(crate) async fn ask(&self, questions: &[Question]) -> Result<Option<Vec<Answer>>, FactsError> {
        let mut all = Vec::with_capacity(questions.len());
        for part in FactQuery::parts(questions) {
            let Some(answers) = self.ask_part(part).await? else { return Ok(None) };
            all.extend(answers);
        }
        Ok(Some(all))
    }

    /// As [`Self::ask`], for questions of version 5. It is also `None` if a legacy cluster answers only older ones, and
    /// signs that it has no next keys.
    pub(crate) async fn ask_since_5(&self, questions: &[Question]) -> Result<Option<Vec<Answer>>, FactsError> {
        self.recall_chain()?;
        let mut all = Vec::with_capacity(questions.len());
        for part in FactQuery::parts(questions) {
            let Some(trust) = self.trust_or_warn() else { return Ok(None) };
            match self.ask_patiently(&trust, part).await {
                Ok(answers) => all.extend(answers),
                Err(failures) if failures.iter().any(|(_, failure)| failure.may_be_outdated()) => {
                    let is_upgraded = self.has_next_keys().await? == Some(true)
                        || self.trust().is_some_and(|newest| newest.is_strict());
                    return if is_upgraded { Err(self.error(failures)) } else { Ok(None) };
                }
                Err(failures) => return Err(self.error(failures)),
            }
        }
        Ok(Some(all))
    }

    /// Returns whether t nodes sign that some credential has a next or a former key, which nodes of version 4 can do too.
    /// It is `None` after a fallback.
    pub async fn has_next_keys(&self) -> Result<Option<bool>, FactsError> {
        match self.ask_part(&[Question::Order(NEXT_KEYS_MARK)]).await?.as_deref() {
            None => Ok(None),
            Some([Answer::Order(mark)]) => Ok(Some(mark.is_applied)),
            Some(_) => Err(DirectoryError::Unexpected.into()),
        }
    }

    async fn ask_patiently(
        &self,
        trust: &Trust,
        questions: &[Question],
    ) -> Result<Vec<Answer>, Vec<(String, Failure)>> {
        let mut repeats = 0;
        loop {
            let failures = match from_any(&self.client, |one| self.ask_one(one, trust, questions)).await {
                Ok(answers) => {
                    if !self.shared.has_had_facts.swap(true, Ordering::Relaxed) {
                        self.remember_genesis(trust);
                    }
                    return Ok(answers);
                }
                Err(failures) => failures,
            };
            if repeats == REPEATS_MAX || !failures.iter().any(|(_, failure)| failure.may_pass()) {
                return Err(failures);
            }
            repeats += 1;
            tokio::time::sleep(REPEAT_PAUSE).await;
        }
    }

    async fn ask_part(&self, questions: &[Question]) -> Result<Option<Vec<Answer>>, FactsError> {
        self.recall_chain()?;
        let Some(trust) = self.trust_or_warn() else { return Ok(None) };
        let failures = match self.ask_patiently(&trust, questions).await {
            Ok(answers) => return Ok(Some(answers)),
            Err(failures) => failures,
        };
        let Some((url, _)) = failures.iter().find(|(_, failure)| matches!(failure, Failure::TooOld)) else {
            return Err(self.error(failures));
        };
        let Shared { fallback, recalled, has_had_facts, was_shown_strict, .. } = &*self.shared;
        let memory = recalled.clone().or_else(|| fallback.memory()?.of_cluster(trust.genesis.cluster()));
        let is_strict = trust.is_strict() || was_shown_strict.load(Ordering::Relaxed);
        let has_signed = is_strict || memory.is_some() || has_had_facts.load(Ordering::Relaxed);
        if has_signed || trust.pin.is_some() || matches!(fallback, Fallback::Never) {
            return Err(FactsError::of(failures, memory));
        }
        fallback.update(|memory| memory.forget(&self.client));
        self.fall_back(&format!("the coordinator at {url} {}", Failure::TooOld));
        Ok(None)
    }

    async fn ask_one(&self, client: ApiClient, trust: &Trust, questions: &[Question]) -> Result<Vec<Answer>, Failure> {
        match Box::pin(self.tally(client.clone(), trust, questions)).await {
            Ok(answers) => Ok(answers),
            Err(failure) => Err(self.explain(client, trust, failure).await),
        }
    }

    async fn tally(&self, client: ApiClient, trust: &Trust, questions: &[Question]) -> Result<Vec<Answer>, Failure> {
        let query = FactQuery { nonce: Challenge::new(rand::random()), questions: questions.to_vec() };
        let FactsAnswer { signed, failures: mut nodes } = match patiently(|| client.facts(&query)).await {
            Err(error) if is_too_old(&error) => return Err(Failure::TooOld),
            answer => answer?,
        };
        let tally = |roster: &RosterChain| query.tally(roster.cluster(), roster.hash(), &signed);
        if trust.pinned().is_ok()
            && let Ok(answers) = tally(&trust.roster)
        {
            self.compare_plans(client, trust, &trust.roster).await?;
            self.adopt(trust, &trust.roster);
            return Ok(answers);
        }
        let is_known = signed.iter().all(|one| one.body.chain == trust.roster.hash()) && trust.pinned().is_ok();
        let (roster, shorter) = match is_known {
            true => (trust.roster.clone(), None),
            false => roster_of(client.clone(), trust).await.map(|served| (served.roster, served.shorter))?,
        };
        nodes.truncate(NodeId::MAX.into());
        let answers = tally(&roster).map_err(|error| shorter.unwrap_or(Failure::Tally { error, nodes }))?;
        self.compare_plans(client, trust, &roster).await?;
        self.adopt(trust, &roster);
        Ok(answers)
    }

    pub(crate) fn error(&self, failures: Vec<(String, Failure)>) -> FactsError {
        let chain = self.chains.as_ref().map(|memory| memory.path().to_owned()).filter(|path| path.exists());
        let goes_back = failures.iter().any(|(_, one)| matches!(one, Failure::Shorter { .. } | Failure::Diverges));
        FactsError::of(failures, if goes_back { chain } else { self.shared.recalled.clone() })
    }

    fn remember_genesis(&self, trust: &Trust) {
        self.shared.fallback.update(|memory| memory.remember(&self.client, &trust.genesis));
    }

    /// Returns the genesis, and the roster of the latest fact.
    #[must_use]
    pub fn trust(&self) -> Option<Arc<Trust>> {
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
    /// Returns the memory of this cluster's chain.
    #[must_use]
    pub fn chains(&self, trust: &Trust) -> Option<ChainMemory> {
        self.memory().map(|memory| ChainMemory::new(&memory.0, trust.genesis.cluster()))
    }

    /// Returns the function that warns the user, if there is a user.
    #[must_use]
    pub fn warner(&self) -> fn(&str) {
        match self {
            Self::Warn { warn, .. } => *warn,
            Self::Never => |_| {},
        }
    }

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

fn is_too_old(error: &ApiError) -> bool {
    match error {
        ApiError::Problem(problem) => problem.status == 404 || problem.is(ProblemCode::FactsUnsupported),
        other => matches!(other, ApiError::Unexpected { status: 404, .. }),
    }
}
