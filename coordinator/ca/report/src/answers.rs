//! A party's answers to the criteria, as it writes them in a TOML file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::party::Party;

/// The largest file of answers: the longest statement for every criterion, with room to spare.
pub const ANSWERS_BYTES_MAX: usize = 512 * 1024;
/// The longest statement, in characters: about a printed page.
pub const STATEMENT_CHARACTERS_MAX: usize = 2_000;
/// The longest name of an organization or a person.
pub const NAME_CHARACTERS_MAX: usize = 200;

/// The content of an attestation.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answers {
    /// The signer's organization in the roster, or else her own statement of it.
    #[serde(default)]
    pub organization: String,
    /// The answers, by the id of their criterion.
    #[serde(default)]
    pub criteria: BTreeMap<String, Answer>,
    /// The CA's answer on the custodian's part, or the meeting's on the CA's report. Since the fourth format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub review: Option<Answer>,
    /// The accepted deviations, by the id of their criterion. Since the fourth format.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deviations: BTreeMap<String, Deviation>,
}

/// The acceptance of a criterion's failed checks. The criterion still counts as not met.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Deviation {
    /// The name of the person who answers for the decision.
    pub accepted_by: String,
    pub reason: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answer {
    pub answer: Opinion,
    /// The grounds, such as the records that were examined.
    #[serde(default)]
    pub statement: String,
}

/// A party's position on a criterion. It never changes the computed status.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Opinion {
    /// The statements that are for a person to attest are true.
    Confirmed,
    /// They are not true, or the party disputes a finding.
    Denied,
    /// The party comments on a criterion that has nothing to attest.
    Noted,
    /// The template's blank, which is never signed.
    #[serde(rename = "")]
    Blank,
}

/// Answers cannot be signed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AnswersError {
    #[error("the {party} must answer `confirmed` or `denied` for: {}", criteria.join(", "))]
    Unanswered { party: Party, criteria: Vec<String> },
    #[error("`{criterion}` is not a criterion that the {party} attests; remove it from the answers")]
    NotInScope { party: Party, criterion: String },
    #[error("criterion {criterion} has nothing for a person to confirm; answer `noted` or `denied`, or remove it")]
    NothingToConfirm { criterion: String },
    #[error("the {party} must answer `confirmed` or `denied` in `[review]`, about the party that signed before it")]
    NoReview { party: Party },
    #[error("this report takes no `[review]` from the {party}; remove it from the answers")]
    NothingToReview { party: Party },
    #[error("`{criterion}` has no failed check that the {party} may accept in this report; remove that deviation")]
    NoDeviation { party: Party, criterion: String },
    #[error("{field} is empty; fill it in")]
    Empty { field: String },
    #[error("{field} has more than {limit} characters; shorten it, and refer to a document for the rest")]
    TooLong { field: String, limit: usize },
    #[error("{field} contains the unprintable character {}; remove it", character.escape_unicode())]
    Hidden { field: String, character: char },
}
