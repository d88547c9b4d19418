//! Private RSA keys in this process's memory, until they are dealt.

use std::collections::BTreeMap;

use warifu_protocol::{Enrolment, KeyMaking, KeyToDeal, Sha256};
use warifu_threshold::rsa::{PublicKey, SecretKey};

/// RSA keys that this process has, by their identifiers.
#[derive(Default)]
pub struct KeysInMemory(BTreeMap<Sha256, SecretKey>);

impl FromIterator<SecretKey> for KeysInMemory {
    fn from_iter<I: IntoIterator<Item = SecretKey>>(keys: I) -> Self {
        Self(keys.into_iter().map(|key| (Sha256::new(key.public_key().id().0), key)).collect())
    }
}

impl KeysInMemory {
    /// Stores a key, and returns its entry for an order.
    pub fn add(&mut self, enrolment: Enrolment, key: SecretKey, made: KeyMaking) -> KeyToDeal {
        let to_deal = key_to_deal(enrolment, key.public_key(), made);
        self.0.insert(to_deal.key, key);
        to_deal
    }

    pub(crate) fn get(&self, id: Sha256) -> Option<&SecretKey> {
        self.0.get(&id)
    }
}

/// Returns a key's entry for an order, without a certificate.
pub(crate) fn key_to_deal(enrolment: Enrolment, public: &PublicKey, made: KeyMaking) -> KeyToDeal {
    let (key, bits) = (Sha256::new(public.id().0), public.bits() as u16);
    KeyToDeal { enrolment, key, bits, made, certificate: None, intermediates: Vec::new() }
}

impl std::fmt::Debug for KeysInMemory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "KeysInMemory({} keys)", self.0.len())
    }
}
