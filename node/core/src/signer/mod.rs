//! Signature shares. Each step from a coordinator's item to a share is a type that only the previous step can
//! construct.
//!
//! 1. [`check()`] decides from applied state whether the item may be signed, and renders the message ([`CheckedWork`]).
//! 2. For Ed25519, [`CheckedWork::take`] binds the work to a nonce pair from [`NoncePools`]. RSA uses
//!    [`CheckedWork::without_nonces`]. Both return [`Prepared`].
//! 3. The shell writes [`Prepared::audit_event`] and [`Prepared::spend_key`] to disk.
//! 4. [`Prepared::start`] and [`finish_all`] compute the share, for RSA together with others.
//!
//! [`crate::site::ShareIssuer`] runs these steps for a batch, and also checks the gate and the stops.

mod authorities;
mod check;
mod nonces;
mod prepared;
mod session_cache;
mod share;

pub use check::{
    CheckContext, CheckError, CheckedWork, RETRY_BEHIND_MILLIS, RETRY_NONCE_MILLIS, SpendKey, check, refused_event,
};
pub use nonces::{CLOCK_JUMP_MILLIS, MonotonicMillis, NonceMaker, NoncePools, UnusedNonces};
pub use prepared::{Prepared, SignError, finish_all};
pub use share::{ShareRecord, ShareRecordError};
pub use warifu_threshold::KeyShare;
