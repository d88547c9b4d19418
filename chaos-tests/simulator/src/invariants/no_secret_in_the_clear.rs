//! No signing share, seed or contribution to a seed appears in the log, in a state or audit log, or in a message of the
//! generation of an RSA key. A node's record of RSA shares holds no secret but these shares.

use super::rsa_shares::shares_in;
use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    /// For any two bytes, whether a secret begins with them. The messages for one key are too long to look up each
    /// position.
    beginnings: Vec<[bool; 256]>,
    /// The number of secrets that this was made of. None is ever forgotten.
    secrets: usize,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        let mut holds = |bytes: &[u8], allowed: &[Vec<u8>]| self.holds_secret(bytes, allowed, ground);
        let place = match fact {
            Fact::Committed { index, bytes, kind, .. } if holds(&bytes.0, &[]) => format!("entry {index} ({kind})"),
            Fact::RoundSent { from, round, body, .. } if holds(&body.0, &[]) => {
                format!("the message of node {from} in round {round}")
            }
            Fact::DiskRead { site, bytes } if holds(&bytes.0, &[]) => format!("the state or audit log of node {site}"),
            Fact::RsaSharesStored { site, record, .. } if holds(&record.0, &shares_in(&record.0)) => {
                format!("a record of node {site}")
            }
            _ => return Ok(()),
        };
        Err(format!("{place} holds a share or a seed that must not be there"))
    }
}

impl Promise {
    fn holds_secret(&mut self, mut bytes: &[u8], allowed: &[Vec<u8>], ground: &Ground<'_>) -> bool {
        self.beginnings.resize(256, [false; 256]);
        let beginnings = self.beginnings.as_mut_slice();
        if std::mem::replace(&mut self.secrets, ground.secrets.len()) != ground.secrets.len() {
            ground.secrets.iter().for_each(|secret| beginnings[usize::from(secret[0])][usize::from(secret[1])] = true);
        }
        let is_secret =
            |window: &[u8; 32]| ground.secrets.contains(window) && !allowed.iter().any(|share| share.ends_with(window));
        while let [first, rest @ ..] = bytes
            && let [second, ..] = rest
        {
            if beginnings[*first as usize][*second as usize] && bytes.first_chunk().is_some_and(is_secret) {
                return true;
            }
            bytes = rest;
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use crate::fact::Unshown;

    #[test]
    fn a_secret_in_an_entry_a_message_or_a_store_is_a_breach() {
        let secrets = std::collections::BTreeSet::from([[5; 32]]);
        let truth = warifu_core::registry::MemoryStore::default();
        let knowing = Ground { secrets: &secrets, ..ground(&truth) };
        let places: [fn(Vec<u8>) -> Fact; 4] = [
            |bytes| committed(1, "enrol", None, None, bytes),
            |bytes| round_sent(1, 2, bytes),
            |bytes| Fact::DiskRead { site: node(1), bytes: Unshown(bytes) },
            |bytes| rsa_stored(1, bytes),
        ];
        for place in places {
            let (mut invariant, leak) = (Promise::default(), place([vec![1; 3], vec![5; 32]].concat()));
            assert_eq!(invariant.check(&leak, &ground(&truth)), Ok(()), "it is no secret yet");
            assert_eq!(invariant.check(&place([vec![5; 31], vec![4; 9]].concat()), &knowing), Ok(()));
            assert!(invariant.check(&leak, &knowing).is_err());
        }
    }
}
