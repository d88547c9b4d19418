//! A destroyed credential stays destroyed, a node that deleted its shares takes none of it again, and in the end none
//! is left.

use std::collections::BTreeSet;

use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Epoch, NodeId, StoreId};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    destroyed: BTreeSet<CredentialId>,
    deleted: BTreeSet<(NodeId, StoreId, CredentialId)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::Committed { .. } => {
                for (id, record) in ground.keys {
                    if record.state == CredentialState::Destroyed {
                        self.destroyed.insert(*id);
                    } else if self.destroyed.contains(id) {
                        return Err(format!("credential {id} was destroyed and is {}", record.state));
                    }
                }
            }
            Fact::SharesDeleted { site, store, credential, epoch: None } => {
                self.deleted.insert((*site, *store, *credential));
            }
            Fact::SharesStored { site, store, shares, .. } if !ground.suspects.contains(site) => {
                let is_deleted = |credential: &CredentialId| self.deleted.contains(&(*site, *store, *credential));
                if let Some(id) = shares.iter().map(|(credential, _)| *credential).find(is_deleted) {
                    return Err(format!("node {site} stored a share of {id}, which it had deleted as destroyed"));
                }
            }
            Fact::SharesLeft { shares } => {
                let is_left = |(site, credential, _): &&(NodeId, CredentialId, Epoch)| {
                    self.destroyed.contains(credential) && !ground.suspects.contains(site)
                };
                if let Some((site, credential, _)) = shares.iter().find(is_left) {
                    return Err(format!("node {site} still has a share of {credential}, which was destroyed"));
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
    fn a_share_that_comes_back_after_a_destruction_is_a_breach() {
        let deleted = Fact::SharesDeleted { site: node(1), store: store(1), credential: CREDENTIAL, epoch: None };
        let stored = |site| stored(site, [1; 32]);
        assert_eq!(check_all::<Promise>(&[stored(1), deleted.clone(), stored(2)]), Ok(()));
        assert!(check_all::<Promise>(&[deleted, stored(1)]).is_err());
    }

    #[test]
    fn a_destroyed_credential_in_another_state_is_a_breach() {
        let destroyed = with_credential(|record| record.state = CredentialState::Destroyed);
        assert_eq!(check_states::<Promise>(&[&destroyed]), Ok(()));
        assert!(check_states::<Promise>(&[&destroyed, &with_credential(|_| {})]).is_err());
    }

    #[test]
    fn a_share_of_a_destroyed_key_that_stays_on_a_disk_is_a_breach() {
        let check = |state, site| {
            let left = Fact::SharesLeft { shares: vec![(node(site), CREDENTIAL, Epoch(1))] };
            check_in::<Promise>(&with_credential(|record| record.state = state), &[any_entry(), left])
        };
        assert_eq!(check(CredentialState::Revoked, 1), Ok(()));
        assert!(check(CredentialState::Destroyed, 1).is_err());
        assert_eq!(check(CredentialState::Destroyed, SUSPECT), Ok(()), "it says what it likes of its disk");
    }
}
