//! Counts keys by algorithm and by the nodes that hold their current shares.
//!
//! The credentials are read once, a page at a time, from the state as it was when counting began. Each later
//! transaction adds its difference, so the counts are exact at every log index and cost nothing while nothing changes.
//! They are in memory only, and are counted anew after a start and after a snapshot is installed.

use std::collections::BTreeMap;

use warifu_core::registry::{
    Changes, CredentialRecord, Holding, Registry as _, StateStore, StateStoreError, StoreNumbers, decode, table,
};
use warifu_protocol::CredentialId;
use warifu_protocol::health::{KeyAlgorithm, KeyGroup};
use warifu_threshold::Suite;

/// Credentials that are read at a time: a few milliseconds, for which applying entries may have to wait.
const PAGE: usize = 256;

/// Numbers of keys, or differences of them. A [`Holding`] names its store, so a change of the roster changes no count.
#[derive(Default)]
pub(super) struct Counts(BTreeMap<(KeyAlgorithm, Vec<Holding>), i64>);

/// The counts, and the part of the credentials that is still to be read.
pub(super) struct Census<S> {
    counts: Counts,
    unread: Option<(S, Option<CredentialId>)>,
}

impl Counts {
    /// The difference that `changes` make to `before`.
    pub(super) fn difference(before: &impl StateStore, changes: &Changes) -> Result<Self, StateStoreError> {
        let mut counts = Self::default();
        for (key, after) in changes.iter().filter(|(key, _)| key.first() == Some(&table::CREDENTIAL)) {
            for (bytes, sign) in [(before.get(key)?.as_ref(), -1), (after.as_ref(), 1)] {
                if let Some(bytes) = bytes {
                    counts.count(decode(bytes)?, sign);
                }
            }
        }
        Ok(counts)
    }

    fn count(&mut self, record: CredentialRecord, sign: i64) {
        let algorithm = match record.key.as_ref().filter(|_| record.needs_shares()).map(|key| key.suite()) {
            Some(Suite::Rsa(_)) => KeyAlgorithm::Rsa,
            Some(Suite::Ed25519) => KeyAlgorithm::Ed25519,
            None => return,
        };
        *self.0.entry((algorithm, record.share_nodes)).or_default() += sign;
    }
}

impl<S: StateStore> Census<S> {
    /// Begins with `state`, a view that later transactions do not change, and reads its first page.
    pub(super) fn begin(state: S) -> Result<Self, StateStoreError> {
        let mut census = Self { counts: Counts::default(), unread: Some((state, None)) };
        census.read_page()?;
        Ok(census)
    }

    /// Reads the next page. Returns whether more are left.
    pub(super) fn read_page(&mut self) -> Result<bool, StateStoreError> {
        let Some((state, after)) = &mut self.unread else { return Ok(false) };
        let page = state.credentials(*after, PAGE)?;
        *after = page.last().map(|(id, _)| *id);
        if page.len() < PAGE {
            self.unread = None;
        }
        page.into_iter().for_each(|(_, record)| self.counts.count(record, 1));
        Ok(self.unread.is_some())
    }

    /// Adds the difference of a transaction that was committed.
    pub(super) fn add(&mut self, difference: Counts) {
        for (group, keys) in difference.0 {
            *self.counts.0.entry(group).or_default() += keys;
        }
        self.counts.0.retain(|_, keys| *keys != 0);
    }

    /// Returns the distinct holdings of all keys in use; `None` until all pages are read.
    pub(super) fn holdings(&self) -> Option<Vec<Vec<Holding>>> {
        self.unread.is_none().then(|| self.counts.0.keys().map(|(_, holdings)| holdings.clone()).collect())
    }

    /// The keys by the nodes that still have their shares; `None` until all pages are read.
    pub(super) fn groups(&self, stores: &StoreNumbers) -> Option<Vec<KeyGroup>> {
        if self.unread.is_some() {
            return None;
        }
        let mut groups = BTreeMap::<_, u64>::new();
        for ((algorithm, given), keys) in &self.counts.0 {
            *groups.entry((*algorithm, stores.share_nodes(given))).or_default() += u64::try_from(*keys).unwrap_or(0);
        }
        let groups = groups.into_iter().filter(|(_, keys)| *keys > 0);
        Some(groups.map(|((algorithm, holders), keys)| KeyGroup { algorithm, holders, keys }).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;
    use std::sync::Arc;

    use warifu_core::registry::{CredentialKey, EpochMade, MemoryStore, encode, key};
    use warifu_protocol::wire::CredentialState;
    use warifu_protocol::{CeremonyId, ClusterId, ClusterRecord, Epoch, ObjectVersion, OrderId, Origin, SubjectFields};
    use warifu_testkit::{Officers, cluster_record, name, node, node_entry};

    use super::*;
    use crate::disk::store::DatabaseOptions;
    use crate::replicated::state::StateDatabase;
    use crate::replicated::state::store::WriteView;

    /// The stored form of an Ed25519 credential whose shares these nodes were given.
    fn credential(number: u128, state: CredentialState, holders: &[u8]) -> (Vec<u8>, Option<Vec<u8>>) {
        let record = CredentialRecord {
            holder: name("holder"),
            subject: SubjectFields::new("JP", None, "Hanako Ishi", "0001").expect("valid"),
            state,
            suspended_by_order: false,
            certificate_listed: false,
            certificate_ended: false,
            version: ObjectVersion(1),
            epoch: Epoch(1),
            epoch_made: EpochMade::default(),
            enrolled_by: OrderId::new([1; 16]),
            ceremony: CeremonyId::new([1; 16]),
            share_nodes: holders.iter().map(|number| Holding { node: node(*number), store_number: 0 }).collect(),
            key: Some(CredentialKey { group_key: [0; 32], public_key_package: vec![0].into() }),
            certificate: None,
            previous: None,
            authenticators: Vec::new(),
            ever_bound: false,
            pending: Vec::new(),
            origin: Origin::Generated,
            destroy_at: None,
        };
        (key(table::CREDENTIAL, &[&number.to_be_bytes()]), Some(encode(&record)))
    }

    #[test]
    fn counts_stay_exact_under_concurrent_changes() {
        let stores = |numbers: &[u8]| {
            let nodes = numbers.iter().copied().map(node_entry).collect();
            StoreNumbers::of(&ClusterRecord { nodes, ..cluster_record(ClusterId::new([1; 32])) })
        };
        let group = |holders: &[u8], keys| KeyGroup {
            algorithm: KeyAlgorithm::Ed25519,
            holders: holders.iter().copied().map(node).collect(),
            keys,
        };
        let mut state = MemoryStore::default();
        state.write(&(0..600).map(|number| credential(number, CredentialState::Active, &[1, 2, 3])).collect());
        let mut census = Census::begin(state.clone()).expect("read");
        assert_eq!(census.groups(&stores(&[1, 2, 3, 4])), None);
        assert_eq!(census.holdings(), None);

        // Credential 0 is read already, and 599 is not.
        let changes = [
            credential(0, CredentialState::Active, &[2, 3, 4]),
            credential(1, CredentialState::Revoked, &[1, 2, 3]),
            credential(599, CredentialState::Suspended, &[2, 3]),
            credential(600, CredentialState::Generated, &[2, 3, 4]),
        ];
        census.add(Counts::difference(&state, &changes.into()).expect("read"));
        while census.read_page().expect("read") {}
        let all = vec![group(&[1, 2, 3], 597), group(&[2, 3], 1), group(&[2, 3, 4], 2)];
        assert_eq!(census.groups(&stores(&[1, 2, 3, 4])), Some(all));
        assert_eq!(census.groups(&stores(&[2, 3, 4])), Some(vec![group(&[2, 3], 598), group(&[2, 3, 4], 2)]));
    }

    #[test]
    fn keys_are_counted_anew_after_a_snapshot() -> anyhow::Result<()> {
        let (directory, genesis) = (tempfile::tempdir()?, Arc::new(Officers::default().found(|_| ())));
        let options = || DatabaseOptions { cache_bytes: 1 << 20 };
        let open = |name: &str| StateDatabase::open(&directory.path().join(name), options(), Arc::clone(&genesis));
        let (sender, receiver) = (open("sender")?, open("receiver")?);
        let changes = [credential(1, CredentialState::Active, &[1, 2, 3])].into();
        sender.database.write_blocking(move |transaction| WriteView::open(transaction)?.write(&changes))?;
        let mut snapshot = Vec::new();
        sender.freeze()?.write_to(&mut snapshot)?;

        receiver.begin_census()?;
        assert_eq!(receiver.key_groups(), Some(Vec::new()));
        receiver.install_snapshot(move || Ok(Cursor::new(snapshot.clone())), 1, Vec::new())?;
        assert_eq!(receiver.key_groups().map(|groups| groups.len()), Some(1));
        assert_eq!(receiver.view()?.known_holdings().map(|all| all.concat().len()), Some(3));
        Ok(())
    }
}
