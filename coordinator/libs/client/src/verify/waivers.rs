//! The checks that a person can waive by name, for one document.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The name of a check or of a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Waiver {
    /// A signature in a form that Warifu cannot check. A wrong or missing one cannot be waived.
    Signature,
    Chain,
    Role,
    Revocation,
    Doctor,
    Pharmacist,
    Facility,
    Patient,
    Prescription,
    /// Every check of the prescription that could not be made, and none that has failed.
    Unverified,
}

impl Waiver {
    const NAMES: [(Self, &'static str); 10] = [
        (Self::Signature, "signature"),
        (Self::Chain, "chain"),
        (Self::Role, "role"),
        (Self::Revocation, "revocation"),
        (Self::Doctor, "doctor"),
        (Self::Pharmacist, "pharmacist"),
        (Self::Facility, "facility"),
        (Self::Patient, "patient"),
        (Self::Prescription, "prescription"),
        (Self::Unverified, "unverified"),
    ];
}

impl FromStr for Waiver {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::NAMES.into_iter().find(|(_, name)| *name == text.trim());
        let unknown = || format!("the checks are {}", Waivers::from_iter(Self::NAMES.map(|(waiver, _)| waiver)));
        found.map(|(waiver, _)| waiver).ok_or_else(unknown)
    }
}

/// A set of checks. In JSON it is an array of their names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "Option<Vec<Waiver>>", into = "Vec<Waiver>")]
pub struct Waivers(u16);

impl Waivers {
    #[must_use]
    pub const fn has(self, waiver: Waiver) -> bool {
        self.0 & 1 << waiver as u16 != 0
    }

    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0 == 0
    }

    /// Returns the checks that are in either set.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Adds `unverified` if a request has `accept_unverified_prescription`.
    #[must_use]
    pub fn accepting_unverified(self, is_accepted: bool) -> Self {
        self.and(Self::from_iter(is_accepted.then_some(Waiver::Unverified)))
    }

    fn members(self) -> impl Iterator<Item = (Waiver, &'static str)> {
        Waiver::NAMES.into_iter().filter(move |(waiver, _)| self.has(*waiver))
    }
}

impl FromIterator<Waiver> for Waivers {
    fn from_iter<I: IntoIterator<Item = Waiver>>(all: I) -> Self {
        Self(all.into_iter().fold(0, |set, waiver| set | 1 << waiver as u16))
    }
}

/// Serializers of C# and Java write a field that was not set as `null`.
impl From<Option<Vec<Waiver>>> for Waivers {
    fn from(all: Option<Vec<Waiver>>) -> Self {
        all.into_iter().flatten().collect()
    }
}

impl From<Waivers> for Vec<Waiver> {
    fn from(set: Waivers) -> Self {
        set.members().map(|(waiver, _)| waiver).collect()
    }
}

/// Writes the names as `--waive` takes them.
impl fmt::Display for Waivers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.members().map(|(_, name)| name)).join(","))
    }
}
