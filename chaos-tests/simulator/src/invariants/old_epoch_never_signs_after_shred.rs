//! A node gives no share of an epoch whose shares it has deleted, and stores none of it again.
//!
//! A forked log can make a node erase its shares of a key that the others complete. That epoch has not ended, so a repair
//! may return them.

use std::collections::BTreeSet;

use warifu_protocol::{CredentialId, Epoch, NodeId, StopObject, StoreId};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    deleted: BTreeSet<(NodeId, StoreId, CredentialId, Epoch)>,
    shown_void: BTreeSet<(NodeId, Epoch)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::SharesDeleted { site, store, credential, epoch: Some(epoch) } => {
                self.deleted.insert((*site, *store, *credential, *epoch));
            }
            Fact::ShownVoid { site, epoch } => {
                self.shown_void.insert((*site, *epoch));
            }
            Fact::SharesStored { site, store, shares, .. } if !ground.suspects.contains(site) => {
                for (credential, epoch @ Epoch(number)) in shares {
                    let was_deleted = self.deleted.remove(&(*site, *store, *credential, *epoch));
                    if was_deleted
                        && !(self.shown_void.remove(&(*site, *epoch)) && is_current(ground, *credential, *epoch))
                    {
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

fn is_current(ground: &Ground<'_>, key: CredentialId, epoch: Epoch) -> bool {
    ground.keys.iter().any(|(id, record)| *id == key && record.key.is_some() && record.epoch == epoch)
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::super::testing_rsa::RsaDealt;
    use super::*;
    use crate::fact::Unshown;

    #[test]
    fn a_share_of_an_epoch_that_was_deleted_is_a_breach() {
        let truth = with_session();
        let share = in_session(1, |_| {});
        let (site, store, credential) = (node(1), store(1), CREDENTIAL);
        let deleted = |epoch| Fact::SharesDeleted { site, store, credential, epoch: Some(Epoch(epoch)) };
        assert_eq!(check_in::<Promise>(&truth, &[deleted(0), share.clone(), deleted(1)]), Ok(()));
        assert!(check_in::<Promise>(&truth, &[deleted(0), share.clone(), deleted(1), share]).is_err());
    }

    #[test]
    fn only_deceived_node_regains_deleted_current_shares() {
        let truth = with_credential(|record| (record.key, record.epoch) = (Some(RsaDealt::get().key()), Epoch(4)));
        let (site, store, credential) = (node(1), store(1), CREDENTIAL);
        for (deceived, epoch, is_allowed) in [(1, Epoch(4), true), (2, Epoch(4), false), (1, Epoch(3), false)] {
            let facts = [
                Fact::ShownVoid { site: node(deceived), epoch },
                Fact::SharesDeleted { site, store, credential, epoch: Some(epoch) },
                Fact::SharesStored { site, store, shares: vec![(credential, epoch)], scalars: Unshown(Vec::new()) },
            ];
            assert_eq!(check_in::<Promise>(&truth, &facts).is_ok(), is_allowed, "{facts:?}");
        }
    }

    #[test]
    fn a_deceived_node_may_get_deleted_shares_back_only_once() {
        let epoch = Epoch(4);
        let truth = with_credential(|record| (record.key, record.epoch) = (Some(RsaDealt::get().key()), epoch));
        let (site, store, credential) = (node(1), store(1), CREDENTIAL);
        let deleted = Fact::SharesDeleted { site, store, credential, epoch: Some(epoch) };
        let stored =
            Fact::SharesStored { site, store, shares: vec![(credential, epoch)], scalars: Unshown(Vec::new()) };
        let facts = [Fact::ShownVoid { site, epoch }, deleted.clone(), stored.clone(), deleted, stored];
        assert_eq!(check_in::<Promise>(&truth, &facts[..4]), Ok(()));
        assert!(check_in::<Promise>(&truth, &facts).is_err());
    }
}
