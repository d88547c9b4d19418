//! Signed answers to questions of fact.

use anyhow::{Context as _, ensure};
use parking_lot::Mutex;
use warifu_core::directory::answer_all;
use warifu_core::registry::{Registry as _, StateStoreError};
use warifu_protocol::facts::{Answer, Answers, FactQuery, Question};
use warifu_protocol::{NodeSigned, Sha256, chain_hash};

use crate::disk::local::Mark;
use crate::replicated::context::NodeContext;
use crate::replicated::state::StateView;

/// Signs facts. It keeps the hash of the roster chain, which changes a few times a year.
#[derive(Default)]
pub(super) struct FactSigner {
    chain: Mutex<Option<(u64, Sha256)>>,
}

impl FactSigner {
    /// Answers a query from one view of the state.
    pub(super) fn sign(&self, context: &NodeContext, query: &FactQuery) -> anyhow::Result<NodeSigned<Answers>> {
        ensure!(query.is_within_limits(), "the query exceeds the limits");
        let boot = context.gate.boot();
        // A snapshot that is installed meanwhile closes the gate, and confirming it takes a new boot id.
        let check_confirmed = || {
            let is_confirmed = context.gate.is_open() && context.gate.boot() == boot;
            is_confirmed.then_some(()).context("it is unconfirmed, locked or stopped; its status says why")
        };
        check_confirmed()?;
        let before_reading = context.holds.mark();
        let read = context.state.with_index(|view, index| {
            Ok::<_, StateStoreError>((self.chain(view)?, answer_all(view, index, &query.questions)?))
        });
        let (chain, answers) = read??;
        let mut answers = answers.context("it is still building its search index")?;
        // The log learns of a journal only some seconds after the start.
        if context.local.mark(Mark::JournalLines)? > 0 {
            for answer in &mut answers {
                if let Answer::BackedUp(known) | Answer::Journalled(known) = answer {
                    known.get_or_insert(false);
                }
            }
        }
        for pair in query.questions.iter().zip(&mut answers) {
            match pair {
                (Question::Journalled(order), Answer::Journalled(Some(has))) => {
                    *has = context.local.has_journalled(*order)?
                }
                (Question::Handovers(id), Answer::Handovers(all)) => {
                    context.holds.void_handovers(*id, all, before_reading)
                }
                _ => {}
            }
        }
        check_confirmed()?;
        Ok(context.identity.sign(Answers { query: query.digest(), chain, answers }))
    }

    fn chain(&self, view: &StateView) -> Result<Sha256, StateStoreError> {
        let (cluster, mut known) = (view.cluster()?, self.chain.lock());
        if let Some((_, hash)) = known.filter(|(revision, _)| *revision == cluster.revision()) {
            return Ok(hash);
        }
        let hash = chain_hash(cluster.cluster, &view.roster_orders(0, usize::MAX)?);
        *known = Some((cluster.revision(), hash));
        Ok(hash)
    }
}
