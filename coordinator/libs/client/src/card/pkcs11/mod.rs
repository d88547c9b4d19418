//! A card behind a PKCS#11 module: the real My Number Card or HPKI card through OpenSC or its vendor's module, SoftHSM2
//! in tests.
//!
//! No real card was tried. `chaos-tests/cards` tries a virtual My Number Card through pcscd and OpenSC.

mod card;
mod classify;
mod module;
mod objects;
mod select;
mod token_key;

pub use card::{Pkcs11Card, readers};
pub use module::{restart_idle_modules, unload_modules};
pub use select::{ObjectSelector, Pkcs11Options, TOKEN_LABEL_DEFAULT, TokenSelector};
pub use token_key::{TokenKey, TokenKeyLocation};
