//! What a report asks of a party: the template for its answers, and the check of the filled-in file.

use std::collections::BTreeMap;

use warifu_pages::{Text, text};
use warifu_protocol::printable;

use crate::answers::{
    Answer, Answers, AnswersError, Deviation, NAME_CHARACTERS_MAX, Opinion, STATEMENT_CHARACTERS_MAX,
};
use crate::criteria::{Criterion, Outcome};
use crate::page::v1::is_hidden;
use crate::party::Party;
use crate::report::Report;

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
