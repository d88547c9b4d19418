//! Steps 4 to 7: the search for a pair of primes. Its result is not trusted, but each index gets one modulus at most.

use std::ops::Range;

use crypto_bigint::{BoxedUint, CtEq as _, CtSelect as _, Odd};
use warifu_modexp::{Kernel, SecretExponent};
use zeroize::Zeroizing;

use super::biprime::{exponent, quarter};
use super::candidates::Candidates;
use super::parameters::cycle;
use super::rounds::{Bodies, Outgoing};
use super::small_primes::without_small_factors;
use super::workers::{Workers, map, map_groups};
use super::{Abort, Check};
use crate::rsa::group::Group;
use crate::rsa::number::{Secret, append, integer, public_sum};
use crate::rsa::{KeySize, PublicKey, SiteSet};

/// The candidates that each site collects in a batch.
const COLLECTED: usize = 512;
/// The terms that a thread computes at a time.
const TERMS_AT_A_TIME: usize = 64;
/// The length of the map of a list, which has a bit for each collected candidate.
pub(super) const MAP_BYTES: usize = COLLECTED / 8;
/// The most entries of a list. An average list has 23; further candidates are dropped.
pub(super) const LISTED_MAX: usize = 64;
/// The claim of a site that found nothing.
pub(super) const NO_CLAIM: u8 = 255;

/// A candidate, with the modulus that its collector alleges.
pub(super) struct Entry {
    index: u32,
    group: Group,
}

/// The list of each member.
pub(super) type Lists = Vec<Vec<Entry>>;

/// The candidate that ended the search. It cannot become a [`Batch`] again, so a failed check never resumes the search.
pub(super) struct Chosen {
    pub(super) candidates: Candidates,
    pub(super) index: u32,
    pub(super) key: PublicKey,
}

/// One batch of the search.
pub(super) struct Batch {
    pub(super) candidates: Candidates,
    /// b, by this site's own count.
    pub(super) number: u32,
}

impl Batch {
    pub(super) const fn first(candidates: Candidates) -> Self {
        Self { candidates, number: 0 }
    }

    /// Returns the next batch, up to L²/16 candidates in all. That limit bounds the number of keys that liars can
    /// choose from.
    pub(super) fn next(self) -> Result<Self, Abort> {
        let (seat, number) = (self.candidates.seat, self.number + 1);
        let batches_max = seat.size.bits().pow(2) / 16 / (COLLECTED * seat.members.sites().len()) as u32;
        Check::Exhausted.require(number < batches_max, [])?;
        Ok(Self { number, ..self })
    }

    pub(super) fn indices(&self, collector: u8) -> Range<u32> {
        let seat = self.candidates.seat;
        let first = COLLECTED * (self.number as usize * seat.members.sites().len() + seat.position(collector));
        first as u32..(first + COLLECTED) as u32
    }

    /// T: `collector`, and the sites that send it powers.
    fn quorum(&self, collector: u8) -> SiteSet {
        let members = self.candidates.seat.members;
        cycle(members.sites(), collector).take(members.threshold().into()).fold(SiteSet::EMPTY, SiteSet::with)
    }

    /// Returns this site's f for a candidate of `collector`.
    pub(super) fn exponent(&self, collector: u8, index: u32) -> Secret {
        self.candidates.used_sum(&self.candidates.exponents(index), self.quorum(collector))
    }

    /// Returns the messages of step 4.
    pub(super) fn terms(&self, workers: &dyn Workers) -> Outgoing {
        let seat = self.candidates.seat;
        let firsts = seat.sites().flat_map(|collector| self.indices(collector).step_by(TERMS_AT_A_TIME));
        let firsts = Vec::from_iter(firsts);
        let terms = map(workers, firsts.len(), |place| {
            self.candidates.search_terms(firsts[place]..firsts[place] + TERMS_AT_A_TIME as u32)
        });
        let bodies = terms.chunks(COLLECTED / TERMS_AT_A_TIME).map(<[_]>::concat).collect();
        Outgoing::Direct { bodies, lengths: vec![COLLECTED * seat.size.bytes(); seat.members.sites().len()] }
    }

    /// Adds up the terms of each candidate that this site collects.
    pub(super) fn moduli(&self, terms: &Bodies) -> Result<Vec<Odd<BoxedUint>>, Abort> {
        let size = self.candidates.seat.size;
        let column = |place: usize| terms.iter().map(move |body| &body[place * size.bytes()..][..size.bytes()]);
        let moduli = (0..COLLECTED).map(|place| self.of_form(public_sum(column(place), size.bits())));
        moduli.collect::<Option<_>>().ok_or_else(|| Check::Sum.failed([]))
    }

    fn of_form(&self, modulus: BoxedUint) -> Option<Odd<BoxedUint>> {
        self.candidates.has_form(&modulus).then(|| modulus.into_odd().expect("a number of the form is odd"))
    }

    /// Returns the message of step 5.
    pub(super) fn list(&self, terms: &Bodies, workers: &dyn Workers) -> Result<Outgoing, Abort> {
        let size = self.candidates.seat.size;
        let kept = without_small_factors(size, self.moduli(terms)?, workers).into_iter();
        Ok(Outgoing::Broadcast(encode_list(size, kept.map(|(place, modulus)| (place, modulus.get())))))
    }

    pub(super) fn read_lists(&self, bodies: &Bodies) -> Result<Lists, Abort> {
        self.candidates.seat.sites().zip(bodies).map(|(collector, body)| self.read_list(collector, body)).collect()
    }

    /// Decodes a list. It names candidates by their position in this batch, so it cannot give a candidate of an earlier
    /// batch a second modulus.
    fn read_list(&self, collector: u8, body: &[u8]) -> Result<Vec<Entry>, Abort> {
        let size = self.candidates.seat.size;
        let (map, rest) = body.split_at(MAP_BYTES);
        let marked = self.indices(collector).enumerate().filter(|(place, _)| map[place / 8] & mark(*place) != 0);
        let indices: Vec<_> = marked.map(|(_, index)| index).collect();
        Check::Count.require(indices.len() <= LISTED_MAX, [collector])?;
        let (moduli, padding) = rest.split_at(indices.len() * size.bytes());
        Check::Padding.require(padding.iter().all(|byte| *byte == 0), [collector])?;
        let entries = indices.into_iter().zip(moduli.chunks(size.bytes())).map(|(index, bytes)| {
            let modulus = self.of_form(integer(bytes, size.bits())).ok_or_else(|| Check::Form.failed([collector]))?;
            Ok(Entry { index, group: Group::new(size, modulus) })
        });
        entries.collect()
    }

    /// Returns the messages of step 6.
    pub(super) fn powers(&self, lists: &Lists, workers: &dyn Workers) -> Outgoing {
        let seat = self.candidates.seat;
        let owes = |sender: u8, collector: u8| sender != collector && self.quorum(collector).contains(sender);
        // The entries of all lists share the lanes.
        let owed = seat.sites().zip(lists).filter(|(collector, _)| owes(seat.site, *collector));
        let owed = Vec::from_iter(owed.flat_map(|(collector, list)| list.iter().map(move |entry| (collector, entry))));
        let powers = powers_of_four(workers, &owed, |collector, entry| {
            exponent(&self.exponent(collector, entry.index), seat.size.bytes() / 2)
        });
        let mut bodies = vec![Vec::new(); lists.len()];
        for ((collector, entry), power) in owed.iter().zip(powers) {
            bodies[seat.position(*collector)].extend(entry.group.element(power).encode());
        }
        let length = lists[seat.position(seat.site)].len() * seat.size.bytes();
        let lengths = seat.sites().map(|sender| if owes(sender, seat.site) { length } else { 0 });
        Outgoing::Direct { bodies, lengths: lengths.collect() }
    }

    /// Returns the message of step 7. One power does the work of the public one and of this site's own.
    pub(super) fn claim(&self, lists: &Lists, bodies: &Bodies, workers: &dyn Workers) -> Result<Outgoing, Abort> {
        let seat = self.candidates.seat;
        let own = &lists[seat.position(seat.site)];
        let mut received = vec![Vec::new(); own.len()];
        for (sender, body) in seat.sites().zip(bodies) {
            for ((entry, powers), bytes) in own.iter().zip(&mut received).zip(body.chunks(seat.size.bytes())) {
                powers.push(entry.group.decode(bytes).ok_or_else(|| Check::Range.failed([sender]))?);
            }
        }
        let entries = Vec::from_iter(own.iter().map(|entry| (seat.site, entry)));
        let expected = powers_of_four(workers, &entries, |collector, entry| {
            let mut rest = Secret::new(quarter(&entry.group));
            rest.wrapping_sub_assign(&*self.exponent(collector, entry.index));
            exponent(&rest, seat.size.bytes())
        });
        // These powers are never sent, so they are compared in constant time and wiped.
        let mut claim = NO_CLAIM;
        for (place, ((entry, received), expected)) in own.iter().zip(&received).zip(expected).enumerate().rev() {
            let (expected, product) = (Zeroizing::new(expected), entry.group.product(received));
            let negative = entry.group.modulus().as_ref().wrapping_sub(product.as_integer());
            claim = claim.ct_select(&(place as u8), expected.ct_eq(product.as_integer()) | expected.ct_eq(&negative));
        }
        Ok(Outgoing::Broadcast(vec![claim]))
    }

    /// Checks all claims, and returns the entry that the first one names.
    pub(super) fn claimed(&self, lists: Lists, claims: &Bodies) -> Result<Option<Entry>, Abort> {
        let mut first = None;
        for ((collector, list), claim) in self.candidates.seat.sites().zip(lists).zip(claims) {
            if claim[0] != NO_CLAIM {
                let entry = list.into_iter().nth(claim[0].into());
                Check::Claim.require(entry.is_some(), [collector])?;
                first = first.or(entry);
            }
        }
        Ok(first)
    }

    pub(super) fn choose(self, Entry { index, group }: Entry) -> Chosen {
        Chosen { candidates: self.candidates, index, key: PublicKey::from_group(group) }
    }
}

/// Encodes as many moduli as a list holds. Each comes with its place among the collected candidates, ascending.
pub(super) fn encode_list(size: KeySize, moduli: impl IntoIterator<Item = (usize, BoxedUint)>) -> Vec<u8> {
    let mut body = vec![0; MAP_BYTES];
    for (place, modulus) in moduli.into_iter().take(LISTED_MAX) {
        body[place / 8] |= mark(place);
        append(&mut body, &modulus, size.bytes());
    }
    body.resize(MAP_BYTES + LISTED_MAX * size.bytes(), 0);
    body
}

const fn mark(place: usize) -> u8 {
    0x80 >> (place % 8)
}

/// Raises 4 under the modulus of each entry, which comes with its collector. The Jacobi symbol of 4 is always 1.
fn powers_of_four(
    workers: &dyn Workers,
    entries: &[(u8, &Entry)],
    exponent: impl Fn(u8, &Entry) -> SecretExponent + Sync,
) -> Vec<BoxedUint> {
    map_groups(workers, entries, |group| {
        let exponents = Vec::from_iter(group.iter().map(|(collector, entry)| exponent(*collector, entry)));
        let moduli = group.iter().map(|(_, entry)| entry.group.modulus());
        Kernel::chosen().powers_of_four(&Vec::from_iter(exponents.iter().zip(moduli)))
    })
}
