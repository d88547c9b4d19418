//! The search index of holders: a bit-sliced signature file over their folded names, states and suites.
//!
//! Each credential has a slot, and each [`Feature`] has the set of the slots that show it. A search intersects the sets of
//! its own features, and compares the text of only the few credentials that remain. Filters and totals need no more than
//! the sets. The index takes less than 1 kB for each credential, is kept in memory only, and is not part of the
//! replicated state. It also has the duties in the order of their times, so their lists pass over nobody else.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

use warifu_pki::folding::{bare_number, fold, fold_romaji};
use warifu_pki::names_and_serial;
use warifu_protocol::credential_history::{DuePlace, Duty, NameKind};
use warifu_protocol::directory::Search;
use warifu_protocol::key_directory::{KeyCounts, KeyFilter, NextKeyStage, OriginKind, runs_past_2030};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Name, UnixMillis};
use warifu_threshold::Suite;

use super::changes::Basis;
use super::duties::{CardEnds, NEVER, Revocation, duties, listed_before, revocations};
use super::histories::{Records, has_ended};
use super::slots::Slots;
use crate::registry::{CredentialRecord, Registry as _, StateStore, StateStoreError, path_end};

/// Fragments hash to this many bits. A holder has some 70 fragments, and so about an eighth of all hashes.
const HASH_BITS: u32 = 9;
/// Credentials that are read at a time while the index is built: a few milliseconds, for which a search may wait.
const BUILD_PAGE: usize = 256;
/// A hash is found by this many of its first bytes.
const PREFIX_BYTES: usize = 6;
const FIRST_ID: CredentialId = CredentialId::new([0; CredentialId::LEN]);

/// A place in the results: a holder's identifier, then the credential's.
pub(super) type Position<'a> = (&'a [u8], CredentialId);

/// The search index of one node. Its owner calls [`Self::build`] until it is complete, and [`Self::update`] for every
/// credential that changes from the first call on.
#[derive(Default)]
pub struct HolderIndex {
    entries: Vec<Option<Entry>>,
    free_slots: Vec<usize>,
    slots: BTreeMap<CredentialId, usize>,
    features: BTreeMap<Feature, Slots>,
    /// The end of each slot's certificate, apart from the entries so that a filter reads little memory.
    ends: Vec<UnixMillis>,
    /// The ends of the certificates in use, with their slots.
    live_ends: BTreeSet<(UnixMillis, usize)>,
    /// The slots in the order of the results.
    ordered: BTreeMap<(Box<[u8]>, CredentialId), usize>,
    /// The end of each slot's last usable card.
    card_ends: Vec<UnixMillis>,
    duties: BTreeMap<(Duty, DuePlace), usize>,
    /// Each with the period in which it is listed, and its slot.
    revocations: BTreeMap<DuePlace, (Range<UnixMillis>, usize)>,
    /// The prefixes of hashes, with their slots.
    prefixes: BTreeSet<(u64, usize)>,
    basis: Basis,
    built_up_to: Option<CredentialId>,
    is_complete: bool,
}

/// A property that a search can require.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Feature {
    /// Every credential has it.
    Any,
    /// The credential is neither revoked nor destroyed.
    Live,
    State(CredentialState),
    Suite(Suite),
    Origin(OriginKind),
    NextKey(NextKeyStage),
    FormerKey,
    Past2030,
    /// The hash of a fragment of the text.
    Fragment(u16),
}

/// The searchable part of a credential.
pub(super) struct Entry {
    pub(super) credential: CredentialId,
    /// The holder's identifier, then the folded serial number and names, each on a line of its own.
    text: Box<str>,
    holder_len: usize,
    /// The serial numbers of its certificates, each on a line of its own. They match only as a whole.
    certificate_serials: Box<str>,
    /// The prefixes of the hashes of its cards, keys and certificates.
    prefixes: Box<[u64]>,
    certificate_ends: UnixMillis,
    state: CredentialState,
    suite: Option<Suite>,
    cards_end: UnixMillis,
    first_card_end: UnixMillis,
    /// Absent until there is a key.
    origin: Option<OriginKind>,
    next_key: NextKeyStage,
    has_former_key: bool,
    duties: Box<[(Duty, UnixMillis)]>,
    revocations: Box<[Revocation]>,
    is_past_2030: bool,
}

impl HolderIndex {
    /// Returns true once all credentials have been read.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Reads the next page of credentials, if any is left. It starts again if all entries may be outdated.
    pub fn build(&mut self, state: &impl StateStore) -> Result<(), StateStoreError> {
        let basis = Basis::of(state)?;
        if basis != self.basis {
            *self = Self { basis, ..Self::default() };
        }
        if self.is_complete {
            return Ok(());
        }
        let page = state.credentials(self.built_up_to, BUILD_PAGE)?;
        for (id, record) in &page {
            self.put(Entry::of(state, *id, record)?);
            self.built_up_to = Some(*id);
        }
        self.is_complete = page.len() < BUILD_PAGE;
        Ok(())
    }

    /// Reads one credential again.
    pub fn update(&mut self, state: &impl StateStore, id: CredentialId) -> Result<(), StateStoreError> {
        if let Some(record) = state.credential(id)? {
            self.put(Entry::of(state, id, &record)?);
        } else if let Some(slot) = self.slots.remove(&id) {
            self.vacate(slot);
            self.free_slots.push(slot);
        }
        Ok(())
    }

    /// Counts the certificates in use that are valid at `now` and end before `until`.
    #[must_use]
    pub fn certificates_ending(&self, now: UnixMillis, until: UnixMillis) -> usize {
        self.live_ends.range((now, 0)..).take_while(|(end, _)| *end < until).count()
    }

    /// Lists the places and slots of those to whom a duty is owed, in order.
    pub(super) fn due(
        &self,
        duty: Duty,
        now: UnixMillis,
        horizon: UnixMillis,
        after: Option<DuePlace>,
    ) -> impl Iterator<Item = (DuePlace, usize)> {
        let [start, end] =
            [UnixMillis(0), listed_before(duty, now, horizon)].map(|at| DuePlace { at, credential: FIRST_ID });
        let from = after.map_or(start, |after| after.min(end));
        let timed = self.duties.range((duty, from)..(duty, end)).map(|((_, place), slot)| (*place, *slot));
        let timed = timed.filter(move |(_, slot)| duty != Duty::CardEnd || self.card_ends[*slot] >= now);
        let revoked = self.revocations.range(from..).take_while(move |_| duty == Duty::Revocation);
        let revoked =
            revoked.filter_map(move |(place, (during, slot))| during.contains(&now).then_some((*place, *slot)));
        timed.chain(revoked).skip_while(move |(place, _)| Some(*place) <= after)
    }

    /// Lists the credentials after one that have a card which is revoked, has no known end, or ends by this time.
    pub(super) fn with_ending_card(
        &self,
        before: UnixMillis,
        after: Option<CredentialId>,
    ) -> impl Iterator<Item = CredentialId> {
        let following = self.slots.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        let entries = following.filter_map(|(_, slot)| self.entry(*slot));
        entries.filter(move |entry| entry.first_card_end <= before).map(|entry| entry.credential)
    }

    /// Returns all credentials that have this holder's identifier.
    pub(super) fn credentials_of(&self, holder: &Name) -> Vec<CredentialId> {
        let holder = Box::<[u8]>::from(holder.as_str().as_bytes());
        let following = self.ordered.range((holder.clone(), FIRST_ID)..).map(|(position, _)| position);
        following.take_while(|position| position.0 == holder).map(|position| position.1).collect()
    }

    /// Returns all matches at the time `now`.
    pub(super) fn search(&self, search: &Search, now: UnixMillis) -> Slots {
        let words = search.text.split(|character: char| character.is_whitespace() || character == ',').map(fold);
        let words: Vec<String> = words.filter(|word| !word.is_empty()).collect();
        let mut found = self.filter(search, now);
        let mut named = match words.as_slice() {
            [] => return found,
            [word] => self.named_by(word),
            _ => Vec::new(),
        };
        named.retain(|slot| found.contains(*slot));
        let words = Vec::from_iter(words.into_iter().map(Word::of));
        for word in &words {
            let forms = word.parts.iter().map(String::as_str);
            let forms = forms
                .chain(word.number.iter().map(String::as_str))
                .chain(word.serial.iter().map(|serial| tail(serial)));
            found.intersect(&forms.fold(Slots::default(), |all, form| all.unite(&self.candidates(form))));
        }
        let has_words = |entry: &Entry| words.iter().all(|word| entry.has_word(word));
        found.iter().filter(|slot| self.entry(*slot).is_some_and(has_words)).chain(named).collect()
    }

    /// Returns the slots that have this word as their identifier, or as the beginning of a hash.
    fn named_by(&self, word: &str) -> Vec<usize> {
        let by_id = word.parse::<CredentialId>().ok().and_then(|id| self.slots.get(&id).copied());
        let prefix = word.get(..2 * PREFIX_BYTES).and_then(|digits| u64::from_str_radix(digits, 16).ok());
        let by_hash = prefix.into_iter().flat_map(|prefix| self.prefixes.range((prefix, 0)..=(prefix, usize::MAX)));
        by_hash.map(|(_, slot)| *slot).chain(by_id).collect()
    }

    /// Returns the matches whose keys meet these further conditions at the time `now`.
    pub(super) fn search_keys(&self, search: &Search, filter: &KeyFilter, now: UnixMillis) -> Slots {
        let is_about_live_keys = filter.origin.is_some() || filter.next.is_some() || filter.past_2030;
        let required = [
            (is_about_live_keys && search.states.is_empty()).then_some(Feature::Live),
            filter.origin.map(Feature::Origin),
            filter.next.map(Feature::NextKey),
            filter.has_former.then_some(Feature::FormerKey),
            filter.past_2030.then_some(Feature::Past2030),
        ];
        let mut found = self.search(search, now);
        for feature in required.into_iter().flatten() {
            found.intersect(&self.with_any([feature]));
        }
        if filter.owes_revocation {
            found.intersect(&self.owing_revocation(now));
        }
        found
    }

    pub(super) fn key_counts(&self, now: UnixMillis) -> KeyCounts {
        let live = self.with_any([Feature::Live]);
        let count = |feature: Feature| {
            let mut found = self.with_any([feature]);
            found.intersect(&live);
            found.count() as u64
        };
        let suites = [Suite::Ed25519].into_iter().chain(Suite::RSA);
        let suites = suites.map(|suite| (suite.to_string(), count(Feature::Suite(suite))));
        KeyCounts {
            suites: suites.filter(|(_, keys)| *keys > 0).collect(),
            once_whole: count(Feature::Origin(OriginKind::Imported)) + count(Feature::Origin(OriginKind::Dealt)),
            past_2030: count(Feature::Past2030),
            next_queued: count(Feature::NextKey(NextKeyStage::Queued)),
            next_generated: count(Feature::NextKey(NextKeyStage::Generated)),
            owing_revocation: self.owing_revocation(now).count() as u64,
        }
    }

    fn owing_revocation(&self, now: UnixMillis) -> Slots {
        self.due(Duty::Revocation, now, now, None).map(|(_, slot)| slot).collect()
    }

    /// Returns the destroyed credentials, or the others, whose identifier, serial number or name is this text.
    pub(super) fn with_field(&self, text: &str, destroyed: bool) -> Slots {
        let folded = fold(text);
        let is_wanted =
            |entry: &Entry| (entry.state == CredentialState::Destroyed) == destroyed && entry.has_field(&folded);
        self.candidates(&folded).iter().filter(|slot| self.entry(*slot).is_some_and(is_wanted)).collect()
    }

    /// Returns the first `count` of these entries after a position, in order.
    pub(super) fn first(&self, found: &Slots, after: Option<Position<'_>>, count: usize) -> Vec<&Entry> {
        let mut entries: Vec<&Entry> =
            self.contenders(found, after, count).into_iter().filter_map(|slot| self.entry(slot)).collect();
        entries.retain(|entry| Some(entry.position()) > after);
        if entries.len() > count {
            entries.select_nth_unstable_by_key(count, |entry| entry.position());
            entries.truncate(count);
        }
        entries.sort_unstable_by_key(|entry| entry.position());
        entries
    }

    /// Returns slots among which the first `count` are. A walk in order meets that many after about `count` × all ÷
    /// matches steps, and is chosen where that is less than the matches.
    fn contenders(&self, found: &Slots, after: Option<Position<'_>>, count: usize) -> Vec<usize> {
        if found.count().saturating_pow(2) > count.saturating_mul(self.ordered.len()) {
            let from = after.map_or(Bound::Unbounded, |(holder, id)| Bound::Excluded((Box::<[u8]>::from(holder), id)));
            let following = self.ordered.range((from, Bound::Unbounded)).map(|(_, slot)| *slot);
            following.filter(|slot| found.contains(*slot)).take(count).collect()
        } else {
            found.iter().collect()
        }
    }

    /// Returns the slots that meet all conditions of a search but its text.
    fn filter(&self, search: &Search, now: UnixMillis) -> Slots {
        let mut found = match search.states.as_slice() {
            [] if search.ends_before.is_some() || search.without_card => self.with_any([Feature::Live]),
            [] => self.with_any([Feature::Any]),
            states => self.with_any(states.iter().copied().map(Feature::State)),
        };
        if let Some(name) = &search.suite {
            let suites = [Suite::Ed25519].into_iter().chain(Suite::RSA);
            found.intersect(&self.with_any(suites.filter(|one| one.to_string().starts_with(name)).map(Feature::Suite)));
        }
        if let Some(limit) = search.ends_before {
            found.intersect(&Slots::passing(&self.ends, |end| *end < limit));
        }
        if search.without_card {
            found.intersect(&Slots::passing(&self.card_ends, |end| *end < now));
        }
        found
    }

    /// Returns the slots that may contain this folded word.
    fn candidates(&self, word: &str) -> Slots {
        let (mut found, none) = (self.with_any([Feature::Any]), Slots::default());
        for fragment in fragments(word).collect::<BTreeSet<_>>() {
            found.intersect(self.features.get(&fragment).unwrap_or(&none));
        }
        found
    }

    fn with_any(&self, features: impl IntoIterator<Item = Feature>) -> Slots {
        features.into_iter().filter_map(|feature| self.features.get(&feature)).fold(Slots::default(), Slots::unite)
    }

    fn entry(&self, slot: usize) -> Option<&Entry> {
        self.entries.get(slot)?.as_ref()
    }

    fn put(&mut self, entry: Entry) {
        let next = self.entries.len();
        let slot = *self.slots.entry(entry.credential).or_insert_with(|| self.free_slots.pop().unwrap_or(next));
        if slot == next {
            self.entries.push(None);
            self.ends.push(NEVER);
            self.card_ends.push(NEVER);
        }
        self.vacate(slot);
        entry.features().for_each(|feature| self.features.entry(feature).or_default().set(slot, true));
        self.ends[slot] = entry.certificate_ends;
        self.card_ends[slot] = entry.cards_end;
        self.duties.extend(entry.places().map(|place| (place, slot)));
        for Revocation { since, during } in &entry.revocations {
            self.revocations.insert(DuePlace { at: *since, credential: entry.credential }, (during.clone(), slot));
        }
        self.prefixes.extend(entry.prefixes.iter().map(|prefix| (*prefix, slot)));
        if entry.is_live() {
            self.live_ends.insert((entry.certificate_ends, slot));
        }
        self.ordered.insert((entry.position().0.into(), entry.credential), slot);
        self.entries[slot] = Some(entry);
    }

    fn vacate(&mut self, slot: usize) {
        let Some(entry) = self.entries[slot].take() else { return };
        entry.features().for_each(|feature| self.features.entry(feature).or_default().set(slot, false));
        self.live_ends.remove(&(entry.certificate_ends, slot));
        for place in entry.places() {
            self.duties.remove(&place);
        }
        for revocation in &entry.revocations {
            self.revocations.remove(&DuePlace { at: revocation.since, credential: entry.credential });
        }
        for prefix in &entry.prefixes {
            self.prefixes.remove(&(*prefix, slot));
        }
        self.ordered.remove(&(entry.position().0.into(), entry.credential));
    }
}

impl Entry {
    fn of(state: &impl StateStore, id: CredentialId, record: &CredentialRecord) -> Result<Self, StateStoreError> {
        let (subject, certificate) = (&record.subject, record.certificate.as_ref());
        let records = Records::read(state, id, record)?;
        let recorded = &records.recorded;
        let (certified, serial) =
            certificate.map(|certificate| names_and_serial(certificate.der.as_slice())).unwrap_or_default();
        let japanese = certified.iter().chain(&recorded.kanji).chain(&recorded.kana).map(String::as_str);
        let mut lines = vec![record.holder.to_string(), fold(subject.serial_number()), fold(subject.common_name())];
        lines.push(subject.common_name().split(' ').map(fold_romaji).collect());
        lines.extend(japanese.map(fold));
        let cards = CardEnds::of(state, record)?;
        for former in records.former_names() {
            lines.push(fold(&former.name));
            if former.kind == NameKind::Latin {
                lines.push(former.name.split(' ').map(fold_romaji).collect());
            }
        }
        lines.dedup();
        let replaced = records.past.certificates.iter().map(|one| names_and_serial(one.record.der.as_slice()).1);
        let keys = &records.keys;
        Ok(Self {
            credential: id,
            text: lines.join("\n").into(),
            holder_len: record.holder.as_str().len(),
            certificate_serials: Vec::from_iter(replaced.chain([serial])).join("\n").into(),
            prefixes: prefixes(&records),
            certificate_ends: certificate.map_or(Ok(NEVER), |certificate| path_end(state, certificate))?,
            state: record.state,
            suite: record.suite(),
            cards_end: cards.last(),
            first_card_end: cards.first(),
            origin: record.key.as_ref().map(|_| OriginKind::from(&record.origin)),
            next_key: NextKeyStage::from(keys),
            has_former_key: !keys.former.is_empty(),
            duties: duties(state, &records, &cards)?,
            revocations: revocations(state, &records)?,
            is_past_2030: record
                .suite()
                .zip(certificate)
                .is_some_and(|(suite, certificate)| runs_past_2030(&suite.to_string(), certificate.not_after)),
        })
    }

    pub(super) fn position(&self) -> Position<'_> {
        (&self.text.as_bytes()[..self.holder_len], self.credential)
    }

    fn places(&self) -> impl Iterator<Item = (Duty, DuePlace)> {
        self.duties.iter().map(move |&(duty, at)| (duty, DuePlace { at, credential: self.credential }))
    }

    /// Returns true if the identifier, the serial number or a name equals this folded text.
    fn has_field(&self, folded: &str) -> bool {
        self.text.lines().any(|field| field == folded)
    }

    fn has_word(&self, word: &Word) -> bool {
        word.parts.iter().any(|part| self.text.contains(part.as_str()))
            || self.certificate_serials.lines().any(|serial| word.serial.as_deref() == Some(serial))
            || word.number.as_ref().is_some_and(|number| self.text.lines().any(|field| bare_number(field) == number))
    }

    fn features(&self) -> impl Iterator<Item = Feature> + '_ {
        let optional = [
            self.is_live().then_some(Feature::Live),
            self.suite.map(Feature::Suite),
            self.origin.map(Feature::Origin),
            Some(Feature::NextKey(self.next_key)),
            self.has_former_key.then_some(Feature::FormerKey),
            self.is_past_2030.then_some(Feature::Past2030),
        ];
        let all = [Feature::Any, Feature::State(self.state)].into_iter().chain(optional.into_iter().flatten());
        all.chain(self.text.lines().chain(self.certificate_serials.lines().map(tail)).flat_map(fragments))
    }

    const fn is_live(&self) -> bool {
        !has_ended(self.state)
    }
}

fn prefixes(records: &Records<'_>) -> Box<[u64]> {
    let Records { record, keys, past, .. } = records;
    let cards = record.authenticators.iter().chain(record.pending.iter().map(|pending| &pending.authenticator));
    let mut hashes = Vec::from_iter(cards.map(|bound| *bound.card.as_bytes()));
    hashes.extend(past.cards.iter().map(|ended| *ended.card.as_bytes()));
    hashes.extend(records.certificates().map(|(_, certificate)| *certificate.hash.as_bytes()));
    hashes.extend(past.earlier_certificates.iter().map(|hash| *hash.as_bytes()));
    hashes.extend(record.key.iter().map(|key| key.group_key));
    hashes.extend(keys.former.iter().map(|former| *former.key.as_bytes()));
    hashes.extend(keys.next.iter().chain(&keys.cancelled).filter_map(|next| Some(*next.generated?.key.as_bytes())));
    let prefix = |hash: &[u8; 32]| hash[..PREFIX_BYTES].iter().fold(0_u64, |all, byte| (all << 8) | u64::from(*byte));
    hashes.iter().map(prefix).collect()
}

/// The readings of one word of a search.
struct Word {
    /// The word, and its folded romanization.
    parts: BTreeSet<String>,
    /// The registration number, if the word has it as a licence prints it.
    number: Option<String>,
    /// The serial number of a certificate.
    serial: Option<String>,
}

impl Word {
    fn of(folded: String) -> Self {
        let romaji = folded.bytes().all(|byte| byte.is_ascii_alphabetic()).then(|| fold_romaji(&folded));
        let number = Some(bare_number(&folded).to_owned()).filter(|number| *number != folded && !number.is_empty());
        let serial = folded.replace(':', "").trim_start_matches("0x").trim_start_matches('0').to_owned();
        let is_serial = !serial.is_empty() && serial.bytes().all(|byte| byte.is_ascii_hexdigit());
        Self { number, serial: is_serial.then_some(serial), parts: romaji.into_iter().chain([folded]).collect() }
    }
}

/// Returns the last digits of a serial number. Indexing all of them would fill the sets.
fn tail(serial: &str) -> &str {
    &serial[serial.len().saturating_sub(6)..]
}

/// Returns the fragments of a text: all pairs of characters, single characters outside ASCII, and triples within it.
/// Many Japanese names are too short for triples, and every pair of digits occurs in thousands of identifiers.
fn fragments(text: &str) -> impl Iterator<Item = Feature> + '_ {
    let pairs = text.chars().zip(text.chars().skip(1)).map(|(first, second)| ['\0', first, second]);
    let singles = text.chars().filter(|character| !character.is_ascii()).map(|character| ['\0', '\0', character]);
    let triples = text.as_bytes().windows(3).filter(|bytes| bytes.is_ascii());
    pairs.chain(singles).chain(triples.map(|bytes| [bytes[0], bytes[1], bytes[2]].map(char::from))).map(|fragment| {
        let packed = fragment.into_iter().fold(0, |packed, character| (packed << 21) | u64::from(character));
        // Fibonacci hashing: the top bits of the product depend on all bits of the fragment.
        Feature::Fragment((packed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - HASH_BITS)) as u16)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOLDERS: usize = 20_000;

    #[test]
    fn a_search_reads_few_entries_whether_one_holder_matches_or_all() {
        let mut index = HolderIndex::default();
        // Slots are not in the order of the identifiers.
        for number in (0..HOLDERS).map(|slot| slot * 7_919 % HOLDERS) {
            index.put(Entry {
                credential: CredentialId::new((number as u128).to_be_bytes()),
                text: format!("dr-{number:06}\n{}\nhanakotakahashi\n高橋花子", 100_000 + number).into(),
                holder_len: "dr-000000".len(),
                certificate_serials: format!("{number:x}").into(),
                prefixes: Box::default(),
                certificate_ends: UnixMillis(1),
                state: CredentialState::Active,
                suite: Some(Suite::RSA[0]),
                cards_end: NEVER,
                first_card_end: NEVER,
                origin: None,
                next_key: NextKeyStage::Absent,
                has_former_key: false,
                duties: Box::default(),
                revocations: Box::default(),
                is_past_2030: false,
            });
        }
        for word in ["dr-000007", "dr-001000", "dr-012345", "100007"] {
            let read = index.candidates(word).count();
            assert!((1..=HOLDERS / 100).contains(&read), "{word}: {read}");
        }
        let all = Search { suite: Some("rsa".to_owned()), ends_before: Some(UnixMillis(2)), ..Search::default() };
        let (found, after) =
            (index.search(&all, UnixMillis(1)), Some((&b"dr-000500"[..], CredentialId::new([0xff; 16]))));
        assert_eq!((found.count(), index.contenders(&found, after, 2).len()), (HOLDERS, 2));
        let page = Vec::from_iter(index.first(&found, after, 2).into_iter().map(|entry| entry.position().0));
        assert_eq!(page, [b"dr-000501", b"dr-000502"]);
    }
}
