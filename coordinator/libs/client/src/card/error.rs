//! Card errors.

use std::fmt;
use std::io;
use std::path::PathBuf;

use super::pin::{PinError, PinShape};

/// A card operation failed. The message is for the person at the terminal and names the cause and the remedy.
#[derive(Debug, thiserror::Error)]
pub enum CardError {
    /// The PKCS#11 module is missing or fails to load or initialize. A card may or may not be present.
    #[error(
        "no PKCS#11 module {} at `{}`: install the card's software for this system, or check the module's path",
        if path.exists() { "that can be loaded is" } else { "is installed" },
        path.display()
    )]
    NoModule {
        path: PathBuf,
        #[source]
        source: cryptoki::error::Error,
    },
    /// The token has no key with this label, and does not generate one for its user.
    #[error(
        "the token cannot generate the key `{label}`: generate a P-256 key with the token's own tool, as a YubiKey \
         requires, and select it by its label, such as `Public key for PIV Authentication`"
    )]
    NotGenerated {
        label: String,
        #[source]
        source: Box<Self>,
    },
    /// No token matches the selection.
    #[error(
        "no card matches {wanted}; cards present: {present}. Insert the card, check the reader, or select another token"
    )]
    NoToken { wanted: String, present: String },
    /// More than one token matches the selection.
    #[error("several cards match {wanted}: {matching}. Select one of them, or remove the others")]
    SeveralTokens { wanted: String, matching: String },
    /// The token has no such object.
    #[error("card {token} has no {what} {wanted}. It has: {present}")]
    NoObject {
        token: String,
        what: ObjectKind,
        wanted: String,
        /// A description of the token's objects of this kind.
        present: String,
    },
    /// More than one object matches the selection.
    #[error("card {token} has more than one {what} {wanted}: {matching}. Select one by its id or label")]
    SeveralObjects { token: String, what: ObjectKind, wanted: String, matching: String },
    /// The card was created but never certified.
    #[error("card `{}` holds no certificate yet", path.display())]
    NoCertificate { path: PathBuf },
    /// The card rejected the PIN and counted a try.
    #[error("wrong PIN: {tries}")]
    WrongPin { tries: TriesLeft },
    /// The card no longer accepts any PIN.
    #[error("the card's PIN is LOCKED after too many wrong tries: {remedy}")]
    Locked { remedy: Remedy },
    /// The PIN has the wrong length for this card. No try was used, unless the token itself reported the error.
    #[error("this card's PIN has {min} to {max} characters; the PIN that was entered was not tried")]
    PinLength { min: usize, max: usize },
    /// The PIN has the wrong format for this kind of card. No try was used.
    #[error("this card's PIN is {shape}; the PIN that was entered was not tried")]
    PinShape { shape: PinShape },
    /// The token reports that the PIN must be set or changed before use.
    #[error("the card's PIN must be set or changed first; use the card issuer's tool")]
    PinNotReady,
    /// PIN entry on the reader's keypad failed.
    #[error(
        "card {token}: PIN entry on the reader's keypad failed, and no PIN was tried. Enter the PIN on this computer \
         instead"
    )]
    ReaderEntry {
        token: String,
        #[source]
        source: cryptoki::error::Error,
    },
    /// The person cancelled the PIN entry at the reader.
    #[error("the PIN entry was cancelled at the reader")]
    Cancelled,
    /// The PIN could not be obtained.
    #[error(transparent)]
    Pin(#[from] PinError),
    /// The card was removed.
    #[error("card {token} was removed or does not respond: insert it and try again")]
    TokenRemoved { token: String },
    /// The token lacks the mechanism that its key needs.
    #[error("card {token} does not support {mechanism}: use a PKCS#11 module that is made for this card")]
    UnsupportedMechanism {
        token: String,
        /// PKCS#11 name of the mechanism.
        mechanism: &'static str,
    },
    /// The key's algorithm or size is not supported.
    #[error("the card's key is not supported ({problem}): it must be RSA of 2048 to 4096 bits, or P-384")]
    UnsupportedKey { problem: String },
    /// The certificate cannot be read.
    #[error("the card's certificate is malformed: {problem}")]
    BadCertificate { problem: String },
    /// The key does not match the certificate, or the card was swapped during the operation.
    #[error("the card's key does not match its certificate: the card was swapped during the operation, or is faulty")]
    KeyMismatch,
    /// The message exceeds the size of any statement.
    #[error("the message has {size} bytes, and a card signs statements of at most {limit} bytes")]
    MessageTooLarge { size: usize, limit: usize },
    /// The PKCS#11 module returned any other error.
    #[error("the card or its module failed while {doing}")]
    Token {
        /// The operation, as a gerund.
        doing: &'static str,
        #[source]
        source: cryptoki::error::Error,
    },
    /// The card file could not be read or written.
    #[error("card file `{}` could not be {doing}", path.display())]
    File {
        path: PathBuf,
        /// The operation, as a past participle.
        doing: &'static str,
        #[source]
        source: io::Error,
    },
    /// The file is not a card file.
    #[error("`{}` is not a trial card: {problem}", path.display())]
    NotACard { path: PathBuf, problem: String },
    /// Others on this machine could read or change the card.
    #[error("card file `{}` has mode {mode:04o}, so other users can access it; run `chmod 600` on it", path.display())]
    Exposed { path: PathBuf, mode: u32 },
    /// Another process holds the card file's lock for too long.
    #[error("card file `{}` is in use by another process: try again when it is done", path.display())]
    Busy { path: PathBuf },
    /// The cryptographic library failed on valid input.
    #[error("the cryptographic library failed while {doing}")]
    Crypto {
        /// The operation, as a gerund.
        doing: &'static str,
    },
}

/// The class of an object on a token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ObjectKind {
    Certificate,
    PrivateKey,
}

impl fmt::Display for ObjectKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Certificate => "certificate",
            Self::PrivateKey => "private key",
        })
    }
}

/// The number of PIN tries that a card has left.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TriesLeft {
    /// The exact number.
    Exactly(u32),
    /// One: `CKF_USER_PIN_FINAL_TRY`.
    Last,
    /// Fewer than at first: `CKF_USER_PIN_COUNT_LOW`.
    Few,
    /// The token does not report it.
    Unknown,
}

impl fmt::Display for TriesLeft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exactly(1) | Self::Last => f.write_str("one try is left, and another wrong PIN locks the card"),
            Self::Exactly(tries) => write!(f, "{tries} tries are left"),
            Self::Few => f.write_str("few tries are left before the card locks"),
            Self::Unknown => f.write_str("the card does not report how many tries are left"),
        }
    }
}

/// The remedy for a locked card.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Remedy {
    /// A real card, which only its issuer can unlock.
    Issuer,
    /// A trial card, which cannot be unlocked.
    NewTrialCard,
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Issuer => {
                "the holder of a My Number Card resets it in person at a municipal office (or, for the \
                 user-authentication PIN, at a convenience-store terminal); an HPKI card is reset by its issuer"
            }
            Self::NewTrialCard => "a trial card cannot be unlocked; create a new one and bind it",
        })
    }
}
