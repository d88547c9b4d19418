//! What the nodes know of clients: the officers' changes, and the terminals that ask to be enrolled.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use warifu_api::{Problem, ProblemCode};
use warifu_protocol::clients::{ClientChanges, TERMINAL_REQUESTS_MAX, TerminalShown};
use warifu_protocol::facts::{FactQuery, Question};
use warifu_protocol::wire::{OrderCall, OrderReply};
use warifu_protocol::{Challenge, Fault, Name, RosterChain};

use super::fleet::Nodes;
use crate::limits::READ_CALL_DEADLINE;

impl Nodes {
    /// Returns the changes that follow the first `from`, if t nodes sign them now.
    pub(crate) async fn client_changes(self: &Arc<Self>, roster: &RosterChain, from: u64) -> Option<ClientChanges> {
        let query = FactQuery { nonce: Challenge::new(rand::random()), questions: vec![Question::ClientChanges(from)] };
        let signed = self.facts_once(&query).await.signed;
        query.tally(roster.cluster(), roster.hash(), &signed).ok()?.pop()?.try_into().ok()
    }

    /// Leaves a request with the nodes, and returns how many keep it.
    pub(crate) async fn keep_terminal_request(&self, platform: Name, terminal: TerminalShown) -> Result<u8, Problem> {
        let call = OrderCall::KeepTerminalRequest { platform, terminal: Box::new(terminal) };
        let kept = self.ask_all_newest(&call, |reply| (reply == OrderReply::TerminalRequestKept).then_some(())).await?;
        Ok(kept.len() as u8)
    }

    /// Returns the requests that any node keeps. The desk believes none of them without its code.
    pub(crate) async fn terminal_requests(&self, facility: Name) -> Result<Vec<TerminalShown>, Problem> {
        let call = OrderCall::TerminalRequests(facility);
        let lists = self.ask_all_newest(&call, |reply| Vec::<TerminalShown>::try_from(reply).ok()).await?;
        let mut seen = BTreeSet::new();
        let all = lists.into_iter().flat_map(|list| list.into_iter().take(TERMINAL_REQUESTS_MAX));
        Ok(all.filter(|terminal| seen.insert(super::fleet::encode(terminal))).collect())
    }

    /// Returns the fitting replies, of which one at least is an honest node's.
    async fn ask_all_newest<T>(&self, call: &OrderCall, take: fn(OrderReply) -> Option<T>) -> Result<Vec<T>, Problem> {
        let asked = self.cluster().node_ids().into_iter().filter(|node| self.speaks_newest(*node));
        let replies = join_all(asked.map(|node| self.ask(node, call, READ_CALL_DEADLINE))).await;
        let replies = Vec::from_iter(replies.into_iter().flatten().filter_map(take));
        if replies.len() < self.facts.honest_quorum() {
            let detail = "too few nodes have answered, or they run an older release; try again later, and tell the \
                cluster's operators if this lasts";
            return Err(Problem::of(503, ProblemCode::NodesDisagree, Fault::Cluster, detail));
        }
        Ok(replies)
    }
}
