//! Asking all listed coordinators at once, because the first may be silent or serve a retired cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{join_all, select_ok};
use tokio::time::{sleep, timeout};
use warifu_api::{ApiClient, ApiError};
use warifu_client::cluster::Trust;
use warifu_core::recovery::count_recoveries;
use warifu_protocol::ClusterId;

use super::rosters::roster_of;
use super::{BRIEF_DEADLINE, Sites};
use crate::error::Failure;

/// The time for a coordinator's roster, and again for its answer to the plans.
const COORDINATOR_DEADLINE: Duration = Duration::from_secs(3);
/// The time for which only the first coordinator is asked for a sign of life.
const HEAD_START: Duration = Duration::from_millis(500);
/// The time for any sign of life. After it, a stop tries the coordinators in turn.
const SIGN_OF_LIFE_DEADLINE: Duration = Duration::from_millis(1_500);

/// What the coordinators serve of the cluster's recoveries.
#[derive(Debug, Default)]
pub struct Survey {
    /// The URLs of those that lack a recovery which this machine knows, or which another one serves.
    pub behind: BTreeSet<String>,
    /// The URLs of those whose rosters could not be compared.
    pub unheard: BTreeSet<String>,
    /// Present if one serves the latest recovery.
    pub recovered: Option<Recovered>,
}

/// A coordinator that serves the latest recovery.
#[derive(Debug)]
pub struct Recovered {
    pub coordinator: ApiClient,
    /// False if the recovery is only served, and so may have been given up.
    pub is_applied: bool,
    /// True if this machine did not know of the recovery before.
    pub is_news: bool,
}

impl Sites {
    /// Returns the same sites, as reached through this coordinator alone.
    #[must_use]
    pub fn through(&self, coordinator: &ApiClient) -> Self {
        Self { client: coordinator.clone(), ..self.clone() }
    }

    /// Begins with another coordinator if the first is silent, so that a stop does not wait for a timeout.
    pub async fn prefer_responding(&self) {
        let all = self.client.each();
        if all.len() < 2 {
            return;
        }
        let calls = all.iter().enumerate().map(|(place, one)| {
            Box::pin(async move {
                if place > 0 {
                    sleep(HEAD_START).await;
                }
                match one.roster_head().await {
                    Err(ApiError::Unreachable { .. } | ApiError::Deadline { .. }) => Err(()),
                    Ok(_) | Err(_) => Ok(one),
                }
            })
        });
        if let Ok(Ok((one, _))) = timeout(SIGN_OF_LIFE_DEADLINE, select_ok(Vec::from_iter(calls))).await {
            self.client.prefer(one);
        }
    }

    /// Learns the recoveries that any of these coordinators serves, and shows the plans to those that lack them. A single
    /// coordinator is not asked, because reading its roster does both.
    pub async fn survey(&self, coordinators: &[ApiClient], cluster: ClusterId) -> Survey {
        let mut survey = Survey::default();
        if coordinators.len() < 2 {
            return survey;
        }
        // Whoever needs the roster reports a damaged memory.
        let _ = self.recall_chain();
        let known = self.known_recoveries();
        let served = join_all(Vec::from_iter(coordinators.iter().map(|one| self.served_recoveries(one)))).await;
        let latest = served.iter().flatten().copied().fold(known, usize::max);
        let mut to_show = Vec::new();
        for (one, recoveries) in coordinators.iter().zip(served) {
            match recoveries {
                Some(count) if count == latest && latest > 0 => {
                    if !survey.recovered.as_ref().is_some_and(|recovered| recovered.is_applied) {
                        let is_applied = self.learn_recoveries(one, cluster, latest).await;
                        survey.recovered =
                            Some(Recovered { coordinator: one.clone(), is_applied, is_news: latest > known });
                    }
                }
                Some(count) if count == latest => {}
                Some(_) => {
                    survey.behind.insert(one.url().to_owned());
                    to_show.push(one.clone());
                }
                None => {
                    survey.unheard.insert(one.url().to_owned());
                    to_show.push(one.clone());
                }
            }
        }
        survey.behind.extend(self.show_to_all(to_show, &self.kept_plans(cluster), COORDINATOR_DEADLINE).await);
        survey
    }

    fn known_recoveries(&self) -> usize {
        self.trust().map_or(0, |trust| count_recoveries(trust.roster.orders()))
    }

    /// Returns the number of recoveries in a coordinator's chain, if that comes in time and verifies.
    async fn served_recoveries(&self, coordinator: &ApiClient) -> Option<usize> {
        let trust = self.trust()?;
        let read = async {
            match roster_of(coordinator.clone(), &trust).await {
                // This machine may have followed the retired cluster beyond the point of the recovery.
                Err(Failure::Diverges) => roster_of(coordinator.clone(), &Trust::founded(trust.genesis.clone())).await,
                served => served,
            }
        };
        let served = timeout(COORDINATOR_DEADLINE, Box::pin(read)).await.ok()?.ok()?;
        Some(count_recoveries(served.orders()))
    }

    /// Asks for a fact, which makes this machine keep the chain and its plans. Returns true if it then knows that this
    /// many recoveries are applied.
    async fn learn_recoveries(&self, coordinator: &ApiClient, cluster: ClusterId, count: usize) -> bool {
        let lacks_some = self.known_recoveries() < count || self.kept_plans(cluster).len() < count;
        if let Some(trust) = self.trust().filter(|_| lacks_some) {
            // After a failure the recovery counts as only served.
            let _ = timeout(BRIEF_DEADLINE, Box::pin(self.ask_one(coordinator.clone(), &trust, &[]))).await;
        }
        self.known_recoveries() >= count
    }
}
