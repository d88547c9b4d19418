//! Asks about the cards that the nodes name: those of orders in the inbox, of open sessions and of handovers. It also
//! repeats a failed question, so that the status clears without a login.
//!
//! Each node keeps its own serial numbers, so a list is one node's word, and that node may lie. A card that at most f
//! nodes name is asked about only if f + 1 nodes show it as bound, and then not again for hours.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use rand::seq::SliceRandom as _;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use warifu_pki::{CertificateSerial, serial_digest};
use warifu_protocol::card_status::{CardSerial, CardsQuery, CardsToAsk};
use warifu_protocol::limits::AUTHENTICATORS_MAX;
use warifu_protocol::wire::{CredentialSelector, HolderView, OrderCall, OrderReply, Read, View};
use warifu_protocol::{Blob, CredentialId, NodeId, SpkiHash};

use super::asking::{Card, NoAnswer, Ocsp};
use crate::limits::{
    FACTS_CALL_DEADLINE, OCSP_DUE_PAUSES, OCSP_INBOX_PAUSE_MAX, OCSP_INBOX_SETTLE, OCSP_LIST_CARDS_MAX,
    OCSP_LIST_DEADLINE, OCSP_LIST_PAGES_MAX, OCSP_ROUND_FAILURES_MAX, OCSP_UPKEEP_CARDS_MAX, READ_CALL_DEADLINE,
};

/// A card with the reason to believe that it is bound or being bound.
#[derive(Clone, Copy)]
enum Named {
    /// f + 1 nodes name it.
    ByEnough(Card),
    ByFew(Card),
}

impl Named {
    const fn is_by_enough(&self) -> bool {
        matches!(self, Self::ByEnough(_))
    }
}

/// The time before which a card of the inbox is not asked about again.
struct Retry {
    at: Instant,
    pause: Duration,
}

impl Ocsp {
    /// Runs for the life of the coordinator. `pause` is [`crate::limits::OCSP_PAUSE`] outside tests.
    pub(crate) async fn keep(self: Arc<Self>, pause: Duration) {
        tokio::join!(self.keep_inbox(pause), self.keep_due(pause * OCSP_DUE_PAUSES), self.repeat_failed(pause));
    }

    async fn keep_inbox(&self, pause: Duration) {
        let mut retries = BTreeMap::<Card, Retry>::new();
        loop {
            if timeout(pause, self.inbox_changed.notified()).await.is_ok() {
                sleep(OCSP_INBOX_SETTLE).await;
            }
            if self.cas().is_empty() {
                continue;
            }
            let list = |node| self.list(node, |after| CardsQuery::Inbox { after }, FACTS_CALL_DEADLINE, |_| true);
            let lists = join_all(self.nodes.cluster().node_ids().into_iter().map(list)).await;
            let mut named = self.count(lists);
            let now = Instant::now();
            retries.retain(|_, retry| now < retry.at + OCSP_INBOX_PAUSE_MAX);
            named.retain(|named| match named {
                Named::ByEnough(card) => retries.get(card).is_none_or(|retry| retry.at <= now),
                Named::ByFew(card) => !self.was_just_asked(card),
            });
            // A liar's long list must not delay the next round.
            named.truncate(named.partition_point(Named::is_by_enough) + OCSP_UPKEEP_CARDS_MAX);
            // An order may wait for days, for example for a card that the responder does not know.
            for card in self.round(named).await {
                let pause = retries.get(&card).map_or(pause, |retry| OCSP_INBOX_PAUSE_MAX.min(2 * retry.pause));
                retries.insert(card, Retry { at: Instant::now() + pause, pause });
            }
        }
    }

    async fn keep_due(&self, every: Duration) {
        // Coordinators begin at different nodes.
        let mut turn = usize::from(rand::random::<u8>());
        loop {
            sleep(every).await;
            let nodes = self.nodes.cluster().node_ids();
            turn = (turn + 1) % nodes.len().max(1);
            let Some(node) = nodes.get(turn).filter(|_| !self.cas().is_empty()) else { continue };
            let is_due = |card: &Card| !self.was_just_asked(card);
            let cards = self.list(*node, |after| CardsQuery::Due { after }, OCSP_LIST_DEADLINE, is_due).await;
            self.round(cards.into_iter().map(Named::ByFew).collect()).await;
        }
    }

    async fn repeat_failed(&self, pause: Duration) {
        loop {
            sleep(pause).await;
            let repeat = |ca| async move {
                for card in self.cards_to_repeat(ca) {
                    if self.keep_card(card).await {
                        break;
                    }
                }
                self.repeat_outdated(ca).await;
            };
            join_all(self.cas().into_iter().map(repeat)).await;
        }
    }

    /// Finds out whether the nodes count the responder's answers again: by its next list, or by an operator's order.
    async fn repeat_outdated(&self, ca: SpkiHash) {
        let Some(outdated) = self.with_outdated(ca, |known| known.clone()) else { return };
        self.keep_card(outdated.card).await;
        if let Ok(Some(views)) = self.revocation(&outdated.certificate, ca).await
            && views.iter().any(|view| view.fresh_until.is_some())
        {
            self.with_outdated(ca, Option::take);
        }
    }

    /// Returns the bound cards of a credential that have an open handover.
    pub(super) async fn cards_with_handover(&self, credential: CredentialId) -> Vec<Card> {
        let list = |node| async move {
            let page = self.page(node, CardsQuery::Handover(credential), READ_CALL_DEADLINE).await;
            page.iter().flat_map(|page| &page.cards).take(AUTHENTICATORS_MAX).filter_map(parse).collect()
        };
        let lists = join_all(self.nodes.cluster().node_ids().into_iter().map(list)).await;
        let mut cards = Vec::new();
        for named in self.count(lists) {
            match named {
                Named::ByFew(card) if !self.is_bound_to(card, Some(credential)).await => {}
                Named::ByEnough(card) | Named::ByFew(card) => cards.push(card),
            }
        }
        cards
    }

    /// Merges the lists of all nodes. The cards that enough nodes name come first, so that no liar crowds them out.
    fn count(&self, lists: Vec<BTreeSet<Card>>) -> Vec<Named> {
        let mut counts = BTreeMap::<Card, usize>::new();
        for card in lists.into_iter().flatten() {
            *counts.entry(card).or_default() += 1;
        }
        let needed = self.nodes.facts.honest_quorum();
        let named = |(card, count)| if count >= needed { Named::ByEnough(card) } else { Named::ByFew(card) };
        let mut all = Vec::from_iter(counts.into_iter().map(named));
        all.sort_by_key(|named| !named.is_by_enough());
        all
    }

    /// Reads as much of one node's list as the bounds allow, and keeps the wanted cards.
    async fn list(
        &self,
        node: NodeId,
        query: fn(Option<Blob>) -> CardsQuery,
        deadline: Duration,
        is_wanted: impl Fn(&Card) -> bool,
    ) -> BTreeSet<Card> {
        let (mut cards, mut after, end) = (BTreeSet::new(), None, Instant::now() + deadline);
        let cas = self.cas();
        for _ in 0..OCSP_LIST_PAGES_MAX {
            let Ok(Some(page)) = timeout_at(end, self.page(node, query(after), FACTS_CALL_DEADLINE)).await else {
                break;
            };
            let wanted = page.cards.iter().filter_map(parse).filter(|card| cas.contains(&card.ca) && is_wanted(card));
            cards.extend(wanted.take(OCSP_LIST_CARDS_MAX - cards.len()));
            after = page.next;
            if after.is_none() || cards.len() == OCSP_LIST_CARDS_MAX {
                break;
            }
        }
        cards
    }

    async fn page(&self, node: NodeId, query: CardsQuery, deadline: Duration) -> Option<CardsToAsk> {
        match self.nodes.ask(node, &OrderCall::Read(Read::CardsToAsk(query)), deadline).await {
            Ok(OrderReply::View(Some(View::CardsToAsk(page)))) => Some(page),
            _ => None,
        }
    }

    /// Asks about the cards and stores the answers. It gives a CA up until the next round after a few failures or false
    /// names. Returns the cards about which the responder answered.
    async fn round(&self, mut cards: Vec<Named>) -> Vec<Card> {
        // Cards for which the responder always fails must not be the first of every round.
        let enough = cards.partition_point(Named::is_by_enough);
        let (first, rest) = cards.split_at_mut(enough);
        for part in [first, rest] {
            part.shuffle(&mut rand::thread_rng());
        }
        let failures = &Mutex::new(BTreeMap::<_, usize>::new());
        let keep = |named| async move {
            let (Named::ByEnough(card) | Named::ByFew(card)) = named;
            if failures.lock().get(&card.ca).is_some_and(|count| *count >= OCSP_ROUND_FAILURES_MAX) {
                return None;
            }
            let may_ask = named.is_by_enough() || self.is_bound_to(card, None).await;
            if may_ask && self.keep_card(card).await {
                return Some(card);
            }
            *failures.lock().entry(card.ca).or_default() += 1;
            None
        };
        let answered: Vec<_> = stream::iter(cards).map(keep).buffer_unordered(OCSP_UPKEEP_CARDS_MAX).collect().await;
        answered.into_iter().flatten().collect()
    }

    /// Returns true if the responder has answered, even if only with `unknown`, and the nodes have judged the answer.
    async fn keep_card(&self, card: Card) -> bool {
        let is_done = match self.ask(card).await {
            Ok(answer) => self.store(answer).await.is_ok(),
            Err(cause) => matches!(cause, NoAnswer::Unknown),
        };
        if is_done {
            self.asked.insert(card, Instant::now());
        }
        is_done
    }

    fn was_just_asked(&self, card: &Card) -> bool {
        // Under a policy with a short limit, an answer is due again after half of that.
        let limit = Duration::from_millis(self.nodes.cluster().policy.crl_age_millis_max / 4);
        self.asked.get(card).is_some_and(|at| at.elapsed() < limit)
    }

    /// Returns true if f + 1 nodes show the card as bound or pending, to this credential if one is given.
    async fn is_bound_to(&self, card: Card, credential: Option<CredentialId>) -> bool {
        let read = Read::CredentialOf(CredentialSelector::Card(serial_digest(card.ca, &card.serial)));
        let is_right = |view: Box<HolderView>| credential.is_none_or(|wanted| view.credential.credential == wanted);
        self.nodes.confirm(read, is_right).await == Ok(true)
    }
}

fn parse(card: &CardSerial) -> Option<Card> {
    Some(Card { ca: card.ca, serial: CertificateSerial::new(card.serial.as_slice()).ok()? })
}
