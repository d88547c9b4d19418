//! Stops, as the daemon obeys them: held in memory first, then on the disk, then receipted; brought into the log,
//! whoever leads.

use warifu_core::site::holds::Holds;
use warifu_core::site::{HoldEnd, ReceiptIssuer};
use warifu_protocol::wire::{OrderReply, StopAnswer};
use warifu_protocol::{Receipt, StopCommand, StopId};

use super::Site;
use super::process::Process;
use crate::byzantine;
use crate::disk::{LocalOutcome, LocalWrite};
use crate::event::{Place, Reply, ReplyTo};
use crate::fact::Fact;
use crate::world::World;

impl Site {
    fn receipt_issuer(&self) -> Option<ReceiptIssuer<'_>> {
        let Process { gate, holds, .. } = self.process.as_ref()?;
        Some(ReceiptIssuer { identity: &self.identity, store: self.disk.local.starts.store, gate, holds })
    }
}

impl World {
    pub(super) fn obey(&mut self, place: Place, from: ReplyTo, stop: StopCommand) {
        let (boot_now, now) = (self.boot_clock(), self.clock_of(place));
        let Some(site) = self.sites.get_mut(&place) else { return };
        let pretends = byzantine::pretends_to_obey(site.mischief, &mut site.dice);
        let Some(mut giver) = site.receipt_issuer() else { return };
        let forgotten = Holds::new(Vec::new(), 0, boot_now);
        if pretends {
            giver.holds = &forgotten;
        }
        let kept = site.disk.local.holds.get(&stop.id()).cloned();
        let view = || Ok((&site.disk.state.registry, site.disk.state.applied));
        match giver.obey(&stop, kept, view, || now, boot_now) {
            Ok(record) => {
                let ended = record.ended;
                self.counters
                    .injected("false receipt", u64::from(pretends && ended.is_none() && record.receipt.is_some()));
                let then = move |world: &mut Self, outcome| world.hold_recorded(place, from, stop, ended, outcome);
                self.write_local_then(place, LocalWrite::Hold(Box::new(record)), then);
            }
            Err(answer) => self.reply(place, from, Reply::Order(OrderReply::Stop(answer))),
        }
    }

    /// What the disk keeps of the stop, or that it could not be written: then nothing may be said.
    fn hold_recorded(
        &mut self,
        place: Place,
        from: ReplyTo,
        stop: StopCommand,
        ended: Option<HoldEnd>,
        outcome: Option<LocalOutcome>,
    ) {
        let Some(kept) = outcome.and_then(|outcome| outcome.hold) else {
            let failed = StopAnswer::Failed { reason: "the disk failed".to_owned() };
            return self.reply(place, from, Reply::Order(OrderReply::Stop(failed)));
        };
        let not_after = match &stop {
            StopCommand::Order(order) => Some(order.body.not_after),
            StopCommand::SessionClosing(_) | StopCommand::CardClosing(_) => None,
        };
        if ended.is_none() {
            // The log may have taken it between the look at the state and the hold.
            self.settle_holds(place, &[(stop.id(), stop)]);
        }
        if self.dies_here(place) {
            return;
        }
        self.sync_journal(place);
        let answer = kept.into_answer();
        if let StopAnswer::Obeyed(receipt) = &answer {
            let Receipt { store, boot, stop, object, kind, .. } = receipt.body;
            self.tell(Fact::ReceiptGiven { site: place.node, store, boot, stop, object, kind, not_after });
        }
        self.reply(place, from, Reply::Order(OrderReply::Stop(answer)));
    }

    pub(super) fn holds_tick(&mut self, place: Place) {
        let boot_now = self.boot_clock();
        let Some(process) = self.process(place) else { return };
        process.holds.tidy(boot_now);
        let open = process.holds.open();
        if open.is_empty() {
            return;
        }
        self.settle_holds(place, &open);
        let Some(site) = self.sites.get(&place) else { return };
        let Some(process) = site.process.as_ref() else { return };
        let is_behind = site.disk.state.applied != process.known;
        let due = process.holds.due(
            boot_now,
            !is_behind && process.gate.is_sound() && self.log.leader.is_some_and(|leader| leader != place.node),
        );
        for stop in due.propose {
            self.propose(place, stop.into_command());
        }
        for (object, kind) in due.stranded {
            self.stop_again(object, kind);
        }
        if due.replace_leader {
            self.counters.injected("leader replaced for a stop", 1);
            self.depose();
        }
    }

    /// Ends the holds that the state says by itself.
    fn settle_holds(&mut self, place: Place, stops: &[(StopId, StopCommand)]) {
        let (now, boot_now) = (self.clock_of(place), self.boot_clock());
        let Some(site) = self.sites.get(&place) else { return };
        let Some(giver) = site.receipt_issuer() else { return };
        let state = (&site.disk.state.registry, site.disk.state.applied);
        let ended = giver.settle(stops, state, boot_now).unwrap_or_default();
        if !ended.is_empty() {
            self.write_local(place, LocalWrite::EndHolds(ended, now));
        }
    }
}
