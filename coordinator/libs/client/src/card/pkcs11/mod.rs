//! A card behind a PKCS#11 module: the real My Number Card or HPKI card through OpenSC or its vendor's module, SoftHSM2
//! in tests.
//!
//! These traits of real cards are taken from OpenSC's description and are untested: two tokens for one card, a PIN of
//! exactly four digits, the flags and return values of a card that counts tries and locks, a reader with a keypad, and
//! a card that is removed during a login.

mod card;
mod classify;
mod module;
mod objects;
mod select;
mod token_key;

pub use card::{Pkcs11Card, readers};
pub use module::unload_modules;
pub use select::{ObjectSelector, Pkcs11Options, TOKEN_LABEL_DEFAULT, TokenSelector};
pub use token_key::{TokenKey, TokenKeyLocation};
