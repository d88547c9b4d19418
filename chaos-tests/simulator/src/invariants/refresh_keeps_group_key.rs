//! The public key under a handle never changes once it is there.

use std::collections::BTreeMap;

use warifu_protocol::CredentialId;

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    keys: BTreeMap<CredentialId, [u8; 32]>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        let Fact::Committed { .. } = fact else { return Ok(()) };
        for (id, record) in ground.keys {
            let Some(key) = &record.key else { continue };
            if self.keys.insert(*id, key.group_key).is_some_and(|before| before != key.group_key) {
                return Err(format!("credential {id} has another key"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use warifu_core::registry::CredentialKey;

    #[test]
    fn another_key_is_a_breach() {
        let key = |byte| CredentialKey { group_key: [byte; 32], public_key_package: Vec::new().into() };
        let [first, second] = [1, 2].map(|byte| with_credential(|record| record.key = Some(key(byte))));
        assert_eq!(check_states::<Promise>(&[&first]), Ok(()));
        assert!(check_states::<Promise>(&[&first, &second]).is_err());
    }
}
