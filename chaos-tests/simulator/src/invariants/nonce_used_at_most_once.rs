//! A nonce pair of an Ed25519 key makes at most one signature share, ever. Parts of RSA signatures take none.

use std::collections::BTreeSet;

use warifu_protocol::{NodeId, NonceId};

use super::{Fact, Ground, Invariant};
use crate::fact::Contribution;

#[derive(Debug, Default)]
pub(super) struct Promise {
    used: BTreeSet<(NodeId, NonceId)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, _: &Ground<'_>) -> Result<(), String> {
        let Fact::ShareGiven(given) = fact else { return Ok(()) };
        if !matches!(given.share, Contribution::Share(_)) {
            return Ok(());
        }
        // A liar may do what it likes with its own nonces; copies of a node are watched all the more.
        let Some(nonce) = given.nonce() else {
            return Err(format!("node {} gave a share with a nonce that is not its own", given.site));
        };
        if self.used.insert((given.site, nonce)) {
            Ok(())
        } else {
            Err(format!("node {} used nonce {nonce} twice", given.site))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn a_nonce_that_makes_two_shares_is_a_breach() {
        let facts = [given(1, 7, |_| {}), given(2, 7, |_| {}), given(1, 8, |_| {})];
        assert_eq!(check_all::<Promise>(&facts), Ok(()));
        let facts = [given(1, 7, |_| {}), given(1, 7, |_| {})];
        assert!(check_all::<Promise>(&facts).is_err());
    }
}
