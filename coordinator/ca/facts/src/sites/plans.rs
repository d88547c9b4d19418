//! Finished recovery plans. This machine keeps those of the chain that t nodes have applied, and shows them to any
//! cluster that lacks them, whose nodes then stop for good.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;
use warifu_api::retry::patiently;
use warifu_api::{ApiClient, ApiError, FactsFailure};
use warifu_client::cluster::{ChainMemory, Trust};
use warifu_client::error::chain;
use warifu_core::recovery::{count_recoveries, finished_plans};
use warifu_protocol::finished_plan::PLANS_MAX;
use warifu_protocol::{ClusterId, FinishedPlan, NodeId, Order, RosterChain};

use super::Sites;
use super::rosters::roster_of;
use crate::error::{FactsError, Failure};

/// The pause before a process asks again for a plan that it did not get.
const FETCH_PAUSE: Duration = Duration::from_secs(60);
/// The time for a coordinator that gets no CRL anyway. After it, the CRLs go out without its answer.
const OTHER_COORDINATOR_DEADLINE: Duration = Duration::from_secs(10);

impl Sites {
    /// Returns the client through which CRLs may go. After a recovery that is one coordinator, whose nodes have every
    /// plan: a CRL would keep retired machines signing. The other coordinators are shown the plans.
    pub async fn client_for_crls(&self, cluster: ClusterId) -> Result<ApiClient, FactsError> {
        let plans = self.read_plans(cluster)?;
        if self.trust().is_some_and(|trust| count_recoveries(trust.roster.orders()) > plans.len()) {
            self.warn_once(format!(
                "this machine lacks the plan of a recovery, so it may be unable to stop the old machines: the coordinator \
                 at {} or the sites do not serve it (runbook recover)",
                self.client.url()
            ));
        }
        if plans.is_empty() {
            return Ok(self.client.clone());
        }
        Box::pin(self.ask_part(&[])).await?;
        let mut others = self.client.each();
        let chosen = others.remove(0);
        self.show_to_all(others, &plans, OTHER_COORDINATOR_DEADLINE).await;
        Ok(chosen)
    }

    /// Shows plans to these coordinators at once. It warns of those that lack one, and returns their URLs. Any other failure
    /// is of no account here.
    pub(super) async fn show_to_all(
        &self,
        coordinators: Vec<ApiClient>,
        plans: &[FinishedPlan],
        deadline: Duration,
    ) -> Vec<String> {
        let show = |one: &ApiClient| tokio::time::timeout(deadline, self.show(one.clone(), plans));
        let answers = join_all(Vec::from_iter(coordinators.iter().map(show))).await;
        let retired =
            coordinators.iter().zip(answers).filter(|(_, answer)| matches!(answer, Ok(Err(Failure::Retired { .. }))));
        retired.map(|(one, _)| one.url().to_owned()).collect()
    }

    /// Fails if the coordinator's cluster turns out to be retired. `served` is as much of its chain as is known.
    pub(crate) async fn refuse_retired(
        &self,
        client: ApiClient,
        cluster: ClusterId,
        served: &[Order],
    ) -> Result<(), Failure> {
        let mut plans = self.kept_plans(cluster);
        plans.retain(|plan| !plan.is_in(served));
        match Box::pin(self.show(client, &plans)).await {
            retired @ Err(Failure::Retired { .. }) => retired,
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Returns the failure of a coordinator, or the fact that its cluster is retired.
    pub(super) async fn explain(&self, client: ApiClient, trust: &Trust, failure: Failure) -> Failure {
        if matches!(failure, Failure::Api(ApiError::Unreachable { .. } | ApiError::Deadline { .. })) {
            return failure;
        }
        self.refuse_retired(client, trust.genesis.cluster(), &[]).await.err().unwrap_or(failure)
    }

    /// Refuses an applied chain that lacks a kept plan, and otherwise keeps its further plans.
    pub(super) async fn compare_plans(
        &self,
        client: ApiClient,
        trust: &Trust,
        applied: &RosterChain,
    ) -> Result<(), Failure> {
        let kept = self.kept_plans(trust.genesis.cluster());
        if let Some(lacked) = kept.iter().find(|plan| !plan.is_in(applied.orders())) {
            return Err(Failure::Retired { plan: lacked.proof.plan, stopped: Vec::new(), nodes: Vec::new() });
        }
        let recoveries = count_recoveries(applied.orders());
        let fetched = *self.shared.plans_fetched.lock();
        let is_due = fetched.is_none_or(|(count, at)| count != recoveries || at.elapsed() >= FETCH_PAUSE);
        if recoveries > kept.len() && is_due {
            // The desk's work goes on without a plan, and loading CRLs warns of it.
            let _ = Box::pin(self.fetch_plans(client, trust, applied)).await;
            *self.shared.plans_fetched.lock() = Some((recoveries, Instant::now()));
        }
        Ok(())
    }

    async fn fetch_plans(&self, client: ApiClient, trust: &Trust, applied: &RosterChain) -> Result<(), Failure> {
        let Some(memory) = &self.chains else { return Ok(()) };
        let mut proofs = patiently(|| client.plans()).await?.proofs;
        proofs.truncate(PLANS_MAX * usize::from(NodeId::MAX));
        // A legacy cluster's roster file may have come without its consents.
        let served = roster_of(client, trust).await?.roster;
        // A plan that is only served may have been given up.
        for plan in finished_plans(&trust.genesis, &served, proofs).iter().filter(|plan| plan.is_in(applied.orders())) {
            if let Err(error) = memory.keep_plan(plan) {
                self.warn_once(format!("this machine cannot remember a recovery plan: {}", chain(&error)));
            }
        }
        Ok(())
    }

    /// Shows plans to one coordinator. It succeeds only if that one says that its chain has them all.
    async fn show(&self, client: ApiClient, plans: &[FinishedPlan]) -> Result<(), Failure> {
        let mut lacked = None;
        let mut stopped = BTreeSet::new();
        let mut reasons = BTreeMap::new();
        for plan in plans {
            let shown = match patiently(|| client.show_plan(plan)).await {
                Err(_) if lacked.is_some() => continue,
                shown => shown?,
            };
            if !shown.has_plan {
                lacked.get_or_insert(plan.proof.plan);
                stopped.extend(shown.stopped);
                reasons.extend(shown.failures.into_iter().map(|one| (one.node, one.reason)));
            }
        }
        let Some(plan) = lacked else { return Ok(()) };
        reasons.retain(|node, _| !stopped.contains(node));
        let nodes = reasons.into_iter().map(|(node, reason)| FactsFailure { node, reason }).collect();
        let retired = Failure::Retired { plan, stopped: Vec::from_iter(stopped), nodes };
        // The command may succeed through another coordinator.
        if self.client.each().len() > 1 {
            self.warn_once(retired.describe(client.url()));
        }
        Err(retired)
    }

    /// As [`Self::read_plans`], but a damaged memory must not hold up a stop.
    pub(super) fn kept_plans(&self, cluster: ClusterId) -> Vec<FinishedPlan> {
        self.read_plans(cluster).inspect_err(|error| self.warn_once(chain(error))).unwrap_or_default()
    }

    /// Reads the plans. It needs no genesis, which this machine does not remember for a new address.
    fn read_plans(&self, cluster: ClusterId) -> Result<Vec<FinishedPlan>, FactsError> {
        let of_user = || self.memory().map(|memory| ChainMemory::new(&memory.0, cluster));
        let Some(memory) = self.chains.clone().or_else(of_user) else { return Ok(Vec::new()) };
        memory.plans().map_err(|error| FactsError::Remembered(error.into()))
    }
}
