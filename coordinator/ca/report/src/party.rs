//! The parties who sign a report.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::criteria::Part;

/// The parties, in the order in which they sign.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Party {
    /// The officer who read the facts from the sites. This signature is optional and has no answers.
    Preparer,
    /// The key custodian, who assesses remote signing.
    Custodian,
    /// The CA, which assesses custody and the custodian's attestation.
    Ca,
}

impl Party {
    /// Returns true if the party attests the criteria of a part. Verification repeats this, so it belongs to the format.
    #[must_use]
    pub const fn attests(self, part: Part) -> bool {
        matches!(
            (self, part),
            (Self::Custodian, Part::RemoteSigning | Part::Both) | (Self::Ca, Part::Custody | Part::Both)
        )
    }
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Preparer => "preparer",
            Self::Custodian => "custodian",
            Self::Ca => "CA",
        })
    }
}
