//! The search index of holders: a bit-sliced signature file over the pairs of characters in their folded names.
//!
//! Each pair hashes to one of [`BITS`] bits. For each block of 64 credentials and each bit, one word says which of them
//! have that bit. A search combines the words of its own pairs, and compares the text of only the few credentials that
//! remain. Pairs suit Japanese names, many of which are too short for trigrams. The index takes about 200 bytes for each
//! credential, is kept in memory only, and is not part of the replicated state.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pki::alternative_names;
use warifu_protocol::directory::Search;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, UnixMillis};
use warifu_threshold::Suite;

use super::folding::fold;
use crate::registry::{Changes, CredentialRecord, Registry as _, StateStore, StateStoreError, holder_names, table};

/// A holder's names have some 50 pairs, so that about a sixth of these bits are set.
const BITS: usize = 256;
const BLOCK: usize = u64::BITS as usize;
/// Credentials that are read at a time while the index is built: a few milliseconds, for which a search may wait.
const BUILD_PAGE: usize = 256;

/// The search index of one node. Its owner calls [`Self::build`] until it is complete, and [`Self::update`] for every
/// credential that changes from the first call on.
#[derive(Default)]
pub struct HolderIndex {
    entries: Vec<Option<Entry>>,
    blocks: Vec<[u64; BITS]>,
    slots: BTreeMap<CredentialId, u32>,
    free_slots: Vec<u32>,
    built_up_to: Option<CredentialId>,
    is_complete: bool,
}

/// The searchable part of a credential.
pub(super) struct Entry {
    pub(super) credential: CredentialId,
    /// The holder's identifier, then the folded serial number and names, each on a line of its own.
    text: Box<str>,
    holder_len: usize,
    certificate_ends: Option<UnixMillis>,
    pub(super) state: CredentialState,
    suite: Option<Suite>,
    has_card: bool,
}

/// Returns the credentials whose entries these changes affect.
#[must_use]
pub fn changed_credentials(changes: &Changes) -> Vec<CredentialId> {
    let of_table = |table: u8| changes.range(vec![table]..vec![table + 1]);
    let keys = of_table(table::CREDENTIAL).chain(of_table(table::HOLDER_NAMES));
    keys.filter_map(|(key, _)| Some(CredentialId::new(key.get(1..)?.try_into().ok()?))).collect()
}

impl HolderIndex {
    /// Returns true once all credentials have been read.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Reads the next page of credentials, if any is left.
    pub fn build(&mut self, state: &impl StateStore) -> Result<(), StateStoreError> {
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
            self.entries[slot as usize] = None;
            self.free_slots.push(slot);
        }
        Ok(())
    }

    /// Counts the certificates in use that are valid at `now` and end before `until`.
    #[must_use]
    pub fn certificates_ending(&self, now: UnixMillis, until: UnixMillis) -> usize {
        let ends = self.entries.iter().flatten().filter(|entry| entry.is_live()).filter_map(|one| one.certificate_ends);
        ends.filter(|end| (now..until).contains(end)).count()
    }

    /// Returns all matches, in no particular order.
    pub(super) fn search(&self, search: &Search) -> Vec<&Entry> {
        let words = search.text.split(|character: char| character.is_whitespace() || character == ',').map(fold);
        let words: Vec<String> = words.filter(|word| !word.is_empty()).collect();
        let has_words = |entry: &Entry| words.iter().all(|word| entry.text.contains(word.as_str()));
        let mut found: Vec<&Entry> = self.candidates(&words).filter(|entry| has_words(entry)).collect();
        if let [word] = words.as_slice()
            && let Some(slot) = word.parse::<CredentialId>().ok().and_then(|id| self.slots.get(&id))
        {
            found.extend(self.entries[*slot as usize].as_ref().filter(|entry| !has_words(entry)));
        }
        let is_wanted = |suite: &Suite| search.suite.as_ref().is_none_or(|name| suite.to_string().starts_with(name));
        let suites: Vec<Suite> = [Suite::Ed25519].into_iter().chain(Suite::RSA).filter(is_wanted).collect();
        let is_about_work = search.ends_before.is_some() || search.without_card;
        found.retain(|entry| {
            let has_state = match search.states.as_slice() {
                [] => entry.is_live() || !is_about_work,
                states => states.contains(&entry.state),
            };
            has_state
                && (search.suite.is_none() || entry.suite.is_some_and(|suite| suites.contains(&suite)))
                && search.ends_before.is_none_or(|limit| entry.certificate_ends.is_some_and(|end| end < limit))
                && !(search.without_card && entry.has_card)
        });
        found
    }

    /// Returns the entries that have all bits of these folded words.
    pub(super) fn candidates(&self, words: &[String]) -> impl Iterator<Item = &Entry> + use<'_> {
        let wanted: BTreeSet<usize> = words.iter().flat_map(|word| bits(word)).collect();
        self.blocks.iter().zip(self.entries.chunks(BLOCK)).flat_map(move |(block, entries)| {
            let mask = wanted.iter().fold(u64::MAX, |mask, bit| mask & block[*bit]);
            let remaining = std::iter::successors(Some(mask), |mask| Some(mask & mask.wrapping_sub(1)));
            let places = remaining.take_while(|mask| *mask != 0).map(|mask| mask.trailing_zeros() as usize);
            places.filter_map(move |place| entries.get(place)?.as_ref())
        })
    }

    fn put(&mut self, entry: Entry) {
        let next = self.entries.len() as u32;
        let slot =
            *self.slots.entry(entry.credential).or_insert_with(|| self.free_slots.pop().unwrap_or(next)) as usize;
        if slot == self.entries.len() {
            self.entries.push(None);
            self.blocks.resize(self.entries.len().div_ceil(BLOCK), [0; BITS]);
        }
        let (block, mask) = (&mut self.blocks[slot / BLOCK], 1_u64 << (slot % BLOCK));
        block.iter_mut().for_each(|word| *word &= !mask);
        entry.text.lines().flat_map(bits).for_each(|bit| block[bit] |= mask);
        self.entries[slot] = Some(entry);
    }
}

impl Entry {
    fn of(state: &impl StateStore, id: CredentialId, record: &CredentialRecord) -> Result<Self, StateStoreError> {
        let (subject, certificate) = (&record.subject, record.certificate.as_ref());
        let recorded = holder_names(state, id)?;
        let certified =
            certificate.map(|certificate| alternative_names(certificate.der.as_slice())).unwrap_or_default();
        let japanese = certified.iter().chain(&recorded.kanji).chain(&recorded.kana).map(String::as_str);
        let mut lines = vec![record.holder.to_string(), fold(subject.serial_number()), fold(subject.common_name())];
        lines.extend(japanese.map(fold));
        lines.dedup();
        Ok(Self {
            credential: id,
            text: lines.join("\n").into(),
            holder_len: record.holder.as_str().len(),
            certificate_ends: certificate.map(|certificate| certificate.not_after),
            state: record.state,
            suite: record.suite(),
            has_card: record.authenticators.iter().any(|card| !card.suspended),
        })
    }

    /// The entry's place in the results.
    pub(super) fn position(&self) -> (&[u8], CredentialId) {
        (&self.text.as_bytes()[..self.holder_len], self.credential)
    }

    /// Returns true if the identifier, the serial number or a name equals this folded text.
    pub(super) fn has_field(&self, folded: &str) -> bool {
        self.text.lines().any(|field| field == folded)
    }

    const fn is_live(&self) -> bool {
        !matches!(self.state, CredentialState::Revoked | CredentialState::Destroyed)
    }
}

/// Returns the bits of a text: one for each pair of characters, and one for each character outside ASCII.
fn bits(text: &str) -> impl Iterator<Item = usize> + '_ {
    let pairs = text.chars().zip(text.chars().skip(1));
    let singles = text.chars().filter(|character| !character.is_ascii()).map(|character| ('\0', character));
    pairs.chain(singles).map(|(first, second)| {
        // Fibonacci hashing: the top bits of the product depend on all bits of the pair.
        let product = ((u64::from(first) << 21) | u64::from(second)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (product >> (u64::BITS - BITS.ilog2())) as usize
    })
}
