//! Search terms: hashes of the values by which an entry is found.

use warifu_protocol::UnixMillis;
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::HOUR_MILLIS;

/// The meaning of a term's value.
#[derive(Clone, Copy)]
pub(super) enum Field {
    /// Every entry has this term, with an empty value.
    Any,
    Kind,
    Credential,
    Facility,
    Terminal,
    Session,
    Digest,
    DocumentId,
    Order,
    Crl,
}

impl Field {
    /// Returns the term for a value: 64 bits of a hash. A collision could add a row to a search, but never hide one.
    pub(super) fn term(self, value: impl AsRef<[u8]>) -> i64 {
        let [a, b, c, d, e, f, g, h, ..] = sha256(&[&[self as u8], value.as_ref()].concat());
        i64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}

/// Splits a time into its hour and the milliseconds within it.
pub(super) const fn split(at: UnixMillis) -> (i64, i64) {
    ((at.0 / HOUR_MILLIS).cast_signed(), (at.0 % HOUR_MILLIS).cast_signed())
}

/// Reverses [`split`].
pub(super) const fn join(hour: i64, millis: i64) -> UnixMillis {
    UnixMillis(hour.cast_unsigned().saturating_mul(HOUR_MILLIS)).plus(millis.cast_unsigned())
}

/// Converts a position to SQLite's signed integers.
pub(super) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
