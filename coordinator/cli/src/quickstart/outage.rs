//! Killing the leader and more nodes under load, and bringing them back.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use warifu_api::{ApiClient, StatusAnswer};
use warifu_protocol::NodeId;
use warifu_trial::cluster::{Load, LoadSummary};
use warifu_trial::cluster::{LocalCluster, OpenSession};

use super::error::QuickstartError;

/// The outage with its load, and the nodes that were killed.
pub(super) struct Outage {
    pub(super) summary: LoadSummary,
    pub(super) killed: Vec<NodeId>,
    pub(super) back: Recovery,
}

/// The recovery of the restarted nodes.
#[derive(Default)]
pub(super) struct Recovery {
    /// Time from the restart until each had given signature shares again, by node.
    pub(super) times: BTreeMap<NodeId, Duration>,
    /// The reason that a node did not recover: [`QuickstartError::NotBack`], or a cluster error.
    pub(super) failure: Option<QuickstartError>,
}

/// Signs from [`BEFORE`] before the kill until [`AFTER`] after the restart, and longer if a node takes longer to come
/// back.
///
/// # Errors
/// [`QuickstartError::NoLeader`], or the cluster's. Failed documents are in the summary, and nodes that are not back in
/// [`Outage::back`]: neither hides the other.
pub(super) async fn run(cluster: &mut LocalCluster, session: OpenSession) -> Result<Outage, QuickstartError> {
    let client = cluster.client(LocalCluster::CLIENT_OPERATIONS, STATUS_DEADLINE)?;
    let load = Load::start(session)?;
    tokio::time::sleep(BEFORE).await;
    let killed = choose(cluster, &client).await?;
    let killed_at = Instant::now();
    for &node in &killed {
        cluster.kill_node(node);
    }
    tokio::time::sleep(DOWN).await;
    cluster.check_processes()?;
    let restarted_at = Instant::now();
    for &node in &killed {
        cluster.start_node(node)?;
    }
    let back = wait_back(cluster, &client, &killed, restarted_at).await;
    tokio::time::sleep_until(restarted_at + AFTER).await;
    let summary = load.stop((killed_at, restarted_at)).await;
    Ok(Outage { summary, killed, back })
}

/// Chooses the nodes to kill: the leader, and enough others to leave exactly t running.
async fn choose(cluster: &LocalCluster, client: &ApiClient) -> Result<Vec<NodeId>, QuickstartError> {
    let status = client.status().await?;
    let newest = status.nodes.iter().filter_map(|report| report.status.as_ref()).max_by_key(|node| node.term);
    let leader = newest.and_then(|node| node.leader).ok_or(QuickstartError::NoLeader)?;
    let body = cluster.genesis().body();
    let count = body.nodes.len() - usize::from(body.threshold.0);
    let others = cluster.running().filter(|&node| node != leader);
    Ok(std::iter::once(leader).chain(others).take(count).collect())
}

/// Waits until every restarted node has returned a signature share, or the deadline passes.
async fn wait_back(cluster: &mut LocalCluster, client: &ApiClient, nodes: &[NodeId], since: Instant) -> Recovery {
    let mut back = Recovery::default();
    loop {
        let all = match cluster.check_processes() {
            Ok(()) => are_back(nodes, client.status().await.ok().as_ref(), since.elapsed(), &mut back.times),
            Err(error) => Err(error.into()),
        };
        match all {
            Ok(true) => return back,
            Ok(false) => tokio::time::sleep(POLL_INTERVAL).await,
            Err(failure) => return Recovery { failure: Some(failure), ..back },
        }
    }
}

/// Records which of `nodes` sign again, `elapsed` after the restart. Returns true if all do.
///
/// # Errors
/// [`QuickstartError::NotBack`] for the first that does not, after [`BACK_DEADLINE`].
fn are_back(
    nodes: &[NodeId],
    status: Option<&StatusAnswer>,
    elapsed: Duration,
    back: &mut BTreeMap<NodeId, Duration>,
) -> Result<bool, QuickstartError> {
    let mut states = BTreeMap::new();
    for report in status.iter().flat_map(|status| &status.nodes).filter(|report| nodes.contains(&report.node)) {
        let state = match &report.status {
            Some(node) if node.confirmed && node.shares_given > 0 => {
                back.entry(report.node).or_insert(elapsed);
                continue;
            }
            Some(node) if node.confirmed => "confirmed, but it gave no share yet".to_owned(),
            Some(node) => format!("not confirmed: {}", node.reasons.join("; ")),
            None => report.unreachable.clone().unwrap_or_default(),
        };
        states.insert(report.node, state);
    }
    let Some(&missing) = nodes.iter().find(|node| !back.contains_key(node)) else { return Ok(true) };
    if elapsed > BACK_DEADLINE {
        let state = states.remove(&missing).unwrap_or_else(|| "the coordinator does not respond".to_owned());
        return Err(QuickstartError::NotBack { node: missing, state });
    }
    Ok(false)
}

/// Load before the kill.
const BEFORE: Duration = Duration::from_secs(5);
/// The length of the outage: longer than several elections.
const DOWN: Duration = Duration::from_secs(6);
/// Load after the restart.
const AFTER: Duration = Duration::from_secs(5);
/// By then a restarted node must have been confirmed and asked for shares.
const BACK_DEADLINE: Duration = Duration::from_secs(35);
/// The interval between status requests.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout of a status request.
const STATUS_DEADLINE: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use warifu_api::NodeReport;
    use warifu_protocol::wire::NodeStatus;
    use warifu_testkit::{node, node_status};

    use super::*;
    use crate::commands::status::tests as status;

    /// Builds a node's report from `(confirmed, shares_given)`, or that of an unreachable node.
    fn report(id: u8, state: Option<(bool, u64)>) -> NodeReport {
        let status = state.map(|(confirmed, shares_given)| NodeStatus {
            confirmed,
            reasons: vec!["behind".to_owned()],
            shares_given,
            ..node_status(node(id))
        });
        let unreachable = state.is_none().then(|| "no route".to_owned());
        NodeReport { node: node(id), status, unreachable, ..status::answer(&[], 0).nodes.remove(0) }
    }

    fn answer(nodes: Vec<NodeReport>) -> StatusAnswer {
        StatusAnswer { nodes, ..status::answer(&[], 0) }
    }

    #[test]
    fn node_is_back_after_confirmed_share_before_deadline() {
        let (early, late) = (BACK_DEADLINE, BACK_DEADLINE + Duration::from_millis(1));
        let rows = [
            (Some((true, 1)), None),
            (Some((true, 0)), Some("confirmed, but it gave no share yet")),
            (Some((false, 1)), Some("not confirmed: behind")),
            (None, Some("no route")),
        ];
        for (state, lacks) in rows {
            // The third node was not killed, and is nobody's business.
            let status = answer(vec![report(1, Some((true, 7))), report(2, state), report(3, None)]);
            let look = |elapsed| {
                let mut back = BTreeMap::new();
                let all =
                    are_back(&[node(1), node(2)], Some(&status), elapsed, &mut back).map_err(|error| error.to_string());
                (all, back.into_keys().collect::<Vec<_>>())
            };
            let message = |lacks| format!("node 2 was restarted but gave no signature share again: {lacks}");
            let seen = if lacks.is_some() { vec![node(1)] } else { vec![node(1), node(2)] };
            assert_eq!(look(early), (Ok(lacks.is_none()), seen.clone()), "{state:?}");
            assert_eq!(look(late), (lacks.map_or(Ok(true), |lacks| Err(message(lacks))), seen), "{state:?}");
        }
        let silent = are_back(&[node(1)], None, late, &mut BTreeMap::new()).expect_err("nobody answers").to_string();
        assert!(silent.contains("the coordinator does not respond"), "{silent}");
    }

    #[test]
    fn who_was_back_once_stays_so_with_the_time_of_it() {
        let mut back = BTreeMap::from([(node(1), Duration::from_secs(1))]);
        let status = answer(vec![report(1, Some((false, 0))), report(2, Some((true, 1)))]);
        let all = are_back(&[node(1), node(2)], Some(&status), Duration::from_secs(2), &mut back).expect("in time");
        assert!(all, "{back:?}");
        assert_eq!(back.into_values().collect::<Vec<_>>(), [1, 2].map(Duration::from_secs));
    }
}
