//! The journal: what a site must remember beyond its last backup. Each store writes a file of its own.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use warifu_pki::CrlNumber;
use warifu_protocol::wire::CrlPlace;
use warifu_protocol::{
    Consent, NodeSigned, Order, OrderCommand, RecoveryFate, Sha256, StopCommand, StopId, UnixMillis,
};

use super::indexes::{begins_recovery, first_index, recoveries_before};
use super::switches::ReadyKey;

/// No order has this log index, so [`Extract::others`] has its dates under it.
const DATE_INDEX: u64 = 0;

/// One line of a journal.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct JournalLine {
    /// It counts the lines. A crash can repeat a number, and damage skips one.
    pub number: u64,
    pub at: UnixMillis,
    pub entry: JournalEntry,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JournalEntry {
    /// Lines may be missing before this one.
    Begin,
    /// The site has stored a backup point, which came right after the line with this number.
    Covers {
        point: u64,
        line: u64,
    },
    Restriction(Restriction),
    /// The log has applied a held stop at this index, or has refused it.
    HoldEnded {
        stop: StopId,
        applied: Option<u64>,
    },
    Other(LostOrder),
    Roster {
        revision: u64,
        order: Order,
        consents: Vec<NodeSigned<Consent>>,
    },
    /// Replacing a store needs the consent of t sites.
    ConsentRule,
    /// These CRLs are active.
    Crls(Vec<(CrlPlace, CrlNumber)>),
}

/// An order that takes something away or switches a key, and that a recovery applies again.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Restriction {
    pub order: Order,
    /// Its index in the log; `None` for a stop that the site enforces by itself.
    pub index: Option<u64>,
    /// Its kind and whom it names, on the word of one site.
    pub summary: String,
}

/// Any other order. A recovery from an earlier point loses it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LostOrder {
    pub digest: Sha256,
    pub not_after: UnixMillis,
    pub index: u64,
    /// As [`Restriction::summary`].
    pub summary: String,
}

impl JournalEntry {
    /// Returns the entry that follows [`Self::Begin`] in a store that a recovery has made, and that has applied nothing
    /// since. A file that was lost and begun again lacks it.
    #[must_use]
    pub fn of_recovered_store(applied: u64) -> Option<Self> {
        let is_first = applied > 0 && applied == first_index(recoveries_before(applied));
        is_first.then_some(Self::Covers { point: applied, line: u64::MAX })
    }

    /// Returns true if journals record orders of this kind.
    #[must_use]
    pub fn records(command: &OrderCommand) -> bool {
        matches!(command.spec().recovery, RecoveryFate::Applied | RecoveryFate::Lost)
    }

    /// Returns true if a recovery applies orders of this kind again.
    #[must_use]
    pub fn outlasts_recovery(command: &OrderCommand) -> bool {
        matches!(command.spec().recovery, RecoveryFate::Applied | RecoveryFate::Chained)
    }
}

/// The part of a site's journals that it offers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Extract {
    /// Orders that expired before this time are left out, unless the site still held them.
    pub since: UnixMillis,
    /// The time of the last line.
    pub end: UnixMillis,
    pub roster: Vec<Order>,
    pub consents: Vec<NodeSigned<Consent>>,
    pub has_consent_rule: bool,
    pub restrictions: Vec<Restriction>,
    /// [`Self::other_orders`], and the dates of the restrictions and of the roster. A field of their own would change the
    /// signed bytes of stored offers.
    pub others: Vec<LostOrder>,
    /// The highest number of each series of CRLs.
    pub crls: Vec<(CrlPlace, CrlNumber)>,
    /// The next keys of the offered points, by the point's index. Without any, the offer has the bytes of a
    /// stored one, so this stays the offer's last field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub next_keys: Vec<(u64, Vec<ReadyKey>)>,
}

impl Extract {
    /// Adds what [`Self::of_point`] returned for the site's newest point.
    pub fn complete(&mut self, of_point: Self) {
        self.has_consent_rule |= of_point.has_consent_rule;
        self.next_keys.extend(of_point.next_keys);
        if of_point.roster.len() > self.roster.len() {
            self.roster = of_point.roster;
            self.consents = of_point.consents;
        }
    }

    /// Adds the [next keys](super::ready_keys) of an offered point.
    pub fn add_next_keys(&mut self, keys: Vec<ReadyKey>, point: u64) {
        if !keys.is_empty() {
            self.next_keys.push((point, keys));
        }
    }

    fn add_date(&mut self, digest: Sha256, at: UnixMillis) {
        self.others.push(LostOrder { digest, not_after: at, index: DATE_INDEX, summary: String::new() });
    }

    /// Returns the orders that a recovery from an earlier point loses.
    pub fn other_orders(&self) -> impl Iterator<Item = &LostOrder> {
        self.others.iter().filter(|one| one.index != DATE_INDEX)
    }

    /// Returns the time at which the site first journalled each order, by digest.
    pub(crate) fn dates(&self) -> BTreeMap<Sha256, UnixMillis> {
        self.others.iter().filter(|one| one.index == DATE_INDEX).map(|one| (one.digest, one.not_after)).collect()
    }

    /// Returns true if release 0.4.0 wrote this part of a stored plan. Release 0.5.0 dated at least its end.
    pub(super) fn is_of_version_4(&self) -> bool {
        self.others.iter().all(|one| one.index != DATE_INDEX)
    }
}

/// Reads the journals of one site.
#[derive(Default)]
pub struct Journals {
    extract: Extract,
    restrictions: BTreeMap<StopId, Restriction>,
    covered: BTreeSet<u64>,
    dates: BTreeMap<Sha256, UnixMillis>,
    crls: BTreeMap<CrlPlace, CrlNumber>,
}

impl Journals {
    /// Begins an extract; see [`Extract::since`].
    #[must_use]
    pub fn since(since: UnixMillis) -> Self {
        Self { extract: Extract { since, ..Extract::default() }, ..Self::default() }
    }

    /// Adds the lines of one file. An unreadable line is `None`, and does no harm if the next one follows without a gap.
    pub fn read(&mut self, lines: impl IntoIterator<Item = Option<JournalLine>>) {
        let (mut last, mut covered, mut roster, mut consents) = (0_u64, BTreeSet::new(), Vec::new(), Vec::new());
        let (mut gap, mut ends_unreadable) = (0, false);
        for line in lines {
            ends_unreadable = line.is_none();
            let Some(JournalLine { number, at, entry }) = line else { continue };
            // A lost line may have been a stop, so no earlier point counts as covered any more.
            if number > last.saturating_add(1) || entry == JournalEntry::Begin {
                (covered, gap) = (BTreeSet::new(), number);
            }
            (last, self.extract.end) = (last.max(number), self.extract.end.max(at));
            if let JournalEntry::Restriction(Restriction { order, .. }) | JournalEntry::Roster { order, .. } = &entry {
                self.dates.entry(order.body.digest()).and_modify(|known| *known = at.min(*known)).or_insert(at);
            }
            match entry {
                JournalEntry::Begin => {}
                JournalEntry::Covers { point, line } => covered.extend((gap <= line).then_some(point)),
                JournalEntry::Restriction(new) => {
                    let (stop, index) = (StopCommand::Order(new.order.clone()).id(), new.index);
                    let known = self.restrictions.entry(stop).or_insert_with(|| new.clone());
                    // The applied copy may have approvals that the held one lacked.
                    if index.is_some() {
                        known.order = new.order;
                    }
                    known.index = index.or(known.index);
                }
                JournalEntry::HoldEnded { stop, applied } => {
                    if let Some(mut held) = self.restrictions.remove(&stop) {
                        held.index = held.index.or(applied);
                        self.restrictions.extend(held.index.is_some().then_some((stop, held)));
                    }
                }
                JournalEntry::Other(order) => {
                    self.extract.others.extend((order.not_after >= self.extract.since).then_some(order))
                }
                JournalEntry::Roster { revision, order, consents: given } if revision == roster.len() as u64 + 1 => {
                    roster.push(order);
                    consents.extend(given);
                }
                JournalEntry::Roster { .. } => {}
                JournalEntry::ConsentRule => self.extract.has_consent_rule = true,
                JournalEntry::Crls(crls) => {
                    for (place, number) in crls {
                        self.crls.entry(place).and_modify(|known| *known = number.max(*known)).or_insert(number);
                    }
                }
            }
        }
        // No later number shows whether an unreadable last line hides an entry.
        if !ends_unreadable {
            self.covered.append(&mut covered);
        }
        if roster.len() > self.extract.roster.len() {
            (self.extract.roster, self.extract.consents) = (roster, consents);
        }
    }

    /// Returns true if the journals have followed this point without a gap: that of its own store, and that of each store
    /// which a recovery has made since.
    #[must_use]
    pub fn covers(&self, point: u64) -> bool {
        let mut later_stores = (recoveries_before(point) + 1..=self.recoveries()).map(first_index);
        self.covered.contains(&point) && later_stores.all(|start| self.covered.contains(&start))
    }

    /// Returns true if the journals know of every recovery before this point.
    #[must_use]
    pub fn reaches(&self, point: u64) -> bool {
        self.recoveries() >= recoveries_before(point)
    }

    fn recoveries(&self) -> u64 {
        self.extract.roster.iter().filter(|order| begins_recovery(order)).count() as u64
    }

    #[must_use]
    pub fn into_extract(mut self) -> Extract {
        let matters = |one: &Restriction| one.index.is_none() || one.order.body.not_after >= self.extract.since;
        let restrictions = Vec::from_iter(self.restrictions.into_values().filter(matters));
        let orders = restrictions.iter().map(|one| &one.order).chain(&self.extract.roster);
        let dates = Vec::from_iter(orders.filter_map(|order| self.dates.remove_entry(&order.body.digest())));
        for (digest, at) in dates {
            self.extract.add_date(digest, at);
        }
        Extract { restrictions, crls: Vec::from_iter(self.crls), ..self.extract }
    }
}
