//! Gathers the nodes' signed answers to a query of facts. The asker verifies them; they are counted here only to know
//! when there are enough.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout_at};
use warifu_api::{FactsAnswer, FactsFailure};
use warifu_protocol::facts::{FactQuery, Question};
use warifu_protocol::wire::{OrderCall, OrderReply, Read, View};

use super::fleet::Nodes;
use crate::limits::{FACTS_CALL_DEADLINE, READ_SETTLE, READ_SETTLE_PAUSE, READ_TRANSFER_DEADLINE};

/// The result of asking every node once.
enum Round {
    /// t nodes agree on every answer.
    Agreed(FactsAnswer),
    Short(FactsAnswer),
}

impl Nodes {
    /// Asks until t nodes agree, or for a short while.
    pub(crate) async fn gather_facts(self: &Arc<Self>, query: &FactQuery) -> FactsAnswer {
        let until = Instant::now() + READ_SETTLE;
        loop {
            match self.facts_round(query).await {
                Round::Short(_) if Instant::now() < until => sleep(READ_SETTLE_PAUSE).await,
                Round::Agreed(answer) | Round::Short(answer) => return answer,
            }
        }
    }

    /// Asks once, for a caller that comes back anyway.
    pub(super) async fn facts_once(self: &Arc<Self>, query: &FactQuery) -> FactsAnswer {
        let (Round::Agreed(answer) | Round::Short(answer)) = self.facts_round(query).await;
        answer
    }

    async fn facts_round(self: &Arc<Self>, query: &FactQuery) -> Round {
        let (cluster, call) = (self.cluster(), &OrderCall::Read(Read::Facts(query.clone())));
        let ask = |node| async move { (node, self.ask(node, call, FACTS_CALL_DEADLINE).await) };
        // A node of the release before would audit this question as malformed, each time that a service repeats it.
        let is_new = matches!(query.questions[..], [Question::ClientChanges(_)]);
        let able = cluster.node_ids().into_iter().filter(|node| !is_new || self.speaks_newest(*node));
        let mut asked: FuturesUnordered<_> = able.map(ask).collect();
        let mut answer = FactsAnswer { signed: Vec::new(), failures: Vec::new() };
        // The asker waits only briefly for journals, and must learn that too few have answered.
        let is_brief = matches!(query.questions.first(), Some(Question::Journalled(_)));
        let until = Instant::now() + if is_brief { 2 * READ_SETTLE } else { READ_TRANSFER_DEADLINE };
        while let Ok(Some((node, reply))) = timeout_at(until, asked.next()).await {
            let reason = match reply {
                Ok(OrderReply::View(Some(View::Facts(signed)))) if signed.node == node => {
                    answer.signed.push(*signed);
                    // Only the asker knows which roster chain is the right one.
                    let chains = BTreeSet::from_iter(answer.signed.iter().map(|signed| signed.body.chain));
                    if chains.into_iter().any(|chain| query.tally(&cluster, chain, &answer.signed).is_ok()) {
                        return Round::Agreed(answer);
                    }
                    continue;
                }
                Ok(OrderReply::Unknown { reason }) => reason,
                Ok(_) => "it sent an unexpected response".to_owned(),
                Err(failure) => failure.reason,
            };
            answer.failures.push(FactsFailure { node, reason });
        }
        Round::Short(answer)
    }
}
