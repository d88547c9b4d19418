//! The shares of an epoch, whether they come from key generation, refresh, repair or import, are the values of one
//! polynomial at the nodes' identifiers, and its value at zero is the key that the log names. The shares of an RSA key
//! are as many distinct numbers as it was split into, and each node has its subset of them.

use std::collections::{BTreeMap, BTreeSet};

use warifu_core::registry::CredentialKey;
use warifu_protocol::{CredentialId, Epoch, NodeId};
use warifu_threshold::rsa::Members;

use super::evaluations::ScalarBytes;
use super::polynomial::Values;
use super::rsa_shares::shares_in;
use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    stored: BTreeMap<(CredentialId, Epoch), BTreeMap<NodeId, ScalarBytes>>,
    rsa: BTreeMap<(CredentialId, Epoch), RsaShares>,
}

/// What each node has stored of an RSA key.
type RsaShares = BTreeMap<NodeId, Vec<Vec<u8>>>;

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::SharesStored { site, shares, scalars, .. } => {
                for (key, scalar) in shares.iter().zip(&scalars.0) {
                    self.stored.entry(*key).or_default().insert(*site, *scalar);
                }
                Ok(())
            }
            Fact::RsaSharesStored { site, credential, epoch, record } => {
                self.rsa.entry((*credential, *epoch)).or_default().insert(*site, shares_in(&record.0));
                Ok(())
            }
            Fact::SharesLeft { shares } => {
                ground.keys.iter().filter(|(_, record)| record.needs_shares()).try_for_each(|(id, record)| {
                    // A node that was left out of the attempt that counted may still have its share of an earlier one,
                    // until its own is repaired.
                    let holds = |site: &NodeId| record.share_nodes.iter().any(|held| held.node == *site);
                    let is_there = |site: &NodeId| {
                        holds(site) && shares.contains(&(*site, *id, record.epoch)) && !ground.suspects.contains(site)
                    };
                    if let Some(state) = record.key.as_ref().and_then(CredentialKey::rsa) {
                        let stored = self.rsa.get(&(*id, record.epoch)).into_iter().flatten();
                        let stored =
                            stored.filter(|(site, _)| is_there(site)).map(|(site, shares)| (*site, shares.as_slice()));
                        return check_rsa(stored, state.members())
                            .map_err(|reason| format!("the shares of the RSA key {id}: {reason}"));
                    }
                    let stored = self.stored.get(&(*id, record.epoch)).into_iter().flatten();
                    let values =
                        Values::read(stored.filter(|(site, _)| is_there(site)).map(|(site, scalar)| (*site, scalar)));
                    let values = values.ok_or_else(|| format!("a share of {id} is no scalar"))?;
                    let (count, needed) = (values.count(), values.coefficients());
                    if count < usize::from(ground.threshold) {
                        return Ok(());
                    }
                    if needed > usize::from(ground.threshold) {
                        return Err(format!(
                            "{count} shares of epoch {} of {id} are on no polynomial with t coefficients",
                            record.epoch.0
                        ));
                    }
                    match &record.key {
                        Some(key) if key.group_key != values.public_key() => {
                            Err(format!("the shares of epoch {} of {id} are of another key", record.epoch.0))
                        }
                        Some(_) | None => Ok(()),
                    }
                })
            }
            _ => Ok(()),
        }
    }
}

/// Whether each node has as many shares as it should, and t of them together as many as the key was cut into.
fn check_rsa<'a>(stored: impl Iterator<Item = (NodeId, &'a [Vec<u8>])>, members: Members) -> Result<(), String> {
    let (mut sites, mut known) = (0, BTreeSet::new());
    for (site, shares) in stored {
        sites += 1;
        if shares.len() != members.share_sets_of(site.get()).len() {
            return Err(format!("node {site} has {} of them", shares.len()));
        }
        known.extend(shares);
    }
    let all = members.share_sets().len();
    if known.len() > all || (sites >= usize::from(members.threshold()) && known.len() < all) {
        return Err(format!("{sites} nodes have {} different ones of {all}", known.len()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::super::testing_rsa::RsaDealt;
    use super::*;
    use curve25519_dalek::{EdwardsPoint, Scalar};
    use warifu_core::registry::Holding;
    use warifu_protocol::Blob;

    fn key(constant: u8) -> [u8; 32] {
        EdwardsPoint::mul_base(&Scalar::from(constant)).compress().to_bytes()
    }

    fn check(count: u8, last: u8, group_key: [u8; 32]) -> Result<(), String> {
        check_held(count, last, group_key, count)
    }

    /// Nodes store values of 5 + 7x + 11x², but the last, which stores that of `last`. The log has the first `held` of
    /// them as holders.
    fn check_held(count: u8, last: u8, group_key: [u8; 32], held: u8) -> Result<(), String> {
        let truth = with_credential(|record| {
            record.key = Some(CredentialKey { group_key, public_key_package: Blob::default() });
            record.share_nodes = (1..=held).map(|site| Holding { node: node(site), store_number: 0 }).collect();
        });
        let value = |site| value_at(if site == count { last } else { site }).to_bytes();
        let mut facts: Vec<Fact> = (1..=count).map(|site| stored(site, value(site))).collect();
        facts.push(Fact::SharesLeft { shares: (1..=count).map(|site| (node(site), CREDENTIAL, Epoch(1))).collect() });
        check_in::<Promise>(&truth, &facts)
    }

    #[test]
    fn share_of_other_site_or_key_is_breach() {
        assert_eq!(check(5, 5, key(5)), Ok(()));
        assert!(check(5, 6, key(5)).is_err());
        assert!(check(5, 5, key(6)).is_err());
        assert!(check(3, 4, key(5)).is_err(), "of three no other sees it but the key");
        assert_eq!(check(2, 7, key(5)), Ok(()), "fewer than t say nothing");
    }

    #[test]
    fn missing_or_inconsistent_rsa_share_is_breach() {
        let members = RsaDealt::get().state().members();
        let check = |sites: &[u8], change: &dyn Fn(&mut Vec<Vec<u8>>)| {
            let mut stored: Vec<_> =
                sites.iter().map(|site| (node(*site), shares_in(&RsaDealt::get().record(*site)))).collect();
            change(&mut stored.last_mut().expect("a node").1);
            check_rsa(stored.iter().map(|(site, shares)| (*site, shares.as_slice())), members)
        };
        assert_eq!(check(&[1, 2, 3, 4, 5], &|_| {}), Ok(()));
        assert_eq!(check(&[2, 4], &|_| {}), Ok(()), "fewer than t say nothing");
        assert!(check(&[1, 2, 3], &|shares| drop(shares.pop())).is_err());
        assert!(check(&[1, 2, 3], &|shares| shares[0][100] ^= 1).is_err());
    }

    #[test]
    fn leftovers_of_failed_attempt_are_ignored() {
        assert!(check_held(5, 6, key(5), 5).is_err());
        assert_eq!(check_held(5, 6, key(5), 4), Ok(()));
    }
}
