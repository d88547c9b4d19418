//! Commands that users submit through a coordinator, the responses that they get, and their retries when they get none.

use warifu_core::registry::Registry as _;
use warifu_protocol::wire::{Applied, EntryVerdict};
use warifu_protocol::{Blob, Command, Order, OrderCommand, OrderId, Refusal, StopCommand};

use super::fact::Fact;
use super::workload::{Acknowledged, Errand, PATIENCE_MILLIS};
use super::world::World;

/// Life of an order in a run.
const ORDER_MILLIS: u64 = 10 * 60 * 1000;

impl World {
    /// What officers order now.
    pub(super) fn approved(&self, id: OrderId, command: OrderCommand) -> Option<Order> {
        self.people.order(self.truth(), self.unix().plus(ORDER_MILLIS), id, command)
    }

    /// The same under a new id.
    pub(super) fn new_order(&mut self, command: OrderCommand) -> Option<Order> {
        let id = OrderId::new(self.workload.dice.bytes());
        self.approved(id, command)
    }

    pub(super) fn stop_something(&mut self, number: usize, order: OrderCommand) {
        let Some(order) = self.new_order(order) else { return };
        self.begin_stop(number, StopCommand::Order(order));
    }

    pub(super) fn begin_stop(&mut self, number: usize, stop: StopCommand) {
        let errand = self.note_errand(Some(number), stop.clone().into_command());
        let coordinator = self.pick_coordinator();
        self.notice_stop(coordinator, &stop);
        self.stop(coordinator, errand, stop);
    }

    pub(super) fn order(&mut self, holder: Option<usize>, order: OrderCommand) {
        let Some(order) = self.new_order(order) else { return };
        self.begin_errand(holder, Command::Order(order));
    }

    pub(super) fn begin_errand(&mut self, holder: Option<usize>, command: Command) {
        let errand = self.note_errand(holder, command.clone());
        let coordinator = self.pick_coordinator();
        self.errand(coordinator, errand, command);
    }

    /// Gives the number of a new errand, which its holder waits for.
    fn note_errand(&mut self, holder: Option<usize>, command: Command) -> u64 {
        let errand = self.workload.next();
        if let Some(number) = holder {
            self.workload.holders[number].busy_until = self.now + PATIENCE_MILLIS;
        }
        self.workload.errands.insert(errand, Errand { holder, command, tries: 0 });
        errand
    }

    /// A command's verdict came, or none.
    pub(super) fn errand_over(&mut self, number: u64, outcome: Option<EntryVerdict>) {
        let Some(errand) = self.workload.errands.remove(&number) else { return };
        self.counters.orders_unknown += u64::from(outcome.is_none());
        // A replacement can overtake its consents.
        let is_early = |verdict: &EntryVerdict| matches!(verdict.outcome, Err(Refusal::ConsentsMissing { .. }));
        let Some(verdict) = outcome.filter(|verdict| !is_early(verdict)) else {
            // The same again: that is what an unknown outcome asks for.
            if errand.tries < 3 {
                let coordinator = self.pick_coordinator();
                // A coordinator that is down is not asked in a circle.
                if self.coordinators[coordinator].is_up {
                    let command = errand.command.clone();
                    self.workload.errands.insert(number, Errand { tries: errand.tries + 1, ..errand });
                    self.errand(coordinator, number, command);
                }
            }
            return;
        };
        if let Some(holder) = errand.holder {
            self.workload.holders[holder].busy_until = self.now;
        }
        match (errand.command, verdict.outcome) {
            (Command::Order(order), Ok(applied)) => {
                self.acknowledge(Acknowledged::Order(order.body.id));
                self.tell(Fact::OrderAcknowledged { order: order.body.id, index: verdict.index });
                if let (Applied::CrlExpected { order: id, .. }, OrderCommand::UpdateCrl { .. }) =
                    (&applied, &order.body.command)
                {
                    self.send_list(*id);
                }
            }
            (Command::SessionOpened(opening), outcome) => {
                let session = opening.statement.session();
                let is_open = outcome.is_ok() || self.truth().session(session).is_ok_and(|record| record.is_some());
                if is_open {
                    self.acknowledge(Acknowledged::Session(session));
                }
                let mut sessions = self.workload.holders.iter_mut().filter_map(|holder| holder.session.as_mut());
                if let Some(held) = sessions.find(|held| held.id == session) {
                    held.is_open = is_open;
                }
            }
            (Command::SessionClosed(closing), Ok(_)) => self.acknowledge(Acknowledged::SessionEnd(closing.session)),
            (Command::SessionClosedByCard(closing), Ok(_)) => {
                self.acknowledge(Acknowledged::SessionEnd(closing.session))
            }
            (Command::CrlChunk { .. }, Ok(Applied::CrlActive)) if !self.workload.lists_wanted.is_empty() => {
                self.workload.lists_wanted.remove(0);
            }
            _ => {}
        }
    }

    /// The one piece of a trial list.
    fn send_list(&mut self, order: OrderId) {
        let Some(wanted) = self.workload.lists_wanted.first().cloned() else { return };
        let bytes = Blob(self.make_list(&wanted));
        self.begin_errand(None, Command::CrlChunk { order, index: 0, bytes });
    }

    fn acknowledge(&mut self, what: Acknowledged) {
        self.counters.acknowledged += 1;
        self.workload.acknowledged.push(what);
    }

    pub(super) fn pick_coordinator(&mut self) -> usize {
        let up: Vec<usize> = (0..self.coordinators.len()).filter(|number| self.coordinators[*number].is_up).collect();
        self.workload.dice.pick(&up).copied().unwrap_or_default()
    }

    /// Whether officers wait for an order that changes the roster, or its version.
    pub(super) fn is_roster_awaited(&self) -> bool {
        self.workload.errands.values().any(|errand| {
            let Command::Order(order) = &errand.command else { return false };
            matches!(
                order.body.command,
                OrderCommand::ReplaceStore { .. }
                    | OrderCommand::UpdateRoster { .. }
                    | OrderCommand::MakeStrict(_)
                    | OrderCommand::SetKeyRules { .. }
            )
        })
    }
}
