//! The rules of a strict cluster on its new keys.

use std::fmt;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{KeyMaking, OrderCommand};

/// The ways in which a strict cluster may get a key, and the usual size. Generating an RSA key at the sites is always
/// allowed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(remote = "Self", default, deny_unknown_fields)]
pub struct KeyRules {
    /// True if existing keys may be imported.
    pub imports: bool,
    /// True if an officer's machine may generate new keys and deal them.
    pub dealers: bool,
    /// True if new keys may be Ed25519 keys.
    pub ed25519: bool,
    /// The size of new and next RSA keys for which nobody chooses another: 2048 or 3072. It is left out if it is 2048.
    #[serde(skip_serializing_if = "RsaBits::is_omitted")]
    #[cfg_attr(feature = "schema", schema(value_type = u16))]
    pub rsa_bits: RsaBits,
    /// The officers who approve the keys that the sites generate. It is left out if it is `security-officers`.
    #[serde(skip_serializing_if = "KeyApprovers::is_omitted")]
    pub approvers: KeyApprovers,
}

/// The officers who approve a first or next key that the sites generate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum KeyApprovers {
    /// Those who approve an import.
    SecurityOfficers,
    /// Two operators, or those who approve an import. The latter must then approve each certificate whose licence another
    /// credential has or had.
    Operators,
}

impl KeyApprovers {
    pub const ALL: [Self; 2] = [Self::SecurityOfficers, Self::Operators];
    /// The approvers in a new cluster. Nobody can see such a key, so it is routine work.
    pub const AT_FOUNDING: Self = Self::Operators;

    /// As [`RsaBits::is_omitted`].
    #[must_use]
    pub const fn is_omitted(&self) -> bool {
        matches!(self, Self::SecurityOfficers)
    }
}

impl fmt::Display for KeyApprovers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SecurityOfficers => "security-officers",
            Self::Operators => "operators",
        })
    }
}

/// A size of RSA keys that the sites can generate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "u16", into = "u16")]
pub enum RsaBits {
    Rsa2048,
    Rsa3072,
}

impl RsaBits {
    /// The size in a new cluster. A five-year certificate outlives RSA-2048, whose use ends with 2030.
    pub const AT_FOUNDING: Self = Self::Rsa3072;

    /// Returns true if rules with this size have the text and the bytes that they had at version 5, which are signed.
    #[must_use]
    pub const fn is_omitted(&self) -> bool {
        matches!(self, Self::Rsa2048)
    }
}

impl From<RsaBits> for u16 {
    fn from(bits: RsaBits) -> Self {
        match bits {
            RsaBits::Rsa2048 => 2048,
            RsaBits::Rsa3072 => 3072,
        }
    }
}

impl TryFrom<u16> for RsaBits {
    type Error = &'static str;

    fn try_from(bits: u16) -> Result<Self, Self::Error> {
        let found = [Self::Rsa2048, Self::Rsa3072].into_iter().find(|size| u16::from(*size) == bits);
        found.ok_or("the sites generate RSA keys of 2048 or 3072 bits")
    }
}

impl fmt::Display for RsaBits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        u16::from(*self).fmt(f)
    }
}

/// The binary form has three bytes, as in stored logs. The size and the approvers are flags in the byte of `ed25519`.
const ED25519_FLAG: u8 = 1;
const RSA_3072_FLAG: u8 = 2;
const OPERATORS_FLAG: u8 = 4;

impl Serialize for KeyRules {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Self::serialize(self, serializer);
        }
        let flags = u8::from(self.ed25519) * ED25519_FLAG
            + u8::from(self.rsa_bits == RsaBits::Rsa3072) * RSA_3072_FLAG
            + u8::from(self.approvers == KeyApprovers::Operators) * OPERATORS_FLAG;
        (self.imports, self.dealers, flags).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for KeyRules {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return Self::deserialize(deserializer);
        }
        let (imports, dealers, flags) = <(bool, bool, u8)>::deserialize(deserializer)?;
        if flags & !(ED25519_FLAG | RSA_3072_FLAG | OPERATORS_FLAG) != 0 {
            return Err(D::Error::custom("the key rules have an unknown flag"));
        }
        let rsa_bits = if flags & RSA_3072_FLAG == 0 { RsaBits::Rsa2048 } else { RsaBits::Rsa3072 };
        let approvers =
            if flags & OPERATORS_FLAG == 0 { KeyApprovers::SecurityOfficers } else { KeyApprovers::Operators };
        Ok(Self { imports, dealers, ed25519: flags & ED25519_FLAG != 0, rsa_bits, approvers })
    }
}

/// One way to get a key that [`KeyRules`] allow or forbid.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KeyRule {
    Imports,
    Dealers,
    Ed25519,
}

impl Default for KeyRules {
    /// The rules of a converted cluster, and the meaning of a stored rule's omitted fields. They allow only imports,
    /// because a CA must be able to move in.
    fn default() -> Self {
        Self { dealers: false, ed25519: false, ..Self::ALLOW_ALL }
    }
}

impl KeyRules {
    /// Allows every kind of key, as the log of a legacy cluster does.
    pub const ALLOW_ALL: Self = Self {
        imports: true,
        dealers: true,
        ed25519: true,
        rsa_bits: RsaBits::Rsa2048,
        approvers: KeyApprovers::SecurityOfficers,
    };

    /// Returns the version of the log since which there are such rules.
    #[must_use]
    pub const fn since(self) -> u16 {
        if self.rsa_bits.is_omitted() && self.approvers.is_omitted() { 5 } else { 6 }
    }

    #[must_use]
    pub const fn allows(self, rule: KeyRule) -> bool {
        match rule {
            KeyRule::Imports => self.imports,
            KeyRule::Dealers => self.dealers,
            KeyRule::Ed25519 => self.ed25519,
        }
    }

    /// Returns the rule that forbids an order, if there is one.
    #[must_use]
    pub fn forbidding(self, command: &OrderCommand) -> Option<KeyRule> {
        KeyRule::ALL.into_iter().find(|rule| !self.allows(*rule) && rule.covers(command))
    }
}

impl KeyRule {
    pub const ALL: [Self; 3] = [Self::Imports, Self::Dealers, Self::Ed25519];

    fn covers(self, command: &OrderCommand) -> bool {
        match command {
            OrderCommand::Enrol { .. } => self == Self::Ed25519,
            OrderCommand::Import { .. } => self == Self::Imports,
            OrderCommand::NewRsaKeys { .. } | OrderCommand::DealNewKeys { .. } => self == Self::Dealers,
            OrderCommand::DealKeys { keys } => keys.iter().any(|key| match key.made {
                KeyMaking::Imported => self == Self::Imports,
                KeyMaking::Dealt => self == Self::Dealers,
            }),
            _ => false,
        }
    }
}

impl fmt::Display for KeyRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Imports => "imports",
            Self::Dealers => "dealers",
            Self::Ed25519 => "ed25519",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_for_2048_bits_keep_their_stored_text_and_bytes() {
        let stored = r#"{"imports":true,"dealers":true,"ed25519":true}"#;
        let larger = r#"{"imports":true,"dealers":true,"ed25519":true,"rsa_bits":3072}"#;
        for (rsa_bits, text, bytes) in [(RsaBits::Rsa2048, stored, [1, 1, 1]), (RsaBits::Rsa3072, larger, [1, 1, 3])] {
            let rules = KeyRules { rsa_bits, ..KeyRules::ALLOW_ALL };
            assert_eq!(serde_json::to_string(&rules).expect("valid"), text);
            assert_eq!(serde_json::from_str::<KeyRules>(text).expect("valid"), rules);
            assert_eq!(postcard::to_vec(&rules).expect("valid"), bytes);
            assert_eq!(postcard::from_bytes(&bytes), Ok(rules));
        }
    }

    #[test]
    fn operators_as_approvers_are_written_out_and_need_version_6() {
        let rules = KeyRules { approvers: KeyApprovers::Operators, ..KeyRules::default() };
        let text = r#"{"imports":true,"dealers":false,"ed25519":false,"approvers":"operators"}"#;
        assert_eq!(serde_json::to_string(&rules).expect("valid"), text);
        assert_eq!(postcard::to_vec(&rules).expect("valid"), [1, 0, 4]);
        assert_eq!(postcard::from_bytes(&[1, 0, 4]), Ok(rules));
        assert_eq!(rules.since(), 6);
    }

    #[test]
    fn other_sizes_and_flags_are_refused() {
        let error = serde_json::from_str::<KeyRules>(r#"{"rsa_bits":4096}"#).expect_err("too large");
        assert!(error.to_string().contains("2048 or 3072"), "{error}");
        assert!(postcard::from_bytes::<KeyRules>(&[1, 1, 8]).is_err());
    }
}
