//! A share leaves a node only after its audit entry is on that node's disk: in Ed25519 the entry that names its nonce,
//! and in RSA, where the same part may be asked for again, one entry for each time that it leaves.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::{NodeId, NonceId};

use super::{Fact, Ground, Invariant};
use crate::fact::{Contribution, ShareGiven, SignatureOf};

#[derive(Debug, Default)]
pub(super) struct Promise {
    durable: BTreeSet<(NodeId, NonceId)>,
    /// Entries without a nonce that no part has left for yet.
    unused: BTreeMap<(NodeId, SignatureOf), u64>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, _: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::AuditDurable { site, nonce: Some(nonce), .. } => {
                self.durable.insert((*site, *nonce));
            }
            Fact::AuditDurable { site, nonce: None, of, .. } => *self.unused.entry((*site, *of)).or_default() += 1,
            Fact::ShareGiven(given) => {
                let is_durable = match &given.share {
                    Contribution::Share(_) => {
                        given.nonce().is_some_and(|nonce| self.durable.contains(&(given.site, nonce)))
                    }
                    Contribution::Part(_) | Contribution::Proof(_) => self.use_up(given),
                };
                if !is_durable {
                    return Err(format!("node {} gave a share before its audit entry was on the disk", given.site));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl Promise {
    /// Whether there is an entry for a part that leaves.
    fn use_up(&mut self, given: &ShareGiven) -> bool {
        let unused = SignatureOf::work(&given.item.work).and_then(|of| self.unused.get_mut(&(given.site, of)));
        unused.filter(|unused| **unused > 0).map(|unused| *unused -= 1).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn a_share_that_leaves_before_its_audit_entry_is_durable_is_a_breach() {
        assert_eq!(check_all::<Promise>(&[durable(1, 7, 1), given(1, 7, |_| {})]), Ok(()));
        assert!(check_all::<Promise>(&[given(1, 7, |_| {}), durable(1, 7, 1)]).is_err());
        assert!(check_all::<Promise>(&[durable(2, 7, 1), given(1, 7, |_| {})]).is_err());
    }

    #[test]
    fn part_without_own_audit_entry_is_breach() {
        let part = || given(1, 7, |given| given.share = Contribution::Part(vec![1].into()));
        let (of, rendered) = (SignatureOf::Request(request().request.hash()), warifu_protocol::Sha256::new([1; 32]));
        let entry = |site| Fact::AuditDurable { site: node(site), nonce: None, of, rendered };
        assert_eq!(check_all::<Promise>(&[entry(1), part(), entry(1), part()]), Ok(()));
        assert!(check_all::<Promise>(&[entry(1), part(), part()]).is_err());
        assert!(check_all::<Promise>(&[entry(2), part()]).is_err(), "another node's");
        assert!(check_all::<Promise>(&[durable(1, 7, 1), part()]).is_err(), "that of a nonce");
    }
}
