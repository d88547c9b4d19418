//! Reading the inbox.

use std::collections::BTreeSet;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use warifu_client::clock::now;
use warifu_protocol::inbox_outline::InboxOutline;
use warifu_protocol::limits::{INBOX_COMMAND_ORDERS_MAX, INBOX_ORDERS_PER_OFFICER_MAX};
use warifu_protocol::{InboxEntry, InboxQuery, InboxSelection, InboxState, Reference, Sha256};

use super::Caveat;
use super::item::{Item, block_void_bindings, false_entry};
use crate::facts::{Fact, Sites};
use crate::orders::conversion::is_unfinished;
use crate::orders::{Desk, InboxFault, OrderError, OrderFile};

/// Pages of one read: a page for every order of ten officers' full inboxes. A coordinator cannot make a read endless.
const PAGES_MAX: u64 = 10 * INBOX_ORDERS_PER_OFFICER_MAX;
/// The nodes answer one lookup while this machine verifies another.
const LOOKUPS_AT_ONCE: usize = 2;

/// The inbox of one cluster.
#[derive(Clone)]
pub struct Inbox {
    pub(super) desk: Desk,
    pub(super) sites: Sites,
}

/// The orders that a listing includes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scope {
    /// Those that are not done, declined or expired.
    Open,
    /// Also those that ended recently.
    All,
}

impl Inbox {
    /// Connects, and verifies the current roster from the genesis, so that officers need no roster file.
    pub async fn open(desk: &Desk) -> Result<Self, OrderError> {
        Ok(Self { sites: desk.sites()?.clone(), desk: desk.refreshed().await? })
    }

    /// Returns the inbox under the desk's present roster. Nothing is sent.
    pub fn of(desk: &Desk) -> Result<Self, OrderError> {
        Ok(Self { sites: desk.sites()?.clone(), desk: desk.clone() })
    }

    /// As [`Self::open`], but stops go on under the known roster if the current one is missing or refused.
    pub async fn for_orders(desk: &Desk, are_stops: bool) -> Result<Self, OrderError> {
        if are_stops { Self::of(&desk.for_stop().await) } else { Self::open(desk).await }
    }

    #[must_use]
    pub const fn sites(&self) -> &Sites {
        &self.sites
    }

    /// Returns the desk, with the roster as it was when the inbox was opened.
    #[must_use]
    pub const fn desk(&self) -> &Desk {
        &self.desk
    }

    /// Returns true if an order has all its approvals and consents, so that it can be submitted directly.
    #[must_use]
    pub fn is_complete(&self, order: &OrderFile) -> bool {
        self.desk.is_complete(order)
    }

    /// Lists orders, oldest first.
    pub async fn list(&self, scope: Scope) -> Result<Vec<Item>, OrderError> {
        let mut items =
            self.read(if scope == Scope::Open { InboxSelection::Open } else { InboxSelection::All }, 0).await?;
        items.retain(|item| scope == Scope::All || item.state.is_open());
        block_void_bindings(&mut items);
        self.mark_unfinished(&mut items).await;
        Ok(items)
    }

    /// Lists the open orders, and at least those ended ones that were posted within the inbox's latest `changes`, oldest
    /// first. The flag is true if none is left out.
    pub async fn list_recent(&self, changes: u64) -> Result<(Vec<Item>, bool), OrderError> {
        let query = InboxQuery { select: InboxSelection::All, from: 0 };
        let first = self.sites.client().read_inbox(&query).await?;
        // An order's place is the revision at which it was posted.
        let from = first.revision.saturating_sub(changes);
        if first.next.is_none_or(|next| next >= from) {
            return Ok((self.list(Scope::All).await?, true));
        }
        let mut items = self.read(InboxSelection::Open, 0).await?;
        let recent = self.read(InboxSelection::All, from).await?;
        let digests = BTreeSet::from_iter(recent.iter().map(|item| item.digest));
        items.retain(|item| !digests.contains(&item.digest));
        items.extend(recent);
        block_void_bindings(&mut items);
        self.mark_unfinished(&mut items).await;
        Ok((items, false))
    }

    /// Lists the orders that the nodes have chosen for a page of the work list.
    pub async fn list_outlined(&self, outline: &InboxOutline) -> Result<Vec<Item>, OrderError> {
        let parts = Vec::from_iter(outline.orders.chunks(INBOX_COMMAND_ORDERS_MAX).map(|part| self.find(part)));
        let mut items = stream::iter(parts).buffered(LOOKUPS_AT_ONCE).try_concat().await?;
        block_void_bindings(&mut items);
        self.mark_unfinished(&mut items).await;
        Ok(items)
    }

    /// Returns the orders with these digests that the inbox has, in the given sequence.
    pub async fn find(&self, digests: &[Sha256]) -> Result<Vec<Item>, OrderError> {
        let mut items = Vec::with_capacity(digests.len());
        for part in digests.chunks(INBOX_COMMAND_ORDERS_MAX) {
            let found = self.read(InboxSelection::Orders(part.to_vec()), 0).await?;
            let mut asked = part.iter();
            if !found.iter().all(|item| asked.any(|digest| *digest == item.digest)) {
                return Err(false_entry(InboxFault::NotAskedFor));
            }
            items.extend(found);
        }
        Ok(items)
    }

    /// Returns the order or the batch with this reference. [`super::is_whole_batch`] checks a batch.
    ///
    /// # Errors
    /// [`OrderError::NotInInbox`] if there is none.
    pub async fn select(&self, reference: &Reference) -> Result<Vec<Item>, OrderError> {
        let mut items = self.list(Scope::All).await?;
        if items.iter().any(|item| reference.matches(item.digest)) {
            items.retain(|item| reference.matches(item.digest));
        } else {
            items.retain(|item| reference.matches(item.batch));
        }
        if items.is_empty() { Err(OrderError::NotInInbox { reference: *reference }) } else { Ok(items) }
    }

    /// The inbox calls a conversion done as soon as it is applied.
    pub(super) async fn mark_unfinished(&self, items: &mut [Item]) {
        for item in items {
            if let (InboxState::Done { .. }, Some(order)) = (&item.state, &item.order)
                && is_unfinished(&self.sites, order).await
            {
                item.caveat = Some(Caveat::ConversionUnfinished);
            }
        }
    }

    async fn with_logged_consents(&self, mut items: Vec<Item>) -> Vec<Item> {
        let replaces_store = |item: &Item| item.order.iter().any(|order| order.0.body.command.replaces_store());
        let waiting: Vec<&mut Item> =
            items.iter_mut().filter(|item| item.state == InboxState::Waiting && replaces_store(item)).collect();
        let digests: Vec<Sha256> = waiting.iter().map(|item| item.digest).collect();
        // Without facts no consent is shown, and the rest of the inbox stays readable.
        let mut signed = self.sites.consents(&digests).await.unwrap_or_default().into_iter();
        for item in waiting {
            item.consented_by = signed.next().map(Fact::into_inner).unwrap_or_default();
            item.consents_missing = self.desk.cluster.threshold.0.saturating_sub(item.consented_by.len() as u8);
        }
        items
    }

    async fn read(&self, select: InboxSelection, from: u64) -> Result<Vec<Item>, OrderError> {
        let (mut query, mut items, mut seen) = (InboxQuery { select, from }, Vec::new(), BTreeSet::new());
        for _ in 0..PAGES_MAX {
            let page = self.sites.client().read_inbox(&query).await?;
            let unposted = Vec::from_iter(page.entries.iter().filter_map(unposted_generation));
            let redrafted = self.sites.redrafted(&unposted).await;
            for entry in page.entries.into_iter().filter(|entry| seen.insert(entry.digest)) {
                let is_redraft = redrafted.contains(&entry.digest);
                items.push(Item::verify(&self.desk.cluster, entry, is_redraft, now())?);
            }
            match page.next {
                None => return Ok(self.with_logged_consents(items).await),
                Some(next) if next > query.from => query.from = next,
                Some(_) => break,
            }
        }
        Err(false_entry(InboxFault::Endless))
    }
}

/// Returns the digest of an order for generated keys that has no poster. The sites or a lying coordinator wrote it.
fn unposted_generation(entry: &InboxEntry) -> Option<Sha256> {
    entry.order.as_ref()?.body.command.generated_bits()?;
    entry.posted_by.is_none().then_some(entry.digest)
}
