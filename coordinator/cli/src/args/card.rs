//! Options that select a card and the source of its PIN.

use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::str::FromStr;

use warifu_client::card::{
    Card, CardChoice, CardError, ObjectSelector, Pin, PinError, Pkcs11Card, Pkcs11Options, TokenSelector, pin_from,
};
use warifu_protocol::{AuthenticatorKind, printable};

/// Selects a card. The PIN comes from a prompt or a file, never from an argument.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct CardArgs {
    /// Card to use: `mnc` (My Number Card) or `hpki` (HPKI card), both through their issuer's software, or a trial card
    /// file
    #[arg(long, value_name = "mnc|hpki|FILE", required_unless_present = "pkcs11_module", conflicts_with_all = PKCS11_ARGUMENTS)]
    card: Option<PathBuf>,

    /// Use the card through this PKCS#11 module, such as OpenSC's opensc-pkcs11.so
    #[arg(long, value_name = "PATH")]
    pkcs11_module: Option<PathBuf>,

    /// Use the card on the reader whose name contains this text; `warifu card check` lists the readers
    #[arg(long, value_name = "NAME", conflicts_with_all = ["token_label", "token_serial", "slot"])]
    reader: Option<String>,

    /// Select the PKCS#11 token by label [default: JPKI, or the only token present]
    #[arg(long, value_name = "LABEL", requires = "pkcs11_module")]
    token_label: Option<String>,

    /// Select the PKCS#11 token by serial number
    #[arg(long, value_name = "SERIAL", requires = "pkcs11_module", conflicts_with = "token_label")]
    token_serial: Option<String>,

    /// Select the PKCS#11 token by slot number
    #[arg(long, value_name = "NUMBER", requires = "pkcs11_module", conflicts_with_all = ["token_label", "token_serial"])]
    slot: Option<u64>,

    /// Select the card's certificate by hexadecimal ID [default: the authentication certificate]
    #[arg(long, value_name = "HEX", requires = "pkcs11_module")]
    object_id: Option<HexBytes>,

    /// Select the card's certificate by label
    #[arg(long, value_name = "LABEL", requires = "pkcs11_module", conflicts_with = "object_id")]
    object_label: Option<String>,

    /// Select the card's private key by hexadecimal ID [default: the certificate's key]
    #[arg(long, value_name = "HEX", requires = "pkcs11_module")]
    private_key_id: Option<HexBytes>,

    /// Select the card's private key by label
    #[arg(long, value_name = "LABEL", requires = "pkcs11_module", conflicts_with = "private_key_id")]
    private_key_label: Option<String>,

    /// Read the card's PIN from this file instead of prompting; only its owner may have access
    #[arg(long, value_name = "FILE")]
    pin_file: Option<PathBuf>,
}

impl CardArgs {
    /// Selects a trial card file, like `--card FILE --pin-file FILE`.
    #[must_use]
    pub(crate) fn for_trial_card(card: PathBuf, pin_file: Option<PathBuf>) -> Self {
        Self { card: Some(card), pin_file, ..Self::default() }
    }

    /// Opens the selected card.
    ///
    /// Panics if neither a card nor a module is selected, which the argument parser prevents.
    pub(crate) fn open(&self) -> Result<Box<dyn Card>, CardError> {
        if let Some(card) = &self.card {
            return CardChoice { name: card.clone(), reader: self.reader.clone() }.open(Some(prompt_pin));
        }
        let options = self.pkcs11_options().expect("the parser asks for a card file or a module");
        Ok(Box::new(Pkcs11Card::open(&options)?.with_prompt(Some(prompt_pin))))
    }

    /// Reads the PIN for `card` from `--pin-file`, or else from a prompt. The prompt names the
    /// card and the state of its PIN.
    ///
    /// # Errors
    /// [`CardError::Locked`] before anybody types anything; [`CardError::Pin`].
    pub(crate) fn pin(&self, card: &dyn Card) -> Result<Pin, CardError> {
        if !card.describe().trial {
            crate::console::Console::new(false)
                .hint("take the card off the reader afterwards: it may stay unlocked until then");
        }
        pin_from(self.pin_file.as_deref(), card, prompt_pin)
    }

    fn pkcs11_options(&self) -> Option<Pkcs11Options> {
        let (serial, label) =
            (self.token_serial.clone().map(TokenSelector::Serial), self.token_label.clone().map(TokenSelector::Label));
        let object = |id: &Option<HexBytes>, label: &Option<String>| {
            let id = id.as_ref().map(|id| ObjectSelector::Id(id.0.clone()));
            id.or_else(|| label.clone().map(ObjectSelector::Label))
        };
        Some(Pkcs11Options {
            module: self.pkcs11_module.clone()?,
            token: serial
                .or_else(|| self.slot.map(TokenSelector::Slot))
                .or(label)
                .or_else(|| self.reader.clone().map(TokenSelector::Reader)),
            certificate: object(&self.object_id, &self.object_label),
            private_key: object(&self.private_key_id, &self.private_key_label),
        })
    }
}

/// Asks for a PIN at the terminal, without echo.
pub(crate) fn prompt_pin(question: &str) -> Result<Pin, PinError> {
    if !io::stdin().is_terminal() {
        return Err(PinError::NoTerminal);
    }
    Pin::new(rpassword::prompt_password(printable::line(question)).map_err(PinError::Prompt)?)
}

/// The options that conflict with `--card`. Each is listed, because clap waives `requires` when the required option
/// conflicts.
const PKCS11_ARGUMENTS: [&str; 8] = [
    "pkcs11_module",
    "token_label",
    "token_serial",
    "slot",
    "object_id",
    "object_label",
    "private_key_id",
    "private_key_label",
];

/// Bytes written as an even number of hexadecimal digits, at most [`HexBytes::LENGTH_MAX`] bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
struct HexBytes(Vec<u8>);

impl HexBytes {
    /// Longest object id, in bytes; real ones have one to twenty (a SHA-1 key identifier).
    const LENGTH_MAX: usize = 64;
}

impl FromStr for HexBytes {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match hex::decode(text) {
            Ok(bytes) if (1..=Self::LENGTH_MAX).contains(&bytes.len()) => Ok(Self(bytes)),
            _ => Err(format!("expected 1 to {} bytes as hexadecimal digits, such as 01", Self::LENGTH_MAX)),
        }
    }
}

/// The type of a card.
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CardKind {
    /// My Number Card, with its user authentication certificate
    Mnc,
    /// HPKI card, with its authentication certificate
    #[value(name = "hpki_card", alias = "hpki-card")]
    HpkiCard,
}

impl From<CardKind> for AuthenticatorKind {
    fn from(kind: CardKind) -> Self {
        match kind {
            CardKind::Mnc => Self::MyNumberCard,
            CardKind::HpkiCard => Self::HpkiCard,
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser, Debug)]
    struct Command {
        #[command(flatten)]
        card: CardArgs,
    }

    fn must_parse(arguments: &[&str]) -> CardArgs {
        let all = std::iter::once("test").chain(arguments.iter().copied());
        Command::try_parse_from(all).expect("valid arguments").card
    }

    #[test]
    fn a_module_alone_leaves_the_choice_to_what_is_on_the_card() {
        let options = must_parse(&["--pkcs11-module", "m.so"]).pkcs11_options().expect("a module");
        assert_eq!(options, Pkcs11Options { module: "m.so".into(), token: None, certificate: None, private_key: None });
    }

    #[test]
    fn every_token_or_object_selector_parses() {
        let module = ["--pkcs11-module", "m.so"];
        let options = |more: &[&str]| must_parse(&[&module, more].concat()).pkcs11_options().expect("a module");
        assert_eq!(options(&["--token-label", "L"]).token, Some(TokenSelector::Label("L".into())));
        assert_eq!(options(&["--token-serial", "S"]).token, Some(TokenSelector::Serial("S".into())));
        assert_eq!(options(&["--slot", "7"]).token, Some(TokenSelector::Slot(7)));
        assert_eq!(options(&["--object-id", "a0ff"]).certificate, Some(ObjectSelector::Id(vec![0xa0, 0xff])));
        assert_eq!(options(&["--object-label", "O"]).certificate, Some(ObjectSelector::Label("O".into())));
        assert_eq!(options(&["--private-key-id", "0b"]).private_key, Some(ObjectSelector::Id(vec![0x0b])));
        assert_eq!(options(&["--private-key-label", "P"]).private_key, Some(ObjectSelector::Label("P".into())));
    }

    #[test]
    fn contradictory_or_malformed_arguments_are_refused() {
        let long = "00".repeat(HexBytes::LENGTH_MAX + 1);
        let table: &[&[&str]] = &[
            &[],
            &["--card", "c", "--pkcs11-module", "m"],
            &["--card", "c", "--token-label", "L"],
            &["--card", "c", "--object-id", "01"],
            &["--card", "c", "--private-key-label", "P"],
            &["--pkcs11-module", "m", "--object-id", ""],
            &["--pkcs11-module", "m", "--object-id", "1"],
            &["--pkcs11-module", "m", "--object-id", "zz"],
            &["--pkcs11-module", "m", "--object-id", &long],
            &["--pkcs11-module", "m", "--object-id", "01", "--object-label", "O"],
            &["--pkcs11-module", "m", "--token-label", "L", "--slot", "1"],
            &["--pkcs11-module", "m", "--slot", "-1"],
            &["--card", "c", "--pin", "4711"],
        ];
        for arguments in table {
            let all = std::iter::once("test").chain(arguments.iter().copied());
            assert!(Command::try_parse_from(all).is_err(), "{arguments:?}");
        }
    }
}
