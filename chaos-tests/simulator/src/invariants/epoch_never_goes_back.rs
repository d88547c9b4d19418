//! The epoch of a credential's shares only grows.

use std::collections::BTreeMap;

use warifu_protocol::{CredentialId, Epoch};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    epochs: BTreeMap<CredentialId, Epoch>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        let Fact::Committed { .. } = fact else { return Ok(()) };
        for (id, record) in ground.keys {
            if self.epochs.insert(*id, record.epoch).is_some_and(|before| before > record.epoch) {
                return Err(format!("credential {id} went back to epoch {}", record.epoch.0));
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
    fn an_epoch_that_goes_back_is_a_breach() {
        let (second, first) = (with_credential(|record| record.epoch = Epoch(2)), with_credential(|_| {}));
        assert_eq!(check_states::<Promise>(&[&second, &second]), Ok(()));
        assert!(check_states::<Promise>(&[&second, &second, &first]).is_err());
    }
}
