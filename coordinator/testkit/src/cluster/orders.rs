//! A site's answers to proposals, stops, packets, plans and questions about itself.

use std::collections::BTreeSet;

use warifu_core::recovery::judge_plan;
use warifu_core::registry::{
    GenerationReads as _, Registry as _, awaited_nodes, log_version, next_to_submit, try_entry,
};
use warifu_core::site::{HoldRecord, ReceiptIssuer};
use warifu_protocol::health::{LogVersion, NodeHealth};
use warifu_protocol::wire::{EntryVerdict, NodeStatus, OrderCall, OrderReply, StopAnswer, StopReceipts};
use warifu_protocol::{Command, FinishedPlan, StopCommand, StoreId};
use warifu_testkit::sites::{Site, Sites};
use warifu_testkit::{World, node, node_status};

use super::faults::no_verdict;
use super::reads::key_groups;
use super::{Cluster, Fault};

impl Cluster {
    pub(super) fn answer(&self, number: u8, call: OrderCall) -> OrderReply {
        if let OrderCall::Propose(command) = call {
            return self.change_sites(|sites| self.propose(sites, number, *command));
        }
        let sites = self.sites.read();
        let (site, state) = (&sites.sites[&number], &sites.world.store);
        match call {
            OrderCall::Propose(_) => unreachable!("it is answered above"),
            OrderCall::Read(read) => self.read(&sites, number, &read),
            OrderCall::Stop(stop) => OrderReply::Stop(self.obey(&sites, number, &stop)),
            OrderCall::Receipts(stop) => OrderReply::Receipts(self.stops.lock().get(&(number, stop)).map(|record| {
                let HoldRecord { stop, receipt, ended, .. } = record.clone();
                Box::new(StopReceipts { stop, receipt, logged: ended.and_then(|end| end.index()), gone: None })
            })),
            OrderCall::ImportPacket(packet) => {
                OrderReply::ImportPacket(site.ceremonies.take_packet(&site.gate, &packet, state).unwrap())
            }
            OrderCall::KeyPacket(packet) => {
                OrderReply::ImportPacket(site.ceremonies.take_key_packet(&site.gate, &packet, state).unwrap())
            }
            OrderCall::Plans => OrderReply::Plans(self.plans.lock().clone()),
            OrderCall::ShowPlan { plan, .. } => OrderReply::PlanShown(self.show_plan(&sites, number, &plan)),
            OrderCall::Status => OrderReply::Status(Box::new(self.status(&sites, number))),
            OrderCall::Health => {
                let (status, keys) = (self.status(&sites, number), Some(key_groups(state)));
                OrderReply::Health(Box::new(NodeHealth { status, reasons: Vec::new(), keys, refresh: None }))
            }
            OrderCall::LogVersion => OrderReply::LogVersion(LogVersion {
                in_use: log_version(state).unwrap(),
                waits_for: awaited_nodes(state).unwrap(),
            }),
            OrderCall::Audit(_) => OrderReply::Unknown { reason: "sites in memory keep no audit log".to_owned() },
            OrderCall::Clock => OrderReply::Clock(None),
            OrderCall::ServingCoordinators => OrderReply::ServingCoordinators(Vec::new()),
            OrderCall::StorageFaults => OrderReply::StorageFaults(BTreeSet::new()),
            OrderCall::StopsAfter(_) => OrderReply::StopsAfter(0),
            OrderCall::KeepTerminalRequest { platform, terminal } => {
                self.terminal_requests.lock().entry(number).or_default().keep(platform, *terminal);
                OrderReply::TerminalRequestKept
            }
            OrderCall::TerminalRequests(facility) => {
                OrderReply::TerminalRequests(self.terminal_requests.lock().entry(number).or_default().of(&facility))
            }
        }
    }

    fn propose(&self, sites: &mut Sites, number: u8, command: Command) -> OrderReply {
        if let Some(reason) = sites.sites[&number].gate.stopped_for_good() {
            return OrderReply::Unknown { reason };
        }
        let (world, fault) = (&mut sites.world, self.fault_of(number));
        if let Some(reply) = fault.and_then(|fault| fault.instead_of_logging(applied(world) + 1)) {
            return reply;
        }
        // A node does not log what would be refused.
        let entry = world.entry(command);
        let tried = try_entry(&world.store, u64::MAX, &entry, None).unwrap();
        let verdict = match tried.outcome {
            Err(refusal) if !tried.ends_something => EntryVerdict { index: 0, outcome: Err(refusal) },
            Ok(_) | Err(_) => world.apply_bytes(entry).verdict,
        };
        self.lead(sites);
        if fault == Some(Fault::LosesVerdicts) { no_verdict() } else { OrderReply::Verdict(verdict) }
    }

    /// Does at once what a leader does in the background.
    fn lead(&self, sites: &mut Sites) {
        let (world, mut from) = (&mut sites.world, 0);
        while let Some((place, order)) = next_to_submit(&world.store, from, world.now, &mut BTreeSet::new()).unwrap() {
            world.apply(Command::Order(order));
            from = place + 1;
        }
        if !world.store.membership_plans().unwrap().reached {
            world.reach_plan();
        }
        while sites.world.store.generation().unwrap().queued > 0
            && let Some(key) = self.keys_to_generate.lock().pop()
        {
            sites.world.generate_queued(key);
            sites.hand_out_generated();
        }
    }

    fn obey(&self, sites: &Sites, number: u8, stop: &StopCommand) -> StopAnswer {
        let (mut records, world) = (self.stops.lock(), &sites.world);
        let (kept, state) = (records.get(&(number, stop.id())).cloned(), || Ok((&world.store, applied(world))));
        match issuer(&sites.sites[&number]).obey(stop, kept.clone(), state, || self.clock(number), self.boot_clock()) {
            Ok(fresh) => {
                let (record, _) = HoldRecord::keep(kept, &fresh);
                records.insert((number, stop.id()), record.clone());
                record.into_answer()
            }
            Err(answer) => answer,
        }
    }

    /// Ends the holds that the state has made unnecessary.
    pub(super) fn end_holds(&self, sites: &Sites) {
        let state = (&sites.world.store, applied(&sites.world));
        for (number, site) in &sites.sites {
            for (stop, end) in issuer(site).settle(&site.holds.open(), state, self.boot_clock()).unwrap() {
                self.stops.lock().entry((*number, stop)).and_modify(|record| record.ended = Some(end));
            }
        }
    }

    fn show_plan(&self, sites: &Sites, number: u8, plan: &FinishedPlan) -> Result<(), String> {
        let (site, world) = (&sites.sites[&number], &sites.world);
        judge_plan(&world.genesis, &world.roster_chain(), &site.identity.public_key(), plan)
            .map_err(|ignored| ignored.to_string())?;
        if self.fault_of(number) != Some(Fault::OutlivesPlans) {
            site.gate.stop_for_good("a recovery has replaced this store".to_owned());
        }
        Ok(())
    }

    fn status(&self, sites: &Sites, number: u8) -> NodeStatus {
        let (gate, index) = (&sites.sites[&number].gate, applied(&sites.world));
        NodeStatus {
            cluster: sites.world.cluster(),
            confirmed: gate.is_open(),
            reasons: gate.reasons(),
            leader: (self.fault_of(number) != Some(Fault::NoLeader)).then(|| node(1)),
            applied: index,
            last_log: index,
            now: self.clock(number),
            ..node_status(node(number))
        }
    }
}

const fn applied(world: &World) -> u64 {
    world.entries.len() as u64
}

const fn issuer(Site { identity, gate, holds, .. }: &Site) -> ReceiptIssuer<'_> {
    ReceiptIssuer { identity, store: StoreId::new([1; 16]), gate, holds }
}
