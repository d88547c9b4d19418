//! The suite of a key, determined from its public material.

use std::fmt;
use std::str::FromStr;

use crate::rsa::KeySize;

/// The signature suite of a credential.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Suite {
    /// FROST(Ed25519, SHA-512) of RFC 9591. Its keys are generated across the sites and never whole.
    Ed25519,
    /// RSA with SHA-256 (PKCS#1 v1.5): see [`crate::rsa`].
    Rsa(KeySize),
}

/// A public key, as certificates have it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PublicKeyBytes {
    /// 32 bytes.
    Ed25519([u8; 32]),
    /// The modulus, big-endian; the exponent is 65537.
    Rsa(Vec<u8>),
}

/// A name that is no suite's.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the suites are ed25519, rsa-2048, rsa-3072 and rsa-4096")]
pub struct ParseSuiteError;

/// First byte of a serialized FROST `PublicKeyPackage`: the version of its header.
const FROST_HEADER: u8 = 0;
/// First byte of an encoded [`crate::rsa::KeyState`]: its version.
const RSA_STATE: u8 = 1;

impl Suite {
    /// The suites of RSA keys, the shortest first.
    pub const RSA: [Self; 3] = [Self::Rsa(KeySize::Rsa2048), Self::Rsa(KeySize::Rsa3072), Self::Rsa(KeySize::Rsa4096)];

    /// Whether a signature takes nonces, and commitments that were told before. What was begun cannot be finished once
    /// they are gone.
    #[must_use]
    pub const fn has_nonces(self) -> bool {
        matches!(self, Self::Ed25519)
    }

    /// Returns how many of the `waiting` powers of this suite to compute together on one core: as many as this
    /// processor has lanes for, or one where lanes do not pay.
    ///
    /// The result depends on the processor, so only a shell may ask for it.
    #[must_use]
    pub fn group_size(self, waiting: usize) -> usize {
        // A group without lanes would only keep its work from other cores.
        let has_lanes = matches!(self, Self::Rsa(KeySize::Rsa2048 | KeySize::Rsa3072));
        let kernel = warifu_modexp::Kernel::chosen();
        if has_lanes && waiting >= kernel.lanes_pay_from() { waiting.min(kernel.lanes()) } else { 1 }
    }

    /// The suite of a key by the public material that the state keeps: a serialized `PublicKeyPackage`, or an encoded
    /// [`crate::rsa::KeyState`]. The rest of it is not looked at.
    #[must_use]
    pub fn of(material: &[u8]) -> Option<Self> {
        match material.first() {
            Some(&FROST_HEADER) => Some(Self::Ed25519),
            Some(&RSA_STATE) => Some(Self::Rsa(modulus(material)?.0)),
            Some(_) | None => None,
        }
    }
}

impl PublicKeyBytes {
    /// The public key of RSA material, without a check of the rest.
    #[must_use]
    pub fn of_rsa(material: &[u8]) -> Option<Self> {
        (material.first() == Some(&RSA_STATE))
            .then(|| modulus(material))?
            .map(|(_, modulus)| Self::Rsa(modulus.to_vec()))
    }
}

/// Finds the modulus in an encoded state, after version, threshold, the sites in two bytes each, epoch and length.
fn modulus(material: &[u8]) -> Option<(KeySize, &[u8])> {
    let place = 2 + 1 + 2 * usize::from(*material.get(2)?) + 4;
    let size = u16::from_be_bytes(material.get(place..place + 2)?.try_into().ok()?);
    let modulus = material.get(place + 2..place + 2 + usize::from(size))?;
    Some((KeySize::from_bits(usize::from(size) * 8)?, modulus))
}

impl fmt::Display for Suite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ed25519 => f.write_str("ed25519"),
            Self::Rsa(size) => write!(f, "rsa-{}", size.bits()),
        }
    }
}

impl FromStr for Suite {
    type Err = ParseSuiteError;

    fn from_str(text: &str) -> Result<Self, ParseSuiteError> {
        let known = |suite: &Self| suite.to_string() == text;
        std::iter::once(Self::Ed25519).chain(Self::RSA).find(known).ok_or(ParseSuiteError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_suite_is_read_by_the_name_that_it_has() {
        for suite in std::iter::once(Suite::Ed25519).chain(Suite::RSA) {
            assert_eq!(suite.to_string().parse(), Ok(suite));
        }
        for text in ["", "rsa", "rsa-1024", "RSA-2048"] {
            assert_eq!(text.parse::<Suite>(), Err(ParseSuiteError));
        }
    }

    #[test]
    fn material_that_is_cut_short_is_of_no_suite() {
        for material in [&[][..], &[1], &[1, 2, 3], &[1, 2, 200, 0], &[2; 400]] {
            assert_eq!(Suite::of(material), None);
            assert_eq!(PublicKeyBytes::of_rsa(material), None);
        }
    }
}
