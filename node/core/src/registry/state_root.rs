//! The state root: a hash over all of the registry that is updated with each entry.
//!
//! Keys fall into 65,536 buckets by their hash; a bucket's hash covers its keys and the hashes of their values in key
//! order; four levels of sixteen children each lead from the buckets to the root. An absent bucket or subtree counts as
//! 32 zero bytes.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::Sha256;
use warifu_protocol::canonical::{Hasher, TAG_STATE_TREE, sha256};

use super::reader::{key, prefix_end, table};
use super::store::{Changes, Overlay, Pairs, StateStore, StateStoreError};

/// Children of an inner node.
const FANOUT: usize = 16;
/// Levels of inner nodes; the root is at level 0 and the parents of the buckets at level 3.
const LEVELS: u8 = 4;
/// Keys of a bucket read at once. Usual buckets have fewer; whoever sends a snapshot can choose its keys so that they
/// fall into one.
const BUCKET_PAGE: usize = 1024;
/// An absent subtree.
const EMPTY: [u8; 32] = [0; 32];

/// Carries `changes` (of hashed tables; others are skipped), which are in `state` already, into the tree and returns
/// the new root.
///
/// # Errors
/// When the store fails.
pub fn update<S: StateStore>(state: &mut Overlay<'_, S>, changes: &Changes) -> Result<Sha256, StateStoreError> {
    let mut buckets = BTreeSet::new();
    for (changed, value) in changes {
        if changed.first().is_none_or(|table| *table < table::HASHED_FROM) {
            continue;
        }
        let bucket = bucket_of(changed);
        let entry = key(table::BUCKET, &[&bucket.to_be_bytes(), changed]);
        match value {
            Some(value) => state.put(entry, sha256(value).to_vec()),
            None => state.delete(entry),
        }
        buckets.insert(bucket);
    }
    let hashes = buckets.into_iter().map(|bucket| Ok((u32::from(bucket), hash_bucket(state, bucket)?)));
    let hashes = hashes.collect::<Result<_, StateStoreError>>()?;
    rehash(state, hashes)
}

/// Carries the hashes of buckets, in their order, up to the root.
fn rehash<S: StateStore>(
    state: &mut Overlay<'_, S>,
    mut children: Vec<(u32, [u8; 32])>,
) -> Result<Sha256, StateStoreError> {
    for level in (0..LEVELS).rev() {
        children = update_level(state, level, &children)?;
    }
    children.pop().map_or_else(|| root(state), |(_, hash)| Ok(Sha256::new(hash)))
}

/// The root as it stands.
///
/// # Errors
/// When the store fails.
pub fn root<S: StateStore>(state: &S) -> Result<Sha256, StateStoreError> {
    let node = state.get(&node_key(0, 0))?.unwrap_or_default();
    Ok(Sha256::new(hash_node(0, &node)))
}

/// Makes the tree over the pairs of a snapshot. They come in key order, so that each bucket is hashed as they pass, in
/// some ten megabytes for a state of any size.
#[derive(Default)]
pub struct Loader {
    buckets: BTreeMap<u16, Hasher>,
}

impl Loader {
    /// Takes the pair with the next higher key. Returns its entry in its bucket, which a store needs for [`update`].
    ///
    /// # Errors
    /// When the key is of a table that a snapshot does not carry.
    pub fn take(&mut self, taken: &[u8], value: &[u8]) -> Result<(Vec<u8>, [u8; 32]), StateStoreError> {
        if taken.first().is_none_or(|table| *table < table::HASHED_FROM) {
            return Err(StateStoreError {
                reason: "the snapshot contains a table that each node must compute itself".to_owned(),
            });
        }
        let (bucket, value_hash) = (bucket_of(taken), sha256(value));
        hash_entry(self.buckets.entry(bucket).or_insert_with(|| tagged(LEVELS)), taken, &value_hash);
        Ok((key(table::BUCKET, &[&bucket.to_be_bytes(), taken]), value_hash))
    }

    /// Puts the inner nodes into `state`, which has none, and returns the root.
    ///
    /// # Errors
    /// When the store fails.
    pub fn finish<S: StateStore>(self, state: &mut Overlay<'_, S>) -> Result<Sha256, StateStoreError> {
        let hashes = self.buckets.into_iter().map(|(bucket, hasher)| (u32::from(bucket), hasher.finish()));
        rehash(state, hashes.collect())
    }
}

/// Fills an empty state with pairs in any order, and their tree.
///
/// # Errors
/// As [`Loader::take`] and [`Loader::finish`].
pub fn load<S: StateStore>(state: &mut Overlay<'_, S>, pairs: Pairs) -> Result<Sha256, StateStoreError> {
    let mut loader = Loader::default();
    for (key, value) in BTreeMap::from_iter(pairs) {
        let (entry, value_hash) = loader.take(&key, &value)?;
        state.put(entry, value_hash.to_vec());
        state.put(key, value);
    }
    loader.finish(state)
}

fn update_level<S: StateStore>(
    state: &mut Overlay<'_, S>,
    level: u8,
    children: &[(u32, [u8; 32])],
) -> Result<Vec<(u32, [u8; 32])>, StateStoreError> {
    let mut parents: Vec<(u32, Vec<u8>)> = Vec::new();
    for (index, hash) in children {
        let parent = index / FANOUT as u32;
        if parents.last().is_none_or(|(last, _)| *last != parent) {
            let node = state.get(&node_key(level, parent))?.filter(|node| node.len() == FANOUT * EMPTY.len());
            parents.push((parent, node.unwrap_or_else(|| vec![0; FANOUT * EMPTY.len()])));
        }
        let start = (*index as usize % FANOUT) * EMPTY.len();
        if let Some(slot) = parents.last_mut().and_then(|(_, node)| node.get_mut(start..start + EMPTY.len())) {
            slot.copy_from_slice(hash);
        }
    }
    let mut hashes = Vec::with_capacity(parents.len());
    for (index, node) in parents {
        let hash = hash_node(level, &node);
        hashes.push((index, hash));
        if hash == EMPTY {
            state.delete(node_key(level, index));
        } else {
            state.put(node_key(level, index), node);
        }
    }
    Ok(hashes)
}

fn hash_bucket<S: StateStore>(state: &S, bucket: u16) -> Result<[u8; 32], StateStoreError> {
    let prefix = key(table::BUCKET, &[&bucket.to_be_bytes()]);
    let (mut from, to) = (prefix.clone(), prefix_end(&prefix));
    let mut hasher = tagged(LEVELS);
    loop {
        let entries = state.scan(&from, &to, BUCKET_PAGE)?;
        for (entry, value_hash) in &entries {
            hash_entry(&mut hasher, entry.get(prefix.len()..).unwrap_or_default(), value_hash);
        }
        match entries.last() {
            Some((last, _)) if entries.len() == BUCKET_PAGE => from = [last.as_slice(), &[0]].concat(),
            None if from == prefix => return Ok(EMPTY),
            _ => return Ok(hasher.finish()),
        }
    }
}

fn hash_entry(bucket: &mut Hasher, key: &[u8], value_hash: &[u8]) {
    // Keys differ in length, so without it two different buckets could give the same bytes.
    bucket.update((key.len() as u64).to_be_bytes());
    bucket.update(key);
    bucket.update(value_hash);
}

fn hash_node(level: u8, node: &[u8]) -> [u8; 32] {
    if node.chunks(EMPTY.len()).all(|child| child == EMPTY) {
        return EMPTY;
    }
    let mut hasher = tagged(level);
    hasher.update(node);
    hasher.finish()
}

fn tagged(level: u8) -> Hasher {
    let mut hasher = Hasher::default();
    hasher.update(TAG_STATE_TREE.as_bytes());
    // The level is hashed too, so that a bucket cannot pass for an inner node.
    hasher.update([b'\n', level]);
    hasher
}

fn bucket_of(key: &[u8]) -> u16 {
    let [first, second, ..] = sha256(key);
    u16::from_be_bytes([first, second])
}

fn node_key(level: u8, index: u32) -> Vec<u8> {
    key(table::TREE, &[&[level], &index.to_be_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::MemoryStore;

    fn put(store: &mut MemoryStore, pairs: &[(u8, Option<&[u8]>)]) -> Sha256 {
        let changes: Changes =
            pairs.iter().map(|(id, value)| (vec![table::FACILITY, *id], value.map(<[u8]>::to_vec))).collect();
        let mut overlay = Overlay::new(store);
        overlay.absorb(changes.clone());
        let root = update(&mut overlay, &changes).expect("a memory store does not fail");
        let all = overlay.into_changes();
        store.write(&all);
        root
    }

    #[test]
    fn root_is_independent_of_update_history() {
        let mut one = MemoryStore::default();
        for id in 0..50 {
            put(&mut one, &[(id, Some(&[id; 3]))]);
        }
        put(&mut one, &[(7, None), (9, Some(b"other"))]);
        let mut two = MemoryStore::default();
        let pairs: Vec<(u8, Option<&[u8]>)> =
            (0..50).rev().filter(|id| *id != 7).map(|id| (id, Some(b"x".as_slice()))).collect();
        put(&mut two, &pairs);
        for id in (0..50).filter(|id| *id != 7) {
            let value = if id == 9 { b"other".to_vec() } else { vec![id; 3] };
            put(&mut two, &[(id, Some(&value))]);
        }
        assert_eq!(root(&one), root(&two));
        assert_eq!(one.0, two.0);
    }

    #[test]
    fn one_changed_added_or_removed_value_changes_the_root() {
        let mut store = MemoryStore::default();
        let first = put(&mut store, &[(1, Some(b"a")), (2, Some(b"b"))]);
        let changed = put(&mut store, &[(2, Some(b"c"))]);
        let added = put(&mut store, &[(3, Some(b"d"))]);
        let removed = put(&mut store, &[(3, None), (1, None)]);
        assert_eq!(BTreeSet::from([first, changed, added, removed]).len(), 4);
        assert_eq!(put(&mut store, &[(2, None)]), Sha256::new(EMPTY));
    }

    #[test]
    fn every_key_of_a_crowded_bucket_is_in_its_hash() {
        for keys in [1, BUCKET_PAGE, BUCKET_PAGE + 1, 2 * BUCKET_PAGE] {
            let (mut store, mut hasher) = (MemoryStore::default(), tagged(LEVELS));
            for number in 0..keys as u64 {
                let (hashed, value_hash) = (number.to_be_bytes(), sha256(&number.to_be_bytes()));
                store.0.insert(key(table::BUCKET, &[&[0, 7], &hashed]), value_hash.to_vec());
                hasher.update([(hashed.len() as u64).to_be_bytes(), hashed].concat());
                hasher.update(value_hash);
            }
            assert_eq!(hash_bucket(&store, 7), Ok(hasher.finish()), "{keys}");
        }
    }

    #[test]
    fn a_loaded_snapshot_gets_a_tree_of_its_own_content() {
        let mut store = MemoryStore::default();
        let honest = put(&mut store, &[(1, Some(b"a")), (2, Some(b"b"))]);
        let pairs: Vec<_> = store
            .0
            .iter()
            .filter(|(key, _)| key[0] >= table::HASHED_FROM)
            .map(|(k, v)| (k.clone(), v.clone()))
            .collect();
        let empty = MemoryStore::default();
        assert_eq!(load(&mut Overlay::new(&empty), pairs.clone()).expect("loads"), honest);
        let mut forged = pairs;
        forged.push((vec![table::FACILITY, 3], b"one binding more".to_vec()));
        assert_ne!(load(&mut Overlay::new(&empty), forged).expect("loads"), honest);
        let shipped_tree = vec![(vec![table::TREE, 0, 0, 0, 0, 0], vec![1; 512])];
        load(&mut Overlay::new(&empty), shipped_tree).expect_err("a snapshot may not bring its own tree");
    }
}
