//! Asking every listed coordinator, and choosing the one to report through.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, timeout, timeout_at};
use warifu_api::{ApiClient, ApiError, RosterHead, StatusAnswer};
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::terminal::clock_ahead;
use warifu_protocol::ClusterId;

/// The time for a coordinator's status, if another one has given its own. Until then the request's timeout applies.
const STATUS_DEADLINE: Duration = Duration::from_secs(4);
/// The time for the end of its roster. It is shorter, so that a status is never lost by waiting for that.
const ROSTER_DEADLINE: Duration = Duration::from_secs(3);

/// What one coordinator says.
#[derive(Debug)]
pub(super) struct Coordinator {
    pub(super) url: String,
    /// Its status, or the reason why it gave none.
    pub(super) status: Result<StatusAnswer, String>,
    /// The end of its roster, unverified.
    pub(super) roster: Option<RosterHead>,
    /// The time by which this machine's clock is ahead of the nodes' in that status.
    pub(super) clock_ahead_millis: Option<i64>,
    /// True if it lacks a recovery that this machine knows, or that another coordinator serves.
    pub(super) lacks_recovery: bool,
}

impl Coordinator {
    fn failed(client: &ApiClient, reason: String) -> Self {
        let url = client.url().to_owned();
        Self { url, status: Err(reason), roster: None, clock_ahead_millis: None, lacks_recovery: false }
    }

    pub(super) fn can_sign(&self) -> bool {
        !self.lacks_recovery && self.status.as_ref().is_ok_and(|status| status.reasons.is_empty())
    }
}

/// Asks all at once, and returns their answers in the listed order. Also returns the error of the first that failed.
pub(super) async fn ask_all(clients: &[ApiClient]) -> (Vec<Coordinator>, Option<ApiError>) {
    let late = format!("it did not respond within {} s", STATUS_DEADLINE.as_secs());
    let mut all = Vec::from_iter(clients.iter().map(|client| Coordinator::failed(client, late.clone())));
    let mut asking: FuturesUnordered<_> =
        clients.iter().enumerate().map(|(place, client)| async move { (place, ask(client).await) }).collect();
    let (until, mut first_error) = (Instant::now() + STATUS_DEADLINE, None);
    loop {
        let next = if all.iter().any(|one| one.status.is_ok()) {
            timeout_at(until, asking.next()).await.unwrap_or_default()
        } else {
            asking.next().await
        };
        match next {
            Some((place, Ok(coordinator))) => all[place] = coordinator,
            Some((place, Err(error))) => {
                all[place] = Coordinator::failed(&clients[place], chain(&error));
                first_error.get_or_insert(error);
            }
            None => return (all, first_error),
        }
    }
}

async fn ask(client: &ApiClient) -> Result<Coordinator, ApiError> {
    let timed_status = async { (client.status().await, now()) };
    let ((status, at), roster) = tokio::join!(timed_status, timeout(ROSTER_DEADLINE, client.roster_head()));
    let status = status?;
    Ok(Coordinator {
        url: client.url().to_owned(),
        roster: roster.ok().and_then(Result::ok),
        clock_ahead_millis: clock_ahead(&status, at),
        status: Ok(status),
        lacks_recovery: false,
    })
}

/// Returns the place and the status of the coordinator that is best off. `cluster` is that of this machine's genesis.
pub(super) fn best(all: &[Coordinator], cluster: Option<ClusterId>) -> Option<(usize, &StatusAnswer)> {
    let answered = all.iter().enumerate().filter_map(|(place, one)| Some((place, one.status.as_ref().ok()?)));
    // The reversal keeps the first of equal ones.
    answered.rev().max_by_key(|(place, status)| {
        let one = &all[*place];
        let revision = one.roster.as_ref().map(|head| head.revision);
        (
            Some(status.cluster) == cluster,
            !one.lacks_recovery,
            one.can_sign(),
            status.login_reasons.is_empty(),
            revision,
        )
    })
}
