//! Reads of applied state. A single node is not trusted, so a result counts only when f + 1 nodes agree on it.

use std::collections::BTreeMap;

use futures::StreamExt;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout_at};
use warifu_api::{Problem, ProblemCode};
use warifu_protocol::directory::{DirectoryAnswer, HolderRow};
use warifu_protocol::limits::STATEMENT_AGE_MILLIS_MAX;
use warifu_protocol::wire::{OrderCall, OrderReply, Read, View};
use warifu_protocol::{DealingKeyView, Fault};

use super::fleet::{Nodes, encode};
use crate::clock::wall_now;
use crate::limits::{
    NEAREST_READ_DEADLINE, NEW_SESSION_SETTLE, READ_CALL_DEADLINE, READ_GRACE, READ_SETTLE, READ_SETTLE_PAUSE,
    READ_TRANSFER_DEADLINE,
};

/// Too few nodes answered, or too few of those that did agree.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{answered} nodes responded and {agreeing} of them agree, but {needed} must agree{}; try again, and contact the \
     nodes' operators if this persists",
    failure.as_deref().map(|failure| format!(" ({failure})")).unwrap_or_default()
)]
struct NoAgreement {
    /// Size of the largest group.
    agreeing: usize,
    answered: usize,
    /// f + 1.
    needed: usize,
    /// The error of one of the nodes that did not respond.
    failure: Option<String>,
}

impl From<NoAgreement> for Problem {
    fn from(error: NoAgreement) -> Self {
        Self::of(503, ProblemCode::NodesDisagree, Fault::Cluster, error.to_string()).retry_after(1)
    }
}

/// One round of answers.
struct Round {
    /// Number of nodes that gave each answer.
    groups: BTreeMap<Vec<u8>, (Option<View>, usize)>,
    answered: usize,
    /// The error of a node that did not respond.
    failure: Option<String>,
}

impl Nodes {
    /// Reads until f+1 nodes agree and no other node says anything else, or for a short while: then the newest that f+1
    /// agree on counts. An entry that was applied before this call is so seen as soon as f+1 nodes have applied it.
    ///
    /// `T` is the content of the [`View`] that answers this read. The result is `None` if there is no such object.
    pub(crate) async fn read<T: TryFrom<View>>(&self, read: Read) -> Result<Option<T>, Problem> {
        self.read_until(&read, |round| round.groups.len() == 1).await
    }

    /// Reads without waiting for the nodes to agree if f + 1 do, for a caller that polls an object which keeps changing.
    pub(crate) async fn read_changing<T: TryFrom<View>>(&self, read: Read) -> Result<Option<T>, Problem> {
        let needed = self.facts.honest_quorum();
        let is_agreed = |round: &Round| round.groups.values().any(|(view, size)| view.is_some() && *size >= needed);
        self.read_until(&read, is_agreed).await
    }

    async fn read_until<T: TryFrom<View>>(
        &self,
        read: &Read,
        is_settled: impl Fn(&Round) -> bool,
    ) -> Result<Option<T>, Problem> {
        let begun = Instant::now();
        loop {
            let mut round = self.read_round(read).await;
            // Nodes that lag must not outvote the one that has just logged a login: the holder would be sent to her PIN again.
            let some_lag = round.has_new_session(read) && round.groups.remove(&encode(&None::<View>)).is_some();
            let is_over = is_settled(&round) || begun.elapsed() >= READ_SETTLE;
            let agreed = round.agreed(self.facts.honest_quorum());
            let awaits_them = some_lag && agreed.is_err() && begun.elapsed() < NEW_SESSION_SETTLE;
            if is_over && !awaits_them {
                return Ok(agreed?.and_then(|view| view.try_into().ok()));
            }
            sleep(READ_SETTLE_PAUSE).await;
        }
    }

    /// Asks only the f + 1 nearest nodes, and returns the object if they all have it alike. It may be outdated.
    pub(crate) async fn read_nearest(&self, read: Read) -> Option<View> {
        let (order, call) = (self.fleet.lock().by_health(self.clock.now()), OrderCall::Read(read));
        let asked =
            order.get(..self.facts.honest_quorum())?.iter().map(|node| self.ask(*node, &call, NEAREST_READ_DEADLINE));
        let mut replies = try_join_all(asked).await.ok()?;
        match replies.pop().filter(|last| replies.iter().all(|reply| reply == last))? {
            OrderReply::View(view) => view,
            _ => None,
        }
    }

    /// Returns true if f + 1 nodes have the object alike, and it passes the test. A yes costs only the nearest nodes a read,
    /// and so may be outdated.
    pub(crate) async fn confirm<T: TryFrom<View>>(
        &self,
        read: Read,
        test: impl Fn(T) -> bool,
    ) -> Result<bool, Problem> {
        if self.read_nearest(read.clone()).await.and_then(|view| view.try_into().ok()).is_some_and(&test) {
            return Ok(true);
        }
        Ok(self.read(read).await?.is_some_and(test))
    }

    async fn read_round(&self, read: &Read) -> Round {
        let mut order = self.fleet.lock().by_health(self.clock.now());
        // A node of the release before would audit this read as malformed.
        order.retain(|node| !matches!(read, Read::CrlsNeeded | Read::InboxOutline(_)) || self.speaks_newest(*node));
        let majority = order.len() / 2 + 1;
        let call = OrderCall::Read(read.clone());
        let mut asked =
            FuturesUnordered::from_iter(order.into_iter().map(|node| self.ask(node, &call, READ_CALL_DEADLINE)));
        let mut round = Round { groups: BTreeMap::new(), answered: 0, failure: None };
        let started = Instant::now();
        let mut until = started + READ_TRANSFER_DEADLINE;
        while let Ok(Some(reply)) = timeout_at(until, asked.next()).await {
            let view = match reply {
                Ok(OrderReply::View(view)) => view,
                Ok(_) => continue,
                Err(failure) => {
                    round.failure = Some(failure.reason);
                    continue;
                }
            };
            round.answered += 1;
            let group = round.groups.entry(encode(&view)).or_insert((view, 0));
            group.1 += 1;
            let is_agreed = round.groups.values().any(|(_, size)| *size >= self.facts.honest_quorum());
            if is_agreed {
                until = until.min(started + READ_CALL_DEADLINE);
            }
            // Fewer may all be nodes that an entry has not reached.
            if is_agreed && round.answered >= majority {
                until = until.min(Instant::now() + READ_GRACE);
            }
        }
        round
    }
}

impl Round {
    /// Returns true if any node shows the statement of the wanted session, and that may have been logged just now.
    fn has_new_session(&self, read: &Read) -> bool {
        self.groups.values().any(|(view, _)| {
            let (Read::Session(wanted), Some(View::Session(found))) = (read, view) else { return false };
            found.statement.session() == *wanted
                && found.statement.not_before.distance(wall_now()) < STATEMENT_AGE_MILLIS_MAX
        })
    }

    fn agreed(self, needed: usize) -> Result<Option<View>, NoAgreement> {
        let agreeing = self.groups.values().map(|(_, size)| *size).max().unwrap_or(0);
        let newest = self
            .groups
            .into_values()
            .filter(|(_, size)| *size >= needed)
            .max_by_key(|(view, size)| (newness(view.as_ref()), *size));
        match newest {
            Some((view, _)) => Ok(view),
            None => Err(NoAgreement { agreeing, answered: self.answered, needed, failure: self.failure }),
        }
    }
}

/// Returns a number that grows whenever the object changes. An existing object is newer than a missing one.
fn newness(view: Option<&View>) -> u64 {
    match view {
        None => 0,
        Some(View::Credential(view) | View::SessionWithCredential(_, view)) => 1 + view.version.0,
        Some(View::ObjectVersion(version)) => 1 + version.0,
        Some(View::History(events)) => 1 + events.last().map_or(0, |event| event.index),
        Some(View::Session(view)) => 1 + u64::from(view.closed),
        Some(View::Ceremony(view)) => {
            let steps = view.round1.len() + view.confirmed.len() + usize::from(view.done || view.failed);
            1 + u64::from(view.attempt) * 64 + steps as u64
        }
        Some(View::Credentials(views)) => 1 + views.iter().map(|view| view.version.0).sum::<u64>() + views.len() as u64,
        Some(View::Crls(views)) => 1 + views.iter().map(|view| view.this_update.0).max().unwrap_or(0),
        Some(View::CrlsAfter(crls)) => 1 + crls.iter().map(|crl| crl.view.this_update.0).max().unwrap_or(0),
        Some(View::Revocations(views)) => {
            1 + views.iter().filter_map(|view| view.fresh_until).max().map_or(0, |at| at.0)
        }
        Some(
            View::OrderApplied(_)
            | View::RsaKeys(_)
            | View::Facts(_)
            | View::Generation(_)
            | View::QueueSeconds(_)
            | View::CrlsNeeded(_)
            | View::KeyReceipt(_)
            | View::Backups(_)
            | View::CardsToAsk(_)
            | View::RecoveryStatus(_),
        ) => 1,
        Some(View::SignerRevocations(views)) => {
            1 + views.iter().filter_map(|view| view.fresh_until).max().map_or(0, |at| at.0)
        }
        Some(View::OriginProofs(proofs)) => 1 + proofs.len() as u64,
        Some(View::RosterConsents(page)) => 1 + page.len() as u64,
        Some(View::ConsentRule(rule)) => 1 + rule.demanded_by.len() as u64 + 32 * u64::from(rule.holds),
        // The later the newest was opened; of two closings the one that has fewer.
        Some(View::OpenSessions(open)) => {
            let latest = open.iter().map(|open| open.statement.not_before.0).max().unwrap_or(0);
            1 + latest.saturating_mul(32) + 31u64.saturating_sub(open.len() as u64)
        }
        Some(View::Directory(answer)) => {
            let of_rows = |rows: &[HolderRow]| rows.iter().map(|row| 1 + row.version.0).sum::<u64>();
            match answer {
                DirectoryAnswer::Indexing => 0,
                DirectoryAnswer::Holders(page) => 1 + page.total + of_rows(&page.holders),
                DirectoryAnswer::Keys(page) => 1 + page.rows.iter().map(|row| 1 + row.holder.version.0).sum::<u64>(),
                DirectoryAnswer::Found(found) => 1 + found.iter().map(|rows| of_rows(rows)).sum::<u64>(),
                _ => 1,
            }
        }
        Some(View::CredentialOf(view)) => 1 + view.credential.version.0,
        Some(View::Inbox(page)) => page.revision.saturating_add(1),
        Some(View::InboxOutline(outline)) => outline.revision.saturating_add(1),
        Some(View::Intermediates(certificates)) => 1 + certificates.len() as u64,
        Some(View::RosterOrders(orders)) => 1 + orders.len() as u64,
        Some(View::Dealing(view)) => {
            let of_key = |key: &DealingKeyView| {
                1 + key.ready.len() + usize::from(key.state.is_some()) + 32 * usize::from(key.in_use)
            };
            1 + u64::from(view.ended) + (view.one_time_keys.len() + view.keys.iter().map(of_key).sum::<usize>()) as u64
        }
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::ObjectVersion;

    use super::*;

    fn round(answers: &[Option<u64>]) -> Round {
        let mut round = Round { groups: BTreeMap::new(), answered: answers.len(), failure: None };
        for answer in answers {
            let view = answer.map(|version| View::ObjectVersion(ObjectVersion(version)));
            round.groups.entry(encode(&view)).or_insert((view, 0)).1 += 1;
        }
        round
    }

    #[test]
    fn a_reading_needs_the_agreement_of_one_more_than_may_lie() {
        let version = |number| Some(View::ObjectVersion(ObjectVersion(number)));
        let table = [
            (vec![Some(1), Some(1), Some(9)], 2, Ok(version(1))),
            (vec![Some(1), Some(1), Some(2), Some(2), Some(9)], 2, Ok(version(2))),
            (vec![None, None, None, Some(2), Some(2)], 2, Ok(version(2))),
            (vec![None, None, Some(7)], 2, Ok(None)),
            (vec![Some(3)], 1, Ok(version(3))),
            (vec![Some(3)], 2, Err(NoAgreement { agreeing: 1, answered: 1, needed: 2, failure: None })),
            (
                vec![Some(1), Some(2), Some(3)],
                2,
                Err(NoAgreement { agreeing: 1, answered: 3, needed: 2, failure: None }),
            ),
            (vec![], 1, Err(NoAgreement { agreeing: 0, answered: 0, needed: 1, failure: None })),
        ];
        for (answers, needed, expected) in table {
            assert_eq!(round(&answers).agreed(needed), expected, "{answers:?}");
        }
    }
}
