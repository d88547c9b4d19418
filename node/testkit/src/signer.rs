//! Keys of officers, terminals and sessions.

use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _,
};
use ed25519_dalek::{Signer as _, SigningKey};
use warifu_protocol::{Blob, PublicKey};

/// A key that signs as officers, terminals and sessions do.
#[derive(Clone)]
pub enum TestSigner {
    Ed25519(SigningKey),
    P256(Arc<EcdsaKeyPair>),
    P384(Arc<EcdsaKeyPair>),
}

impl TestSigner {
    pub fn ed25519(seed: u8) -> Self {
        Self::Ed25519(SigningKey::from_bytes(&[seed; 32]))
    }

    pub fn p256() -> Self {
        Self::P256(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap().into())
    }

    pub fn p384() -> Self {
        Self::P384(EcdsaKeyPair::generate(&ECDSA_P384_SHA384_FIXED_SIGNING).unwrap().into())
    }

    pub fn public(&self) -> PublicKey {
        match self {
            Self::Ed25519(key) => PublicKey::ed25519(key.verifying_key().to_bytes()).unwrap(),
            Self::P256(key) => PublicKey::ecdsa_p256(key.public_key().as_ref()).unwrap(),
            Self::P384(key) => PublicKey::ecdsa_p384(key.public_key().as_ref()).unwrap(),
        }
    }

    pub fn sign(&self, message: &[u8]) -> Blob {
        match self {
            Self::Ed25519(key) => Blob(key.sign(message).to_bytes().to_vec()),
            Self::P256(key) | Self::P384(key) => {
                Blob(key.sign(&SystemRandom::new(), message).unwrap().as_ref().to_vec())
            }
        }
    }
}
