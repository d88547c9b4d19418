//! The roster chain under which facts and receipts count. It never goes back, also between runs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use warifu_api::ApiClient;
use warifu_api::retry::patiently;
use warifu_client::cluster::{RosterError, Trust};
use warifu_client::error::chain;
use warifu_protocol::cluster::revisions;
use warifu_protocol::{ClusterRecord, NodeId, Order, RosterChain};

use super::{Sites, from_any};
use crate::error::{FactsError, Failure};

/// The number of warnings that are not repeated. A long-running process then starts afresh.
const WARNINGS_MAX: usize = 1_000;
/// The time for which a new machine waits for all coordinators' rosters. It is less than a stop waits for one roster.
const SURVEY_DEADLINE: Duration = Duration::from_millis(1_500);

/// The newer of a coordinator's chain and the known one.
pub(super) struct Served {
    pub(super) roster: RosterChain,
    /// The number of its orders that the coordinator serves.
    length: usize,
    /// Present if the coordinator serves only a beginning of the known chain.
    pub(super) shorter: Option<Failure>,
}

impl Served {
    /// Returns the orders that the coordinator serves.
    pub(super) fn orders(&self) -> &[Order] {
        &self.roster.orders()[..self.length]
    }
}

impl Sites {
    /// Returns the newest chain that this machine knows without asking.
    pub fn known_roster(&self) -> Result<RosterChain, FactsError> {
        self.recall_chain()?;
        let trust = self.required_trust()?;
        self.warn_about(&trust, &trust.roster);
        Ok(trust.roster.clone())
    }

    /// Fetches the roster, and verifies its signatures and the pin. This needs no facts, so the roster may be old, or end
    /// in an order that was never applied. It is not remembered.
    pub async fn served_roster(&self) -> Result<RosterChain, FactsError> {
        self.recall_chain()?;
        let trust = self.required_trust()?;
        Box::pin(self.prefer_newest(&trust)).await;
        let served = from_any(self.client(), |one| self.served_by(one, &trust)).await;
        let Served { roster, shorter, .. } = served.map_err(|failures| self.error(failures))?;
        if let Some(failure) = shorter {
            self.warn_once(failure.describe(self.client().url()));
        }
        self.warn_about(&trust, &roster);
        Ok(roster)
    }

    /// Has a machine that knows only the genesis begin with the coordinator that serves the longest chain. The first in
    /// its list may still have retired stores behind it, whose signatures only a longer chain refutes.
    pub(super) async fn prefer_newest(&self, trust: &Trust) {
        let all = self.client().each();
        let is_new = trust.roster.orders().is_empty() && !trust.is_pin_set;
        if !is_new || all.len() < 2 || self.shared.has_surveyed.swap(true, Ordering::Relaxed) {
            return;
        }
        let ask = |one: &ApiClient| tokio::time::timeout(SURVEY_DEADLINE, roster_of(one.clone(), trust));
        let lengths = join_all(all.iter().map(ask)).await.into_iter().map(|served| Some(served.ok()?.ok()?.length));
        // The reversal keeps the first of equal ones.
        if let Some((one, Some(1..))) = all.iter().zip(lengths).rev().max_by_key(|(_, length)| *length) {
            self.client().prefer(one);
        }
    }

    async fn served_by(&self, client: ApiClient, trust: &Trust) -> Result<Served, Failure> {
        let served = match roster_of(client.clone(), trust).await {
            Ok(served) => served,
            Err(failure) => return Err(self.explain(client, trust, failure).await),
        };
        self.refuse_retired(client, trust.genesis.cluster(), served.orders()).await?;
        Ok(served)
    }

    /// Returns the roster that t nodes have applied.
    pub async fn applied_roster(&self) -> Result<RosterChain, FactsError> {
        self.ask_part(&[]).await?;
        self.known_roster()
    }

    /// Returns the roster under which receipts count. It asks for no facts.
    pub async fn roster_for_receipts(&self) -> Result<RosterChain, FactsError> {
        self.recall_chain()?;
        let trust = self.required_trust()?;
        match self.served_roster().await {
            Ok(roster) => Ok(roster),
            Err(error) if trust.pinned().is_err() => Err(error),
            // The coordinator could as well have served this one.
            Err(error) => {
                if error.is_refusal() {
                    self.warn_once(chain(&error));
                }
                Ok(trust.roster.clone())
            }
        }
    }

    /// Remembers a chain under which enough nodes gave receipts. A receipt names no chain, so it vouches only for
    /// the beginning that brought in its signer's key: later orders may never be applied.
    pub fn remember_receipts(&self, roster: &RosterChain, signers: &[NodeId]) {
        let Some(trust) = self.trust() else { return };
        let key = |cluster: &ClusterRecord, node: &NodeId| cluster.node(*node).map(|entry| entry.identity);
        let has_signers =
            |cluster: &ClusterRecord| signers.iter().all(|node| key(cluster, node) == key(roster.cluster(), node));
        let records = revisions(&trust.genesis, roster.orders()).expect("the roster chain is verified");
        let count = records.iter().position(has_signers).expect("the last revision has the signers");
        let vouched = RosterChain::verify(&trust.genesis, roster.orders()[..count].to_vec(), roster.consents());
        self.adopt(&trust, &vouched.expect("a beginning of a verified chain verifies"));
        self.remember_genesis(&trust);
    }

    /// Warns the user, unless she has had this warning.
    pub fn warn_once(&self, text: String) {
        let mut warned = self.shared.warned.lock();
        if !warned.contains(&text) {
            (self.warn)(&text);
            if warned.len() == WARNINGS_MAX {
                warned.clear();
            }
            warned.insert(text);
        }
    }

    /// Takes over what this or another process has remembered.
    pub(super) fn recall_chain(&self) -> Result<(), FactsError> {
        let (Some(memory), Some(trust)) = (&self.chains, self.trust()) else { return Ok(()) };
        if let Some(newer) =
            memory.newer_than(&trust.genesis, &trust.roster).map_err(|error| FactsError::Remembered(error.into()))?
        {
            self.move_on(&newer);
        }
        Ok(())
    }

    /// Takes a chain that is known to be applied.
    pub(super) fn adopt(&self, trust: &Trust, roster: &RosterChain) {
        self.move_on(roster);
        self.warn_about(trust, roster);
        if let Some(memory) = self.chains.as_ref()
            && let Err(error) = memory.advance(&trust.genesis, roster)
        {
            self.warn_once(format!(
                "this machine cannot remember the roster, so keep a current roster pin: {}",
                chain(&error)
            ));
        }
    }

    fn move_on(&self, roster: &RosterChain) {
        // A concurrent question may have found a newer one.
        if let Some(known) = self.shared.trust.lock().as_mut()
            && *roster != known.roster
            && roster.goes_through(known.roster.hash())
        {
            Arc::make_mut(known).roster = roster.clone();
        }
    }

    fn warn_about(&self, trust: &Trust, roster: &RosterChain) {
        trust.warnings(roster).into_iter().for_each(|text| self.warn_once(text.en));
    }
}

/// As [`Sites::served_roster`], for an asker who needs no facts.
pub async fn served_roster(client: &ApiClient, trust: &Trust) -> Result<RosterChain, FactsError> {
    let served = from_any(client, |one| roster_of(one, trust)).await;
    Ok(served.map_err(|failures| FactsError::of(failures, None))?.roster)
}

pub(super) async fn roster_of(client: ApiClient, trust: &Trust) -> Result<Served, Failure> {
    let orders = patiently(|| client.roster()).await?;
    let mut consents = Vec::new();
    if orders.iter().any(|order| order.body.command.replaces_store()) {
        consents = patiently(|| client.roster_consents()).await?;
    }
    let served = orders.len();
    let roster = match trust.newest(orders, &consents) {
        Err(RosterError::Fork) => return Err(Failure::Diverges),
        newest => newest?,
    };
    let known = roster.orders().len();
    Ok(Served { roster, length: served, shorter: (served < known).then_some(Failure::Shorter { served, known }) })
}
