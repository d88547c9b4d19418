//! After a recovery no earlier session is open, opens again or gets a share. A lost order neither takes effect nor is
//! called applied, by a fact or by a refusal.

use std::collections::BTreeSet;

use warifu_core::directory::{HolderIndex, answer_all};
use warifu_core::registry::{MemoryStore, Registry as _};
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::wire::SignWork;
use warifu_protocol::{Command, Refusal, SessionId, Sha256};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    sessions: BTreeSet<SessionId>,
    orders: BTreeSet<Sha256>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Recovered(inherited) => {
                self.sessions.clone_from(&inherited.sessions);
                self.orders.clone_from(&inherited.lost);
                self.check_state(ground.truth)
            }
            Fact::Healed { .. } => self.check_state(ground.truth),
            Fact::Committed { index, refused, command, .. } if self.is_lost(command.0.as_ref()) => match refused {
                None => Err(format!("entry {index} took effect, and is from before the recovery")),
                Some(reason) if *reason == Refusal::OrderReplayed.to_string() => {
                    Err(format!("entry {index} is a lost order, and its refusal calls it applied"))
                }
                Some(_) => Ok(()),
            },
            Fact::ShareGiven(given) => match &given.item.work {
                SignWork::Document { request, .. } if self.sessions.contains(&request.request.session) => {
                    Err(format!("node {} gave a share under a session from before the recovery", given.site))
                }
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }
}

impl Promise {
    fn is_lost(&self, command: Option<&Command>) -> bool {
        match command {
            Some(Command::Order(order)) => self.orders.contains(&order.body.digest()),
            Some(Command::SessionOpened(opening)) => self.sessions.contains(&opening.statement.session()),
            _ => false,
        }
    }

    fn check_state(&self, state: &MemoryStore) -> Result<(), String> {
        for session in &self.sessions {
            if state.session(*session).ok().flatten().is_some_and(|record| !record.closed) {
                return Err(format!("session {session} is open, and is from before the recovery"));
            }
        }
        for order in &self.orders {
            let answers = answer_all(state, &HolderIndex::default(), &[Question::Order(*order)]).ok().flatten();
            if matches!(answers.as_deref(), Some([Answer::Order(progress)]) if progress.is_applied) {
                return Err(format!("the sites call the lost order {order} applied"));
            }
        }
        Ok(())
    }
}
