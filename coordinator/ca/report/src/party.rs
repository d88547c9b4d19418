//! The parties who sign a report.

use std::fmt;

use serde::{Deserialize, Serialize};
use warifu_pages::{Text, text};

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
    /// The ministry's expert meeting, which confirms the CA's report. This signature is optional.
    Meeting,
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

    /// Returns true if the party may accept a deviation from a criterion of this part. It belongs to the format too.
    #[must_use]
    pub const fn may_accept(self, part: Part) -> bool {
        self.attests(part) || matches!(self, Self::Meeting)
    }

    /// Returns the statement about the party before it that this one must confirm or deny, since the fourth format.
    #[must_use]
    pub fn review(self) -> Option<Text> {
        match self {
            Self::Preparer | Self::Custodian => None,
            Self::Ca => Some(text!(
                "鍵預かり事業者によるリモート署名の評価と回答を確認し、妥当と認める。",
                "We have examined the custodian's assessment of remote signing and its answers, and find them sound."
            )),
            Self::Meeting => Some(text!(
                "認証局の報告と回答を確認し、妥当と認める。",
                "We have examined the CA's report and its answers, and find them sound."
            )),
        }
    }
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Preparer => "preparer",
            Self::Custodian => "custodian",
            Self::Ca => "CA",
            Self::Meeting => "expert meeting",
        })
    }
}
