//! Scans and repairs among more keys than one page or one request holds.

use std::cell::Cell;
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_core::ceremony::CeremonyEffect;
use warifu_core::map_items::InTurn;
use warifu_core::registry::{
    CredentialRecord, Holding, MemoryStore, Overlay, Pairs, Registry as _, StateStore, StateStoreError, apply, encode,
    key, table,
};
use warifu_core::site::{Ceremonies, SHARES_REST_MILLIS, Scans, StepBudget};
use warifu_protocol::health::{KeyAlgorithm, KeyGroup};
use warifu_protocol::{Command, CredentialId, LogEntry, Refusal, SealingKey};
use warifu_testkit::sites::Sites;
use warifu_testkit::{DAY, HOUR, node};

use crate::roster::replacement;
use crate::rsa_sites::{DEALT, Refreshes as _, nodes};
use crate::support::policy;

/// Returns sites with one key and its copies.
fn with_copies(copies: u128, change: impl FnOnce(&mut CredentialRecord)) -> Sites {
    let mut all = Sites::with_keys(1);
    let mut record = all.world.credential(all.keys[0]);
    change(&mut record);
    for id in (0..copies).map(|number| CredentialId::new((u128::MAX - number).to_be_bytes())) {
        all.world.put_credential(id, &record);
        for holding in &record.share_nodes {
            let disk = &mut all.sites.get_mut(&holding.node.get()).unwrap().disk.0;
            disk.insert((id, DEALT), disk[&(all.keys[0], DEALT)].clone());
        }
    }
    all
}

/// Counts the credentials that scans read.
struct Counting<'a>(&'a MemoryStore, Cell<usize>);

impl StateStore for Counting<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateStoreError> {
        self.0.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Pairs, StateStoreError> {
        let count = |pairs: &Pairs| pairs.iter().filter(|(key, _)| key[0] == table::CREDENTIAL).count();
        self.0.scan(from, to, limit).inspect(|pairs| self.1.update(|read| read + count(pairs)))
    }

    fn known_holdings(&self) -> Option<Vec<Vec<Holding>>> {
        Some(self.0.credentials(None, usize::MAX).ok()?.into_iter().map(|(_, record)| record.share_nodes).collect())
    }
}

#[test]
fn idle_node_notices_work_with_few_key_reads() {
    let mut all = with_copies(599, |_| {});
    // No key comes of age in such a log, so the reads are those of the other scans.
    all.world.use_version(5);
    let site = all.site(2);
    site.ceremonies = Ceremonies::new(
        site.identity.clone(),
        site.gate.boot(),
        SealingKey::generate().unwrap(),
        site.keys.clone(),
        SHARES_REST_MILLIS,
    );
    let census = [KeyGroup { algorithm: KeyAlgorithm::Rsa, holders: nodes(&[1, 2, 3, 4, 5]), keys: 600 }];
    assert!(Scans::of(Some(&census), node(6)).rsa_repairs);
    let budget =
        StepBudget { starts: 1, may_ask: true, leads: false, batch: 64, scans: Scans::of(Some(&census), node(2)) };
    let read_in = |all: &mut Sites, millis: u64| -> usize {
        let step = |_| {
            all.world.now = all.world.now.plus(4_000);
            all.world.put(table::TIME, &[], encode(&all.world.now));
            let (site, store) = (&all.sites[&2], Counting(&all.world.store, Cell::new(0)));
            site.ceremonies.step(&site.gate, all.world.now, &store, &site.disk, &mut all.rng, budget, &InTurn);
            store.1.get()
        };
        (0..millis / 4_000).map(step).sum()
    };
    assert_eq!(read_in(&mut all, 20_000), 600, "the first check of its shares takes no rest");
    all.world.now = all.world.now.plus(SHARES_REST_MILLIS);
    assert_eq!(read_in(&mut all, 12_000), 128, "later checks rest after each page");
    assert_eq!(read_in(&mut all, HOUR / 10), 600 - 128, "nothing else reads them");

    all.order(policy(|policy| policy.refresh_after_millis = 90 * DAY));
    let passes = read_in(&mut all, HOUR / 2) / 600;
    assert!((1..=8).contains(&passes), "{passes} passes that find nothing");
    let due = |all: &Sites| all.sites[&2].ceremonies.rsa_refresh(all.world.now, &all.world.store).unwrap().due;
    assert_eq!(due(&all), 0);
    // Only the log's time moves, so the rest has not run out.
    all.world.put(table::TIME, &[], encode(&all.world.now.plus(91 * DAY)));
    (0..2).for_each(|_| all.step(2));
    assert_eq!(due(&all), 600);
}

#[test]
fn repair_waits_only_once_for_silent_node() {
    let mut all = with_copies(72, |record| record.share_nodes.retain(|holding| holding.node != node(4)));
    all.site(2).is_up = false;
    let asked = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&asked);
    all.mischief = Box::new(move |_, effect| {
        if let CeremonyEffect::AskShares { of, keys, .. } = &effect {
            noted.lock().push((of.get(), keys.len()));
        }
        Some(effect)
    });
    let (site, held) =
        (&all.sites[&4], StepBudget { starts: 0, may_ask: false, leads: false, batch: 64, scans: Scans::ALL });
    let step =
        site.ceremonies.step(&site.gate, all.world.now, &all.world.store, &site.disk, &mut all.rng, held, &InTurn);
    assert!(step.effects.is_empty(), "signing leaves no room");
    for _ in 0..2 {
        (0..60).for_each(|_| all.step(4));
        all.world.now = all.world.now.plus(5_000);
    }
    let (records, asked) = (all.world.store.credentials(None, usize::MAX).unwrap(), asked.lock());
    assert!(records.iter().all(|(_, record)| record.share_nodes.len() == 5), "{asked:?}");
    assert_eq!(asked.iter().filter(|(of, _)| *of == 2).count(), 1, "{asked:?}");
    assert!(asked.iter().any(|(_, keys)| *keys > 16), "{asked:?}");
}

#[test]
fn a_replacement_reads_all_keys_only_to_refuse() {
    let Sites { mut world, keys, .. } = Sites::with_keys(1);
    let order = world.order(replacement(3, 1));
    world.log_consents(&order);
    let entry = LogEntry::new(world.now, Command::Order(order)).encode().unwrap();
    let mut short = world.credential(keys[0]);
    short.share_nodes.truncate(3);
    let refused = Some(Refusal::SharesLost { credential: keys[0], remaining: 2, needed: 3 });
    let store = Counting(&world.store, Cell::new(0));
    assert!(apply(&mut Overlay::new(&store), u64::MAX, &entry).unwrap().verdict.outcome.is_ok());
    assert_eq!(store.1.get(), 0);

    let mut batch = Overlay::new(&store);
    batch.put(key(table::CREDENTIAL, &[keys[0].as_ref()]), encode(&short));
    let verdict = apply(&mut batch, u64::MAX, &entry).unwrap().verdict;
    assert_eq!(verdict.outcome.err(), refused, "after an entry of the same batch");
    world.put_credential(keys[0], &short);
    let store = Counting(&world.store, Cell::new(0));
    assert_eq!(apply(&mut Overlay::new(&store), u64::MAX, &entry).unwrap().verdict.outcome.err(), refused);
}
