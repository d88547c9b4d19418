//! A switch changes no card and lifts no officer's suspension. Where backup points are made, it goes to a key that a
//! complete point has, and does not destroy the former key. No former key outlives the completion of a recoverable point
//! that has its switch, and no key of any kind outlives its credential's revocation.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use warifu_core::registry::{CredentialRecord, KeyReads as _, MemoryStore, Registry as _, backups, recovery_status};
use warifu_protocol::CredentialId;
use warifu_protocol::renewal::CredentialKeys;

use super::{Fact, Ground, Invariant};

/// The state as the last entry left it.
#[derive(Debug, Default)]
pub(super) struct Promise {
    /// The credentials that have had a next key.
    renewed: BTreeMap<CredentialId, (CredentialRecord, CredentialKeys)>,
    point: Option<u64>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        let Fact::Committed { .. } = fact else { return Ok(()) };
        for (id, keys) in ground.truth.renewed_credentials(None, usize::MAX).map_err(|error| error.to_string())? {
            self.follow(id, keys, ground.truth).map_err(|error| format!("credential {id}: {error}"))?;
        }
        self.point = backups(ground.truth).map_err(|error| error.to_string())?.complete.map(|point| point.index);
        Ok(())
    }
}

impl Promise {
    fn follow(&mut self, id: CredentialId, keys: CredentialKeys, truth: &MemoryStore) -> Result<()> {
        let record = truth.credential(id)?.context("it has keys and no record")?;
        let point = backups(truth)?.complete.map(|point| point.index);
        let lives = |handle| truth.key_record(handle).is_ok_and(|key| key.is_some_and(|key| key.needs_shares()));
        ensure!(record.needs_shares() || !keys.handles().any(lives), "a key has outlived its revocation");
        let retires = point != self.point && recovery_status(truth, &truth.cluster()?)?.recoverable_from.is_some();
        for former in keys.former.iter().filter(|former| retires && Some(former.switch_index) < point) {
            ensure!(!lives(former.handle), "a complete point has its switch, and the former key lives");
        }
        if let Some((before, old)) = self.renewed.get(&id).filter(|(_, old)| old.in_use != keys.in_use) {
            let next = old.next.filter(|next| next.handle == keys.in_use);
            let generated = next.and_then(|next| next.generated).context("the new key was not its next key")?;
            ensure!(before.suspended_by_order == record.suspended_by_order, "the switch changed its suspension");
            let keeps_cards = before.authenticators.iter().all(|card| record.authenticators.contains(card));
            ensure!(keeps_cards, "the switch changed a card");
            ensure!(point.is_none_or(|point| generated.index < point), "no complete point has the new key");
            ensure!(point.is_none() || lives(old.in_use), "the former key ended before a point had the switch");
        }
        self.renewed.insert(id, (record, keys));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::OrderCommand;
    use warifu_testkit::World;

    use super::super::testing::check_states;
    use super::*;

    #[test]
    fn a_switch_that_lifts_a_suspension_is_noticed() {
        let (mut world, [holder, _]) = World::ready();
        let credential = holder.credential;
        world.upgrade();
        world.must_order(OrderCommand::Suspend { credential });
        world.next_key_as_if(credential, CredentialId::new([7; 16]), 0);
        let before = world.store.clone();
        let switch = world.switch_command(credential);
        world.must_order(switch);
        assert_eq!(check_states::<Promise>(&[&before, &world.store]), Ok(()));
        world.must_order(OrderCommand::Resume { credential });
        assert!(check_states::<Promise>(&[&before, &world.store]).is_err());
    }
}
