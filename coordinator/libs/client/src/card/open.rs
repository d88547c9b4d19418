//! Opening a card by its name. A new kind of card gets its name here, beside an implementation of [`Card`].

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use warifu_protocol::AuthenticatorKind;

use super::error::CardError;
use super::interface::{Card, PinState};
use super::pin::{Pin, PinPrompt, PinShape};
use super::pkcs11::{Pkcs11Card, Pkcs11Options, TokenSelector, readers};
use super::software::SoftwareCard;

/// A card as settings and options name it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CardChoice {
    /// `mnc`, `hpki`, a PKCS#11 module, or a trial card's file.
    pub name: PathBuf,
    /// The name of its reader, or a part of it. The default is any reader.
    pub reader: Option<String>,
}

impl CardChoice {
    /// Chooses the card of this name on any reader.
    #[must_use]
    pub fn named(name: &Path) -> Self {
        Self { name: name.to_owned(), reader: None }
    }

    /// Opens the card. `prompt` asks for the PIN if entry on the reader's keypad fails.
    pub fn open(&self, prompt: Option<PinPrompt>) -> Result<Box<dyn Card>, CardError> {
        match self.module() {
            Some(module) => Ok(Box::new(Pkcs11Card::open(&self.options(module))?.with_prompt(prompt))),
            None => Ok(Box::new(SoftwareCard::open(&self.name)?)),
        }
    }

    /// Opens the card's signature key. A My Number Card shows that certificate only after its password, so this may use a
    /// try.
    pub fn open_for_signature(&self, pin: &Pin) -> Result<Box<dyn Card>, CardError> {
        let Some(module) = self.module() else {
            return Ok(Box::new(SoftwareCard::open(&SoftwareCard::signature_path(&self.name))?));
        };
        let kind = self.kind(self.open(None)?.as_ref());
        if kind == AuthenticatorKind::MyNumberCard {
            PinShape::SignaturePassword.check(pin)?;
        }
        Ok(Box::new(Pkcs11Card::open_for_signature(&self.options(signature_module(module, kind)), pin)?))
    }

    /// Returns the state of the signature key's PIN, without using a try.
    pub fn signature_pin_state(&self) -> Result<PinState, CardError> {
        let Some(module) = self.module() else {
            return Ok(SoftwareCard::open(&SoftwareCard::signature_path(&self.name))?.describe().pin_state);
        };
        let kind = self.kind(self.open(None)?.as_ref());
        Pkcs11Card::signature_pin_state(&self.options(signature_module(module, kind)))
    }

    /// Returns the kind of the card that [`Self::open`] opened.
    #[must_use]
    pub fn kind(&self, card: &dyn Card) -> AuthenticatorKind {
        card.describe().kind.or_else(|| kind_of(&self.name)).unwrap_or(AuthenticatorKind::MyNumberCard)
    }

    /// Returns the card's PKCS#11 module, or `None` for a trial card.
    #[must_use]
    pub fn module(&self) -> Option<PathBuf> {
        let file = self.name.file_name()?.to_string_lossy().to_lowercase();
        let is_library = [".so", ".dll", ".dylib"].iter().any(|ending| file.ends_with(ending)) || file.contains(".so.");
        kind_of(&self.name)
            .map(|kind| Pkcs11Options::of_kind(kind).module)
            .or_else(|| is_library.then(|| self.name.clone()))
    }

    /// Returns the names of the readers that could hold the card. A trial card has none.
    pub fn readers(&self) -> Result<BTreeSet<String>, CardError> {
        let mut all = self.module().map_or_else(|| Ok(BTreeSet::new()), |module| readers(&module))?;
        all.retain(|name| name.contains(self.reader.as_deref().unwrap_or_default()));
        Ok(all)
    }

    fn options(&self, module: PathBuf) -> Pkcs11Options {
        Pkcs11Options {
            module,
            token: self.reader.clone().map(TokenSelector::Reader),
            certificate: None,
            private_key: None,
        }
    }
}

/// Returns the module for the signature key of a card that `module` has opened. An issuer's module serves one key, and
/// would take the password for a wrong PIN.
fn signature_module(module: PathBuf, kind: AuthenticatorKind) -> PathBuf {
    let serves_both = module.file_name().is_some_and(|name| name.to_string_lossy().starts_with("opensc"));
    if serves_both { module } else { Pkcs11Options::for_signature(kind).module }
}

fn kind_of(card: &Path) -> Option<AuthenticatorKind> {
    match card.to_str() {
        // An existing file of that name takes precedence.
        _ if card.exists() => None,
        Some("mnc") => Some(AuthenticatorKind::MyNumberCard),
        Some("hpki") => Some(AuthenticatorKind::HpkiCard),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_opensc_module_is_reused_for_signature_password() {
        let is_kept =
            |module: &str| signature_module(module.into(), AuthenticatorKind::MyNumberCard) == Path::new(module);
        assert_eq!(["own/opensc-pkcs11.so", "opensc/JPKIPKCS11Auth64.dll"].map(is_kept), [true, false]);
    }
}
