//! A party's answers to the criteria, as it writes them in a TOML file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use warifu_pages::{Text, text};
use warifu_protocol::printable;

use crate::criteria::{Criterion, Outcome};
use crate::page::v1::is_hidden;
use crate::party::Party;
use crate::report::Report;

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

impl Answers {
    /// Checks that the party answers all that it must, and nothing outside its parts. Verification repeats this
    /// check, so its rules and limits belong to the format: a stricter one would refute reports that are already signed.
    pub fn check(&self, party: Party, report: &Report) -> Result<(), AnswersError> {
        let criteria = &report.criteria;
        let own: BTreeMap<&str, &Criterion> = in_scope(party, criteria).map(|own| (own.id.as_str(), own)).collect();
        if let Some(id) = self.criteria.keys().find(|id| !own.contains_key(id.as_str())) {
            return Err(AnswersError::NotInScope { party, criterion: id.clone() });
        }
        let is_decided = |id: &str| {
            self.criteria.get(id).is_some_and(|given| matches!(given.answer, Opinion::Confirmed | Opinion::Denied))
        };
        let open = report.questions_for(party).filter(|own| !is_decided(&own.id));
        let open: Vec<String> = open.map(|own| own.id.clone()).collect();
        if !open.is_empty() {
            return Err(AnswersError::Unanswered { party, criteria: open });
        }
        for (id, given) in &self.criteria {
            if !own[id.as_str()].has(Outcome::ToAttest) && !matches!(given.answer, Opinion::Noted | Opinion::Denied) {
                return Err(AnswersError::NothingToConfirm { criterion: id.clone() });
            }
            check_text(&given.statement, format!("the statement for {id}"), STATEMENT_CHARACTERS_MAX)?;
        }
        self.check_review(party, report)?;
        self.check_deviations(party, report)?;
        if party == Party::Preparer && self.organization.is_empty() {
            return Ok(());
        }
        check_text(&self.organization, "`organization`".to_owned(), NAME_CHARACTERS_MAX)
    }

    fn check_review(&self, party: Party, report: &Report) -> Result<(), AnswersError> {
        match (report.review_for(party), &self.review) {
            (None, None) => Ok(()),
            (None, Some(_)) => Err(AnswersError::NothingToReview { party }),
            (Some(_), Some(Answer { answer: Opinion::Confirmed | Opinion::Denied, statement })) => {
                check_text(statement, "the statement of the review".to_owned(), STATEMENT_CHARACTERS_MAX)
            }
            (Some(_), _) => Err(AnswersError::NoReview { party }),
        }
    }

    fn check_deviations(&self, party: Party, report: &Report) -> Result<(), AnswersError> {
        for (id, Deviation { accepted_by, reason }) in &self.deviations {
            if report.deviations_for(party).all(|criterion| criterion.id != *id) {
                return Err(AnswersError::NoDeviation { party, criterion: id.clone() });
            }
            check_text(accepted_by, format!("`accepted_by` for {id}"), NAME_CHARACTERS_MAX)?;
            check_text(reason, format!("the reason for the deviation from {id}"), STATEMENT_CHARACTERS_MAX)?;
        }
        Ok(())
    }
}

fn in_scope(party: Party, criteria: &[Criterion]) -> impl Iterator<Item = &Criterion> {
    criteria.iter().filter(move |criterion| party.attests(criterion.part))
}

fn check_text(text: &str, field: String, limit: usize) -> Result<(), AnswersError> {
    if text.trim().is_empty() {
        return Err(AnswersError::Empty { field });
    }
    if text.chars().count() > limit {
        return Err(AnswersError::TooLong { field, limit });
    }
    match text.replace("\r\n", "\n").chars().find(|character| is_hidden(*character) && !"\n\t".contains(*character)) {
        Some(character) => Err(AnswersError::Hidden { field, character }),
        None => Ok(()),
    }
}

/// Returns a TOML file with a blank for everything that a party must answer.
#[must_use]
pub fn answers_template(party: Party, report: &Report) -> String {
    let mut lines = Vec::from(
        [
            "# answer には confirmed（事実である）か denied（事実でない）を、statement には根拠を書いてください。",
            "# 他の項目への所見は、同じ形式の表に answer = \"noted\" と書いて追加できます。",
            "# Set each answer to confirmed or denied, and give your grounds in its statement.",
            "# To comment on another criterion, add a table like these with answer = \"noted\".",
            "",
            "# 組織名。構成情報にあなたの所属がある場合は、空のままにします。",
            "# The organization that you sign for. Leave it empty if the roster has yours.",
            "organization = \"\"",
        ]
        .map(str::to_owned),
    );
    let comments = |text: &Text| [&text.ja, &text.en].map(|text| format!("# {}", printable::line(text)));
    let blanks = ["answer = \"\"", "statement = \"\""].map(str::to_owned);
    if let Some(question) = report.review_for(party) {
        lines.extend([String::new(), "[review]".to_owned()]);
        lines.extend(comments(&question).into_iter().chain(blanks.clone()));
    }
    for criterion in report.questions_for(party) {
        lines.extend([String::new(), format!("[criteria.{}]", printable::line(&criterion.id))]);
        lines.extend(criterion.texts_of(Outcome::ToAttest).flat_map(comments).chain(blanks.clone()));
    }
    let hint = text!(
        "次の逸脱を受容する場合は、最後の 3 行の # を外し、受容する人の氏名と理由を書いてください。",
        "To accept this deviation, remove the # from its last three lines, and give the person's name and the reason."
    );
    for criterion in report.deviations_for(party) {
        lines.push(String::new());
        lines.extend([&hint].into_iter().chain(criterion.texts_of(Outcome::Failed)).flat_map(comments));
        lines.push(format!("# [deviations.{}]", printable::line(&criterion.id)));
        lines.extend(["# accepted_by = \"\"", "# reason = \"\""].map(str::to_owned));
    }
    lines.join("\n") + "\n"
}
