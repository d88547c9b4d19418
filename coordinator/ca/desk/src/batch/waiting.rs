//! The orders of a batch that wait in the inbox for further approvals.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warifu_client::clock::now;
use warifu_client::error::ErrorKind;
use warifu_client::keys::OfficerKey;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::{CredentialId, OrderBody, OrderCommand, OrderId, Sha256, UnixMillis};

use super::bindings::REMAINING_MILLIS_MIN;
use super::line::{Line, Status};
use super::run::Batch;
use crate::inbox::{Caveat, Inbox, InboxState, Item, Reference, Scope};
use crate::orders::{Attachment, OrderError, OrderFile, awaits_backup};
use crate::{Desk, OrderPlan, Progress, StopWait};

/// The time for which stops wait to learn of equal orders. After it they are posted anew.
const STOPS_PATIENCE: Duration = Duration::from_secs(5);

impl Batch {
    /// Posts the orders that lack approvals or need a backup to the inbox, in the name of an officer
    /// who has approved the batch. [`Self::run`] then sends the others, and reports on all.
    pub async fn post_incomplete(
        &mut self,
        inbox: &Inbox,
        officer: &OfficerKey,
        wait: StopWait,
        progress: &dyn Progress,
    ) {
        self.suspend_ended(inbox, officer).await;
        let early = self.switches_before_backup(inbox).await;
        let must_wait = |order: &&OrderFile| !inbox.is_complete(order) || early.contains(&order.0.body.id);
        let orders: Vec<OrderFile> = self.plan.orders().iter().filter(must_wait).cloned().collect();
        if orders.is_empty() {
            return;
        }
        let posted = async { inbox.send(inbox.sign_post(&orders, officer)?, wait, progress).await };
        match posted.await {
            // The id of an item that has ended is the coordinator's word.
            Ok(items) => {
                self.results.extend(orders.iter().map(|order| order.0.body.id).zip(items).map(|(id, item)| {
                    let status = match item.state {
                        InboxState::Done { .. } => return (id, (Status::Done, Text::default())),
                        InboxState::Waiting | InboxState::Submitting => Status::InInbox,
                        _ if awaits_backup(&item.state) => Status::AwaitsBackup,
                        _ => Status::Failed,
                    };
                    let status = match &item.caveat {
                        None => status,
                        Some(Caveat::Suspended) => status.max(Status::Suspended),
                        Some(caveat) if caveat.kind() == ErrorKind::Unknown => Status::Unknown,
                        Some(_) => Status::Failed,
                    };
                    let (Text { ja, en }, reference) = (item.order_status().text(), Reference::of(item.batch));
                    let detail = text!("{ja}（参照番号 {reference}）", "{en} (reference {reference})");
                    (id, (status, detail))
                }))
            }
            Err(error) => {
                let status = if error.kind() == ErrorKind::Unknown { Status::Unknown } else { Status::Failed };
                self.results.extend(orders.iter().map(|order| (order.0.body.id, (status, error.text()))));
            }
        }
    }

    /// Returns the switches whose key is in no backup point yet. Without facts it returns none, and the nodes refuse
    /// those that come too early.
    async fn switches_before_backup(&self, inbox: &Inbox) -> BTreeSet<OrderId> {
        let credentials = Vec::from_iter(self.plan.orders().iter().filter_map(switched));
        let rows = inbox.sites().keys(&credentials).await.unwrap_or_default();
        let is_early = |order: &&OrderFile| {
            switched(order).and_then(|id| rows.get(&id)).is_some_and(|row| row.is_next_backed_up == Some(false))
        };
        self.plan.orders().iter().filter(is_early).map(|order| order.0.body.id).collect()
    }

    /// One officer cannot repeat a revocation. If the sites sign that its credential has ended, a suspension takes its
    /// place, so that the line still rests on receipts.
    async fn suspend_ended(&mut self, inbox: &Inbox, officer: &OfficerKey) {
        let desk = inbox.desk();
        let mut orders = self.plan.orders().to_vec();
        let repeated = self.repeats.iter().map(|repeat| repeat.line);
        let lines = BTreeMap::from_iter(repeated.filter_map(|line| Some((self.lines[line].credential?, line))));
        let asked = orders.iter().filter_map(|order| desk.to_suspend(order)).filter(|id| lines.contains_key(id));
        let asked = Vec::from_iter(asked);
        if asked.is_empty() {
            return;
        }
        let ended = inbox.ended(&asked).await;
        for order in &mut orders {
            if let Some(line) = desk.to_suspend(order).filter(|id| ended.contains(id)).and_then(|id| lines.get(&id))
                && let Ok(Some(suspension)) = desk.suspension(order, officer)
            {
                self.lines[*line].orders[0] = suspension.0.body.id;
                *order = suspension;
            }
        }
        self.plan = OrderPlan::new(orders, Attachment::None);
    }
}

impl Desk {
    /// Returns a plan of these orders, in which equal ones from the inbox take their place.
    pub async fn join_waiting(&self, mut orders: Vec<OrderFile>) -> Result<OrderPlan, OrderError> {
        adopt(self, &mut [], &mut orders).await?;
        Ok(OrderPlan::new(orders, Attachment::None))
    }
}

/// Replaces each order by an equal one that waits in the inbox, with its approvals. A batch that is run again, by the
/// same officer or by the next, then adds nothing to the inbox.
pub(super) async fn adopt(desk: &Desk, lines: &mut [Line], orders: &mut [OrderFile]) -> Result<(), OrderError> {
    let needs_several = |order: &OrderFile| {
        let rules = desk.cluster.policy.rules_for(order.0.body.command.class());
        rules.iter().map(|rule| usize::from(rule.count)).sum::<usize>() > 1
    };
    if !orders.iter().any(|order| needs_several(order) || switched(order).is_some()) {
        return Ok(());
    }
    let items = if orders.iter().any(|order| desk.to_suspend(order).is_some()) {
        let inbox = Inbox::of(desk)?;
        tokio::time::timeout(STOPS_PATIENCE, inbox.list(Scope::Open))
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or_default()
    } else {
        Inbox::open(desk).await?.list(Scope::Open).await?
    };
    let until = now().plus(REMAINING_MILLIS_MIN);
    let waiting = items
        .into_iter()
        .filter(|item| item.state == InboxState::Waiting || is_approved_switch(item))
        .filter(|item| item.not_after > until);
    let waiting = waiting.filter_map(|item| item.order);
    let waiting = waiting
        .filter(|order| order.0.body.dealing_roster().is_none_or(|roster| roster == desk.cluster.roster_version));
    let mut waiting: BTreeMap<Sha256, OrderFile> = waiting.map(|order| (content(&order), order)).collect();
    let mut replaced = BTreeMap::new();
    for order in orders {
        // Only the holder that a stop names keeps it from another's credential.
        let names = |equal: &OrderFile| order.1.as_ref().is_none_or(|holder| equal.0.body.names(holder));
        let fits =
            |equal: &OrderFile| names(equal) || !(equal.0.body.command.is_stopping() || equal.0.body.names_holder());
        let marks = |one: &OrderFile| one.0.body.command.leaked_key().is_some();
        let keeps_mark = |equal: &OrderFile| marks(equal) || !marks(order);
        if let Some(mut equal) = waiting.remove(&content(order)).filter(fits).filter(keeps_mark) {
            equal.1 = order.1.clone().filter(|holder| equal.0.body.names(holder));
            if equal.0.body == order.0.body {
                let mut more = std::mem::take(&mut order.0.approvals);
                more.retain(|approval| equal.0.approvals.iter().all(|known| known.officer != approval.officer));
                equal.0.approvals.extend(more);
            }
            replaced.insert(order.0.body.id, equal.0.body.id);
            *order = equal;
        }
    }
    for id in lines.iter_mut().flat_map(|line| &mut line.orders) {
        *id = replaced.get(id).copied().unwrap_or(*id);
    }
    Ok(())
}

fn is_approved_switch(item: &Item) -> bool {
    item.order.as_ref().and_then(switched).is_some()
        && (awaits_backup(&item.state) || item.state == InboxState::Submitting)
}

const fn switched(order: &OrderFile) -> Option<CredentialId> {
    if let OrderCommand::SwitchKey { credential, .. } = order.0.body.command { Some(credential) } else { None }
}

/// The hash of an order without its identifier, its expiry, the random handles of its next keys, and the reason of a stop,
/// which the second officer need not repeat.
fn content(OrderFile(order, _): &OrderFile) -> Sha256 {
    let mut body = OrderBody { id: OrderId::new([0; OrderId::LEN]), not_after: UnixMillis(0), ..order.body.clone() };
    if let OrderCommand::GenerateNextKeys { keys, .. } = &mut body.command {
        keys.iter_mut().for_each(|one| one.key = one.credential);
    }
    if let Some((credential, stop)) = body.command.credential_stop() {
        body.command = stop.order(credential, None);
    }
    body.digest()
}
