//! Licences and their registration numbers.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_pki::folding::half_width;
use warifu_protocol::Name;

/// A national licence. Each has its own register, so a number is unique only within its licence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Licence {
    Physician,
    Dentist,
    Pharmacist,
}

/// The number of a licence in its register: digits, without leading zeros.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize, ToSchema)]
#[serde(try_from = "String", into = "String")]
pub struct RegistrationNumber(String);

/// A text is not a licence, or not a registration number.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LicenceError {
    #[error("the licence must be physician, dentist or pharmacist (医師, 歯科医師 or 薬剤師)")]
    Licence,
    #[error("the registration number must have 1 to {DIGITS_MAX} digits")]
    Number,
}

/// Real numbers have six digits at most.
const DIGITS_MAX: usize = 10;

impl Licence {
    pub const ALL: [Self; 3] = [Self::Physician, Self::Dentist, Self::Pharmacist];

    /// Returns its hcRole in an HPKI certificate.
    #[must_use]
    pub const fn role(self) -> &'static str {
        match self {
            Self::Physician => "Medical Doctor",
            Self::Dentist => "Dentist",
            Self::Pharmacist => "Pharmacist",
        }
    }

    /// Returns its name in Japanese and in English.
    #[must_use]
    pub const fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::Physician => ("医師", "physician"),
            Self::Dentist => ("歯科医師", "dentist"),
            Self::Pharmacist => ("薬剤師", "pharmacist"),
        }
    }

    /// Returns the identifier that a new holder of this licence gets, such as `dentist-123456`.
    #[must_use]
    pub fn holder(self, number: &RegistrationNumber) -> Name {
        format!("{self}-{number}").parse().expect("letters, a hyphen and digits are a name")
    }

    /// Reverses [`Self::holder`].
    #[must_use]
    pub fn of_holder(holder: &Name) -> Option<(Self, RegistrationNumber)> {
        let (licence, number) = holder.as_str().split_once('-')?;
        Some((licence.parse::<Self>().ok()?, number.parse().ok()?))
            .filter(|(licence, number)| licence.holder(number) == *holder)
    }
}

impl FromStr for Licence {
    type Err = LicenceError;

    fn from_str(text: &str) -> Result<Self, LicenceError> {
        let text: String = text.trim().chars().map(half_width).collect();
        let is_named = |licence: &Self| {
            let (japanese, english) = licence.texts();
            [japanese, english, licence.role()].iter().any(|name| name.eq_ignore_ascii_case(&text))
        };
        Self::ALL.into_iter().find(is_named).ok_or(LicenceError::Licence)
    }
}

impl fmt::Display for Licence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.texts().1)
    }
}

impl RegistrationNumber {
    #[must_use]
    pub fn value(&self) -> u64 {
        self.0.parse().expect("ten digits fit")
    }
}

impl FromStr for RegistrationNumber {
    type Err = LicenceError;

    /// Also reads `第０１２３４５号`. Leading zeros are dropped, as a spreadsheet drops them.
    fn from_str(text: &str) -> Result<Self, LicenceError> {
        let text: String = text.chars().map(half_width).collect();
        let digits = text.trim().trim_start_matches('第').trim_end_matches('号').trim().trim_start_matches('0');
        let fits = (1..=DIGITS_MAX).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit());
        if fits { Ok(Self(digits.to_owned())) } else { Err(LicenceError::Number) }
    }
}

impl TryFrom<String> for RegistrationNumber {
    type Error = LicenceError;

    fn try_from(text: String) -> Result<Self, LicenceError> {
        text.parse()
    }
}

impl From<RegistrationNumber> for String {
    fn from(number: RegistrationNumber) -> Self {
        number.0
    }
}

impl fmt::Display for RegistrationNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}
