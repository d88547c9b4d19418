//! Storage for millions of revoked serial numbers: short digests in blocks of a few hundred, so that a daily CRL update
//! changes little and a lookup reads one block.
//!
//! Entries of the first version of the log keep a record for each serial instead. Both forms are read; a list that is
//! renewed gets the form of its entry.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::Sha256;

use super::lookup::crl_tally;
use crate::registry::reader::{key, scan_prefix, table};
use crate::registry::store::{Changes, Overlay, StateStore, StateStoreError};

/// Enough of a digest that no other serial is ever taken for a revoked one.
const DIGEST_BYTES: usize = 16;
/// Serials in a block, about: it has the size of a page on the disk.
const BLOCK_SERIALS: u64 = 256;
/// Blocks of one list, as a power of two: more than the largest list fills.
const BLOCKS_MAX_BITS: u32 = 16;

type Digest = [u8; DIGEST_BYTES];

/// Whether a serial is on the active CRL of a series, which has this many.
pub(in crate::registry) fn is_listed<S: StateStore + ?Sized>(
    state: &S,
    series: Sha256,
    serials: u64,
    digest: Sha256,
) -> Result<bool, StateStoreError> {
    if state.get(&key(table::CRL_ENTRY, &[series.as_ref(), digest.as_ref()]))?.is_some() {
        return Ok(true);
    }
    let short = short(digest);
    let block = state.get(&block_key(series, block_bits(serials), &short))?.unwrap_or_default();
    Ok(block.as_chunks().0.contains(&short))
}

/// Puts these serials, each of them once, in the place of those that a list had. Returns those that it did not have.
pub(in crate::registry) fn replace<S: StateStore>(
    state: &mut Overlay<'_, S>,
    series: Sha256,
    digests: Vec<Sha256>,
) -> Result<Vec<Sha256>, StateStoreError> {
    if crl_tally(state)?.is_none() {
        return replace_records(state, series, digests);
    }
    let old_blocks = scan_prefix(state, &key(table::CRL_SERIALS, &[series.as_ref()]), usize::MAX)?;
    let mut known: BTreeSet<Digest> = BTreeSet::new();
    for (_, block) in &old_blocks {
        known.extend(block.as_chunks::<DIGEST_BYTES>().0);
    }
    for record in records(state, series)? {
        known.extend(record.get(1 + 32..1 + 32 + DIGEST_BYTES).and_then(|digest| Digest::try_from(digest).ok()));
        state.delete(record);
    }
    let bits = block_bits(digests.len() as u64);
    let mut serials: Vec<Digest> = digests.iter().map(|digest| short(*digest)).collect();
    serials.sort_unstable();
    let mut blocks = BTreeMap::<Vec<u8>, Vec<u8>>::new();
    for digest in &serials {
        blocks.entry(block_key(series, bits, digest)).or_default().extend_from_slice(digest);
    }
    for (block_key, old) in old_blocks {
        match blocks.get(&block_key) {
            Some(new) if *new == old => drop(blocks.remove(&block_key)),
            Some(_) => {}
            None => state.delete(block_key),
        }
    }
    for (block_key, block) in blocks {
        state.put(block_key, block);
    }
    Ok(digests.into_iter().filter(|digest| !known.contains(&short(*digest))).collect())
}

/// Returns the short digests of the serials that these changes add to a list's blocks, or remove from them.
pub(crate) fn changed_serials(before: &impl StateStore, changes: &Changes) -> Result<Vec<Digest>, StateStoreError> {
    let blocks = Vec::from_iter(changes.range(vec![table::CRL_SERIALS]..vec![table::CRL_SERIALS + 1]));
    let mut changed = Vec::new();
    // A list that grows moves its serials to other blocks, so all blocks of a series are compared at once.
    for series in blocks.chunk_by(|one, other| one.0.get(..1 + 32) == other.0.get(..1 + 32)) {
        let mut both = Vec::<Digest>::new();
        for &(place, new) in series {
            for block in before.get(place)?.iter().chain(new) {
                both.extend(block.as_chunks::<DIGEST_BYTES>().0);
            }
        }
        both.sort_unstable();
        changed.extend(both.chunk_by(|one, other| one == other).filter(|same| same.len() == 1).map(|same| same[0]));
    }
    Ok(changed)
}

/// Forgets what a list had.
pub(in crate::registry) fn forget<S: StateStore>(
    state: &mut Overlay<'_, S>,
    series: Sha256,
) -> Result<(), StateStoreError> {
    state.delete_prefix(&key(table::CRL_SERIALS, &[series.as_ref()]))?;
    state.delete_prefix(&key(table::CRL_ENTRY, &[series.as_ref()]))
}

/// As [`replace`], with a record for each serial.
fn replace_records<S: StateStore>(
    state: &mut Overlay<'_, S>,
    series: Sha256,
    digests: Vec<Sha256>,
) -> Result<Vec<Sha256>, StateStoreError> {
    let mut old: BTreeSet<Vec<u8>> = records(state, series)?.into_iter().collect();
    let mut added = Vec::new();
    for digest in digests {
        let record = key(table::CRL_ENTRY, &[series.as_ref(), digest.as_ref()]);
        if !old.remove(&record) {
            state.put(record, Vec::new());
            added.push(digest);
        }
    }
    old.into_iter().for_each(|record| state.delete(record));
    Ok(added)
}

fn records<S: StateStore>(state: &S, series: Sha256) -> Result<Vec<Vec<u8>>, StateStoreError> {
    let found = scan_prefix(state, &key(table::CRL_ENTRY, &[series.as_ref()]), usize::MAX)?;
    Ok(found.into_iter().map(|(record, _)| record).collect())
}

fn short(digest: Sha256) -> Digest {
    let mut short = [0; DIGEST_BYTES];
    short.iter_mut().zip(digest.as_bytes()).for_each(|(byte, given)| *byte = *given);
    short
}

/// As many blocks as a list of this size has, as a power of two.
fn block_bits(serials: u64) -> u32 {
    (serials / BLOCK_SERIALS).next_power_of_two().trailing_zeros().min(BLOCKS_MAX_BITS)
}

fn block_key(series: Sha256, bits: u32, [first, second, ..]: &Digest) -> Vec<u8> {
    let block = u32::from(u16::from_be_bytes([*first, *second])) >> (BLOCKS_MAX_BITS - bits);
    key(table::CRL_SERIALS, &[series.as_ref(), &block.to_be_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::{MemoryStore, encode};

    fn digests(numbers: std::ops::Range<u64>) -> Vec<Sha256> {
        numbers.map(|number| Sha256::new(warifu_protocol::canonical::sha256(&number.to_be_bytes()))).collect()
    }

    #[test]
    fn small_change_to_any_list_writes_little() {
        let series = Sha256::new([7; 32]);
        for indexed in [false, true] {
            let mut store = MemoryStore::default();
            if indexed {
                store.0.insert(key(table::CRL_TALLY, &[]), encode(&crate::registry::crl::lookup::CrlTally::default()));
            }
            for (from, to) in [(0, 0), (0, 3), (0, 40_000), (1, 40_001), (5, 300), (0, 0)] {
                let mut overlay = Overlay::new(&store);
                let before: BTreeSet<Sha256> =
                    digests(0..40_001).into_iter().filter(|digest| has(&store, series, *digest)).collect();
                let added = replace(&mut overlay, series, digests(from..to)).expect("a memory store does not fail");
                let expected: Vec<Sha256> =
                    digests(from..to).into_iter().filter(|digest| !before.contains(digest)).collect();
                assert_eq!(added, expected, "{from} to {to}");
                let changes = overlay.into_changes();
                if (from, to) == (1, 40_001) {
                    assert!(changes.len() <= 2, "{} records for one serial less and one more", changes.len());
                }
                store.write(&changes);
                store.0.insert(vec![0], encode(&(to - from)));
                let listed = |number: u64| has(&store, series, digests(number..number + 1)[0]);
                for number in [0, 1, 4, 5, 299, 300, 39_999, 40_000, 40_001] {
                    assert_eq!(listed(number), (from..to).contains(&number), "{number} of {from} to {to}");
                }
            }
            assert!(store.0.keys().all(|key| key[0] == table::CRL_TALLY || key[0] == 0), "nothing is left");
        }
    }

    /// The size of the list is kept where its record has it.
    fn has(store: &MemoryStore, series: Sha256, digest: Sha256) -> bool {
        let serials = store.0.get(&vec![0]).map_or(0, |size| crate::registry::decode(size).expect("a number"));
        is_listed(store, series, serials, digest).expect("a memory store does not fail")
    }
}
