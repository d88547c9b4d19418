//! An ECDSA key pair on a token that needs no certificate, as officers have.

use std::fmt;
use std::path::{Path, PathBuf};

use aws_lc_rs::digest::{SHA256, SHA384, digest};
use cryptoki::error::Error;
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;
use der::asn1::OctetStringRef;
use der::{Decode as _, Encode as _};
use serde::{Deserialize, Serialize};
use warifu_protocol::{Blob, PublicKey};

use super::module::Module;
use super::select::{Token, TokenName, only_token, present};
use crate::card::error::{CardError, ObjectKind};
use crate::card::pin::Pin;

/// The location of a key pair on a token. It contains no secret.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenKeyLocation {
    /// The shared library to load. It runs inside this process and sees the PIN.
    pub module: PathBuf,
    pub token_label: String,
    /// With the label, it keeps the PIN from being tried on somebody else's token.
    pub token_serial: String,
    /// `CKA_ID` of the key pair.
    pub key_id: Blob,
}

/// A key on a token, with its PIN. Each signature is one login, and is verified before it is returned.
pub struct TokenKey {
    token: Token,
    location: TokenKeyLocation,
    public: PublicKey,
    pin: Pin,
}

impl TokenKey {
    /// Finds the P-256 or P-384 key pair labelled `key_label`, or generates a P-256 pair that cannot leave the token.
    /// Without `token_label`, only one token may be present.
    pub fn find_or_generate(
        module: PathBuf,
        token_label: Option<&str>,
        key_label: &str,
        pin: Pin,
    ) -> Result<Self, CardError> {
        let wanted = token_label.map_or_else(|| "the default selection".to_owned(), |label| format!("label `{label}`"));
        let token = Token::find(&module, wanted, |name| token_label.is_none_or(|it| it == name.label))?;
        let (key_id, public) = token.logged_in(&pin, true, |session| {
            let failed = |error| token.failed("preparing the key on the token", error);
            let template = [Attribute::Class(ObjectClass::PUBLIC_KEY), Attribute::Label(key_label.into())];
            let object = match session.find_objects(&template).map_err(failed)?[..] {
                [] => generate(session, key_label).map_err(|error| CardError::NotGenerated {
                    label: key_label.to_owned(),
                    source: failed(error).into(),
                })?,
                [object] => object,
                ref several => {
                    return Err(CardError::SeveralObjects {
                        token: token.name.to_string(),
                        what: ObjectKind::PrivateKey,
                        wanted: format!("labelled `{key_label}`"),
                        matching: format!("{} key pairs", several.len()),
                    });
                }
            };
            let found = read_public(session, object).map_err(failed)?;
            found.ok_or_else(|| token.lacks_key(format!("labelled `{key_label}` on P-256 or P-384")))
        })?;
        let TokenName { label, serial, .. } = token.name.clone();
        let location = TokenKeyLocation { module, token_label: label, token_serial: serial, key_id: Blob(key_id) };
        Self { token, location, public, pin }.tested()
    }

    /// Finds the token, and checks the PIN and the key with one signature.
    pub fn open(location: &TokenKeyLocation, public: PublicKey, pin: Pin) -> Result<Self, CardError> {
        let TokenKeyLocation { module, token_label, token_serial, .. } = location;
        let wanted = format!("label `{token_label}` and serial number `{token_serial}`");
        let is_it = |name: &TokenName| name.label == *token_label && name.serial == *token_serial;
        let token = Token::find(module, wanted, is_it)?;
        Self { token, location: location.clone(), public, pin }.tested()
    }

    #[must_use]
    pub const fn location(&self) -> &TokenKeyLocation {
        &self.location
    }

    #[must_use]
    pub const fn public(&self) -> PublicKey {
        self.public
    }

    /// Signs `message` as r ‖ s. Blocks as long as the token does.
    pub fn sign(&self, message: &[u8]) -> Result<Blob, CardError> {
        let hash = if matches!(self.public, PublicKey::EcdsaP384(_)) { &SHA384 } else { &SHA256 };
        let id = self.location.key_id.as_slice();
        let signature = self.token.logged_in(&self.pin, false, |session| {
            let failed = |error| self.token.failed("signing with the token", error);
            let template = [Attribute::Class(ObjectClass::PRIVATE_KEY), Attribute::Id(id.to_vec())];
            let key = session.find_objects(&template).map_err(failed)?.into_iter().next();
            let key = key.ok_or_else(|| self.token.lacks_key(format!("with id {}", hex::encode(id))))?;
            session.sign(&Mechanism::Ecdsa, key, digest(hash, message).as_ref()).map_err(failed)
        })?;
        self.public.verify(message, &signature).map_err(|_| self.token.lacks_key(format!("for {}", self.public)))?;
        Ok(Blob(signature))
    }

    fn tested(self) -> Result<Self, CardError> {
        self.sign(TEST_MESSAGE).map(|_| self)
    }
}

impl fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenKey").field("location", &self.location).finish_non_exhaustive()
    }
}

impl Token {
    fn find(module: &Path, wanted: String, is_it: impl Fn(&TokenName) -> bool) -> Result<Self, CardError> {
        let module = Module::load(module)?;
        let present = module.search(present)?;
        let matching: Vec<_> = present.iter().filter(|(_, name)| is_it(name)).cloned().collect();
        let (slot, name) = only_token(matching, &present, wanted)?;
        Ok(Self { module, slot, name })
    }

    /// Runs `work` between a login and a logout.
    fn logged_in<T>(
        &self,
        pin: &Pin,
        writes: bool,
        work: impl FnOnce(&Session) -> Result<T, CardError>,
    ) -> Result<T, CardError> {
        let pkcs11 = self.module.lock();
        let failed = |error| self.failed("logging in to the token", error);
        self.flags().map_err(failed)?.check_pin(pin)?;
        let session = if writes { pkcs11.open_rw_session(self.slot) } else { pkcs11.open_ro_session(self.slot) };
        let session = session.map_err(failed)?;
        // A login left over from elsewhere in this process would let any PIN pass.
        let _ = session.logout();
        session.login(UserType::User, Some(&AuthPin::from(pin.as_str()))).map_err(failed)?;
        let outcome = work(&session);
        // A token that was removed is already logged out, and the outcome reports that.
        let _ = session.logout();
        outcome
    }

    fn failed(&self, doing: &'static str, failure: Error) -> CardError {
        self.classify(failure, doing, "ECDSA on P-256")
    }

    fn lacks_key(&self, wanted: String) -> CardError {
        let present = "other keys or none".to_owned();
        CardError::NoObject { token: self.name.to_string(), what: ObjectKind::PrivateKey, wanted, present }
    }
}

/// Generates a key pair, and returns its public half.
fn generate(session: &Session, label: &str) -> Result<ObjectHandle, Error> {
    let curve = const_oid::db::rfc5912::SECP_256_R_1.to_der().expect("an object identifier can be encoded");
    let id: [u8; 16] = rand::random();
    let both = [Attribute::Token(true), Attribute::Id(id.to_vec()), Attribute::Label(label.into())];
    let public = [Attribute::EcParams(curve), Attribute::Verify(true), Attribute::KeyType(KeyType::EC)];
    let private =
        [Attribute::Private(true), Attribute::Sensitive(true), Attribute::Extractable(false), Attribute::Sign(true)];
    let (public, private) = ([&both[..], &public].concat(), [&both[..], &private].concat());
    session.generate_key_pair(&Mechanism::EccKeyPairGen, &public, &private).map(|(public, _)| public)
}

/// Reads the id and the point of a public key; `None` if it is not on a supported curve.
fn read_public(session: &Session, object: ObjectHandle) -> Result<Option<(Vec<u8>, PublicKey)>, Error> {
    let attributes = session.get_attributes(object, &[AttributeType::Id, AttributeType::EcPoint])?;
    let [Attribute::Id(id), Attribute::EcPoint(point)] = &attributes[..] else { return Ok(None) };
    let parse = |point: &[u8]| PublicKey::ecdsa_p256(point).or_else(|_| PublicKey::ecdsa_p384(point)).ok();
    // The standard wraps the point in an OCTET STRING, but some modules do not.
    let key = parse(point).or_else(|| parse(OctetStringRef::from_der(point).ok()?.as_bytes()));
    Ok(key.map(|key| (id.clone(), key)))
}

/// Signed to check the PIN and the key. No signed object of the protocol begins like this.
const TEST_MESSAGE: &[u8] = b"warifu token key test";
