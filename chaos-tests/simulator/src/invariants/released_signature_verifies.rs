//! Every signature that a coordinator releases verifies strictly under a key of the credential, or under the key that is
//! being dealt to it. A document never has the signature of a next key.

use warifu_core::registry::{KeyReads as _, Registry as _};

use super::{Ground, Invariant};
use crate::cost::{self, Of};
use crate::fact::Fact;

#[derive(Debug, Default)]
pub(super) struct Promise;

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        let Fact::Signed(released) = fact else { return Ok(()) };
        let all = ground.truth.credential_keys(released.credential).map_err(|error| error.to_string())?;
        let was_in_use = |key| all.in_use == key || all.former.iter().any(|former| former.handle == key);
        let handles = all.handles().filter(|key| released.request.is_none() || was_in_use(*key));
        let keys = handles.filter_map(|key| ground.truth.key_record(key).ok()??.key);
        let being_dealt = ground.truth.key_being_dealt(released.credential).ok().flatten().map(|dealt| dealt.key());
        let verifies = keys.chain(being_dealt).any(|key| {
            let key = key.public_key();
            cost::of(Of::Signatures, || key.verify_threshold(&released.message.0, released.signature.as_slice()))
                .is_ok()
        });
        if verifies {
            return Ok(());
        }
        Err(format!("{} released a signature of {} that does not verify", released.coordinator, released.credential))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::super::testing_rsa::RsaDealt;
    use super::*;
    use crate::fact::Released;
    use warifu_core::registry::CredentialKey;

    fn check(key: &CredentialKey, signature: &[u8], change: impl FnOnce(&mut Released)) -> Result<(), String> {
        let truth = with_credential(|record| record.key = Some(key.clone()));
        let Fact::Signed(mut released) = signed(&[1, 2, 3]) else { unreachable!("that is what it makes") };
        released.signature = signature.to_vec().into();
        change(&mut released);
        Promise.check(&Fact::Signed(released), &ground(&truth))
    }

    #[test]
    fn a_signature_that_does_not_verify_is_a_breach() {
        assert!(check_all::<Promise>(&[signed(&[1, 2, 3])]).is_err(), "the state knows no such credential");
        let (dealt, rsa) = (Dealt::new(), RsaDealt::get());
        for (key, signature) in [(dealt.key(), dealt.sign(MESSAGE).signature.to_vec()), (rsa.key(), rsa.sign(MESSAGE))]
        {
            let check = |change: &dyn Fn(&mut Released)| check(&key, &signature, change);
            assert_eq!(check(&|_| {}), Ok(()));
            assert!(check(&|released| released.signature.0[0] ^= 1).is_err(), "a bit of its beginning");
            assert!(check(&|released| released.signature.0[32] ^= 1).is_err(), "a bit of its middle");
            assert!(check(&|released| released.message.0[0] ^= 1).is_err(), "a bit of the message");
        }
    }
}
