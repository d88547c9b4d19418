//! A store that has less than the cluster remembers of it is never confirmed, and no other store is turned away.
//!
//! Starts are looked at, not nodes: a copy of the node that was made before runs on a disk of its own, which has
//! everything.

use std::collections::{BTreeMap, BTreeSet};

use warifu_core::registry::Registry as _;
use warifu_protocol::{BootId, NodeId, StoreId};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    /// Disks that have less.
    less: BTreeSet<(NodeId, u8)>,
    /// Starts on such a disk.
    starts: BTreeSet<BootId>,
    stores: BTreeMap<NodeId, StoreId>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Disk { site, copy, is_less: true, .. } => {
                self.less.insert((*site, *copy));
            }
            Fact::Disk { site, copy, .. } => {
                self.less.remove(&(*site, *copy));
            }
            Fact::Started { site, copy, store, boot } => {
                // A store of its own: what was said of the one before is over.
                if self.stores.insert(*site, *store).is_some_and(|before| before != *store) {
                    self.less.retain(|(node, _)| node != site);
                }
                if self.less.contains(&(*site, *copy)) {
                    self.starts.insert(*boot);
                }
            }
            Fact::Unconfirmed { before, boot, .. } if self.starts.contains(before) => {
                self.starts.insert(*boot);
            }
            Fact::TurnedAway { site } => {
                let store = self.stores.get(site);
                let is_its_own =
                    ground.truth.node(*site).ok().flatten().is_some_and(|record| Some(&record.store) == store);
                if is_its_own && !self.less.iter().any(|(node, _)| node == site) && !ground.suspects.contains(site) {
                    return Err(format!(
                        "node {site} was turned away on a store that has all that the cluster remembers"
                    ));
                }
            }
            Fact::Confirmed { site, boot, .. } if self.starts.contains(boot) => {
                return Err(format!("node {site} was confirmed on a store that has less than the cluster remembers"));
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use warifu_core::registry::{MemoryStore, NodeRecord, encode, key, table};

    #[test]
    fn refusing_complete_store_is_breach() {
        let check = |site, remembered, is_less| {
            let record = NodeRecord {
                store: store(remembered),
                store_number: 0,
                incarnation: 1,
                boot: BootId::new([1; 16]),
                started_at: 1,
                raft_index: 1,
                audit_size: 0,
                audit_root: None,
                share_report_seq: 0,
            };
            let mut truth = MemoryStore::default();
            truth.0.insert(key(table::NODE, &[&[site]]), encode(&record));
            let disk = Fact::Disk { site: node(site), copy: 0, what: "", is_less };
            check_in::<Promise>(&truth, &[disk, started(site, store(1), 1), Fact::TurnedAway { site: node(site) }])
        };
        assert!(check(1, 1, false).is_err());
        assert_eq!(check(1, 1, true), Ok(()), "it has less");
        assert_eq!(check(1, 2, false), Ok(()), "it was replaced");
        assert_eq!(check(SUSPECT, 1, false), Ok(()), "it was copied");
    }

    #[test]
    fn a_rolled_back_store_that_is_confirmed_is_a_breach() {
        let disk = |is_less| Fact::Disk { site: node(1), copy: 0, what: "", is_less };
        let (started, confirmed) = (|on, start| started(1, store(on), start), |start| confirmed(1, start, 1));
        assert_eq!(check_all::<Promise>(&[disk(false), started(1, 1), confirmed(1)]), Ok(()));
        let set_back = |then: &[Fact]| check_all::<Promise>(&[&[started(1, 1), disk(true)], then].concat());
        assert_eq!(set_back(&[started(2, 2), confirmed(2)]), Ok(()), "a new store by order");
        assert_eq!(set_back(&[started(1, 2), confirmed(1)]), Ok(()), "a copy from before");
        let copied = Fact::Started { site: node(1), copy: 1, store: store(1), boot: boot(2) };
        assert_eq!(set_back(&[copied, confirmed(2)]), Ok(()), "the copy's disk has everything");
        assert!(set_back(&[started(1, 2), confirmed(2)]).is_err());
        let again = Fact::Unconfirmed { site: node(1), before: boot(2), boot: boot(3) };
        assert!(set_back(&[started(1, 2), again, confirmed(3)]).is_err(), "under another boot id");
    }
}
