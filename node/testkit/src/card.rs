//! Test cards and their signatures.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _, RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RsaEncoding,
    RsaKeyPair,
};
use der::Decode;
use num_bigint::BigUint;
use pkcs1::RsaPrivateKey;
use pkcs8::PrivateKeyInfo;
use rcgen::{CertificateParams, PKCS_ECDSA_P384_SHA384, PKCS_RSA_SHA256};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{
    AuthenticatorKind, Binding, Blob, BoundCardApproval, CertificateHash, Challenge, ClusterId, CredentialId,
    OrderCommand, PublicKey, Purpose, SessionOpening, Statement, UnixMillis,
};

use crate::{Ca, DESK, HOUR, RawKey, TestSigner, name, trial_key_der};

/// A card with its certificate.
pub struct Card {
    pub kind: AuthenticatorKind,
    pub der: Blob,
    pub serial: u64,
    key: CardKey,
}

enum CardKey {
    Rsa(RsaKeyPair),
    P384(EcdsaKeyPair),
}

impl Card {
    /// A My Number Card of today.
    pub fn rsa(ca: &Ca, serial: u64, edit: impl FnOnce(&mut CertificateParams)) -> Self {
        let key = RsaKeyPair::from_pkcs8(trial_key_der(0)).unwrap();
        let public = RawKey(&PKCS_RSA_SHA256, key.public_key().as_ref().to_vec());
        let der = ca.issue_card(serial, &public, edit);
        Self { kind: AuthenticatorKind::MyNumberCard, der, serial, key: CardKey::Rsa(key) }
    }

    /// The same from a CA that is not the kit's: `issue` is given the card's SubjectPublicKeyInfo.
    pub fn rsa_from<E>(serial: u64, issue: impl FnOnce(&[u8]) -> Result<Vec<u8>, E>) -> Result<Self, E> {
        let key = RsaKeyPair::from_pkcs8(trial_key_der(0)).unwrap();
        let der = Blob(issue(key.public_key().as_der().unwrap().as_ref())?);
        Ok(Self { kind: AuthenticatorKind::MyNumberCard, der, serial, key: CardKey::Rsa(key) })
    }

    /// A card of the next generation.
    pub fn p384(ca: &Ca, serial: u64, edit: impl FnOnce(&mut CertificateParams)) -> Self {
        let key = EcdsaKeyPair::generate(&ECDSA_P384_SHA384_FIXED_SIGNING).unwrap();
        let public = RawKey(&PKCS_ECDSA_P384_SHA384, key.public_key().as_ref().to_vec());
        let der = ca.issue_card(serial, &public, edit);
        Self { kind: AuthenticatorKind::MyNumberCard, der, serial, key: CardKey::P384(key) }
    }

    /// The same card, said to be of another kind.
    pub fn of_kind(mut self, kind: AuthenticatorKind) -> Self {
        self.kind = kind;
        self
    }

    pub fn hash(&self) -> CertificateHash {
        CertificateHash::new(sha256(self.der.as_slice()))
    }

    pub fn sign(&self, message: &[u8]) -> Blob {
        match &self.key {
            CardKey::Rsa(key) => rsa_sign(key, &RSA_PKCS1_SHA256, message),
            CardKey::P384(key) => Blob(key.sign(&SystemRandom::new(), message).unwrap().as_ref().to_vec()),
        }
    }

    /// An order that binds it to a credential, agreed to by a card that is bound already where there is one.
    pub fn binding(&self, cluster: ClusterId, credential: CredentialId, bound: Option<&Self>) -> OrderCommand {
        let binding =
            Binding { cluster, credential, kind: self.kind, card: self.hash(), nonce: Challenge::new([7; 32]) };
        let message = binding.message();
        let agree =
            |bound: &Self| BoundCardApproval { certificate: bound.der.clone(), signature: bound.sign(&message) };
        OrderCommand::BindAuthenticator {
            certificate: self.der.clone(),
            intermediates: Vec::new(),
            card_signature: self.sign(&message),
            bound_card: bound.map(agree),
            binding,
        }
    }

    /// The statement with the signatures of this card, the terminal and the session's key.
    pub fn opening(&self, statement: Statement, terminal: &TestSigner, session: &TestSigner) -> SessionOpening {
        SessionOpening {
            card_certificate: self.der.clone(),
            intermediates: Vec::new(),
            card_signature: self.sign(&statement.message()),
            terminal_signature: terminal.sign(&statement.terminal_message()),
            possession: session.sign(&statement.possession_message()),
            ocsp: None,
            statement,
        }
    }

    /// As an RSA card would with SHA-384, which cards are not asked for.
    pub fn sign_sha384(&self, message: &[u8]) -> Blob {
        match &self.key {
            CardKey::Rsa(key) => rsa_sign(key, &RSA_PKCS1_SHA384, message),
            CardKey::P384(_) => panic!("an RSA card is needed"),
        }
    }

    /// A valid RSASSA-PKCS1-v1_5 signature with SHA-1. No library makes one any more, so the padding and the power are
    /// computed here.
    pub fn sign_sha1(&self, message: &[u8]) -> Blob {
        const SHA1_DIGEST_INFO: [u8; 15] =
            [0x30, 0x21, 0x30, 0x09, 0x06, 0x05, 0x2b, 0x0e, 0x03, 0x02, 0x1a, 0x05, 0x00, 0x04, 0x14];
        let info = PrivateKeyInfo::from_der(trial_key_der(0)).unwrap();
        let key = RsaPrivateKey::from_der(info.private_key).unwrap();
        let (modulus, exponent) =
            (BigUint::from_bytes_be(key.modulus.as_bytes()), BigUint::from_bytes_be(key.private_exponent.as_bytes()));
        let len = key.modulus.as_bytes().len();
        let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, message);
        let filling = len - 3 - SHA1_DIGEST_INFO.len() - hash.as_ref().len();
        let padded = [&[0, 1][..], &vec![0xff; filling], &[0], &SHA1_DIGEST_INFO, hash.as_ref()].concat();
        let power = BigUint::from_bytes_be(&padded).modpow(&exponent, &modulus).to_bytes_be();
        Blob([vec![0; len - power.len()], power].concat())
    }

    /// The public key as PKCS#1, for checks of the tests themselves.
    pub fn rsa_public(&self) -> Vec<u8> {
        match &self.key {
            CardKey::Rsa(key) => key.public_key().as_ref().to_vec(),
            CardKey::P384(_) => panic!("an RSA card is needed"),
        }
    }
}

/// For a session of eight hours and 100 signatures at the clinic's terminal.
pub fn statement(cluster: ClusterId, credential: CredentialId, session_key: PublicKey, from: UnixMillis) -> Statement {
    Statement {
        cluster,
        credential,
        session_key,
        facility: name("clinic-1"),
        terminal: DESK,
        purpose: Purpose::EPrescription,
        not_before: from,
        not_after: from.plus(8 * HOUR),
        max_signatures: 100,
        nonce: Challenge::new([1; 32]),
    }
}

fn rsa_sign(key: &RsaKeyPair, encoding: &'static dyn RsaEncoding, message: &[u8]) -> Blob {
    let mut signature = vec![0; key.public_modulus_len()];
    key.sign(encoding, &SystemRandom::new(), message, &mut signature).unwrap();
    Blob(signature)
}
