//! Asking the sites through one coordinator after the other.

mod plans;
mod rosters;
mod survey;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use warifu_api::retry::patiently;
use warifu_api::{ApiClient, FactsAnswer};
use warifu_client::cluster::{ChainMemory, Trust};
use warifu_client::connection::{Connection, ConnectionError};
use warifu_client::error::chain;
use warifu_protocol::facts::{Answer, FactQuery, QUESTIONS_MAX, Question, TallyError};
use warifu_protocol::generation::WaitingKeys;
use warifu_protocol::recovery_status::RecoveryStatus;
use warifu_protocol::{Challenge, ClusterRecord, NodeId, RosterChain, Sha256, UnixMillis};

use self::rosters::roster_of;
pub use self::rosters::served_roster;
pub use self::survey::{Recovered, Survey};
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
    memory: Option<Memory>,
    has_had_facts: AtomicBool,
    /// True once all coordinators were asked for their rosters.
    has_surveyed: AtomicBool,
    /// The number of recoveries whose plans were last asked for, and the time.
    plans_fetched: Mutex<Option<(usize, Instant)>>,
    /// The warnings so far, so that each is given once.
    warned: Mutex<BTreeSet<String>>,
}

/// The user who asks. The default remembers nothing and hears no warning.
#[derive(Clone, Debug)]
pub struct Asker {
    pub memory: Option<Memory>,
    pub warn: fn(&str),
}

impl Sites {
    /// Creates the client; nothing is sent.
    pub fn new(connection: &Connection, trust: Trust, asker: Asker) -> Result<Self, ConnectionError> {
        Ok(Self::of(connection.client()?, connection.timeout, Some(trust), None, asker))
    }

    /// As [`Self::new`], with the genesis that is remembered for the coordinator. Without one, a stop can still be sent,
    /// and all that needs a fact fails with [`FactsError::NoGenesis`].
    pub fn recall(
        connection: &Connection,
        roster: Option<&Path>,
        pin: Option<Sha256>,
        asker: Asker,
    ) -> Result<Self, FactsError> {
        let client = connection.client()?;
        let recalled = asker.memory.as_ref().and_then(|memory| memory.of_coordinators(&client));
        let trust = recalled.as_deref().map(|genesis| Trust::load(genesis, roster, pin)).transpose()?;
        Ok(Self::of(client, connection.timeout, trust, recalled, asker))
    }

    fn of(client: ApiClient, timeout: Duration, trust: Option<Trust>, recalled: Option<PathBuf>, asker: Asker) -> Self {
        let chains = trust.as_ref().and_then(|trust| asker.chains(trust));
        let shared = Shared {
            trust: Mutex::new(trust.map(Arc::new)),
            recalled,
            memory: asker.memory,
            has_had_facts: false.into(),
            has_surveyed: false.into(),
            plans_fetched: Mutex::default(),
            warned: Mutex::default(),
        };
        Self { client, timeout, chains, warn: asker.warn, shared: Arc::new(shared) }
    }

    /// Gives a service its own memory of the chain and its own log.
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
        self.shared.memory.as_ref()
    }

    /// Returns the file that the genesis is from, if it was remembered and not given.
    pub fn recalled(&self) -> Option<&Path> {
        self.shared.recalled.as_deref()
    }

    /// Returns true if t nodes have applied a roster with these nodes, so that shares may be sealed for them.
    pub async fn has_nodes_of(&self, cluster: &ClusterRecord) -> Result<bool, FactsError> {
        let is_same = || self.trust().is_some_and(|trust| trust.roster.cluster().nodes == cluster.nodes);
        if !(self.shared.has_had_facts.load(Ordering::Relaxed) && is_same()) {
            self.ask_part(&[]).await?;
        }
        Ok(is_same())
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

    /// Returns those of the orders that t nodes show as lost in a recovery. It is empty without their answer.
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
    pub async fn recovery_status(&self) -> RecoveryStatus {
        self.ask_briefly(Question::RecoveryStatus).await.unwrap_or_default()
    }

    /// Returns the keys that wait for a new approval, if t nodes sign in time that their queue lasts.
    pub async fn waiting_keys(&self) -> Option<WaitingKeys> {
        self.ask_briefly::<Option<WaitingKeys>>(Question::WaitingKeys).await?
    }

    /// Returns those of the orders that t nodes show as written by the sites, for such keys.
    pub async fn redrafted(&self, orders: &[Sha256]) -> BTreeSet<Sha256> {
        let questions = Vec::from_iter(orders.iter().copied().map(Question::Redrafted));
        let answers = Box::pin(self.ask(&questions)).await.unwrap_or_default();
        let shown = orders.iter().zip(answers).filter(|(_, answer)| *answer == Answer::Redrafted(true));
        shown.map(|(order, _)| *order).collect()
    }

    /// Asks once. Any failure gives no answer.
    pub(crate) async fn ask_briefly<T: TryFrom<Answer>>(&self, question: Question) -> Option<T> {
        let questions = &[question];
        let ask = async {
            self.recall_chain().ok()?;
            let trust = self.trust()?;
            from_any(&self.client, |one| self.ask_one(one, &trust, questions)).await.ok()
        };
        tokio::time::timeout(BRIEF_DEADLINE, Box::pin(ask)).await.ok()??.pop()?.try_into().ok()
    }

    /// Returns the answer that t nodes have signed for each question.
    pub(crate) async fn ask(&self, questions: &[Question]) -> Result<Vec<Answer>, FactsError> {
        // The nodes answer one part while this machine verifies the last. More parts would only wait at the nodes.
        const PARTS_AT_ONCE: usize = 2;
        let parts = Vec::from_iter(FactQuery::parts(questions).map(|part| self.ask_part(part)));
        stream::iter(parts).buffered(PARTS_AT_ONCE).try_concat().await
    }

    async fn ask_part(&self, questions: &[Question]) -> Result<Vec<Answer>, FactsError> {
        self.recall_chain()?;
        let trust = self.required_trust()?;
        Box::pin(self.prefer_newest(&trust)).await;
        let mut repeats = 0;
        loop {
            let failures = match from_any(&self.client, |one| self.ask_one(one, &trust, questions)).await {
                Ok(answers) => {
                    if !self.shared.has_had_facts.swap(true, Ordering::Relaxed) {
                        self.remember_genesis(&trust);
                    }
                    return Ok(answers);
                }
                Err(failures) => failures,
            };
            if repeats == REPEATS_MAX || !failures.iter().any(|(_, failure)| failure.may_pass()) {
                return Err(self.error(failures));
            }
            repeats += 1;
            tokio::time::sleep(REPEAT_PAUSE).await;
        }
    }

    async fn ask_one(&self, client: ApiClient, trust: &Trust, questions: &[Question]) -> Result<Vec<Answer>, Failure> {
        match Box::pin(self.tally(client.clone(), trust, questions)).await {
            Ok(answers) => Ok(answers),
            Err(failure) => Err(self.explain(client, trust, failure).await),
        }
    }

    async fn tally(&self, client: ApiClient, trust: &Trust, questions: &[Question]) -> Result<Vec<Answer>, Failure> {
        let query = FactQuery { nonce: Challenge::new(rand::random()), questions: questions.to_vec() };
        let FactsAnswer { signed, failures: mut nodes } = patiently(|| client.facts(&query)).await?;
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

    /// A failure must not stop the desk's work.
    fn remember_genesis(&self, trust: &Trust) {
        if let Some(Err(error)) = self.memory().map(|memory| memory.remember(&self.client, &trust.genesis)) {
            self.warn_once(format!("this machine cannot remember the genesis: {}", chain(&error)));
        }
    }

    /// Returns the genesis, and the roster of the latest fact.
    #[must_use]
    pub fn trust(&self) -> Option<Arc<Trust>> {
        self.shared.trust.lock().clone()
    }

    /// As [`Self::trust`], for a step that cannot do without it.
    pub fn required_trust(&self) -> Result<Arc<Trust>, FactsError> {
        self.trust().ok_or(FactsError::NoGenesis)
    }
}

impl Asker {
    /// Returns the memory of this cluster's chain.
    #[must_use]
    pub fn chains(&self, trust: &Trust) -> Option<ChainMemory> {
        self.memory.as_ref().map(|memory| ChainMemory::new(&memory.0, trust.genesis.cluster()))
    }
}

impl Default for Asker {
    fn default() -> Self {
        Self { memory: None, warn: |_| {} }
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
