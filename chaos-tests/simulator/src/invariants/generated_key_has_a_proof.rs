//! The entry that gives a credential a generated RSA key also leaves a proof of origin for that key and holder, which
//! every member of the roster has signed.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use warifu_core::origin::verify_origin;
use warifu_core::registry::{CredentialRecord, GenerationReads as _, KeyReads as _, MemoryStore, Registry as _};
use warifu_protocol::{CredentialId, Origin, Sha256};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    seen: BTreeSet<CredentialId>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        if matches!(fact, Fact::Recovered(_)) {
            self.seen.extend(ground.keys.iter().filter(|(_, record)| record.key.is_some()).map(|(id, _)| *id));
        }
        let Fact::Committed { .. } = fact else { return Ok(()) };
        for (id, record) in ground.keys {
            if record.origin == Origin::Generated && record.key.is_some() && self.seen.insert(*id) && record.is_rsa() {
                verify(*id, record, ground.truth).map_err(|error| format!("the proof of origin of {id}: {error}"))?;
            }
        }
        Ok(())
    }
}

fn verify(id: CredentialId, record: &CredentialRecord, truth: &MemoryStore) -> anyhow::Result<()> {
    let proof = truth.latest_origin_proofs()?.into_iter().find(|proof| proof.credential == id);
    let (proof, key) = proof.zip(record.key.as_ref()).context("there is none")?;
    verify_origin(
        &[truth.cluster()?],
        &proof,
        (truth.owner_of_key(id)?, Some(&record.holder)),
        Sha256::new(key.group_key),
    )?;
    ensure!(truth.origin_digest(id)? == Some(proof.digest()), "the state has the hash of another");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::super::testing_rsa::RsaDealt;
    use super::*;
    use warifu_core::registry::{encode, table};

    #[test]
    fn generated_key_without_complete_proof_is_breach() {
        assert!(
            check_states::<Promise>(&[&with_credential(|record| record.key = Some(RsaDealt::get().key()))]).is_err()
        );
        let mut world = generated();
        assert_eq!(check_states::<Promise>(&[&world.store]), Ok(()));
        let mut proof = world.store.latest_origin_proofs().expect("a state").remove(0);
        proof.signatures.pop();
        world.put(table::ORIGIN_LATEST, &[], encode(&proof));
        assert!(check_states::<Promise>(&[&world.store]).is_err_and(|what| what.contains("4 confirmations")));
    }
}
