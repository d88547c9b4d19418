//! Selection of a token, and of the objects on it.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use cryptoki::context::Pkcs11;
use cryptoki::error::Error;
use cryptoki::slot::Slot;
use warifu_protocol::AuthenticatorKind;

use super::classify::{TokenFlags, classify};
use super::module::Module;
use super::objects::{CardCertificate, certificates, choose_certificate, trimmed};
use crate::card::error::CardError;

/// The options that select a card.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pkcs11Options {
    /// The shared library to load. It runs inside this process: name one that you trust.
    pub module: PathBuf,
    /// The token. The default is a My Number Card as OpenSC labels it, or else the only card.
    pub token: Option<TokenSelector>,
    /// The certificate. The default is the authentication certificate.
    pub certificate: Option<ObjectSelector>,
    /// The private key. The default is the certificate's.
    pub private_key: Option<ObjectSelector>,
}

impl Pkcs11Options {
    /// The card's own software, where its issuer installs it on this system, or OpenSC.
    #[must_use]
    pub fn of_kind(kind: AuthenticatorKind) -> Self {
        Self::first_of(match kind {
            AuthenticatorKind::MyNumberCard => MNC_MODULES,
            AuthenticatorKind::HpkiCard => HPKI_MODULES,
        })
    }

    /// As [`Self::of_kind`], for the card's signature key, which its issuer serves by another module.
    #[must_use]
    pub fn for_signature(kind: AuthenticatorKind) -> Self {
        Self::first_of(match kind {
            AuthenticatorKind::MyNumberCard if cfg!(windows) => &[r"C:\Program Files\JPKI\JPKIPKCS11Sign64.dll"],
            AuthenticatorKind::MyNumberCard if cfg!(target_os = "macos") => &["/usr/local/lib/JPKIPKCS11Sign.dylib"],
            AuthenticatorKind::HpkiCard if cfg!(windows) => &[r"C:\Windows\System32\HpkiSigP11_MPKCS11H.dll"],
            AuthenticatorKind::MyNumberCard | AuthenticatorKind::HpkiCard => &[],
        })
    }

    fn first_of(known: &[&str]) -> Self {
        let there = known.iter().chain(OPENSC_MODULES).map(PathBuf::from).find(|path| path.exists());
        let module =
            there.unwrap_or_else(|| known.iter().chain(OPENSC_MODULES).next().map(PathBuf::from).unwrap_or_default());
        Self { module, token: None, certificate: None, private_key: None }
    }
}

/// Modules of the My Number Card, as J-LIS installs them.
const MNC_MODULES: &[&str] = if cfg!(windows) {
    &[r"C:\Program Files\JPKI\JPKIPKCS11Auth64.dll"]
} else if cfg!(target_os = "macos") {
    &["/usr/local/lib/JPKIPKCS11Auth.dylib"]
} else {
    &[]
};

/// Modules of HPKI cards, for their authentication key.
const HPKI_MODULES: &[&str] = if cfg!(windows) { &[r"C:\Windows\System32\HpkiAuthP11_MPKCS11H.dll"] } else { &[] };

/// OpenSC, as systems install it. It has a driver for the My Number Card, and none for HPKI cards.
const OPENSC_MODULES: &[&str] = if cfg!(windows) {
    &[r"C:\Program Files\OpenSC Project\OpenSC\pkcs11\opensc-pkcs11.dll"]
} else if cfg!(target_os = "macos") {
    &["/Library/OpenSC/lib/opensc-pkcs11.so"]
} else {
    &[
        "/usr/lib/x86_64-linux-gnu/opensc-pkcs11.so",
        "/usr/lib/aarch64-linux-gnu/opensc-pkcs11.so",
        "/usr/lib64/pkcs11/opensc-pkcs11.so",
        "/usr/lib/opensc-pkcs11.so",
    ]
};

/// A criterion that selects one of the tokens that are present.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TokenSelector {
    /// By label. OpenSC shows a card with two PINs as two tokens named `LABEL (NAME OF THE PIN)`; the plain label means
    /// the one with the wanted certificate.
    Label(String),
    /// By serial number. OpenSC gives every My Number Card the same one, 00000000.
    Serial(String),
    /// By slot number, which depends on the machine and its readers.
    Slot(u64),
    /// By the reader's name, or a part of it.
    Reader(String),
}

impl TokenSelector {
    fn matches(&self, token: &TokenName) -> bool {
        match self {
            Self::Label(wanted) => {
                let rest = token.label.strip_prefix(wanted.as_str());
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(" ("))
            }
            Self::Serial(wanted) => token.serial == *wanted,
            Self::Slot(wanted) => token.slot == *wanted,
            Self::Reader(wanted) => token.reader.contains(wanted.as_str()),
        }
    }
}

impl fmt::Display for TokenSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Label(label) => write!(f, "label `{label}`"),
            Self::Serial(serial) => write!(f, "serial number `{serial}`"),
            Self::Slot(slot) => write!(f, "slot {slot}"),
            Self::Reader(reader) => write!(f, "the reader `{reader}`"),
        }
    }
}

/// A criterion that selects an object on a token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ObjectSelector {
    /// By `CKA_ID`.
    Id(Vec<u8>),
    /// By `CKA_LABEL`.
    Label(String),
}

impl ObjectSelector {
    pub(super) fn matches(&self, id: &[u8], label: &str) -> bool {
        match self {
            Self::Id(wanted) => wanted == id,
            Self::Label(wanted) => trimmed(wanted) == label,
        }
    }
}

impl fmt::Display for ObjectSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => write!(f, "with id {}", hex::encode(id)),
            Self::Label(label) => write!(f, "labelled `{label}`"),
        }
    }
}

/// The identity of a token, as messages show it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct TokenName {
    pub(super) label: String,
    pub(super) serial: String,
    pub(super) slot: u64,
    pub(super) reader: String,
}

impl TokenName {
    fn is_same_card(&self, other: &Self) -> bool {
        !self.serial.is_empty() && self.label == other.label && self.serial == other.serial
    }
}

impl fmt::Display for TokenName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` (serial {}, slot {})", self.label, self.serial, self.slot)
    }
}

/// A token that was selected.
pub(super) struct Token {
    pub(super) module: Arc<Module>,
    pub(super) slot: Slot,
    pub(super) name: TokenName,
}

impl Token {
    pub(super) fn flags(&self) -> Result<TokenFlags, Error> {
        self.module.lock().get_token_info(self.slot).map(|info| TokenFlags::from(&info))
    }

    pub(super) fn classify(&self, failure: Error, doing: &'static str, mechanism: &'static str) -> CardError {
        classify(failure, doing, self.name.to_string(), self.flags().unwrap_or_default(), mechanism)
    }
}

/// Finds the one token that matches the selection.
///
/// If several match, the one that exposes the wanted certificate is chosen. OpenSC presents a My Number Card as two
/// tokens, and only the one for user authentication exposes its certificate without a PIN.
pub(super) fn find_token(pkcs11: &Pkcs11, options: &Pkcs11Options) -> Result<(Slot, TokenName), CardError> {
    let present = present(pkcs11)?;
    let matching_label = |selector: &TokenSelector| {
        present.iter().filter(|(_, name)| selector.matches(name)).cloned().collect::<Vec<_>>()
    };
    let mut matching = match &options.token {
        Some(selector) => matching_label(selector),
        None => match matching_label(&TokenSelector::Label(TOKEN_LABEL_DEFAULT.to_owned())) {
            none if none.is_empty() => present.clone(),
            some => some,
        },
    };
    if matching.len() > 1 {
        let certificate =
            |(slot, name): &(Slot, TokenName)| find_certificate(pkcs11, *slot, name, options.certificate.as_ref()).ok();
        let mut showing: Vec<_> =
            matching.iter().filter_map(|token| Some((token.clone(), certificate(token)?.der))).collect();
        // One card in two slots. Tokens of other names may want another PIN.
        showing.dedup_by(|((_, later), shown), ((_, first), first_shown)| {
            later.is_same_card(first) && shown == first_shown
        });
        if let [(token, _)] = &showing[..] {
            matching = vec![token.clone()];
        }
    }
    let wanted = options.token.as_ref().map_or_else(|| "the default selection".to_owned(), ToString::to_string);
    only_token(matching, &present, wanted)
}

/// Finds the token of the signature key: the one that OpenSC labels so, or else the only one. A token that is labelled
/// for authentication is never chosen, because the signature password would cost a try of its PIN.
pub(super) fn find_signature_token(options: &Pkcs11Options) -> Result<Token, CardError> {
    let module = Module::load(&options.module)?;
    let present = module.search(present)?;
    let is_selected = |name: &TokenName| options.token.as_ref().is_none_or(|selector| selector.matches(name));
    let mut matching = present.clone();
    matching.retain(|(_, name)| is_selected(name) && !name.label.contains("Authentication"));
    if matching.iter().any(|(_, name)| name.label.contains("Signature")) {
        matching.retain(|(_, name)| name.label.contains("Signature"));
    }
    let (slot, name) = only_token(matching, &present, "the selection of a signature key".to_owned())?;
    Ok(Token { module, slot, name })
}

pub(super) fn only_token(
    matching: Vec<(Slot, TokenName)>,
    present: &[(Slot, TokenName)],
    wanted: String,
) -> Result<(Slot, TokenName), CardError> {
    match <[_; 1]>::try_from(matching) {
        Ok([token]) => Ok(token),
        Err(none) if none.is_empty() => Err(CardError::NoToken { wanted, present: describe(present) }),
        Err(several) => Err(CardError::SeveralTokens { wanted, matching: describe(&several) }),
    }
}

/// Lists the tokens that are present. A token that is not flagged as initialized counts if it exposes a certificate,
/// because some modules never set the flag.
pub(super) fn present(pkcs11: &Pkcs11) -> Result<Vec<(Slot, TokenName)>, CardError> {
    let slots =
        pkcs11.get_slots_with_token().map_err(|source| CardError::Token { doing: "listing the cards", source })?;
    let mut present = Vec::new();
    for slot in slots.into_iter().take(SLOTS_MAX) {
        // A card pulled while the list is read is simply not there.
        if let Ok(info) = pkcs11.get_token_info(slot) {
            let reader = pkcs11.get_slot_info(slot).map(|info| trimmed(info.slot_description())).unwrap_or_default();
            let name = TokenName {
                reader,
                label: trimmed(info.label()),
                serial: trimmed(info.serial_number()),
                slot: slot.id(),
            };
            let shows_certificate = || {
                pkcs11
                    .open_ro_session(slot)
                    .and_then(|session| certificates(&session))
                    .is_ok_and(|found| !found.is_empty())
            };
            if info.token_initialized() || shows_certificate() {
                present.push((slot, name));
            }
        }
    }
    Ok(present)
}

/// Reads the selected certificate, without a PIN.
pub(super) fn find_certificate(
    pkcs11: &Pkcs11,
    slot: Slot,
    token: &TokenName,
    selector: Option<&ObjectSelector>,
) -> Result<CardCertificate, CardError> {
    let (doing, mechanism) = ("reading the card's certificate", "reading of certificates");
    let failed = |failure| classify(failure, doing, token.to_string(), TokenFlags::default(), mechanism);
    let session = pkcs11.open_ro_session(slot).map_err(failed)?;
    choose_certificate(&certificates(&session).map_err(failed)?, selector, token)
}

fn describe(tokens: &[(Slot, TokenName)]) -> String {
    if tokens.is_empty() {
        return "none".to_owned();
    }
    tokens.iter().map(|(_, name)| name.to_string()).collect::<Vec<_>>().join(", ")
}

/// Token label of the My Number Card (OpenSC).
pub const TOKEN_LABEL_DEFAULT: &str = "JPKI";

/// Most slots that are examined; OpenSC offers four for each of at most 16 readers.
pub(super) const SLOTS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_also_means_the_tokens_that_opensc_makes_of_one_card() {
        let named =
            |label: &str| TokenName { label: label.into(), serial: "00000000".into(), slot: 3, reader: String::new() };
        let jpki = TokenSelector::Label(TOKEN_LABEL_DEFAULT.into());
        for label in ["JPKI", "JPKI (User Authentication PIN)", "JPKI (Digital Signature PIN)"] {
            assert!(jpki.matches(&named(label)), "{label}");
        }
        for label in ["JPKI2", "JPKI-test", "jpki", "My JPKI", ""] {
            assert!(!jpki.matches(&named(label)), "{label}");
        }
        let whole = TokenSelector::Label("JPKI (User Authentication PIN)".into());
        assert!(whole.matches(&named("JPKI (User Authentication PIN)")));
        assert!(!whole.matches(&named("JPKI (Digital Signature PIN)")));
        assert!(TokenSelector::Serial("00000000".into()).matches(&named("any")));
        assert!(!TokenSelector::Serial("0000000".into()).matches(&named("any")));
        assert!(TokenSelector::Slot(3).matches(&named("any")));
        assert!(!TokenSelector::Slot(2).matches(&named("any")));
    }
}
