//! The roster chain that a terminal follows, from which it takes the pinned CAs and the policy.
//!
//! # Security
//! A terminal has no roster pin, so the chain that it knows serves as one. It takes a longer chain only if t sites
//! consented to each new replacement, and t nodes sign that they have applied it. A coordinator can withhold a newer
//! chain, but cannot lead the terminal back to an older one.

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_api::limits::ROSTER_ORDERS_MAX;
use warifu_api::{ApiClient, ApiError, RosterAnswer, RosterConsentsAnswer, paths};
use warifu_protocol::cluster::follow_all;
use warifu_protocol::facts::{FactQuery, TallyError};
use warifu_protocol::finished_plan::begins_recovery;
use warifu_protocol::limits::ROSTER_CONSENTS_PER_REPLY_MAX;
use warifu_protocol::{
    AnchorKind, Challenge, ClusterRecord, Consent, Genesis, NodeId, NodeSigned, Order, RosterChain, RosterChainError,
    Sha256,
};

use crate::cluster::{ChainMemory, ClusterFileError, Trust};

/// The newest roster chain that a terminal has verified.
#[derive(Debug)]
pub struct FollowedRoster {
    genesis: Genesis,
    /// The chain of the genesis or the roster file.
    configured: Arc<RosterChain>,
    /// The newest chain that is known to be applied.
    applied: Arc<Mutex<Arc<RosterChain>>>,
    memory: Option<ChainMemory>,
    /// The hash of the chain that a restart would find.
    stored: Mutex<Sha256>,
}

/// A coordinator's roster was not taken.
#[derive(Debug, thiserror::Error)]
#[error(
    "this machine keeps the CAs and the policy of roster revision {revision}, because the coordinator at {url} {failure}"
)]
pub struct FollowError {
    pub url: String,
    pub revision: u64,
    pub failure: FollowFailure,
}

/// The cause of a [`FollowError`].
#[derive(Debug, thiserror::Error)]
pub enum FollowFailure {
    #[error("did not say which roster it has: {0}")]
    Silent(ApiError),
    #[error("serves the older revision {revision}; tell its operator if this lasts")]
    Older { revision: u64 },
    #[error("serves a roster that does not continue that one; check the genesis, and tell its operator")]
    Diverging,
    #[error("did not deliver its newer roster: {0}")]
    Undelivered(ApiError),
    #[error("serves a roster that does not verify ({0}); tell its operator")]
    Invalid(Box<RosterChainError>),
    #[error(
        "serves a roster in which too few sites consented to the new store of node {node}; ask the operator of the \
         signing service for a roster file"
    )]
    Unconsented {
        node: NodeId,
        /// That roster pins a signing CA which the terminal lacks.
        has_new_ca: bool,
    },
    #[error("does not show that the nodes have applied its newer roster ({0}); tell its operator if this lasts")]
    Unapplied(TallyError),
}

impl FollowFailure {
    /// Returns true if asking again soon may bring a newer roster.
    #[must_use]
    pub const fn is_transient(&self) -> bool {
        matches!(self, Self::Silent(_) | Self::Undelivered(_) | Self::Unapplied(_))
    }
}

impl From<ApiError> for FollowFailure {
    fn from(error: ApiError) -> Self {
        Self::Undelivered(error)
    }
}

impl FollowedRoster {
    /// Reads the roster file, and the chain that is remembered in `state`. It writes nothing, and sends no request.
    pub fn open(genesis: Genesis, roster: Option<&Path>, state: Option<&Path>) -> Result<Self, ClusterFileError> {
        let Trust { genesis, roster, .. } = Trust::of(genesis, roster, None)?;
        let memory = state.map(|state| ChainMemory::new(state, genesis.cluster()));
        let remembered = memory.as_ref().map(|memory| memory.newer_than(&genesis, &roster)).transpose()?.flatten();
        let applied = remembered.unwrap_or_else(|| RosterChain::founded(&genesis));
        Ok(Self {
            genesis,
            configured: Arc::new(roster),
            stored: Mutex::new(applied.hash()),
            applied: Arc::new(Mutex::new(Arc::new(applied))),
            memory,
        })
    }

    /// Shares the applied chain with an earlier follower of the same cluster, which may have failed to store it.
    #[must_use]
    pub fn succeeding(self, earlier: &Self) -> Self {
        earlier.take(Arc::clone(&self.applied.lock()));
        Self { applied: Arc::clone(&earlier.applied), ..self }
    }

    /// Returns the cluster of the genesis or the roster file.
    #[must_use]
    pub fn configured(&self) -> &ClusterRecord {
        self.configured.cluster()
    }

    /// Returns the chain in force.
    #[must_use]
    pub fn chain(&self) -> Arc<RosterChain> {
        let applied = Arc::clone(&self.applied.lock());
        if self.configured.goes_through(applied.hash()) { Arc::clone(&self.configured) } else { applied }
    }

    /// Keeps a client and its clones away from the machines that the last known recovery has retired.
    pub fn shun_retired(&self, coordinators: &ApiClient) {
        let chain = self.chain();
        if let Some(place) = chain.orders().iter().rposition(begins_recovery) {
            let replacements = chain.orders()[place..].iter().take_while(|order| order.body.command.replaces_store());
            coordinators.require_recovery((place + replacements.count()) as u64);
        }
    }

    /// Takes a coordinator's chain if it is newer. An unchanged chain costs one small request, which reaches no node.
    pub async fn catch_up(&self, coordinator: &ApiClient) -> Result<(), FollowError> {
        let known = self.chain();
        self.shun_retired(coordinator);
        // The box keeps the futures of logins and signatures small.
        let newer = Box::pin(self.newer_than(&known, coordinator)).await.map_err(|failure| FollowError {
            url: coordinator.url().to_owned(),
            revision: known.cluster().revision(),
            failure,
        })?;
        if let Some(newer) = newer {
            tracing::info!(
                revision = newer.cluster().revision(),
                coordinator = coordinator.url(),
                "took a newer roster"
            );
            self.take(Arc::new(newer));
            self.shun_retired(coordinator);
        }
        Ok(())
    }

    /// Returns a chain that a gateway has relayed, under which to count facts. It is not taken: only those facts show that
    /// it is applied.
    pub fn relayed(&self, orders: Vec<Order>, consents: &[NodeSigned<Consent>]) -> Result<RosterChain, FollowFailure> {
        let known = self.chain();
        let relayed = RosterChain::verify(&self.genesis, orders, consents)
            .map_err(|error| FollowFailure::Invalid(Box::new(error)))?;
        if !relayed.goes_through(known.hash()) {
            return Err(FollowFailure::Diverging);
        }
        check_consented(&known, &relayed)?;
        Ok(relayed)
    }

    /// Stores the applied chain, unless that is done. The chain stays in force if this fails.
    pub fn remember(&self) -> Result<(), ClusterFileError> {
        let mut stored = self.stored.lock();
        let applied = Arc::clone(&self.applied.lock());
        if let Some(memory) = self.memory.as_ref().filter(|_| *stored != applied.hash()) {
            memory.advance(&self.genesis, &applied)?;
            *stored = applied.hash();
        }
        Ok(())
    }

    fn take(&self, chain: Arc<RosterChain>) {
        let mut applied = self.applied.lock();
        // A coordinator may hold its answer back until another has given a newer one.
        if chain.goes_through(applied.hash()) {
            *applied = chain;
        }
    }

    async fn newer_than(
        &self,
        known: &RosterChain,
        coordinator: &ApiClient,
    ) -> Result<Option<RosterChain>, FollowFailure> {
        let head = coordinator.roster_head().await.map_err(FollowFailure::Silent)?;
        if head.chain == known.hash() {
            return Ok(None);
        }
        if known.goes_through(head.chain) {
            return Err(FollowFailure::Older { revision: head.revision });
        }
        let served = self.fetch(known, head.revision, coordinator).await?;
        if !served.goes_through(head.chain) {
            return Err(FollowFailure::Diverging);
        }
        check_consented(known, &served)?;
        let query = FactQuery { nonce: Challenge::new(rand::random()), questions: Vec::new() };
        let signed = coordinator.facts(&query).await?.signed;
        query.tally(served.cluster(), served.hash(), &signed).map_err(FollowFailure::Unapplied)?;
        Ok(Some(served))
    }

    /// Continues the known chain with a coordinator's orders up to a revision.
    async fn fetch(
        &self,
        known: &RosterChain,
        revision: u64,
        coordinator: &ApiClient,
    ) -> Result<RosterChain, FollowFailure> {
        let mut orders = known.orders().to_vec();
        let mut cluster = known.cluster().clone();
        while cluster.revision() < revision.min(ROSTER_ORDERS_MAX as u64) {
            let page: RosterAnswer = coordinator.get(&format!("{}?after={}", paths::ROSTER, orders.len())).await?;
            if page.orders.is_empty() {
                break;
            }
            // Each page is checked as it comes, so that a coordinator cannot fill this machine's memory.
            cluster = follow_all(cluster, &page.orders).map_err(|error| {
                let position = orders.len() as u64 + error.position;
                FollowFailure::Invalid(Box::new(RosterChainError { position, ..error }))
            })?;
            orders.extend(page.orders);
        }
        let new = known.orders().len()..orders.len();
        let replacements = Vec::from_iter(new.filter(|place| orders[*place].body.command.replaces_store()));
        let mut consents = known.consents().to_vec();
        for after in replacements.into_iter().step_by(ROSTER_CONSENTS_PER_REPLY_MAX) {
            let page: RosterConsentsAnswer =
                coordinator.get(&format!("{}?after={after}", paths::ROSTER_CONSENTS)).await?;
            consents.extend(page.consents.into_iter().take(ROSTER_CONSENTS_PER_REPLY_MAX * usize::from(NodeId::MAX)));
        }
        RosterChain::verify(&self.genesis, orders, &consents).map_err(|error| FollowFailure::Invalid(Box::new(error)))
    }
}

fn check_consented(known: &RosterChain, served: &RosterChain) -> Result<(), FollowFailure> {
    if let Some(replacement) = served.unconsented().iter().find(|one| one.revision > known.cluster().revision()) {
        let mut signing = served.cluster().anchors.iter().filter(|anchor| anchor.kind == AnchorKind::HpkiSigning);
        let has_new_ca = signing.any(|anchor| !known.cluster().anchors.contains(anchor));
        return Err(FollowFailure::Unconsented { node: replacement.node, has_new_ca });
    }
    Ok(())
}
