//! A refresh never loses an RSA key. At a switch, every honest member has stored its new shares, and these sign. The
//! old epoch ends only when every honest member has seen the switch. And no honest node erases shares that the log
//! still has, so a crash at any step leaves a whole epoch.
//!
//! The same holds for the first epoch of a generated key, except that a forked log can make a node erase its shares.

use std::collections::{BTreeMap, BTreeSet};

use warifu_core::registry::{CredentialRecord, GenerationReads as _, Holding, Registry as _, RsaRefreshReads as _};
use warifu_protocol::{CredentialId, Epoch, NodeId};
use warifu_threshold::rsa::{Gathering, KeyState, Shares, SiteSet};

use super::{Fact, Ground, Invariant};
use crate::cost::{self, Of};

#[derive(Debug, Default)]
pub(super) struct Promise {
    stored: BTreeMap<(CredentialId, Epoch), BTreeMap<NodeId, Vec<u8>>>,
    applied: BTreeMap<NodeId, u64>,
    /// Keys with two epochs: the log index of the switch, and the new members.
    switched: BTreeMap<CredentialId, (u64, Vec<Holding>)>,
    seen: BTreeSet<CredentialId>,
    shown_void: BTreeSet<(NodeId, Epoch)>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::RsaSharesStored { site, credential, epoch, record } => {
                self.stored.entry((*credential, *epoch)).or_default().insert(*site, record.0.clone());
            }
            Fact::Applied { site, index, .. } | Fact::SnapshotInstalled { site, index, .. } => {
                let applied = self.applied.entry(*site).or_default();
                *applied = (*applied).max(*index);
            }
            Fact::ShownVoid { site, epoch } => {
                self.shown_void.insert((*site, *epoch));
            }
            Fact::SharesDeleted { site, credential, epoch: Some(epoch), .. }
                if !ground.suspects.contains(site) && !self.shown_void.contains(&(*site, *epoch)) =>
            {
                let attempt = ground.truth.generation().ok().and_then(|record| record.attempt_at(*credential).cloned());
                let is_generating = attempt.is_some_and(|open| open.epoch == *epoch);
                let is_open =
                    ground.truth.rsa_refresh().is_ok_and(|open| open.is_some_and(|open| open.epoch == *epoch));
                let mut keys = live_keys(ground).filter(|(id, _)| id == credential);
                if is_generating || keys.any(|(_, record)| is_open || record.share_nodes_of(*epoch).is_some()) {
                    return Err(format!("node {site} erased epoch {} of {credential}, which the log has", epoch.0));
                }
            }
            Fact::Committed { index, .. } => {
                for (id, record) in live_keys(ground) {
                    self.follow(*index, *id, record, ground)
                        .map_err(|reason| format!("epoch {} of the RSA key {id}: {reason}", record.epoch.0))?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

fn live_keys<'a>(ground: &Ground<'a>) -> impl Iterator<Item = &'a (CredentialId, CredentialRecord)> {
    ground.keys.iter().filter(|(_, record)| record.is_rsa() && record.needs_shares())
}

impl Promise {
    fn follow(
        &mut self,
        index: u64,
        id: CredentialId,
        record: &CredentialRecord,
        ground: &Ground<'_>,
    ) -> Result<(), String> {
        let is_honest = |site: &NodeId| !ground.suspects.contains(site);
        if self.seen.insert(id) && ground.truth.origin_digest(id).is_ok_and(|digest| digest.is_some()) {
            return self.check_stored(id, record, ground);
        }
        if record.previous.is_none() {
            let Some((switch, members)) = self.switched.remove(&id) else { return Ok(()) };
            let stores = ground.truth.store_numbers().map_err(|error| error.to_string())?;
            let mut honest = stores.share_nodes(&members).into_iter().filter(is_honest);
            return match honest.find(|site| self.applied.get(site).is_none_or(|applied| *applied < switch)) {
                Some(site) => Err(format!("the epoch before it ended, and node {site} has not seen the switch")),
                None => Ok(()),
            };
        }
        if self.switched.contains_key(&id) {
            return Ok(());
        }
        self.switched.insert(id, (index, record.share_nodes.clone()));
        self.check_stored(id, record, ground)
    }

    /// Whether every honest member has stored its shares of the current epoch, and these sign.
    fn check_stored(&mut self, id: CredentialId, record: &CredentialRecord, ground: &Ground<'_>) -> Result<(), String> {
        let stored = self.stored.entry((id, record.epoch)).or_default();
        let mut honest = record.share_nodes.iter().map(|held| held.node).filter(|site| !ground.suspects.contains(site));
        if let Some(site) = honest.find(|site| !stored.contains_key(site)) {
            return Err(format!("it is in use, and node {site} has not stored its shares"));
        }
        let state = record.key.as_ref().and_then(|key| key.rsa()).ok_or("its state cannot be read")?;
        cost::of(Of::Threshold, || check_signs(&state, stored.values()))
    }
}

/// Whether the first t of these stored records fit the marks of the state, and make a signature.
pub(crate) fn check_signs(state: &KeyState, records: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result<(), String> {
    let signs = || {
        let records = records.into_iter().take(state.members().threshold().into());
        let shares = records.map(|record| Ok(Shares::read_back(record.as_ref(), state)?.0));
        let shares: Vec<Shares> = shares.collect::<anyhow::Result<_>>()?;
        let signers = shares.iter().map(Shares::site).fold(SiteSet::EMPTY, SiteSet::with);
        let mut gathering = Gathering::new(state, signers, b"whole")?;
        for shares in &shares {
            gathering.take(shares.site(), shares.part(state, signers, b"whole")?)?;
        }
        anyhow::Ok(gathering.signature()?)
    };
    signs().map(drop).map_err(|error| format!("the stored shares do not sign: {error}"))
}

#[cfg(test)]
mod tests {
    use warifu_core::registry::{MemoryStore, PreviousEpoch, encode, key, table};

    use super::super::testing::*;
    use super::super::testing_rsa::RsaDealt;
    use super::*;

    /// Five nodes hold epoch 1, and epoch 0 still signs or has ended.
    fn truth(has_previous: bool) -> MemoryStore {
        let mut truth = with_credential(|record| {
            (record.key, record.epoch) = (Some(RsaDealt::get().key()), Epoch(1));
            record.share_nodes = (1..=5).map(|site| Holding { node: node(site), store_number: 0 }).collect();
            record.previous = has_previous.then(|| PreviousEpoch { epoch: Epoch(0), share_nodes: Vec::new() });
        });
        truth.0.insert(key(table::CLUSTER, &[]), encode(&cluster_of(&[1, 2, 3, 4, 5])));
        truth
    }

    fn stored_by(sites: u8, change: impl Fn(&mut Vec<u8>)) -> Vec<Fact> {
        let stored = |site| {
            let mut record = RsaDealt::get().record(site);
            change(&mut record);
            rsa_stored(site, record)
        };
        (1..=sites).map(stored).chain([any_entry()]).collect()
    }

    #[test]
    fn switch_to_unstored_or_wrong_shares_is_breach() {
        assert_eq!(check_in::<Promise>(&truth(true), &stored_by(5, |_| {})), Ok(()));
        assert!(check_in::<Promise>(&truth(true), &stored_by(4, |_| {})).is_err());
        assert!(check_in::<Promise>(&truth(true), &stored_by(5, |record| record[100] ^= 1)).is_err());
    }

    #[test]
    fn ending_epoch_before_all_see_switch_is_breach() {
        let ends_after = |sites| {
            let (mut promise, both) = (Promise::default(), truth(true));
            let mut facts = stored_by(5, |_| {}).into_iter().chain((1..=sites).map(|site| applied(site, 1)));
            facts.try_for_each(|fact| promise.check(&fact, &ground(&both))).expect("a switch");
            promise.check(&any_entry(), &ground(&truth(false)))
        };
        assert_eq!(ends_after(5), Ok(()));
        assert!(ends_after(4).is_err());
    }

    #[test]
    fn a_generated_key_whose_shares_are_missing_or_of_another_key_is_a_breach() {
        let mut world = generated();
        assert!(check_in::<Promise>(&world.store, &stored_by(5, |_| {})).is_err());
        let record = CredentialRecord { key: Some(RsaDealt::get().key()), ..world.credential(CREDENTIAL) };
        world.put_credential(CREDENTIAL, &record);
        assert_eq!(check_in::<Promise>(&world.store, &stored_by(5, |_| {})), Ok(()));
        assert!(check_in::<Promise>(&world.store, &stored_by(4, |_| {})).is_err());
    }

    #[test]
    fn erasing_open_generation_without_fork_is_breach() {
        let (truth, site, epoch) = (generating().store, node(1), Epoch(1));
        let erased = || Fact::SharesDeleted { site, store: store(1), credential: CREDENTIAL, epoch: Some(epoch) };
        assert!(check_in::<Promise>(&truth, &[erased()]).is_err());
        assert_eq!(check_in::<Promise>(&truth, &[Fact::ShownVoid { site, epoch }, erased()]), Ok(()));
    }

    #[test]
    fn erasing_an_epoch_that_the_log_has_is_a_breach() {
        let erases = |site, epoch, has_previous| {
            let (credential, epoch) = (CREDENTIAL, Some(Epoch(epoch)));
            let fact = Fact::SharesDeleted { site: node(site), store: store(site), credential, epoch };
            check_in::<Promise>(&truth(has_previous), &[fact]).is_ok()
        };
        assert!(erases(1, 0, false) && erases(1, 2, false) && erases(SUSPECT, 1, false));
        assert!(!erases(1, 0, true) && !erases(1, 1, false));
    }
}
