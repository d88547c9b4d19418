//! The holder's card, which authenticates the holder with a PIN when a session is opened.
//!
//! [`Card`] has two implementations. [`Pkcs11Card`] reaches a token through its vendor's or OpenSC's PKCS#11 module;
//! [`SoftwareCard`] is a file that behaves like a card and calls itself a trial card. [`CardChoice`] chooses one by name.

mod algorithm;
mod error;
mod interface;
mod open;
mod pin;
mod pin_source;
mod pkcs11;
mod software;

pub use algorithm::{CardAlgorithm, CardPublicKey};
pub use error::{CardError, ObjectKind, Remedy, TriesLeft};
pub use interface::{CERTIFICATE_SIZE_MAX, Card, CardDescription, MESSAGE_SIZE_MAX, PinEntry, PinState};
pub use open::CardChoice;
pub use pin::{PIN_LENGTH_MAX, Pin, PinError, PinPrompt, PinShape};
pub use pin_source::pin_from;
pub use pkcs11::{
    ObjectSelector, Pkcs11Card, Pkcs11Options, TOKEN_LABEL_DEFAULT, TokenKey, TokenKeyLocation, TokenSelector, readers,
    restart_idle_modules, unload_modules,
};
pub use software::{PIN_TRIES, SoftwareCard, TRIAL_PIN_LENGTH_MAX, TRIAL_PIN_LENGTH_MIN};
