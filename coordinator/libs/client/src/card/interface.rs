//! The [`Card`] trait and a card's description.

use std::fmt;

use warifu_protocol::AuthenticatorKind;

use super::algorithm::{CardAlgorithm, CardPublicKey};
use super::error::CardError;
use super::pin::Pin;

/// A card that signs with the key of the certificate it holds, once the right PIN is given.
pub trait Card: Send {
    /// Describes the card and the state of its PIN, without using a try.
    fn describe(&self) -> CardDescription;

    /// Returns the DER of the certificate whose key signs; needs no PIN.
    ///
    /// # Errors
    /// [`CardError::NoCertificate`] when the card holds none, or a failure to read it.
    fn certificate(&mut self) -> Result<Vec<u8>, CardError>;

    /// Hashes `message` and signs it: RSASSA-PKCS1-v1_5 with SHA-256, or ECDSA over P-384 with SHA-384 as raw r‖s (96
    /// bytes).
    ///
    /// The message itself is the argument, never a digest: the caller has rendered and shown what it signs. One call is
    /// one try of the PIN.
    ///
    /// # Errors
    /// [`CardError::WrongPin`] or [`CardError::Locked`]; [`CardError::PinLength`] or [`CardError::PinShape`], which use
    /// no try; or any other failure of the card.
    fn sign(&mut self, pin: &Pin, message: &[u8]) -> Result<Vec<u8>, CardError>;

    /// Returns the algorithm of the key in the card's certificate.
    ///
    /// # Errors
    /// As [`Card::certificate`], and [`CardError::UnsupportedKey`].
    fn algorithm(&mut self) -> Result<CardAlgorithm, CardError> {
        Ok(CardPublicKey::from_certificate(&self.certificate()?)?.algorithm())
    }
}

/// A description of a card, for the person who is about to type its PIN.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CardDescription {
    /// The token's label, or the name of a trial card.
    pub name: String,
    /// File, or token serial and module.
    pub location: String,
    /// True for a software card, which is for trials only.
    pub trial: bool,
    /// The kind of card, if its file or its certificate shows it.
    pub kind: Option<AuthenticatorKind>,
    pub pin_state: PinState,
    pub pin_entry: PinEntry,
}

impl fmt::Display for CardDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name, self.location)?;
        match self.pin_state {
            PinState::Unknown | PinState::Fresh => Ok(()),
            state => write!(f, ": {state}"),
        }
    }
}

/// The state of a card's PIN retry counter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PinState {
    /// The card does not report it, or is not present.
    Unknown,
    /// The token's flags show no wrong PIN since the last correct one.
    Fresh,
    /// The number of tries that are left.
    Tries(u32),
    /// At least one wrong PIN was given since the last right one.
    CountLow,
    /// One more wrong PIN locks the card.
    FinalTry,
    /// No PIN is accepted any more.
    Locked,
}

impl fmt::Display for PinState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown => f.write_str("PIN state unknown"),
            Self::Fresh => f.write_str("no wrong PIN was entered recently"),
            Self::Tries(1) | Self::FinalTry => f.write_str("last try: one more wrong PIN locks the card"),
            Self::Tries(tries) => write!(f, "{tries} tries left"),
            Self::CountLow => f.write_str("a wrong PIN was entered recently"),
            Self::Locked => f.write_str("LOCKED"),
        }
    }
}

/// The device on which the PIN is typed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PinEntry {
    /// On this machine.
    Here,
    /// On the reader's keypad (`CKF_PROTECTED_AUTHENTICATION_PATH`); this machine never sees it.
    Reader,
}

/// Largest message a card is asked to sign, in bytes. A statement is under 2 KiB; anything much larger is not one.
pub const MESSAGE_SIZE_MAX: usize = 16 * 1024;

/// Largest certificate read from a card, in bytes; the real ones are under 2 KiB.
pub const CERTIFICATE_SIZE_MAX: usize = 8 * 1024;

/// Rejects a message of more than [`MESSAGE_SIZE_MAX`] bytes.
pub(super) fn check_message(message: &[u8]) -> Result<(), CardError> {
    if message.len() > MESSAGE_SIZE_MAX {
        return Err(CardError::MessageTooLarge { size: message.len(), limit: MESSAGE_SIZE_MAX });
    }
    Ok(())
}
