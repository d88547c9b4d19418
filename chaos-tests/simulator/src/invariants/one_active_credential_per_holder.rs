//! A holder has at most one credential that is not destroyed.

use std::collections::BTreeSet;

use warifu_core::registry::KeyReads as _;
use warifu_protocol::wire::CredentialState;

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise;

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        let Fact::Committed { .. } = fact else { return Ok(()) };
        let mut holders = BTreeSet::new();
        for (id, record) in ground.keys.iter().filter(|(id, _)| ground.truth.is_other_key(*id) == Ok(false)) {
            if record.state != CredentialState::Destroyed && !holders.insert(&record.holder) {
                return Err(format!("holder {} has {id} beside another credential", record.holder));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn two_living_credentials_of_one_holder_are_a_breach() {
        let mut truth = with_credential(|_| {});
        assert_eq!(check_states::<Promise>(&[&truth]), Ok(()));
        add_credential(&mut truth, warifu_protocol::CredentialId::new([0xdd; 16]), |_| {});
        assert!(check_states::<Promise>(&[&truth]).is_err());
    }
}
