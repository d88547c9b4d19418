//! The choice of the orders that one page of the work list needs.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::inbox_outline::{InboxOutline, OUTLINE_ORDERS, OutlineQuery};
use warifu_protocol::{CommandClass, CredentialId, InboxEntry, OrderCommand, Sha256, UnixMillis};

use super::{entries, new_keys};
use crate::registry::reader::{Registry as _, table};
use crate::registry::store::{StateStore, StateStoreError};

/// The inbox's latest changes in which ended orders are looked for: two days of a CA with 100,000 holders.
const RECENT_CHANGES: u64 = 4_096;

/// Makes outlines. It remembers what never changes at a place of the inbox, so that it decodes each order once.
#[derive(Default)]
pub struct Outliner {
    known: BTreeMap<u64, Summary>,
}

struct Summary {
    digest: Sha256,
    batch: Sha256,
    not_after: UnixMillis,
    credentials: Vec<CredentialId>,
    rank: Rank,
    may_serve_application: bool,
    /// Such an order ends without a change to its entry.
    awaits_dealer: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Stop,
    Cluster,
    /// For a holder who signs already.
    Holder,
    Other,
}

/// The open orders of one batch.
struct Batch {
    places: Vec<u64>,
    urgency: (Rank, UnixMillis),
    is_shown: bool,
    /// False if applications on other pages stand for all its orders.
    needs_row: bool,
}

impl Outliner {
    /// Returns the outline. It depends only on the state and the query, so nodes agree.
    ///
    /// # Errors
    /// When the store fails.
    pub fn outline(&mut self, state: &impl StateStore, query: &OutlineQuery) -> Result<InboxOutline, StateStoreError> {
        let (revision, now) = (entries::inbox_revision(state)?, query.now.max(state.time()?));
        let open = entries::places(state, table::INBOX_OPEN, 0, usize::MAX)?;
        let recent = entries::places(state, table::INBOX, revision.saturating_sub(RECENT_CHANGES), usize::MAX)?;
        // A complete order stays open only if something blocks it, which an officer may have to look into.
        let complete = entries::places(state, table::INBOX_COMPLETE, 0, usize::MAX)?;
        self.learn(state, &open, &recent)?;

        let [shown, applying] = [&query.shown, &query.applying].map(BTreeSet::<&CredentialId>::from_iter);
        let is_shown = |order: &Summary| order.credentials.iter().any(|credential| shown.contains(credential));
        let mut batches = BTreeMap::<Sha256, Batch>::new();
        for (place, order) in self.summaries(&open) {
            if order.not_after < now || (order.awaits_dealer && is_dealt(state, place)?) {
                continue;
            }
            let urgency = (order.rank, order.not_after);
            let new = Batch { places: Vec::new(), urgency, is_shown: false, needs_row: false };
            let batch = batches.entry(order.batch).or_insert(new);
            batch.places.push(place);
            batch.urgency = batch.urgency.min(urgency);
            batch.is_shown |= is_shown(order);
            batch.needs_row |= !order.may_serve_application
                || complete.binary_search(&place).is_ok()
                || order.credentials.is_empty()
                || !order.credentials.iter().all(|credential| applying.contains(credential));
        }

        let (of_shown, mut others): (Vec<Batch>, Vec<Batch>) = batches.into_values().partition(|batch| batch.is_shown);
        others.retain(|batch| batch.needs_row);
        others.sort_unstable_by_key(|batch| (batch.urgency, batch.places[0]));
        let rest = usize::try_from(query.skip).ok().and_then(|skip| others.get(skip..)).unwrap_or_default();
        let (mut chosen, mut taken) = (BTreeSet::new(), 0);
        while chosen.len() < OUTLINE_ORDERS
            && let Some(batch) = rest.get(taken)
        {
            chosen.extend(batch.places.iter().copied());
            taken += 1;
        }
        chosen.extend(of_shown.into_iter().flat_map(|batch| batch.places));
        chosen.extend(self.summaries(&recent).filter(|(_, order)| is_shown(order)).map(|(place, _)| place));
        Ok(InboxOutline {
            revision,
            orders: self.summaries(&Vec::from_iter(chosen)).map(|(_, order)| order.digest).collect(),
            other_batches: (others.len() - taken) as u64,
            next: (taken < rest.len()).then(|| query.skip + taken as u64),
        })
    }

    /// Remembers exactly the entries at these places, which are ascending.
    fn learn(&mut self, state: &impl StateStore, open: &[u64], recent: &[u64]) -> Result<(), StateStoreError> {
        self.known.retain(|place, _| open.binary_search(place).is_ok() || recent.binary_search(place).is_ok());
        for place in open.iter().chain(recent) {
            if let Entry::Vacant(unknown) = self.known.entry(*place)
                && let Some(entry) = entries::at(state, *place)?
            {
                unknown.insert(Summary::of(&entry));
            }
        }
        Ok(())
    }

    fn summaries(&self, places: &[u64]) -> impl Iterator<Item = (u64, &Summary)> {
        places.iter().filter_map(|place| Some((*place, self.known.get(place)?)))
    }
}

impl Summary {
    fn of(entry: &InboxEntry) -> Self {
        let command = entry.order.as_ref().map(|order| &order.body.command);
        Self {
            digest: entry.digest,
            batch: entry.batch,
            not_after: entry.not_after,
            credentials: command.map_or_else(|| Vec::from_iter(entry.credential), OrderCommand::credentials),
            rank: command.map_or(Rank::Other, Rank::of),
            may_serve_application: command.is_some_and(OrderCommand::may_serve_application),
            awaits_dealer: matches!(command, Some(OrderCommand::NewRsaKeys { .. })),
        }
    }
}

impl Rank {
    fn of(command: &OrderCommand) -> Self {
        match command.class() {
            _ if command.is_stopping() => Self::Stop,
            class if class.needs_consent() || class == CommandClass::Repair => Self::Cluster,
            CommandClass::NextKey
            | CommandClass::BindFurther
            | CommandClass::BindWithNotice
            | CommandClass::Unbind
            | CommandClass::Resume => Self::Holder,
            _ if matches!(command, OrderCommand::SwitchKey { .. } | OrderCommand::Rename { .. }) => Self::Holder,
            _ => Self::Other,
        }
    }
}

fn is_dealt(state: &impl StateStore, place: u64) -> Result<bool, StateStoreError> {
    let Some(entry) = entries::at(state, place)? else { return Ok(true) };
    Ok(new_keys::progress(state, &entry)?.is_some_and(|progress| !progress.is_open()))
}
