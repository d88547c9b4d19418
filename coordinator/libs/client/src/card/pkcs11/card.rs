//! One token and one key on it.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;
use warifu_protocol::AuthenticatorKind;

use super::classify::TokenFlags;
use super::module::Module;
use super::objects::{
    CardCertificate, certificates, choose_key, choose_signature_certificate, ids_of_public_key, private_keys, trimmed,
};
use super::select::{
    ObjectSelector, Pkcs11Options, SLOTS_MAX, Token, find_certificate, find_signature_token, find_token,
};
use crate::card::algorithm::{CardAlgorithm, CardPublicKey};
use crate::card::error::CardError;
use crate::card::interface::{Card, CardDescription, PinEntry, PinState, check_message};
use crate::card::pin::{Pin, PinPrompt, PinShape};

/// A card reached over PKCS#11.
///
/// Hashing and padding happen here and the card gets a DigestInfo through the bare `CKM_RSA_PKCS`, or a digest through
/// `CKM_ECDSA`: the My Number Card offers nothing more. Each signature is a login, one signing and a logout, and is
/// verified under the certificate before it is returned.
///
/// # Security
/// The module is native code inside this process and sees the PIN.
pub struct Pkcs11Card {
    token: Token,
    /// The path of the module.
    path: PathBuf,
    certificate: CardCertificate,
    key: CardPublicKey,
    /// The private key, if one was selected explicitly.
    private_key: Option<ObjectSelector>,
    /// Asks for the PIN if entry on the reader's keypad fails.
    prompt: Option<PinPrompt>,
}

impl Pkcs11Card {
    /// Loads the module, finds the token and reads the certificate, without a PIN. Blocks as long as the reader does.
    ///
    /// # Errors
    /// [`CardError::NoModule`], [`CardError::NoToken`], [`CardError::SeveralTokens`], [`CardError::NoObject`],
    /// [`CardError::SeveralObjects`], [`CardError::UnsupportedKey`], or a failure of the module.
    pub fn open(options: &Pkcs11Options) -> Result<Self, CardError> {
        let module = Module::load(&options.module)?;
        let (slot, name, certificate) = module.search(|pkcs11| {
            let (slot, token) = find_token(pkcs11, options)?;
            let certificate = find_certificate(pkcs11, slot, &token, options.certificate.as_ref())?;
            Ok((slot, token, certificate))
        })?;
        let key = CardPublicKey::from_certificate(&certificate.der)?;
        let (path, private_key) = (options.module.clone(), options.private_key.clone());
        Ok(Self { token: Token { module, slot, name }, path, certificate, key, private_key, prompt: None })
    }

    /// As [`Self::open`], for the card's signature key. It logs in to read the certificate, which a My Number Card
    /// hides until then. Only the module and the token of `options` count.
    ///
    /// # Errors
    /// As [`Self::open`] and [`Card::sign`].
    pub fn open_for_signature(options: &Pkcs11Options, pin: &Pin) -> Result<Self, CardError> {
        // The search may be repeated, so the PIN is tried outside it.
        let token = find_signature_token(options)?;
        let found = {
            let pkcs11 = token.module.lock();
            let failed = |e| token.classify(e, "reading the card's signature certificate", "reading of certificates");
            token.flags().unwrap_or_default().check_pin(pin)?;
            let session = pkcs11.open_ro_session(token.slot).map_err(failed)?;
            session.login(UserType::User, typed_here(pin).as_ref()).map_err(failed)?;
            let found = certificates(&session);
            // A card that was removed is already logged out.
            let _ = session.logout();
            found.map_err(failed)?
        };
        let certificate = choose_signature_certificate(&found, &token.name)?;
        let key = CardPublicKey::from_certificate(&certificate.der)?;
        let path = options.module.clone();
        Ok(Self { token, path, certificate, key, private_key: None, prompt: None })
    }

    /// Returns the state of the PIN that [`Self::open_for_signature`] would try.
    pub(crate) fn signature_pin_state(options: &Pkcs11Options) -> Result<PinState, CardError> {
        Ok(find_signature_token(options)?.flags().map_or(PinState::Unknown, TokenFlags::pin_state))
    }

    /// Sets the prompt that is used if PIN entry on the reader's keypad fails. By default that failure is an error.
    #[must_use]
    pub fn with_prompt(self, prompt: Option<PinPrompt>) -> Self {
        Self { prompt, ..self }
    }

    fn failed(&self, doing: &'static str, failure: Error) -> CardError {
        let mechanism = match self.key.algorithm() {
            CardAlgorithm::RsaSha256 => "CKM_RSA_PKCS",
            CardAlgorithm::EcdsaP384Sha384 => "CKM_ECDSA",
        };
        self.token.classify(failure, doing, mechanism)
    }

    fn log_in(&self, session: &Session, pin: &Pin) -> Result<(), CardError> {
        let login = || session.login(UserType::User, typed_here(pin).as_ref());
        let outcome = match login() {
            // A login left over from elsewhere in this process would let any PIN pass.
            Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => session.logout().and_then(|()| login()),
            other => other,
        };
        outcome.map_err(|e| match self.failed("logging in to the card", e) {
            // The PIN was not wrong and the card is present: some modules announce a keypad and do not read it.
            CardError::Token { source, .. } if pin.is_on_reader() => {
                CardError::ReaderEntry { token: self.token.name.to_string(), source }
            }
            error => error,
        })
    }

    fn sign_logged_in(&self, session: &Session, pin: &Pin, message: &[u8]) -> Result<Vec<u8>, CardError> {
        let doing = "signing with the card";
        let failed = |e| match e {
            // OpenSC reports a card that is pulled in the middle of a command in this way.
            Error::Pkcs11(RvError::GeneralError, _) => CardError::TokenRemoved { token: self.token.name.to_string() },
            e => self.failed(doing, e),
        };
        let private_key = self.find_private_key(session).map_err(failed)??;
        let algorithm = self.key.algorithm();
        if wants_pin_each_time(session, private_key) {
            // The PIN is due after the operation has started, so the module has to hash as well as sign.
            let mechanism = match algorithm {
                CardAlgorithm::RsaSha256 => Mechanism::Sha256RsaPkcs,
                CardAlgorithm::EcdsaP384Sha384 => Mechanism::EcdsaSha384,
            };
            let signed = session
                .sign_init(&mechanism, private_key)
                .and_then(|()| session.login(UserType::ContextSpecific, typed_here(pin).as_ref()))
                .and_then(|()| session.sign_update(message))
                .and_then(|()| session.sign_final());
            match signed.map_err(failed) {
                // Other HPKI programs use the bare mechanism right after the login, so a module may have no other.
                Err(CardError::UnsupportedMechanism { .. }) => {}
                outcome => return outcome,
            }
        }
        let mechanism = match algorithm {
            CardAlgorithm::RsaSha256 => Mechanism::RsaPkcs,
            CardAlgorithm::EcdsaP384Sha384 => Mechanism::Ecdsa,
        };
        session.sign(&mechanism, private_key, &algorithm.card_input(message)).map_err(failed)
    }

    /// Finds the certificate's private key. The session must be logged in, because a card may hide its keys until then.
    fn find_private_key(&self, session: &Session) -> Result<Result<ObjectHandle, CardError>, Error> {
        let (keys, public_ids) = (private_keys(session)?, ids_of_public_key(session, &self.key)?);
        Ok(choose_key(&keys, self.private_key.as_ref(), &self.certificate, &self.key, &public_ids, &self.token.name))
    }
}

impl Card for Pkcs11Card {
    fn describe(&self) -> CardDescription {
        let flags = self.token.flags().ok();
        CardDescription {
            name: format!("card {}", self.token.name),
            location: self.path.display().to_string(),
            trial: false,
            kind: kind_of_certificate(&self.certificate.der),
            pin_state: flags.map_or(PinState::Unknown, TokenFlags::pin_state),
            pin_entry: flags.map_or(PinEntry::Here, TokenFlags::pin_entry),
        }
    }

    fn certificate(&mut self) -> Result<Vec<u8>, CardError> {
        Ok(self.certificate.der.clone())
    }

    fn sign(&mut self, pin: &Pin, message: &[u8]) -> Result<Vec<u8>, CardError> {
        check_message(message)?;
        let typed;
        let pkcs11 = self.token.module.lock();
        let flags = self.token.flags().map_err(|e| self.failed("reading the card's status", e))?;
        let check =
            |pin| flags.check_pin(pin).and_then(|()| PinShape::of_certificate(&self.certificate.der).check(pin));
        check(pin)?;
        let session =
            pkcs11.open_ro_session(self.token.slot).map_err(|e| self.failed("opening a session with the card", e))?;
        let pin = match self.log_in(&session, pin) {
            Err(CardError::ReaderEntry { .. }) if let Some(prompt) = self.prompt => {
                typed = prompt(&format!("PIN entry on the reader failed. PIN for {}: ", self.describe()))?;
                check(&typed)?;
                self.log_in(&session, &typed)?;
                &typed
            }
            outcome => {
                outcome?;
                pin
            }
        };
        let signed = self.sign_logged_in(&session, pin, message);
        // A card that was removed is already logged out, and the result of signing reports that.
        let _ = session.logout();
        let signature = signed?;
        if !self.key.verifies(message, &signature) {
            return Err(CardError::KeyMismatch);
        }
        Ok(signature)
    }
}

impl fmt::Debug for Pkcs11Card {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pkcs11Card")
            .field("module", &self.path)
            .field("token", &self.token.name)
            .field("certificate", &hex::encode(&self.certificate.id))
            .finish_non_exhaustive()
    }
}

/// Names of the readers that a module sees, with a card in them or without.
///
/// # Errors
/// [`CardError::NoModule`], or a failure of the module.
pub fn readers(module: &Path) -> Result<BTreeSet<String>, CardError> {
    Module::load(module)?.search(|pkcs11| {
        let slots =
            pkcs11.get_all_slots().map_err(|source| CardError::Token { doing: "listing the readers", source })?;
        let names = slots.into_iter().take(SLOTS_MAX).filter_map(|slot| pkcs11.get_slot_info(slot).ok());
        Ok(names.map(|info| trimmed(info.slot_description())).collect())
    })
}

/// Tells a card's kind from its certificate, since one module may serve both kinds.
fn kind_of_certificate(der: &[u8]) -> Option<AuthenticatorKind> {
    const JPKI_POLICIES: &str = "1.2.392.200149.";
    let certificate = warifu_pki::Certificate::parse(der).ok()?;
    if certificate.policies().iter().any(|policy| policy.to_string().starts_with(JPKI_POLICIES)) {
        return Some(AuthenticatorKind::MyNumberCard);
    }
    certificate.hc_roles().is_ok_and(|roles| !roles.is_empty()).then_some(AuthenticatorKind::HpkiCard)
}

/// Returns the PIN for the module, or `None` if the person types it on the reader.
fn typed_here(pin: &Pin) -> Option<AuthPin> {
    (!pin.is_on_reader()).then(|| AuthPin::from(pin.as_str()))
}

/// Returns whether the key has `CKA_ALWAYS_AUTHENTICATE`, as signing keys of HPKI cards do.
fn wants_pin_each_time(session: &Session, key: ObjectHandle) -> bool {
    let attributes = session.get_attributes(key, &[AttributeType::AlwaysAuthenticate]).unwrap_or_default();
    attributes.contains(&Attribute::AlwaysAuthenticate(true))
}
