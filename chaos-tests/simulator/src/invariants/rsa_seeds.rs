//! Tracks the recipients of the seeds of an RSA refresh, by value.
//!
//! Take any t−1 nodes in the old epoch and any t−1 in the new one. The first lack one old share, and the dealer that
//! uses it is not among them. The second lack one new share. What that dealer dealt to it hides the old share in the
//! log, as long as its seed goes to the holders of the new share alone and is never used again. So these checks hold
//! for all coalitions at once, however they change between epochs.

use std::collections::BTreeMap;

use warifu_protocol::{Epoch, NodeId};
use warifu_threshold::rsa::SiteSet;

use crate::fact::SeedsSent;

/// For each seed: the attempt, its dealer, and the holders of the share that it is for.
#[derive(Debug, Default)]
pub(super) struct RsaSeeds(BTreeMap<[u8; 32], (Epoch, NodeId, SiteSet)>);

impl RsaSeeds {
    pub(super) fn sent(&mut self, sent: &SeedsSent) -> Result<(), String> {
        let SeedsSent { from, to, epoch: epoch @ Epoch(number), members, seeds } = sent;
        let wrong = |what: &str| Err(format!("node {from} sent node {to} seeds of epoch {number} {what}"));
        let Some(seeds) = &seeds.0 else { return wrong("that are not sealed to that node's one-time key") };
        let sets = members.0.share_sets_of(to.get());
        if seeds.len() != sets.len() {
            return wrong("for other shares than that node is to hold");
        }
        for (seed, set) in seeds.iter().zip(sets) {
            let purpose = (*epoch, *from, set);
            if *self.0.entry(*seed).or_insert(purpose) != purpose {
                return wrong("of which one has served for another share or attempt");
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use warifu_threshold::rsa::Members;

    use super::super::testing::node;
    use super::*;
    use crate::fact::Unshown;

    #[test]
    fn misdirected_or_reused_seed_is_breach() {
        let members = Members::new(2, SiteSet::new(&[1, 2, 3]).expect("sites")).expect("members");
        // Node 1 deals, and its seed 12 is for the share of nodes 1 and 2.
        let sent = |to, epoch, seeds: Option<&[u8]>| {
            let seeds = Unshown(seeds.map(|seeds| seeds.iter().map(|seed| [*seed; 32]).collect()));
            SeedsSent { from: node(1), to: node(to), epoch: Epoch(epoch), members: Unshown(members), seeds }
        };
        let then = |to, epoch, seeds| {
            let mut known = RsaSeeds::default();
            known.sent(&sent(2, 5, Some(&[12, 23]))).and_then(|()| known.sent(&sent(to, epoch, seeds)))
        };
        assert_eq!(then(3, 5, Some(&[13, 23])), Ok(()));
        assert_eq!(then(2, 5, Some(&[12, 23])), Ok(()), "the same again");
        assert!(then(3, 5, Some(&[12, 13, 23])).is_err());
        assert!(then(3, 5, Some(&[12, 23])).is_err());
        assert!(then(2, 6, Some(&[42, 23])).is_err());
        assert!(then(3, 5, None).is_err());
    }
}
