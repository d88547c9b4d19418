//! The upkeep of the roster, from which the pinned CAs and the policy come.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use parking_lot::Mutex;
use rand::Rng as _;
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};
use warifu_api::{ApiClient, ApiError};
use warifu_client::cluster::load_genesis;
use warifu_client::error::chain;
use warifu_client::terminal::{FollowError, FollowFailure, FollowedRoster, trust_anchors};
use warifu_protocol::{ClusterRecord, RosterChain};

use crate::shared::config::inconsistent;
use crate::shared::error::AgentError;

/// The mean pause between two checks. With it, 100,000 agents send each coordinator 170 requests a second.
const CHECK_PAUSE: Duration = Duration::from_secs(10 * 60);
/// The mean pause after a failure. It doubles with each further one, up to [`CHECK_PAUSE`].
const RETRY_PAUSE: Duration = Duration::from_secs(15);
/// After so many failures, the usual pause applies again.
const RETRIES_MAX: usize = 6;
/// The factor on each pause, so that machines which start together do not go on asking together.
const JITTER: Range<f64> = 0.5..1.5;
/// A holder waits this long for a newer roster, and then goes on with the known one.
const HOLDER_WAIT: Duration = Duration::from_secs(3);

/// The roster in force. All facilities of a gateway share it.
#[derive(Debug)]
pub(crate) struct Roster {
    pub(crate) followed: FollowedRoster,
    problems: Mutex<BTreeMap<Source, Problem>>,
}

#[derive(PartialEq, Debug)]
struct Problem {
    text: String,
    /// The revision that is known to lack a signing CA, and that this machine cannot get beyond.
    stuck_at: Option<u64>,
}

impl From<&FollowError> for Problem {
    fn from(error: &FollowError) -> Self {
        let is_stuck = matches!(error.failure, FollowFailure::Unconsented { has_new_ca: true, .. });
        Self { text: error.to_string(), stuck_at: is_stuck.then_some(error.revision) }
    }
}

/// The result of asking one coordinator.
struct Checked {
    /// This machine has and remembers the coordinator's roster.
    is_current: bool,
    /// Asking again would bring no newer roster.
    is_final: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Source {
    Coordinator(String),
    Disk,
}

impl Roster {
    /// Reads the files. It writes nothing, and sends no request.
    pub(crate) fn open(
        genesis: &Path,
        file: Option<&Path>,
        state: Option<&Path>,
        earlier: Option<&Self>,
    ) -> Result<Self, AgentError> {
        let mut followed = FollowedRoster::open(load_genesis(genesis)?, file, state)?;
        trust_anchors(&followed.configured().anchors)
            .map_err(|_| inconsistent("refers to a genesis with an unreadable CA certificate"))?;
        if let Some(earlier) = earlier {
            if earlier.configured().cluster != followed.configured().cluster {
                return Err(inconsistent("names the genesis of another cluster, which needs a restart"));
            }
            followed = followed.succeeding(&earlier.followed);
        }
        Ok(Self::new(followed))
    }

    pub(crate) fn new(followed: FollowedRoster) -> Self {
        Self { followed, problems: Mutex::default() }
    }

    /// Returns the cluster of the genesis or the roster file.
    pub(crate) fn configured(&self) -> &ClusterRecord {
        self.followed.configured()
    }

    pub(crate) fn chain(&self) -> Arc<RosterChain> {
        self.followed.chain()
    }

    pub(crate) fn clock_skew_millis_max(&self) -> u64 {
        self.chain().cluster().policy.clock_skew_millis_max
    }

    /// Returns the reasons why the roster may be outdated.
    pub(crate) fn problems(&self) -> Vec<String> {
        self.problems.lock().values().map(|problem| problem.text.clone()).collect()
    }

    /// Returns the reason why the holders of a newly pinned CA cannot sign here until somebody brings a roster file.
    #[cfg(feature = "gateway")]
    pub(crate) fn missing_ca(&self) -> Option<String> {
        let revision = Some(self.chain().cluster().revision());
        let is_stuck = self.problems.lock().values().any(|problem| problem.stuck_at == revision);
        is_stuck
            .then(|| "the cluster has a new signing CA, which this gateway can take only from a roster file".to_owned())
    }

    /// Keeps the roster current, forever. Each coordinator is asked on its own, so that none can withhold a change alone.
    pub(crate) async fn follow(&self, coordinators: &ApiClient) {
        let follow_one = |coordinator: ApiClient| async move {
            let mut failures = 0_usize;
            loop {
                failures = if self.check(&coordinator).await.is_current { 0 } else { failures.saturating_add(1) };
                sleep(pause_after(failures)).await;
            }
        };
        futures::future::join_all(coordinators.each().into_iter().map(follow_one)).await;
    }

    /// Asks the coordinator in use, while a holder waits. Returns true if asking again would bring no newer roster.
    pub(crate) async fn check_now(&self, coordinators: &ApiClient) -> bool {
        // The background check has no such deadline, and reports what is wrong.
        timeout(HOLDER_WAIT, self.check(&coordinators.each()[0])).await.is_ok_and(|checked| checked.is_final)
    }

    async fn check(&self, coordinator: &ApiClient) -> Checked {
        let followed = self.followed.catch_up(coordinator).await;
        // An outage has its own report, and says nothing new about the roster.
        let is_outage = matches!(
            followed,
            Err(FollowError {
                failure: FollowFailure::Silent(ApiError::Unreachable { .. } | ApiError::Deadline { .. }),
                ..
            })
        );
        if !is_outage {
            self.note(Source::Coordinator(coordinator.url().to_owned()), followed.as_ref().err().map(Problem::from));
        }
        let stored = block_in_place(|| self.followed.remember());
        let unstored =
            stored.as_ref().err().map(|error| format!("a restart would forget the newest roster: {}", chain(error)));
        self.note(Source::Disk, unstored.map(|text| Problem { text, stuck_at: None }));
        Checked {
            is_current: followed.is_ok() && stored.is_ok(),
            is_final: !followed.is_err_and(|error| error.failure.is_transient()),
        }
    }

    fn note(&self, source: Source, problem: Option<Problem>) {
        let mut problems = self.problems.lock();
        let before = problems.remove(&source);
        let Some(problem) = problem else { return };
        if before.as_ref() != Some(&problem) {
            tracing::warn!(problem = problem.text, "the roster may be outdated");
        }
        problems.insert(source, problem);
    }
}

fn pause_after(failures: usize) -> Duration {
    let retries =
        ExponentialBuilder::new().with_min_delay(RETRY_PAUSE).with_max_delay(CHECK_PAUSE).with_max_times(RETRIES_MAX);
    let retry = failures.checked_sub(1).and_then(|earlier| retries.build().nth(earlier));
    retry.unwrap_or(CHECK_PAUSE).mul_f64(rand::thread_rng().gen_range(JITTER))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn roster_checks_back_off_with_jitter() {
        for (failures, seconds) in [(0, 300..=900), (1, 7..=22), (3, 30..=90), (usize::MAX, 300..=900)] {
            let pauses = BTreeSet::from_iter((0..100).map(|_| pause_after(failures).as_secs()));
            assert!(pauses.len() > 1 && pauses.iter().all(|pause| seconds.contains(pause)), "{failures}: {pauses:?}");
        }
    }
}
