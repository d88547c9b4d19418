//! Recoveries of all sites. Honest officers and sites sign every plan that the cores accept, without reading it.

use anyhow::{Context as _, Result, ensure};
use warifu_core::recovery::{Extract, JournalEntry, LostOrder, RecoveryPlan, Restriction, store_of};
use warifu_core::registry::backups;
use warifu_protocol::backup::BackupStep;
use warifu_protocol::{Command, Order, RecoveryFate};
use warifu_testkit::Dice;

use super::cast::CAST;
use super::cluster::Cluster;
use crate::volume::{finish, plan_body};

impl Cluster {
    /// Opens a backup point, which every site stores.
    pub(super) fn store_point(&mut self) -> Result<()> {
        let after = backups(&self.state)?.latest().map_or(0, |point| point.index);
        let site = self.seated(&self.record).pop().context("the roster is empty")?;
        self.log(Command::Backup(site.identity.sign(BackupStep::Open { after })))?;
        self.volume.follow(&self.state, self.index, &std::mem::take(&mut self.unjournalled), self.now)?;
        self.applied_at_point.clone_from(&self.applied);
        self.volume.store_point(&self.state, Vec::new(), self.now)
    }

    /// Recovers, while the group's sites hide their journals' orders.
    pub(super) fn recover(&mut self) -> Result<()> {
        self.recover_with(Vec::new(), |_| {})
    }

    pub(super) fn add_to_plan(&mut self, order: &Order) -> Result<()> {
        self.recover_with(vec![order.clone()], |_| {})
    }

    /// Has the group's sites offer an order: as part of the roster, as held, as applied, or as lost.
    pub(super) fn offer_as_journalled(&mut self, order: &Order, dice: &mut Dice) -> Result<()> {
        ensure!(!self.groups_seats(&self.record).is_empty(), "the group has no site");
        let body = &order.body;
        let index = self.index + 1;
        let is_held = dice.permille(500);
        // Each recovery is dear, and all grants have the same fate.
        ensure!(JournalEntry::outlasts_recovery(&body.command) || dice.permille(100), "it is not tried");
        let consents = self.consents.clone();
        self.recover_with(Vec::new(), |journal| {
            if body.command.spec().recovery == RecoveryFate::Chained {
                journal.roster.push(order.clone());
                journal.consents.clone_from(&consents);
            }
            let claimed = (!is_held).then_some(index);
            journal.restrictions.push(Restriction { order: order.clone(), index: claimed, summary: String::new() });
            if body.command.spec().recovery == RecoveryFate::Lost {
                let not_after = body.not_after;
                journal.others.push(LostOrder { digest: body.digest(), not_after, index, summary: String::new() });
            }
        })
    }

    /// Changes the cluster only if the whole recovery succeeds.
    fn recover_with(&mut self, added: Vec<Order>, forge: impl Fn(&mut Extract)) -> Result<()> {
        self.volume.follow(&self.state, self.index, &std::mem::take(&mut self.unjournalled), self.now)?;
        let mut next = self.clone();
        let mut offers = Vec::new();
        let mut identities = Vec::new();
        for old in self.seated(&self.record) {
            let new = next.new_machine(old.entry.id, old.is_planted);
            let mut offer = self.volume.offer(&self.genesis, new.entry, self.now);
            if self.is_groups(&old) {
                offer.journal.restrictions.clear();
                offer.journal.others.clear();
                forge(&mut offer.journal);
            }
            offers.push(old.identity.sign(offer));
            identities.push((old.identity, new.identity));
        }
        for new in &mut next.machines[self.machines.len()..] {
            new.store = store_of(&new.entry.identity);
        }
        let plan = RecoveryPlan::of(&self.genesis, plan_body(offers, added, self.now))?;
        let takes_forgery =
            plan.chain.hash() != self.chain().hash() || plan.lost.iter().any(|one| one.index > self.index);
        ensure!(takes_forgery || plan.restrictions.ignored.is_empty(), "the plan ignores the order");
        let file = finish(&plan, &CAST.officers, &identities)?;
        let chain = plan.signed_chain(&self.genesis, &file)?;
        next.state = self.volume.recover(&plan, &chain)?;
        next.volume.apply(&plan, &chain);
        next.index = plan.index();
        next.consents.extend(file.consents);
        let carried = plan.restrictions.certain.iter().map(|one| &one.order).chain(chain.orders());
        next.applied = carried.map(|order| order.body.digest()).chain(self.applied_at_point.clone()).collect();
        next.follow_roster()?;
        next.load_crls()?;
        *self = next;
        Ok(())
    }
}
