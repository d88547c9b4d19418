//! One KEK generation in a token, and the three ways in which it can protect a record key.
//!
//! With AES-GCM, the token encrypts the record key itself. Otherwise it computes a value from a random salt: it wraps the
//! salt as a key, or signs it. Both always give the same value, and only this key can give it. A key that is derived from
//! that value encrypts the record key with AES-GCM-SIV. So nobody can wrap a record key with a public key.

use std::fmt;

use aws_lc_rs::hmac;
use cryptoki::context::Pkcs11;
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::aead::GcmParams;
use cryptoki::mechanism::{Mechanism, MechanismType};
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::Session;
use cryptoki::slot::Slot;
use warifu_threshold::wiping_stack;
use zeroize::Zeroizing;

use super::file_kek::random;
use super::provider::{KekError, RECORD_KEY_LEN, WrappedKey};
use super::sealer::{Cipher, NONCE_LEN};
use super::token_nonce;

/// Bits of a GCM tag.
const TAG_BITS: u64 = 128;
const SALT_LEN: usize = 32;
/// Begins what an RSA key signs.
const SIGNED_PREFIX: &[u8] = b"warifu-kek-v1";
/// The lengths of a new RSA key, the preferred one first. Many TPMs have only the second.
const RSA_BITS: [u64; 2] = [3072, 2048];
/// The stack that is overwritten after a key has been derived. It is several times what that uses.
const DERIVATION_STACK_BYTES: usize = 16 * 1024;

/// The way in which a token's new keys protect record keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TokenMethod {
    AesGcm,
    AesKeyWrap,
    Rsa { bits: u64 },
}

impl TokenMethod {
    /// Returns the first method whose mechanisms the token has.
    pub(super) fn of_token(module: &Pkcs11, slot: Slot) -> Result<Option<Self>, Error> {
        let listed = module.get_mechanism_list(slot)?;
        let has = |needed: [MechanismType; 2]| needed.iter().all(|mechanism| listed.contains(mechanism));
        if has([MechanismType::AES_KEY_GEN, MechanismType::AES_GCM]) {
            Ok(Some(Self::AesGcm))
        } else if has([MechanismType::AES_KEY_GEN, MechanismType::AES_KEY_WRAP_PAD]) {
            Ok(Some(Self::AesKeyWrap))
        } else if has([MechanismType::RSA_PKCS_KEY_PAIR_GEN, MechanismType::SHA256_RSA_PKCS]) {
            let longest = module.get_mechanism_info(slot, MechanismType::RSA_PKCS_KEY_PAIR_GEN)?.max_key_size() as u64;
            Ok(RSA_BITS.into_iter().find(|bits| *bits <= longest).map(|bits| Self::Rsa { bits }))
        } else {
            Ok(None)
        }
    }
}

impl fmt::Display for TokenMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AesGcm => f.write_str("AES-GCM"),
            Self::AesKeyWrap => f.write_str("AES key wrap"),
            Self::Rsa { bits } => write!(f, "RSA-{bits}"),
        }
    }
}

/// A key in a token. It keeps its way of working, whatever mechanisms the token gains later.
pub(super) struct TokenKey<'a> {
    session: &'a Session,
    handle: ObjectHandle,
    kind: Kind,
    id: Vec<u8>,
    pub(super) label: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Encrypting,
    Wrapping,
    Signing,
}

impl<'a> TokenKey<'a> {
    /// Lists the keys that have this id.
    pub(super) fn find(session: &'a Session, id: &[u8]) -> Result<Vec<Self>, KekError> {
        let mut keys = Vec::new();
        for class in [ObjectClass::SECRET_KEY, ObjectClass::PRIVATE_KEY] {
            let template = [Attribute::Class(class), Attribute::Token(true), Attribute::Id(id.to_vec())];
            for handle in session.find_objects(&template).map_err(failed("looking for keys"))? {
                let read = |attribute| session.get_attributes(handle, &[attribute]).map_err(failed("reading a key"));
                let Some(Attribute::Label(label)) = read(AttributeType::Label)?.pop() else { continue };
                let kind = if class == ObjectClass::PRIVATE_KEY {
                    Kind::Signing
                } else if read(AttributeType::Encrypt)? == [Attribute::Encrypt(false)] {
                    Kind::Wrapping
                } else {
                    Kind::Encrypting
                };
                keys.push(Self { session, handle, kind, id: id.to_vec(), label });
            }
        }
        Ok(keys)
    }

    /// Generates a key and tries it. A key that fails is destroyed, so that the token is as it was.
    pub(super) fn generate(
        session: &'a Session,
        method: TokenMethod,
        id: &[u8],
        label: &str,
    ) -> Result<Self, KekError> {
        let (id, label) = (id.to_vec(), label.as_bytes().to_vec());
        let stored = [Attribute::Token(true), Attribute::Id(id.clone()), Attribute::Label(label.clone())];
        let confined = [Attribute::Private(true), Attribute::Sensitive(true), Attribute::Extractable(false)];
        let (kind, handle) = if let TokenMethod::Rsa { bits } = method {
            // tpm2-pkcs11 refuses CKA_VERIFY for a key that cannot decrypt.
            let public = [Attribute::ModulusBits(bits.into()), Attribute::PublicExponent(vec![1, 0, 1])];
            let uses = [Attribute::Sign(true), Attribute::Decrypt(false), Attribute::Unwrap(false)];
            let (public, private) = ([&stored[..], &public].concat(), [&stored[..], &confined, &uses].concat());
            let pair = session.generate_key_pair(&Mechanism::RsaPkcsKeyPairGen, &public, &private);
            (Kind::Signing, pair.map(|(_, private)| private))
        } else {
            let wraps = method == TokenMethod::AesKeyWrap;
            let aes = [
                Attribute::Class(ObjectClass::SECRET_KEY),
                Attribute::KeyType(KeyType::AES),
                Attribute::ValueLen((RECORD_KEY_LEN as u64).into()),
                Attribute::Modifiable(false),
                Attribute::Encrypt(!wraps),
                Attribute::Decrypt(!wraps),
                Attribute::Wrap(wraps),
                Attribute::Unwrap(false),
            ];
            let key = session.generate_key(&Mechanism::AesKeyGen, &[&stored[..], &confined, &aes].concat());
            (if wraps { Kind::Wrapping } else { Kind::Encrypting }, key)
        };
        let key = Self { session, handle: handle.map_err(failed("generating a key"))?, kind, id, label };
        if let Err(error) = key.try_out() {
            // The first failure says more than a second one would.
            let _ = key.destroy();
            return Err(error);
        }
        Ok(key)
    }

    /// Wraps and unwraps a random key.
    pub(super) fn try_out(&self) -> Result<(), KekError> {
        let key = random()?;
        if self.unwrap(&self.wrap(&key, &self.label)?, &self.label)? == Some(key) {
            Ok(())
        } else {
            Err(self.unfit("it does not give back the key that it has wrapped".to_owned()))
        }
    }

    pub(super) fn wrap(&self, key: &[u8; RECORD_KEY_LEN], context: &[u8]) -> Result<WrappedKey, KekError> {
        self.check_confined()?;
        if self.kind == Kind::Encrypting {
            let encrypt = |nonce: &mut [u8]| {
                let params = GcmParams::new(nonce, context, TAG_BITS.into())?;
                self.session.encrypt(&Mechanism::AesGcm(params), self.handle, key)
            };
            return token_nonce::wrap(*random()?, encrypt).map_err(failed("wrapping with AES-GCM"));
        }
        // Each salt gives a key of its own, so the nonce can be fixed.
        let salt = random()?;
        let sealed = self.derive(&salt)?.encrypt([0; NONCE_LEN], context, key)?;
        Ok(WrappedKey([&salt[..], &sealed].concat()))
    }

    /// Returns `None` unless this key has wrapped these bytes with this context.
    pub(super) fn unwrap(
        &self,
        wrapped: &WrappedKey,
        context: &[u8],
    ) -> Result<Option<Zeroizing<[u8; RECORD_KEY_LEN]>>, KekError> {
        self.check_confined()?;
        let plain = if self.kind == Kind::Encrypting {
            self.decrypt(wrapped, context)?
        } else {
            let Some((salt, sealed)) = wrapped.0.split_first_chunk() else { return Ok(None) };
            self.derive(salt)?.decrypt([0; NONCE_LEN], context, sealed)
        };
        Ok(plain.and_then(|plain| plain.as_slice().try_into().ok().map(Zeroizing::new)))
    }

    /// Destroys the key, and then its public half, if the token has not done that too.
    pub(super) fn destroy(self) -> Result<(), KekError> {
        self.session.destroy_object(self.handle).map_err(failed("destroying a key"))?;
        if self.kind == Kind::Signing {
            let public =
                [Attribute::Class(ObjectClass::PUBLIC_KEY), Attribute::Id(self.id), Attribute::Label(self.label)];
            for handle in self.session.find_objects(&public).map_err(failed("looking for keys"))? {
                self.session.destroy_object(handle).map_err(failed("destroying a public key"))?;
            }
        }
        Ok(())
    }

    fn decrypt(&self, wrapped: &WrappedKey, context: &[u8]) -> Result<Option<Zeroizing<Vec<u8>>>, KekError> {
        let Some((nonce, ciphertext)) = token_nonce::split(wrapped) else { return Ok(None) };
        let mut nonce = nonce.to_vec();
        let params = GcmParams::new(&mut nonce, context, TAG_BITS.into()).map_err(failed("preparing AES-GCM"))?;
        match self.session.decrypt(&Mechanism::AesGcm(params), self.handle, ciphertext) {
            Ok(plain) => Ok(Some(Zeroizing::new(plain))),
            // Tokens say one of these for a tag that is wrong.
            Err(Error::Pkcs11(
                RvError::GeneralError | RvError::EncryptedDataInvalid | RvError::EncryptedDataLenRange,
                _,
            )) => Ok(None),
            Err(source) => Err(failed("unwrapping with AES-GCM")(source)),
        }
    }

    /// Derives a key from the token's value for this salt, by the first step of HKDF (RFC 5869).
    fn derive(&self, salt: &[u8; SALT_LEN]) -> Result<Cipher, KekError> {
        let value = Zeroizing::new(if self.kind == Kind::Signing {
            let signed = [SIGNED_PREFIX, salt].concat();
            self.session.sign(&Mechanism::Sha256RsaPkcs, self.handle, &signed).map_err(failed("signing with RSA"))?
        } else {
            self.wrap_salt(salt).map_err(failed("wrapping with AES key wrap"))?
        });
        wiping_stack::<DERIVATION_STACK_BYTES, _>(|| {
            let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, salt), &value);
            Cipher::new(derived.as_ref().try_into().map_err(|_| KekError::Library)?)
        })
    }

    fn wrap_salt(&self, salt: &[u8; SALT_LEN]) -> Result<Vec<u8>, Error> {
        // This object ends with the session.
        let salt = self.session.create_object(&[
            Attribute::Class(ObjectClass::SECRET_KEY),
            Attribute::KeyType(KeyType::AES),
            Attribute::Token(false),
            Attribute::Extractable(true),
            Attribute::Value(salt.to_vec()),
        ])?;
        self.session.wrap_key(&Mechanism::AesKeyWrapPad, self.handle, salt)
    }

    /// Fails unless the token says that it has generated the key, and could never give it out.
    fn check_confined(&self) -> Result<(), KekError> {
        let needed = [Attribute::Local(true), Attribute::AlwaysSensitive(true), Attribute::NeverExtractable(true)];
        let asked = needed.each_ref().map(Attribute::attribute_type);
        let found = self.session.get_attributes(self.handle, &asked).map_err(failed("reading a key"))?;
        match needed.iter().find(|attribute| !found.contains(attribute)) {
            Some(lacking) => {
                let name = lacking.attribute_type();
                Err(self.unfit(format!("the token does not give it the attribute {name}, so copies of it may exist")))
            }
            None => Ok(()),
        }
    }

    pub(super) fn unfit(&self, reason: String) -> KekError {
        KekError::Unfit { label: self.label.escape_ascii().to_string(), reason }
    }
}

pub(super) fn failed(doing: &'static str) -> impl FnOnce(Error) -> KekError {
    move |code| KekError::Token { doing, code: Box::new(code) }
}
