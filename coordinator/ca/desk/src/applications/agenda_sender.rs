//! Sends what an officer has agreed to sign, while other officers may be doing the same. Every order of an application
//! goes to the inbox, even a complete one, because the next approval batch looks for it there.

use std::collections::BTreeSet;

use warifu_client::error::ErrorKind;
use warifu_client::keys::OfficerKey;
use warifu_pages::notes::{APPLICATION_HELD, APPLICATION_REFUSED, ORDER_SPARE};
use warifu_pages::{Explain as _, Text};
use warifu_protocol::{InboxState, OrderCommand, Sha256};

use super::duplicates::{RequestedChanges, asks_for_keys, is_unapplied};
use super::error::ApplicationError;
use super::orders::Agenda;
use crate::inbox::{Inbox, Item, Scope, orders_of};
use crate::orders::{OrderError, OrderFile, StopWait};
use crate::progress::Progress;

/// The means of sending an [`Agenda`].
#[derive(Clone, Copy)]
pub(super) struct AgendaSender<'a> {
    pub(super) inbox: &'a Inbox,
    pub(super) key: &'a OfficerKey,
    pub(super) progress: &'a dyn Progress,
    pub(super) wait: StopWait,
    /// True if an order that fails is noted, and holds up no other.
    pub(super) isolates: bool,
}

/// What has become of an agenda's orders.
#[derive(Default)]
pub(super) struct SentAgenda {
    pub(super) items: Vec<Item>,
    pub(super) failed: Vec<(OrderFile, ErrorKind, Text)>,
    /// Orders that were posted first and stand in for new ones, but that the officer does not approve.
    pub(super) competing: Vec<Item>,
}

#[derive(Clone, Copy)]
enum Change<'a> {
    Decline(&'a [Item], &'static str),
    Approve(&'a [Item]),
    Post(&'a [OrderFile]),
    Deal(&'a Item),
}

impl Change<'_> {
    /// Returns the same change for each of its orders.
    fn singles(self) -> Vec<Self> {
        match self {
            Self::Decline(items, reason) => items.chunks(1).map(|one| Self::Decline(one, reason)).collect(),
            Self::Approve(items) => items.chunks(1).map(Self::Approve).collect(),
            Self::Post(orders) => orders.chunks(1).map(Self::Post).collect(),
            Self::Deal(_) => vec![self],
        }
    }

    fn orders(self) -> Vec<OrderFile> {
        match self {
            Self::Decline(items, _) | Self::Approve(items) => orders_of(items),
            Self::Post(orders) => orders.to_vec(),
            Self::Deal(item) => item.order.iter().cloned().collect(),
        }
    }
}

impl AgendaSender<'_> {
    /// Declines, approves and posts the orders, and then deals the keys that wait for this officer.
    pub(super) async fn send(self, agenda: &mut Agenda) -> Result<SentAgenda, ApplicationError> {
        let mut done = SentAgenda::default();
        let read = RequestedChanges::of(&agenda.new);
        if !agenda.new.is_empty() {
            self.give_way(agenda, &read, &mut done).await?;
        }
        let (to_approve, to_deal): (Vec<_>, Vec<_>) =
            agenda.own.iter().cloned().partition(|item| item.may_approve(self.key.officer()));
        done.items = to_deal;
        for reason in [APPLICATION_REFUSED, APPLICATION_HELD, ORDER_SPARE] {
            let those = Vec::from_iter(agenda.declined.values().filter(|one| one.1 == reason).map(|one| one.0.clone()));
            self.change(Change::Decline(&those, reason), &mut done).await?;
        }
        self.change(Change::Approve(&to_approve), &mut done).await?;
        if !agenda.new.is_empty() {
            self.change(Change::Post(&agenda.new), &mut done).await?;
            self.withdraw_duplicates(agenda, &read, &mut done).await?;
        }
        for item in std::mem::take(&mut done.items) {
            if item.may_deal(self.key.officer()) {
                self.change(Change::Deal(&item), &mut done).await?;
            } else {
                done.items.push(item);
            }
        }
        Ok(done)
    }

    /// Returns the orders that officers have posted since the agenda was written, and before its own. An inbox that cannot be
    /// read shows none, which at worst leaves a spare order.
    async fn competing(self, agenda: &Agenda, own: &BTreeSet<Sha256>) -> Vec<Item> {
        let is_alive = |item: &Item| {
            !matches!(item.state, InboxState::Declined { .. } | InboxState::Expired | InboxState::Outdated { .. })
        };
        let listed = self.inbox.list(Scope::All).await.unwrap_or_default();
        let earlier = listed.into_iter().take_while(|item| !own.contains(&item.digest));
        earlier
            .filter(|item| item.posted_by.is_some() && is_alive(item) && !agenda.seen.contains(&item.digest))
            .collect()
    }

    /// Drops the new orders that were posted while the officer was reading, and has her approve those instead.
    async fn give_way(
        self,
        agenda: &mut Agenda,
        read: &RequestedChanges,
        done: &mut SentAgenda,
    ) -> Result<(), ApplicationError> {
        let commands = agenda.new.iter().map(|order| &order.0.body.command);
        let keyless =
            BTreeSet::from_iter(commands.filter(|command| asks_for_keys(command)).flat_map(OrderCommand::credentials));
        let has_keys = |item: &Item| item.command().is_some_and(asks_for_keys);
        let mut competing = self.competing(agenda, &BTreeSet::new()).await;
        competing.retain(|item| {
            is_covered(item, read) || (has_keys(item) && item.credentials().iter().any(|id| keyless.contains(id)))
        });
        let posted = RequestedChanges::of(competing.iter().flat_map(|item| &item.order));
        agenda.new.retain(|order| !posted.cover(order));
        let taken = BTreeSet::from_iter(competing.iter().filter(|item| has_keys(item)).flat_map(Item::credentials));
        agenda.leave_out(self.inbox.desk(), &(&taken & &keyless)).await?;
        agenda.seen.extend(competing.iter().map(|item| item.digest));
        agenda.own.extend(self.join(competing, read, done));
        Ok(())
    }

    /// Two officers can post in the same moment. The inbox puts their orders in sequence, and the later one gives way.
    async fn withdraw_duplicates(
        self,
        agenda: &Agenda,
        read: &RequestedChanges,
        done: &mut SentAgenda,
    ) -> Result<(), OrderError> {
        let own = BTreeSet::from_iter(agenda.new.iter().map(|order| order.0.body.digest()));
        let mut competing = self.competing(agenda, &own).await;
        let posted = RequestedChanges::of(competing.iter().flat_map(|item| &item.order));
        let is_duplicate =
            |item: &mut Item| own.contains(&item.digest) && is_unapplied(item) && is_covered(item, &posted);
        let duplicates = Vec::from_iter(done.items.extract_if(.., is_duplicate));
        let named = BTreeSet::from_iter(duplicates.iter().flat_map(Item::credentials));
        competing.retain(|item| item.credentials().iter().any(|id| named.contains(id)));
        let kept = done.items.len();
        self.change(Change::Decline(&duplicates, ORDER_SPARE), done).await?;
        done.items.truncate(kept);
        let joined = self.join(competing, read, done);
        self.change(Change::Approve(&joined), done).await
    }

    /// Returns the competing orders that need the officer's approval and ask for nothing but what she has read.
    fn join(self, mut competing: Vec<Item>, read: &RequestedChanges, done: &mut SentAgenda) -> Vec<Item> {
        done.competing
            .extend(competing.extract_if(.., |item| !item.may_approve(self.key.officer()) || !is_covered(item, read)));
        competing
    }

    /// Nodes refuse a whole change for one order, so each order of a refused change is sent again on its own.
    async fn change(self, change: Change<'_>, done: &mut SentAgenda) -> Result<(), OrderError> {
        let mut left = vec![change];
        while let Some(change) = left.pop() {
            let singles = change.singles();
            if singles.is_empty() {
                continue;
            }
            match Box::pin(self.attempt(change)).await {
                Ok(items) => done.items.extend(items),
                Err(error) if !self.isolates => return Err(error),
                Err(error) if kind_of(&error) != ErrorKind::Unknown && singles.len() > 1 => {
                    left.extend(singles.into_iter().rev())
                }
                Err(error) => {
                    done.failed.extend(change.orders().into_iter().map(|order| (order, kind_of(&error), error.text())))
                }
            }
        }
        Ok(())
    }

    async fn attempt(self, change: Change<'_>) -> Result<Vec<Item>, OrderError> {
        let Self { inbox, key, progress, wait, .. } = self;
        match change {
            Change::Decline(items, reason) => {
                inbox.decline(items, key, &reason.parse().expect("one short line is a note")).await
            }
            Change::Approve(items) => inbox.approve(items, key, wait, progress).await,
            Change::Post(orders) => inbox.send(inbox.sign_post(orders, key)?, wait, progress).await,
            Change::Deal(item) => inbox.deal(std::slice::from_ref(item), key, progress).await,
        }
    }
}

/// A coordinator that answers falsely has the signatures, and may have passed them on.
const fn kind_of(error: &OrderError) -> ErrorKind {
    if matches!(error, OrderError::InboxFalse { .. }) { ErrorKind::Unknown } else { error.kind() }
}

fn is_covered(item: &Item, requested: &RequestedChanges) -> bool {
    item.order.as_ref().is_some_and(|order| requested.cover(order))
}
