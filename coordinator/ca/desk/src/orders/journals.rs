//! Telling the officers whether their orders would outlast a recovery from backups.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use warifu_core::recovery::JournalEntry;
use warifu_pages::{Text, text};
use warifu_protocol::facts::{Answer, Answers, FactQuery, QUESTIONS_MAX, Question};
use warifu_protocol::{Challenge, ClusterRecord, NodeId, NodeSigned, Sha256};

use super::OrderFile;
use crate::Progress;
use crate::facts::Sites;

/// The time for the journals to show a stop. Nodes write it before their receipt, unless their disk is slow.
const JOURNALS_DEADLINE: Duration = Duration::from_secs(10);
/// The time for one coordinator's answer, after which the next is asked.
const ANSWER_DEADLINE: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(300);

/// What the sites have signed about one stop.
#[derive(Clone, Default)]
struct Confirmations {
    journalled: BTreeSet<NodeId>,
    /// Those by which the cluster keeps no journals. No recovery can then undo the stop.
    without_journals: BTreeSet<NodeId>,
}

impl Confirmations {
    fn are_enough(&self, cluster: &ClusterRecord) -> bool {
        self.journalled.len() >= cluster.stop_quorum() || self.without_journals.len() >= cluster.threshold.0.into()
    }
}

/// Waits until the stops with these digests would outlast a recovery. Returns for each the nodes that do not confirm
/// it, or none if enough do.
pub(super) async fn await_journals(
    sites: &Sites,
    cluster: &ClusterRecord,
    stops: &[Sha256],
    progress: &dyn Progress,
) -> Vec<Vec<NodeId>> {
    let mut all = vec![Confirmations::default(); stops.len()];
    let (mut until, mut coordinators) = (Instant::now() + JOURNALS_DEADLINE, sites.client().each().into_iter().cycle());
    for (stops, known) in stops.chunks(QUESTIONS_MAX).zip(all.chunks_mut(QUESTIONS_MAX)) {
        let questions = Vec::from_iter(stops.iter().copied().map(Question::Journalled));
        while Instant::now() < until
            && let Some(client) = coordinators.next()
        {
            let query = FactQuery { nonce: Challenge::new(rand::random()), questions: questions.clone() };
            if let Ok(Ok(answer)) = tokio::time::timeout(ANSWER_DEADLINE, client.facts(&query)).await {
                for signed in
                    answer.signed.iter().take(NodeId::MAX.into()).filter(|one| is_answer(cluster, &query, one))
                {
                    let node = signed.node;
                    for (answer, known) in signed.body.answers.iter().zip(&mut *known) {
                        known.journalled.extend((*answer == Answer::Journalled(Some(true))).then_some(node));
                        known.without_journals.extend((*answer == Answer::Journalled(None)).then_some(node));
                    }
                }
            }
            if known.iter().all(|one| one.are_enough(cluster)) {
                until = Instant::now() + JOURNALS_DEADLINE;
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
    if all.iter().all(|one| one.journalled.len() >= cluster.stop_quorum()) {
        progress.note(&journalled_text(all.len()));
    }
    let lacking = |one: Confirmations| {
        let mut nodes = if one.are_enough(cluster) { Vec::new() } else { cluster.node_ids() };
        nodes.retain(|node| !one.journalled.contains(node));
        nodes
    };
    all.into_iter().map(lacking).collect()
}

/// Returns true if a node of the roster has signed this for the query.
fn is_answer(cluster: &ClusterRecord, query: &FactQuery, signed: &NodeSigned<Answers>) -> bool {
    signed.body.query == query.digest()
        && cluster.node(signed.node).is_some_and(|entry| signed.verify(cluster.cluster, &entry.identity).is_ok())
}

fn journalled_text(count: usize) -> Text {
    Text::new(
        "この変更は、バックアップから復旧しても失われません",
        format!("journalled: a recovery from backups would not undo {count} order(s)"),
    )
}

/// Asks the sites about those of the applied orders that a recovery applies again. Stops were waited for already.
pub(crate) async fn report_journals(sites: &Sites, applied: &[&OrderFile], progress: &dyn Progress) {
    let others = applied.iter().map(|order| &order.0.body).filter(|body| !body.command.is_stopping());
    let lasting = others.filter(|body| JournalEntry::outlasts_recovery(&body.command));
    let digests = Vec::from_iter(lasting.map(|body| body.digest()));
    match Box::pin(sites.are_journalled(&digests)).await {
        Some(true) => progress.note(&journalled_text(digests.len())),
        Some(false) => progress.warn(&text!(
            "この変更は、バックアップから復旧すると失われるおそれがあります。\
             手元に記録を残し、運用担当者にバックアップの確認を依頼してください。",
            "too few sites confirm that their journals have this, so a recovery from backups could undo it: keep your \
             own record, and have the sites check `warifu-node admin backups`"
        )),
        None => {}
    }
}
