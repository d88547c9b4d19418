//! An honest node takes part once in an attempt to generate an RSA key. It joins with that epoch or a later one on its
//! disk, in one start only, and never has two messages for one round and recipient.

use std::collections::BTreeMap;

use warifu_protocol::canonical::sha256;
use warifu_protocol::{BootId, Epoch, NodeId};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    joined: BTreeMap<(NodeId, Epoch), BootId>,
    sent: BTreeMap<(NodeId, NodeId, Epoch, u32), [u8; 32]>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::GenerationJoined { site, boot, epoch, recorded, .. } if !ground.suspects.contains(site) => {
                if recorded < epoch {
                    return Err(format!("node {site} joins epoch {}, and its disk has {}", epoch.0, recorded.0));
                }
                if self.joined.entry((*site, *epoch)).or_insert(*boot) != boot {
                    return Err(format!("node {site} joins epoch {} again after a restart", epoch.0));
                }
            }
            Fact::RoundSent { from, to, epoch, round, body } if !ground.suspects.contains(from) => {
                let hash = sha256(&body.0);
                if *self.sent.entry((*from, *to, *epoch, *round)).or_insert(hash) != hash {
                    return Err(format!(
                        "node {from} sent node {to} two messages in round {round} of epoch {}",
                        epoch.0
                    ));
                }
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

    #[test]
    fn repeated_or_unrecorded_join_is_breach() {
        let then = |site, fact| check_all::<Promise>(&[joined(site, 1, 2, &[]), round_sent(site, 0, vec![1]), fact]);
        for fact in [joined(1, 1, 2, &[]), round_sent(1, 0, vec![1]), round_sent(1, 1, vec![2])] {
            assert_eq!(then(1, fact), Ok(()));
        }
        for fact in [joined(1, 2, 2, &[]), joined(3, 1, 1, &[]), round_sent(1, 0, vec![2])] {
            assert!(then(1, fact).is_err());
        }
        assert_eq!(then(SUSPECT, joined(SUSPECT, 2, 2, &[])), Ok(()), "its disk was set back");
    }
}
