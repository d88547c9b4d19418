//! The orders that applications need, compared with those that wait in the inbox.

use std::collections::{BTreeMap, BTreeSet};

use warifu_application::{Dossier, Leftover, Stage, Task};
use warifu_facts::applications::{
    Changes, Need, Obstacle, Pause, cards, carries_out, has_licence, is_cluster_clear, is_handle_of, new_handle,
    orders_for,
};
use warifu_pages::notes::{APPLICATION_HELD, APPLICATION_REFUSED, ORDER_SPARE};
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::renewal::NextKeyOrder;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    CredentialId, Enrolment, InboxState, Note, ObjectVersion, OfficerEntry, OrderCommand, Reference, Sha256,
};
use warifu_threshold::rsa::KeySize;

use super::error::ApplicationError;
use super::outcome::LeftOut;
use super::terms::Terms;
use crate::credential::CardPosition;
use crate::directory::HolderRow;
use crate::facts::{Fact, Sites};
use crate::inbox::{Inbox, Item};
use crate::orders::{Desk, NewKeys, OrderError, OrderFile, Request, RequestFault, may_deal};
use crate::progress::Silent;

/// What one officer can do for some applications now.
#[derive(Default)]
pub(super) struct Agenda {
    /// Orders to post.
    pub(super) new: Vec<OrderFile>,
    /// Items of the inbox that the officer can approve or deal.
    pub(super) own: Vec<Item>,
    /// The keys that its new enrolments ask for.
    new_keys: Option<NewKeys>,
    /// Items to decline, with the reason.
    pub(super) declined: BTreeMap<Sha256, (Item, &'static str)>,
    /// One line for each application that was accepted earlier or has doubts.
    pub(super) grounds: Vec<Text>,
    /// The applications that wait for somebody else, by the reason in English and Japanese.
    pub(super) waiting: BTreeMap<(String, String), BTreeSet<Sha256>>,
    /// The applications whose orders could not be written.
    pub(super) failed: Vec<LeftOut>,
    /// The orders that the inbox had when this was written.
    pub(super) seen: BTreeSet<Sha256>,
}

impl Agenda {
    pub(super) fn is_empty(&self) -> bool {
        self.new.is_empty() && self.own.is_empty() && self.declined.is_empty()
    }

    /// Has the officer decline needless orders instead of approving them.
    pub(super) fn close(&mut self, moot: Vec<Item>) {
        for item in moot {
            self.declined.entry(item.digest).or_insert((item, ORDER_SPARE));
        }
        self.own.retain(|item| !self.declined.contains_key(&item.digest));
    }

    /// Removes the orders for these credentials. A new order for keys is written again for its other holders.
    pub(super) async fn leave_out(
        &mut self,
        desk: &Desk,
        credentials: &BTreeSet<CredentialId>,
    ) -> Result<(), ApplicationError> {
        let is_clear = |named: Vec<CredentialId>| named.iter().all(|one| !credentials.contains(one));
        self.own.retain(|item| is_clear(item.credentials()));
        for order in std::mem::take(&mut self.new) {
            let command = &order.0.body.command;
            if is_clear(command.credentials()) {
                self.new.push(order);
            } else if let OrderCommand::GenerateNextKeys { keys, bits } = command {
                let keys = Vec::from_iter(keys.iter().filter(|one| !credentials.contains(&one.credential)).cloned());
                if let Some(size) = KeySize::from_bits((*bits).into()).filter(|_| !keys.is_empty()) {
                    self.new.extend_from_slice(desk.plan(Request::NextKeys { keys, size }, &Silent).await?.orders());
                }
            } else if let Some((all, keys)) = command.ordered_keys().zip(self.new_keys.clone()) {
                let others = all.iter().filter(|one| !credentials.contains(&one.credential)).cloned().collect();
                self.new.extend_from_slice(desk.plan(Request::Enrol(others, keys), &Silent).await?.orders());
            }
        }
        Ok(())
    }
}

/// The applications of an approval batch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Selection {
    /// Those that the officer accepts.
    Accepted,
    /// Those that she has named. Orders that an officer declined are written again.
    Named,
    /// All that are decided.
    All,
    /// Rows of the work list. A failure concerns only its own rows.
    Rows,
}

impl Selection {
    /// Returns true if an order that these share with another application is written again for them alone.
    pub(super) const fn is_whole(self) -> bool {
        matches!(self, Self::All | Self::Rows)
    }

    /// Returns the most keys that one request for the sites has. A row has its own order, so that leaving it out or refusing
    /// it costs no other row an approval.
    const fn keys_per_request(self) -> usize {
        if matches!(self, Self::Rows) { 1 } else { usize::MAX }
    }
}

/// Collects an [`Agenda`].
pub(super) struct Planner<'a> {
    desk: &'a Desk,
    sites: &'a Sites,
    officer: &'a OfficerEntry,
    items: BTreeMap<CredentialId, Vec<&'a Item>>,
    selection: Selection,
    agenda: Agenda,
}

fn enrolments_of(item: &Item) -> Option<&[Enrolment]> {
    item.command()?.ordered_keys()
}

/// Returns true if an item is an open order that carries the application out.
fn is_for(item: &Item, dossier: &Dossier) -> bool {
    item.state.is_open() && item.command().is_some_and(|command| carries_out(command, dossier))
}

fn is_duplicate(item: &Item) -> bool {
    matches!(&item.state, InboxState::Declined { reason, .. } if reason.as_str() == ORDER_SPARE)
}

/// The registrar could present a finished application again after its card was lost and unbound. A handover works only
/// once. `items` are the orders for its credential, the oldest first.
pub(crate) fn may_be_replayed(dossier: &Dossier, need: &Need, items: &[&Item]) -> bool {
    let is_under_way = items.iter().any(|item| is_for(item, dossier))
        || items.iter().rfind(|item| !is_duplicate(item)).is_some_and(|item| item.state == InboxState::Expired);
    matches!(need, Need::Orders(Changes { bind: true, annotate: false, .. }))
        && dossier.application.handover.is_none()
        && !is_under_way
}

impl<'a> Planner<'a> {
    pub(super) fn new(inbox: &'a Inbox, officer: &'a OfficerEntry, listed: &'a [Item], selection: Selection) -> Self {
        let mut items = BTreeMap::<_, Vec<_>>::new();
        for item in listed.iter().filter(|item| !is_duplicate(item)) {
            item.credentials().into_iter().for_each(|credential| items.entry(credential).or_default().push(item));
        }
        let agenda = Agenda { seen: listed.iter().map(|item| item.digest).collect(), ..Agenda::default() };
        Self { desk: inbox.desk(), sites: inbox.sites(), officer, items, selection, agenda }
    }

    pub(super) async fn plan(
        mut self,
        applications: &[(Dossier, Need)],
        terms: &Terms,
    ) -> Result<Agenda, ApplicationError> {
        let mut keys = Vec::new();
        let mut next_keys = BTreeMap::<_, Vec<_>>::new();
        for (dossier, need) in applications {
            match (need, self.objection(dossier)) {
                // The registrar could present an old refusal again, after the holder has applied with the same card.
                (Need::Withdrawal(left, Some(row)), _)
                    if self.selection != Selection::Named
                        && left.contains(&Leftover::Card)
                        && row.cards.contains(&dossier.application.binding.card) =>
                {
                    self.wait(dossier, Obstacle::CardInEffect.text());
                }
                (Need::Withdrawal(left, _), _) => match self.plan_withdrawal(dossier, need).await {
                    Ok(false) if !left.is_empty() => self.wait(dossier, Leftover::all_texts(left)),
                    planned => self.isolate(&[dossier], planned.map(drop))?,
                },
                (Need::Blocked(reason), _) => self.wait(dossier, reason.text()),
                (_, Some(reason)) => self.wait(dossier, reason),
                (Need::Pause(_, pause), None) => self.wait(dossier, pause.text()),
                (Need::NextKey(row, size), None) => next_keys.entry(*size).or_default().push((dossier, &**row)),
                (Need::Certificate(_) | Need::NextCertificate(..), None) => {
                    let coming =
                        || text!("登録局が証明書を取得しています。", "the registrar is getting the certificate");
                    self.wait(dossier, dossier.problem_text().unwrap_or_else(coming));
                }
                (need @ (Need::Key | Need::Generation), None) => keys.push((dossier, matches!(need, Need::Key))),
                (Need::Rename(row, _) | Need::Orders(Changes { row, .. }), None) => {
                    let planned = self.plan_changes(dossier, need, row).await;
                    self.isolate(&[dossier], planned)?;
                }
            }
        }
        let keyless = Vec::from_iter(keys.iter().map(|one| one.0));
        let planned = self.plan_keys(keys, terms).await;
        self.isolate(&keyless, planned)?;
        for (size, wanted) in next_keys {
            self.plan_next_keys(&wanted, size).await;
        }
        Ok(self.agenda)
    }

    fn isolate(
        &mut self,
        dossiers: &[&Dossier],
        planned: Result<(), ApplicationError>,
    ) -> Result<(), ApplicationError> {
        match planned {
            Err(error) if self.selection == Selection::Rows => {
                self.agenda.failed.extend(dossiers.iter().map(|one| LeftOut::new(one, error.text(), error.kind())));
                Ok(())
            }
            planned => planned,
        }
    }

    pub(super) async fn plan_refusals(
        mut self,
        dossiers: &[Dossier],
        needs: &[Need],
    ) -> Result<Agenda, ApplicationError> {
        for (dossier, need) in dossiers.iter().zip(needs) {
            self.plan_withdrawal(dossier, need).await?;
        }
        Ok(self.agenda)
    }

    /// Returns true if this officer can do something for it.
    async fn plan_withdrawal(&mut self, dossier: &Dossier, need: &Need) -> Result<bool, ApplicationError> {
        let (before, mut declines) = (self.agenda.new.len() + self.agenda.own.len(), false);
        // The holder may have applied again, for the same name.
        let is_past = dossier.status.stage != Stage::Withdrawal || is_cluster_clear(dossier);
        let may_be_later = |item: &Item| {
            is_past && matches!(item.command(), Some(OrderCommand::Rename { .. } | OrderCommand::RecordNames { .. }))
        };
        for item in self.items_of(dossier).filter(|item| is_for(item, dossier) && !may_be_later(item)) {
            declines |= self.decline(item, APPLICATION_REFUSED);
        }
        let is_dealt =
            self.items_of(dossier).any(|item| matches!(item.command(), Some(OrderCommand::NewRsaKeys { .. })));
        // The nodes first finish a dealing, or give it up.
        if let Some(row) = need.row().filter(|row| !is_dealt || row.state != CredentialState::Generating) {
            let mut orders = orders_for(dossier, need, false);
            orders.retain(|(command, _)| !matches!(command, OrderCommand::Revoke { .. }) || self.approves(command));
            self.plan_orders(dossier, row, orders).await?;
        }
        Ok(declines || self.agenda.new.len() + self.agenda.own.len() > before)
    }

    fn approves(&self, command: &OrderCommand) -> bool {
        self.desk.cluster.role_approves(self.officer.role, command.class())
    }

    /// Returns false if this officer may not decline the item.
    fn decline(&mut self, item: &Item, reason: &'static str) -> bool {
        let may = item.may_decline(&self.desk.cluster, self.officer);
        if may {
            self.agenda.declined.entry(item.digest).or_insert_with(|| (item.clone(), reason));
        }
        may
    }

    /// Returns true if a change of the cluster, such as its conversion, keeps an order for keys from being applied. A new
    /// order then takes its place, and the officer declines the old one if she may.
    fn replaces(&mut self, item: &Item) -> bool {
        let (cluster, Some(OrderFile(order, _))) = (&self.desk.cluster, &item.order) else { return false };
        let is_stale = order.body.dealing_roster().is_some_and(|written| written < cluster.roster_version)
            || cluster.check_key_rules(&order.body.command).is_err();
        if is_stale {
            self.decline(item, ORDER_SPARE);
        }
        is_stale
    }

    /// Returns the reason why an officer declined the latest order for this application.
    fn objection(&self, dossier: &Dossier) -> Option<Text> {
        // With a later time of receipt, the registrar could hide declined orders. The signed acceptance bounds it.
        let (received, skew) = (dossier.status.received_at, self.desk.cluster.policy.clock_skew_millis_max);
        let since = dossier.acceptance().map_or(received, |decision| received.min(decision.at.minus(skew)));
        let items = || self.items_of(dossier).filter(|item| item.posted_at >= since);
        let latest = items().map(|item| item.posted_at).max().filter(|_| self.selection != Selection::Named)?;
        // An order for this application alone shows its refusal even if the registrar hides that.
        let is_objection = |item: &Item, reason: &Note| {
            ![APPLICATION_REFUSED, APPLICATION_HELD].contains(&reason.as_str()) || item.credentials().len() == 1
        };
        items()
            .filter(|item| item.posted_at == latest)
            .find(|item| matches!(&item.state, InboxState::Declined { reason, .. } if is_objection(item, reason)))
            .map(|item| item.order_status().text())
            .map(|Text { ja, en }| {
                text!(
                    "{ja}申請を却下するか、申請を指定して進めてください。",
                    "{en}; refuse the application, or name it to order again"
                )
            })
    }

    /// `keys` has each application with whether its credential is still absent.
    async fn plan_keys(&mut self, keys: Vec<(&Dossier, bool)>, terms: &Terms) -> Result<(), ApplicationError> {
        let (cluster, officer) = (&self.desk.cluster, &self.officer.id);
        let departure = |order: &OrderFile| terms.departure(&order.0.body.command, cluster);
        let mut wanted = BTreeMap::new();
        for (dossier, _) in &keys {
            let subject = dossier
                .application
                .subject()
                .map_err(|refusal| OrderError::Unfit(RequestFault::Application(refusal)))?;
            let credential = dossier.status.credential;
            wanted.insert(credential, Enrolment { credential, holder: dossier.application.holder(), subject });
        }
        let mut enrolments = Vec::new();
        for (dossier, is_absent) in keys {
            let open = self.items_of(dossier).filter(|item| item.state.is_open() && enrolments_of(item).is_some());
            let open = Vec::from_iter(open.filter(|item| !(is_absent && self.replaces(item))));
            let open = open.into_iter().map(|item| (item, item.order.as_ref().and_then(departure)));
            let is_wanted = |enrolment: &Enrolment| wanted.get(&enrolment.credential) == Some(enrolment);
            // After an interrupted dealing, only the keys that are left count.
            let is_dealt = |item: &Item, enrolment: &Enrolment| match &item.state {
                InboxState::Dealing { left, .. } => !left.contains(&enrolment.credential),
                _ => false,
            };
            match open.min_by_key(|(_, departure)| departure.is_some()) {
                Some((item, Some(departure))) => {
                    let (order, poster) = (Reference::of(item.digest), item.posted_by.as_ref());
                    let poster = poster.map_or("an unknown officer", |officer| officer.as_str());
                    self.wait(
                        dossier,
                        text!("{poster} が起案した指示 {order} は、鍵の条件に合いません（{departure}）。承認箱で却下してください。", "order {order}, posted by {poster}, {departure}; decline it in the inbox"),
                    );
                }
                // Only an order that these applications account for is offered for approval or dealing.
                Some((item, None))
                    if enrolments_of(item)
                        .is_some_and(|all| all.iter().all(|one| is_wanted(one) || is_dealt(item, one))) =>
                {
                    self.join(dossier, item);
                }
                Some((item, None)) => {
                    let has_others = item.credentials().iter().any(|one| !wanted.contains_key(one));
                    if is_absent && has_others && self.selection.is_whole() && self.decline(item, APPLICATION_HELD) {
                        enrolments.extend(wanted.get(&dossier.status.credential).cloned());
                    } else {
                        let Text { ja, en } = item.order_status().text();
                        self.wait(
                            dossier,
                            text!(
                                "ほかの加入者か別の名義を含む指示があります。{ja}",
                                "an order for more holders or another subject {en}"
                            ),
                        );
                    }
                }
                None if is_absent => enrolments.extend(wanted.get(&dossier.status.credential).cloned()),
                None => self.wait(dossier, Pause::Generation.text()),
            }
        }
        if enrolments.is_empty() {
            return Ok(());
        }
        let keys = terms.new_keys(officer);
        if let NewKeys::RsaByDealer(_, dealer) = &keys
            && !may_deal(cluster, dealer)
        {
            return Err(ApplicationError::Dealer { dealer: dealer.clone() });
        }
        self.agenda.new_keys = Some(keys.clone());
        let is_at_sites = matches!(keys, NewKeys::RsaAtSites(_));
        for part in enrolments.chunks(if is_at_sites { self.selection.keys_per_request() } else { usize::MAX }) {
            let plan = self.desk.plan(Request::Enrol(part.to_vec(), keys.clone()), &Silent).await?;
            self.agenda.new.extend_from_slice(plan.orders());
        }
        Ok(())
    }

    /// Joins an open order only if these applications account for all its keys, and writes one for the others.
    async fn plan_next_keys(&mut self, wanted: &[(&Dossier, &HolderRow)], size: KeySize) {
        let by_credential = BTreeMap::from_iter(wanted.iter().map(|(dossier, row)| (row.credential, *dossier)));
        let is_wanted = |one: &NextKeyOrder| {
            by_credential.get(&one.credential).is_some_and(|dossier| is_handle_of(one.key, dossier))
        };
        let is_exact = |command: &OrderCommand| {
            command.generated_bits() == Some(size.bits() as u16) && command.next_keys().iter().all(is_wanted)
        };
        let mut keys = Vec::new();
        for &(dossier, row) in wanted {
            let asks =
                |item: &&Item| item.state.is_open() && item.command().is_some_and(|one| !one.next_keys().is_empty());
            if let Some(item) = self.items_of(dossier).filter(asks).find(|item| !self.replaces(item)) {
                if item.command().is_some_and(is_exact) {
                    self.join(dossier, item);
                    continue;
                }
                let is_outdated = self.selection.is_whole() && is_for(item, dossier) && item.credentials().len() > 1;
                if !(is_outdated && self.decline(item, APPLICATION_HELD)) {
                    let Text { ja, en } = item.order_status().text();
                    self.wait(
                        dossier,
                        text!("次の鍵を求める別の指示があります。{ja}", "another order for her next key {en}"),
                    );
                    continue;
                }
            }
            keys.push(NextKeyOrder {
                credential: row.credential,
                holder: row.holder.clone(),
                key: new_handle(dossier),
            });
        }
        for keys in keys.chunks(self.selection.keys_per_request()) {
            match self.desk.plan(Request::NextKeys { keys: keys.to_vec(), size }, &Silent).await {
                Ok(plan) => self.agenda.new.extend_from_slice(plan.orders()),
                // Sites that cannot generate must not hold up the cards and certificates of this approval batch.
                Err(error) => keys.iter().for_each(|one| self.wait(by_credential[&one.credential], error.text())),
            }
        }
    }

    async fn plan_changes(
        &mut self,
        dossier: &Dossier,
        need: &Need,
        row: &Fact<HolderRow>,
    ) -> Result<(), ApplicationError> {
        let application = &dossier.application;
        if row.holder != application.holder() && has_licence(self.sites, row, application.licence).await? == Some(false)
        {
            self.wait(dossier, Obstacle::OtherLicence.text());
            return Ok(());
        }
        if self.selection != Selection::Named && may_be_replayed(dossier, need, &Vec::from_iter(self.items_of(dossier)))
        {
            self.wait(dossier, Obstacle::CarriedOut.text());
            return Ok(());
        }
        // No fact shows earlier cards, but nodes refuse a card that is wrongly called the first.
        let is_first = cards(row).next().is_none()
            && (dossier.task == Task::New
                || CardPosition::ask(&self.desk.connection, row.credential, application.binding.card).await
                    == CardPosition::First);
        self.plan_orders(dossier, row, orders_for(dossier, need, is_first)).await
    }

    /// Joins the orders that are in the inbox, and writes the others.
    async fn plan_orders(
        &mut self,
        dossier: &Dossier,
        row: &HolderRow,
        orders: Vec<(OrderCommand, ObjectVersion)>,
    ) -> Result<(), ApplicationError> {
        for (command, version) in orders {
            let is_same = |item: &&Item| {
                let body = item.order.as_ref().map(|order| &order.0.body);
                item.state.is_open()
                    && body.is_some_and(|body| body.command == command && body.object_version == version)
            };
            let found = self.items_of(dossier).find(is_same);
            match found {
                Some(item) => self.join(dossier, item),
                None => {
                    let plan = self.desk.plan(Request::Order { command, version: Some(version) }, &Silent).await?;
                    self.agenda.new.extend(plan.orders().iter().cloned().map(|order| {
                        if order.0.body.command.credential().is_some() { order.for_row(row) } else { order }
                    }));
                }
            }
        }
        Ok(())
    }

    fn join(&mut self, dossier: &Dossier, item: &Item) {
        if !item.waits_for(self.officer) {
            self.wait(dossier, item.order_status().text());
        } else if self.agenda.own.iter().all(|own| own.digest != item.digest) {
            self.agenda.own.push(item.clone());
        }
    }

    fn wait(&mut self, dossier: &Dossier, Text { ja, en }: Text) {
        self.agenda.waiting.entry((en, ja)).or_default().insert(dossier.id());
    }

    fn items_of(&self, dossier: &Dossier) -> impl Iterator<Item = &'a Item> + use<'a> {
        self.items.get(&dossier.status.credential).cloned().unwrap_or_default().into_iter()
    }
}
