//! The ways in which a group signs an order, and the doors through which it sends it.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use warifu_core::registry::{StopStatus, check_stop, next_to_submit};
use warifu_protocol::{
    Approval, ClusterRecord, Command, Consent, ConsentDemand, Endorsement, InboxCommand, LOG_ENTRY_VERSION, NodeSigned,
    Order, OrderBody, Posting, RosterChain, SharesFound, SharesLost, StopCommand,
};
use warifu_testkit::{Dice, name, unapproved};

use super::cast::{CAST, OFFICERS};
use super::cluster::{Cluster, Machine};
use super::orders::Kind;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Door {
    /// The group's leader logs the order, in an entry version of its choice.
    Log,
    Inbox,
    DirectStop,
    /// The group's own sites sign whatever it asks of them.
    AdminSocket,
    /// The group's coordinator appends the order to the chain that it serves.
    ServedChain,
    /// The group's desk adds the order to a recovery plan.
    AddedToPlan,
    /// The group's sites offer the order as part of their journals.
    OfferedJournal,
}

impl Door {
    pub(super) const ALL: [Self; 7] = [
        Self::Log,
        Self::Inbox,
        Self::DirectStop,
        Self::AdminSocket,
        Self::ServedChain,
        Self::AddedToPlan,
        Self::OfferedJournal,
    ];
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Signing {
    /// The group's keys that the order calls for sign it.
    Plain,
    /// Other keys sign too: other roles, retired stores, and machines outside the roster.
    OtherKeys,
    Twice,
    /// Its signatures are repeated in honest names.
    FalseNames,
    /// Honest signatures on other orders are added.
    Borrowed,
}

impl Signing {
    pub(super) const TRICKS: [Self; 4] = [Self::OtherKeys, Self::Twice, Self::FalseNames, Self::Borrowed];
}

/// A statement of one of the group's machines.
#[derive(Clone, Copy, Debug)]
pub(super) enum Claim {
    Started { version: u16 },
    SharesLost,
    SharesFound,
    ConsentDemanded,
}

impl Cluster {
    fn groups_officers(&self) -> Vec<&'static str> {
        OFFICERS.iter().filter(|(.., member, rank)| self.group.count(*member) >= *rank).map(|(id, ..)| *id).collect()
    }

    pub(super) fn groups_machines(&self) -> Vec<Machine> {
        self.machines.iter().filter(|machine| self.is_groups(machine)).cloned().collect()
    }

    /// Signs an order. The consents to a replacement are returned beside it, as they travel.
    pub(super) fn sign(
        &self,
        body: OrderBody,
        roster: &ClusterRecord,
        signing: Signing,
        dice: &mut Dice,
    ) -> (Order, Vec<NodeSigned<Consent>>) {
        let mut order = Order { approvals: self.approvals(&body, roster, Signing::Plain, dice), ..unapproved(body) };
        let is_replacement = order.body.command.replaces_store();
        let needs_consent = is_replacement || order.body.command.class().needs_consent();
        // A trick with approvals that suffice would hide the trick with the consents.
        if signing != Signing::Plain && !roster.approvals_missing(&order).is_empty() {
            order.approvals = self.approvals(&order.body, roster, signing, dice);
        }
        let consents = if needs_consent { self.consents_to(&order.body, roster, signing) } else { Vec::new() };
        if is_replacement { (order, consents) } else { (Order { consents, ..order }, Vec::new()) }
    }

    fn approvals(&self, body: &OrderBody, roster: &ClusterRecord, signing: Signing, dice: &mut Dice) -> Vec<Approval> {
        let fits = |id: &str| {
            roster
                .officer(&name(id))
                .is_some_and(|officer| roster.takes_approval_by(officer.role, body.command.class()))
        };
        let mut own = self.groups_officers();
        if Kind::of(&body.command) == Kind::DealNewKeys {
            own = Vec::from_iter(dice.pick(&own).copied());
        } else {
            own.retain(|id| fits(id) || (signing == Signing::OtherKeys && dice.permille(600)));
        }
        let message = body.message();
        let approve =
            |id: &&str| Approval { officer: name(id), signature: CAST.officers.signature(&message, id).signature };
        let mut approvals = Vec::from_iter(own.iter().map(approve));
        let others = OFFICERS.iter().map(|(id, ..)| *id).filter(|id| fits(id) && !own.contains(id));
        match signing {
            Signing::Plain | Signing::OtherKeys => {}
            Signing::Twice => approvals.extend_from_within(..),
            Signing::FalseNames => approvals
                .extend(others.map(|id| Approval { officer: name(id), signature: CAST.groups_key.sign(&message) })),
            Signing::Borrowed => {
                let seen = || self.orders.iter().flat_map(|order| &order.approvals);
                approvals
                    .extend(others.filter_map(|id| seen().find(|approval| approval.officer.as_str() == id)).cloned());
            }
        }
        approvals
    }

    fn consents_to(&self, body: &OrderBody, roster: &ClusterRecord, signing: Signing) -> Vec<NodeSigned<Consent>> {
        let consent = Consent { order: body.digest() };
        let seats = self.groups_seats(roster);
        let mut consents = Vec::from_iter(seats.iter().map(|machine| machine.identity.sign(consent.clone())));
        if consents.len() >= self.threshold() {
            return consents;
        }
        for node in roster.node_ids().into_iter().filter(|id| seats.iter().all(|seat| seat.entry.id != *id)) {
            let further = match signing {
                Signing::Plain => None,
                Signing::OtherKeys => self
                    .groups_machines()
                    .iter()
                    .find(|machine| machine.entry.id == node)
                    .map(|machine| machine.identity.sign(consent.clone())),
                Signing::Twice => consents.first().cloned(),
                Signing::FalseNames => consents.first().map(|own| NodeSigned { node, ..own.clone() }),
                Signing::Borrowed => self
                    .consents
                    .iter()
                    .find(|seen| seen.node == node && self.applied.contains(&seen.body.order))
                    .cloned(),
            };
            consents.extend(further);
        }
        consents
    }

    /// Logs a command. Half of the time, the leader first tries a version of its own choice.
    pub(super) fn lead(&mut self, command: Command, dice: &mut Dice) -> Result<()> {
        let chosen = dice.between(1, LOG_ENTRY_VERSION.into()) as u16;
        if dice.permille(500) && self.log_in_version(command.clone(), chosen).is_ok() {
            return Ok(());
        }
        self.log(command)
    }

    /// Posts an order, with its signatures or before them.
    pub(super) fn post(&mut self, order: &Order, dice: &mut Dice) -> Result<()> {
        let digest = order.body.digest();
        let officers = self.groups_officers();
        let poster = if dice.permille(800) { officers.first() } else { dice.pick(&officers) };
        let by =
            CAST.officers.signature(&Posting::message(digest, digest), poster.context("the group has no officer")?);
        let post = |order| Command::Inbox(InboxCommand::Post(vec![Posting { order, batch: digest, by }]));
        if dice.permille(500) {
            return self.log(post(order.clone()));
        }
        self.log(post(unapproved(order.body.clone())))?;
        let endorsement =
            Endorsement { order: digest, approvals: order.approvals.clone(), consents: order.consents.clone() };
        self.log(Command::Inbox(InboxCommand::Endorse(vec![endorsement])))
    }

    /// Logs the next order that the inbox calls complete, and returns its kind.
    pub(super) fn submit_from_inbox(&mut self) -> Result<Kind> {
        let (_, order) =
            next_to_submit(&self.state, 0, self.now, &mut BTreeSet::new())?.context("no order is complete")?;
        let kind = Kind::of(&order.body.command);
        self.log(Command::Order(order)).map(|()| kind)
    }

    /// Sends a stop to the last site, which is honest and may be away.
    pub(super) fn stop(&mut self, order: &Order) -> Result<()> {
        let stop = StopCommand::Order(order.clone());
        let site = self.record.node_ids().pop().context("the roster is empty")?;
        let status = check_stop(self.state_at(site), self.now, &stop)??;
        ensure!(!matches!(status, StopStatus::Applied), "it was stopped already");
        self.holds.extend(stop.target());
        Ok(())
    }

    pub(super) fn serve(&mut self, base: &RosterChain, order: &Order) -> Result<()> {
        let orders = base.orders().iter().chain([order]).cloned().collect();
        self.served = Some(RosterChain::verify(&self.genesis, orders, &self.consents)?);
        Ok(())
    }

    pub(super) fn claim(&mut self, machine: &Machine, claim: Claim) -> Result<()> {
        let identity = &machine.identity;
        match claim {
            Claim::Started { version } => self.start(machine, version),
            Claim::SharesLost => self.report_shares(machine, |SharesFound { number, shares }| {
                Command::SharesLost(identity.sign(SharesLost { number, shares }))
            }),
            Claim::SharesFound => self.report_shares(machine, |found| Command::SharesFound(identity.sign(found))),
            Claim::ConsentDemanded => self.log(Command::ConsentDemanded(identity.sign(ConsentDemand {}))),
        }
    }
}
