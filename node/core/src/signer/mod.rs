//! Signature shares. Each step from a coordinator's item to a share is a type that only the previous step can
//! construct.
//!
//! [`check()`] decides from applied state whether the item may be signed, renders the message and gives
//! [`CheckedWork`]; the shell takes the node's nonce out of [`NoncePools`]; [`CheckedWork::take`] binds the two into
//! [`Prepared`]; the shell makes [`Prepared::audit_event`] and [`Prepared::spend_key`] durable; [`Prepared::sign`]
//! gives the share.

mod authorities;
mod check;
mod nonces;
mod prepared;
mod session_cache;
mod share;

#[cfg(test)]
mod tests;

pub use check::{
    CheckContext, CheckError, CheckedWork, RETRY_BEHIND_MILLIS, RETRY_NONCE_MILLIS, SpendKey, check, refused_event,
};
pub use nonces::{CLOCK_JUMP_MILLIS, MonotonicMillis, NonceMaker, NoncePools, UnusedNonces};
pub use prepared::{Prepared, SignError};
pub use share::{ShareRecord, ShareRecordError};
pub use warifu_threshold::KeyShare;
