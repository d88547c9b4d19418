//! The enrolment of a holder list: its lines, the names in Japanese, and holders who seem to be listed twice.

use std::collections::BTreeMap;

use warifu_api::ApiClient;
use warifu_core::directory::fold;
use warifu_pages::{Explain as _, text};
use warifu_protocol::directory::{Lookup, ORDER_ENTRIES_MAX};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Enrolment, Name, OrderCommand, SubjectFields};
use warifu_sheet::{ListedHolder, read_holders};

use super::columns::{HOLDER, KANA, KANJI};
use super::error::BatchError;
use super::input::List;
use super::line::Line;
use super::names::naming;
use super::reason::{Mention, Reason};
use crate::credential::is_same_enrolment;
use crate::directory::{DirectoryError, look_up};
use crate::facts::Sites;

/// The holders of a list who are to be enrolled.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EnrolmentPlan {
    pub lines: Vec<Line>,
    /// One for each planned line.
    pub enrolments: Vec<Enrolment>,
    /// The orders that record their names in kanji and kana.
    pub names: Vec<OrderCommand>,
    /// A description of the list's format.
    pub reading: String,
}

/// Compares a holder list with the cluster. A holder who has a credential with the same subject is done already.
pub async fn plan_enrolment(sites: &Sites, list: &List, is_rsa: bool) -> Result<EnrolmentPlan, BatchError> {
    let name = &list.input.name;
    let read = read_holders(&list.input.bytes, list.as_written)
        .map_err(|source| BatchError::List { name: name.clone(), source })?;
    if read.holders.is_empty() && read.faults.is_empty() {
        return Err(BatchError::Empty { name: name.clone(), what: "rows".to_owned() });
    }
    let keys: Vec<Lookup> = read.holders.iter().map(|one| Lookup::Holder(one.holder.clone())).collect();
    let (known, warnings) = (sites.look_up(&keys).await?, namesakes(sites.client(), &read.holders).await?);
    let (mut lines, mut enrolments) = (Vec::new(), Vec::new());
    for fault in &read.faults {
        let mut line = Line { line: Some(fault.line), ..Line::of(name) };
        line.refuse(&fault.reason);
        lines.push(line);
    }
    let mut first: BTreeMap<&Name, &ListedHolder> = BTreeMap::new();
    for (one, known) in read.holders.iter().zip(known) {
        let (id, subject) = (one.holder.to_string(), &one.subject);
        let action = text!("登録：{subject}", "enrol {subject}");
        let mut line =
            Line { line: Some(one.line), id, name: one.subject.common_name().to_owned(), action, ..Line::of(name) };
        let known = known.into_iter().find(|row| row.state != CredentialState::Destroyed);
        match (*first.entry(&one.holder).or_insert(one), known) {
            (earlier, _) if earlier.subject != one.subject => {
                line.refuse(&Reason::SameHolder { earlier: Mention::Line { line: earlier.line } });
            }
            (earlier, _) if earlier.line != one.line => {
                line.skip(&Reason::Repeats { earlier: Mention::Line { line: earlier.line } })
            }
            (_, Some(row)) if is_same_enrolment(&row.subject, row.state, one) => {
                line.identify(&row);
                line.skip(&Reason::State { state: row.state });
            }
            (_, Some(row)) => line.refuse(&Reason::Enrolled { subject: row.subject.to_string(), state: row.state }),
            (_, None) => {
                let credential = CredentialId::new(rand::random());
                line.credential = Some(credential);
                line.detail = warnings.get(&one.holder).map(|warning| warning.text()).unwrap_or_default();
                enrolments.push(Enrolment { credential, holder: one.holder.clone(), subject: one.subject.clone() });
            }
        }
        lines.push(line);
    }
    lines.sort_by_key(|line| line.line);
    let names = name_orders(list, &enrolments, is_rsa)?;
    Ok(EnrolmentPlan { lines, enrolments, names, reading: read.reading })
}

/// Returns the orders that record the names in the columns `kanji` and `kana` of a holder list, for the holders who
/// are being enrolled. The officers who approve the enrolment can approve them.
pub fn name_orders(list: &List, enrolments: &[Enrolment], is_rsa: bool) -> Result<Vec<OrderCommand>, BatchError> {
    let sheet = list.sheet([&HOLDER, &KANJI, &KANA])?;
    let mut wanted: BTreeMap<&str, CredentialId> =
        enrolments.iter().map(|one| (one.holder.as_str(), one.credential)).collect();
    let mut names = Vec::new();
    for row in sheet.rows.iter().filter(|row| sheet.has_header && row.fault.is_none()) {
        let [holder, kanji, kana] = &row.values;
        if let Some(credential) = wanted.remove(holder.to_ascii_lowercase().as_str()) {
            let refused = |reason| BatchError::Name { line: row.line, reason };
            names.extend(naming(credential, kanji, kana).map_err(refused)?);
        }
    }
    let order = |names: &[_]| OrderCommand::RecordNames { names: names.to_vec(), with_keys: is_rsa };
    Ok(names.chunks(ORDER_ENTRIES_MAX).map(order).collect())
}

/// Returns a warning for each holder whose name and serial number also belong to another holder's identifier, in the
/// cluster or earlier in the list. The same person would otherwise get two keys.
pub async fn namesakes(client: &ApiClient, holders: &[ListedHolder]) -> Result<BTreeMap<Name, Reason>, DirectoryError> {
    let keys: Vec<Lookup> =
        holders.iter().map(|one| Lookup::SerialNumber(one.subject.serial_number().to_owned())).collect();
    let enrolled = look_up(client, &keys).await?;
    let person = |subject: &SubjectFields| {
        let mut words: Vec<String> = subject.common_name().split(' ').map(fold).collect();
        words.sort_unstable();
        (subject.serial_number().to_owned(), words)
    };
    let (mut first, mut warnings) = (BTreeMap::new(), BTreeMap::new());
    for (one, enrolled) in holders.iter().zip(enrolled) {
        let own = person(&one.subject);
        let known = enrolled.iter().find(|row| row.holder != one.holder && person(&row.subject) == own);
        let listed = *first.entry(own).or_insert(&one.holder);
        if let Some(other) = known.map(|row| &row.holder).or_else(|| (*listed != one.holder).then_some(listed)) {
            let warning = Reason::Namesake { holder: one.holder.clone(), other: other.clone() };
            warnings.insert(one.holder.clone(), warning);
        }
    }
    Ok(warnings)
}
