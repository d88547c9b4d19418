//! Every key of the point that no carried order ends is in use after a recovery. It signs through a coordinator before
//! the run ends, unless it is revoked first. The restored shares of an RSA key are also tried at once.

use std::collections::{BTreeMap, BTreeSet};

use warifu_core::registry::{CredentialRecord, KeyReads as _};
use warifu_protocol::{CredentialId, Epoch, NodeId};

use super::rsa_key_is_never_lost::check_signs;
use super::{Fact, Ground, Invariant};
use crate::cost::{self, Of};

#[derive(Debug, Default)]
pub(super) struct Promise {
    stored: BTreeMap<(CredentialId, Epoch, NodeId), Vec<u8>>,
    /// The keys that have not signed since the recovery.
    silent: BTreeSet<CredentialId>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::RsaSharesStored { site, credential, epoch, record } => {
                self.stored.insert((*credential, *epoch, *site), record.0.clone());
            }
            Fact::Recovered(inherited) => {
                for (id, key) in &inherited.keys {
                    self.try_key(*id, *key, ground).map_err(|reason| format!("the point's key {id}: {reason}"))?;
                    self.silent.extend(ground.truth.owner_of_key(*id).ok());
                }
            }
            Fact::Signed(released) => _ = self.silent.remove(&released.credential),
            Fact::Healed { .. } => {
                if let Some(id) = self
                    .silent
                    .iter()
                    .find(|id| ground.truth.key_in_use(**id).is_ok_and(|key| in_use(key, ground).is_some()))
                {
                    return Err(format!("the point's key {id} has not signed since the recovery"));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl Promise {
    fn try_key(&self, id: CredentialId, group_key: [u8; 32], ground: &Ground<'_>) -> Result<(), String> {
        let record = in_use(id, ground).ok_or("it is no longer in use")?;
        let key = record.key.as_ref().filter(|key| key.group_key == group_key).ok_or("it is another key now")?;
        let Some(state) = key.rsa() else { return Ok(()) };
        let shares = record.share_nodes.iter().filter_map(|held| self.stored.get(&(id, record.epoch, held.node)));
        cost::of(Of::Threshold, || check_signs(&state, shares))
    }
}

fn in_use<'a>(id: CredentialId, ground: &Ground<'a>) -> Option<&'a CredentialRecord> {
    ground.keys.iter().find(|(other, record)| *other == id && record.needs_shares()).map(|(_, record)| record)
}
