//! A node gives no share of an epoch whose shares it has deleted, and stores none of it again.

use std::collections::BTreeSet;

use warifu_protocol::{CredentialId, Epoch, NodeId, StopObject, StoreId};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    deleted: BTreeSet<(NodeId, StoreId, CredentialId, Epoch)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::SharesDeleted { site, store, credential, epoch: Some(epoch) } => {
                self.deleted.insert((*site, *store, *credential, *epoch));
            }
            Fact::SharesStored { site, store, shares, .. } if !ground.suspects.contains(site) => {
                for (credential, epoch @ Epoch(number)) in shares {
                    if self.deleted.contains(&(*site, *store, *credential, *epoch)) {
                        return Err(format!(
                            "node {site} stored a share of the ended epoch {number} of {credential} again"
                        ));
                    }
                }
            }
            Fact::ShareGiven(given) if !ground.suspects.contains(&given.site) => {
                let (site, epoch) = (given.site, given.item.epoch);
                for object in ground.stop_objects(&given.item.work) {
                    if let StopObject::Credential(credential) = object
                        && self.deleted.contains(&(site, given.store, ground.key_for(given, credential), epoch))
                    {
                        return Err(format!("node {site} signed in the ended epoch {} of {credential}", epoch.0));
                    }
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
    fn a_share_of_an_epoch_that_was_deleted_is_a_breach() {
        let truth = with_session();
        let share = in_session(1, |_| {});
        let (site, store, credential) = (node(1), store(1), CREDENTIAL);
        let deleted = |epoch| Fact::SharesDeleted { site, store, credential, epoch: Some(Epoch(epoch)) };
        assert_eq!(check_in::<Promise>(&truth, &[deleted(0), share.clone(), deleted(1)]), Ok(()));
        assert!(check_in::<Promise>(&truth, &[deleted(0), share.clone(), deleted(1), share]).is_err());
    }
}
