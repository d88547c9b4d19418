//! Response values from a set that later releases may extend.

use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::lenient;

/// A known value, or the unknown value that a newer coordinator sent. Both can be displayed.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Open<T> {
    /// A value that this release knows.
    Known(T),
    /// Any other value, as it was received.
    Unknown(Value),
}

impl<T> Open<T> {
    /// Returns the value if it is known.
    #[must_use]
    pub const fn known(&self) -> Option<&T> {
        match self {
            Self::Known(value) => Some(value),
            Self::Unknown(_) => None,
        }
    }

    /// Returns the value if it is known, and `other` otherwise.
    #[must_use]
    pub fn known_or(self, other: T) -> T {
        match self {
            Self::Known(value) => value,
            Self::Unknown(_) => other,
        }
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Open<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(from)?;
        Ok(lenient::read(value.clone()).map_or(Self::Unknown(value), Self::Known))
    }
}

impl<T> From<T> for Open<T> {
    fn from(value: T) -> Self {
        Self::Known(value)
    }
}

impl<T: PartialEq> PartialEq<T> for Open<T> {
    fn eq(&self, other: &T) -> bool {
        self.known() == Some(other)
    }
}

impl<T: fmt::Display> fmt::Display for Open<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Known(value) => value.fmt(f),
            Self::Unknown(value) => unknown(value, f),
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for Open<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Known(value) => value.fmt(f),
            Self::Unknown(value) => unknown(value, f),
        }
    }
}

/// Writes a string without quotation marks, and anything else as JSON.
fn unknown(value: &Value, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match value.as_str() {
        Some(word) => f.write_str(word),
        None => write!(f, "{value}"),
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::wire::CredentialState;

    use super::*;

    #[test]
    fn unknown_values_from_newer_coordinator_round_trip() {
        let read = |text: &str| serde_json::from_str::<Open<CredentialState>>(text).expect("any value is taken");
        let known = read("\"active\"");
        assert_eq!((known.to_string().as_str(), known == CredentialState::Active), ("active", true));
        for (text, shown) in [("\"archived\"", "archived"), ("{\"archived\":{\"at\":3}}", "{\"archived\":{\"at\":3}}")]
        {
            let unknown = read(text);
            assert_eq!((unknown.to_string().as_str(), unknown.known()), (shown, None));
            assert_eq!(serde_json::to_string(&unknown).expect("serializes"), text);
            assert_eq!(unknown.known_or(CredentialState::Active), CredentialState::Active);
        }
    }
}
