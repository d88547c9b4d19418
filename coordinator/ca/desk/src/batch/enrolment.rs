//! The one planner of enrolments: which holders of a list get a credential, and their names in Japanese.

use std::collections::BTreeMap;

use warifu_api::ApiClient;
use warifu_core::directory::fold;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::directory::{HolderRow, Lookup};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Enrolment, Name, Reference, SubjectFields};
use warifu_sheet::{HolderList, ListedHolder, RowFault, read_holders};

use super::draft::refused_name;
use super::error::BatchError;
use super::input::List;
use super::line::{Line, Status};
use super::names::name_requests;
use super::reason::Reason;
use crate::credential::find_enrolled;
use crate::delivery::waiting_enrolments;
use crate::directory::{DirectoryError, look_up};
use crate::facts::FactsError;
use crate::lists::{JapaneseNames, Reading, listed_names};
use crate::{Desk, NewKeys, Remedy, Request};

/// The holders of a list, and what is to become of each.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EnrolmentPlan {
    pub lines: Vec<Line>,
    pub reading: Reading,
    /// What could not be checked or read.
    pub warnings: Vec<Text>,
    /// The input that would make an invalid line valid, if there is one.
    pub remedy: Option<Remedy>,
    /// The holders of the planned lines, by the index of their line.
    new: BTreeMap<usize, Enrolment>,
    /// Their names in kanji and kana, by the same index.
    names: BTreeMap<usize, JapaneseNames>,
}

impl EnrolmentPlan {
    /// Reads a holder list. [`Self::compare`] then finds the holders who are enrolled already.
    pub fn read(list: &List) -> Result<Self, BatchError> {
        let name = list.input.name.clone();
        let mut plan = match read_holders(&list.input.bytes, list.as_written) {
            Err(source) => return Err(BatchError::List { name, source }),
            Ok(read) if read.holders.is_empty() && read.faults.is_empty() => {
                return Err(BatchError::Empty { name, what: "holders".to_owned() });
            }
            Ok(read) => Self::of(&name, read),
        };
        plan.read_names(list);
        Ok(plan)
    }

    /// As [`Self::read`], for one holder.
    #[must_use]
    pub fn of_one(holder: Name, subject: SubjectFields) -> Self {
        let holders = vec![ListedHolder { line: 1, holder, subject }];
        Self::of("", HolderList { holders, faults: Vec::new(), reading: String::new(), ignored: Vec::new() })
    }

    fn of(source: &str, HolderList { holders, faults, reading, ignored }: HolderList) -> Self {
        let (mut rows, mut first) = (Vec::new(), BTreeMap::new());
        for fault in &faults {
            let mut line = Line { line: Some(fault.line), ..Line::of(source) };
            line.refuse(&fault.reason);
            rows.push((line, None));
        }
        for one in &holders {
            let (holder, subject) = (one.holder.clone(), one.subject.clone());
            let (id, name) = (holder.to_string(), subject.common_name().to_owned());
            let action = text!("登録：{subject}", "enrol {subject}");
            let mut line = Line { line: Some(one.line), id, name, action, ..Line::of(source) };
            let (earlier, mut enrolment) = (*first.entry(&one.holder).or_insert(one), None);
            if earlier.subject != subject {
                line.refuse(&RowFault::Contradicts { holder, line: earlier.line });
            } else if earlier.line != one.line {
                line.skip(&RowFault::Repeated { holder, line: earlier.line });
            } else {
                let credential = *line.credential.insert(CredentialId::new(rand::random()));
                enrolment = Some(Enrolment { credential, holder, subject });
            }
            rows.push((line, enrolment));
        }
        rows.sort_by_key(|(line, _)| line.line);
        let (lines, new): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
        Self {
            lines,
            reading: Reading { format: reading, ignored, ..Reading::default() },
            warnings: Vec::new(),
            remedy: faults.iter().find_map(Remedy::of_line),
            new: new.into_iter().enumerate().filter_map(|(place, one)| Some((place, one?))).collect(),
            names: BTreeMap::new(),
        }
    }

    /// Reads the columns `kanji` and `kana`. A fault in them does not stop an enrolment, because a name can be recorded later.
    fn read_names(&mut self, list: &List) {
        let mut listed = match listed_names(&list.input.bytes, list.as_written, &mut self.reading.ignored) {
            Ok(listed) => listed,
            Err(error) => return self.warnings.push(Reason::NameLeftOut { reason: error.text() }.text()),
        };
        for (place, one) in &self.new {
            match listed.remove(one.holder.as_str()).transpose() {
                Ok(names) => self.names.extend(names.map(|names| (*place, names))),
                Err(error) => self.lines[*place].warn(&Reason::NameLeftOut { reason: refused_name(&error).text() }),
            }
        }
    }

    /// Settles the lines whose holder has a credential, and warns of those who seem to have one under another identifier, or
    /// whose enrolment waits in the inbox.
    pub async fn compare(&mut self, desk: &Desk) -> Result<(), FactsError> {
        let sites = desk.sites()?;
        self.settle_enrolled(&find_enrolled(sites, self.new.values().map(|one| &one.holder)).await?);
        self.follow_waiting(&Box::pin(waiting_enrolments(desk)).await);
        if let Err(error) = self.warn_of_namesakes(sites.client()).await {
            self.warnings.push(Reason::NamesakesUnchecked { reason: error.text() }.text());
        }
        Ok(())
    }

    fn settle_enrolled(&mut self, enrolled: &BTreeMap<Name, HolderRow>) {
        self.new.retain(|place, one| {
            let (Some(row), line) = (enrolled.get(&one.holder), &mut self.lines[*place]) else { return true };
            let (holder, credential) = (row.holder.clone(), row.credential);
            let fault = RowFault::Enrolled {
                holder,
                credential,
                subject: row.subject.to_string(),
                state: row.state.to_string(),
            };
            line.credential = None;
            // Under another name it may be a second person, and after a revocation she has no key. An officer must look
            // at either.
            if row.subject == one.subject && row.state != CredentialState::Revoked {
                line.identify(row);
                line.skip(&fault);
            } else {
                line.refuse(&fault);
            }
            false
        });
    }

    /// Gives each holder the credential that a waiting order has for her. The same request then drafts the same orders, so
    /// that its delivery joins those in the inbox.
    fn follow_waiting(&mut self, waiting: &BTreeMap<Name, (Enrolment, Reference)>) {
        for (place, one) in &mut self.new {
            let Some((posted, reference)) = waiting.get(&one.holder) else { continue };
            let line = &mut self.lines[*place];
            line.warn(&Reason::EnrolmentWaits { reference: reference.to_string() });
            if posted.subject == one.subject {
                one.credential = *line.credential.insert(posted.credential);
            }
        }
    }

    /// Finds the holders whose name and serial number also belong to another identifier, in the cluster or earlier in the
    /// list. The same person would otherwise get two keys.
    async fn warn_of_namesakes(&mut self, client: &ApiClient) -> Result<(), DirectoryError> {
        let numbers = self.new.values().map(|one| Lookup::SerialNumber(one.subject.serial_number().to_owned()));
        let numbers = Vec::from_iter(numbers);
        let enrolled = look_up(client, &numbers).await?;
        let person = |subject: &SubjectFields| {
            let mut words: Vec<String> = subject.common_name().split(' ').map(fold).collect();
            words.sort_unstable();
            (subject.serial_number().to_owned(), words)
        };
        let mut first = BTreeMap::new();
        for ((place, one), enrolled) in self.new.iter().zip(enrolled) {
            let own = person(&one.subject);
            let known = enrolled.iter().find(|row| row.holder != one.holder && person(&row.subject) == own);
            let listed = *first.entry(own).or_insert(&one.holder);
            if let Some(other) = known.map(|row| &row.holder).or_else(|| (*listed != one.holder).then_some(listed)) {
                self.lines[*place].warn(&Reason::Namesake { holder: one.holder.clone(), other: other.clone() });
            }
        }
        Ok(())
    }

    /// Makes the lines invalid that would be skipped, for an officer who expects only new holders.
    pub fn refuse_skipped(&mut self) {
        for line in self.lines.iter_mut().filter(|line| line.status == Status::AlreadyDone) {
            line.status = Status::Invalid;
        }
    }

    /// Returns the holders who get a credential, each with her line.
    pub fn new_holders(&self) -> impl ExactSizeIterator<Item = (&Line, &Enrolment)> {
        self.new.iter().map(|(place, one)| (&self.lines[*place], one))
    }

    #[must_use]
    pub fn enrolments(&self) -> Vec<Enrolment> {
        self.new.values().cloned().collect()
    }

    /// Returns the requests that record the new holders' names. The officers who approve such keys can approve them.
    #[must_use]
    pub fn name_requests(&self, keys: &NewKeys) -> Vec<Request> {
        let names = self.new.iter().filter_map(|(place, one)| Some((one.credential, self.names.get(place)?.clone())));
        name_requests(names, *keys != NewKeys::Ed25519)
    }

    /// Returns the requests for the keys, and then those for the names.
    #[must_use]
    pub fn requests(&self, keys: NewKeys) -> Vec<Request> {
        let names = self.name_requests(&keys);
        std::iter::once(Request::Enrol(self.enrolments(), keys)).chain(names).collect()
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::OrderCommand;
    use warifu_testkit::World;
    use warifu_threshold::rsa::KeySize;

    use super::*;
    use crate::batch::Input;

    fn plan(text: &str) -> EnrolmentPlan {
        let list = List { input: Input { name: "list".to_owned(), bytes: text.into() }, as_written: false };
        EnrolmentPlan::read(&list).expect("a list")
    }

    fn statuses(plan: &EnrolmentPlan) -> Vec<Status> {
        plan.lines.iter().map(|line| line.status).collect()
    }

    #[test]
    fn repeated_line_is_skipped_but_contradiction_is_invalid() {
        use Status::{AlreadyDone, Invalid, Planned};

        let mut plan = plan("h-1,A,1\nh-2,B,2\nh-1,A,1\nh-2,C,2\nh 3,D,3\n");
        assert_eq!(statuses(&plan), [Planned, Planned, AlreadyDone, Invalid, Invalid]);
        assert!(plan.lines[2].detail.en.ends_with("already listed in line 1"), "{:?}", plan.lines[2]);
        assert!(plan.lines[3].detail.en.contains("another name"), "{:?}", plan.lines[3]);
        assert_eq!(Vec::from_iter(plan.new_holders().map(|(line, _)| line.line)), [Some(1), Some(2)]);
        plan.refuse_skipped();
        assert_eq!(statuses(&plan), [Planned, Planned, Invalid, Invalid, Invalid]);
    }

    #[test]
    fn known_id_is_skipped_only_for_same_unrevoked_person() {
        let (world, [physician, _]) = World::generated();
        let Enrolment { holder, subject, .. } = plan("h-1,A,1\n").enrolments().remove(0);
        for (text, state, expected) in [
            ("h-1,A,1\n", CredentialState::Suspended, Status::AlreadyDone),
            ("h-1,B,2\n", CredentialState::Suspended, Status::Invalid),
            ("h-1,A,1\n", CredentialState::Revoked, Status::Invalid),
        ] {
            let known = crate::batch::tests::row_of(&world, physician.credential);
            let mut plan = plan(text);
            plan.settle_enrolled(&[(holder.clone(), HolderRow { subject: subject.clone(), state, ..known })].into());
            assert_eq!((statuses(&plan), plan.enrolments().len()), (vec![expected], 0), "{text} while {state}");
        }
    }

    #[test]
    fn only_readable_japanese_names_are_recorded() {
        let long = format!("ID,氏名,フリガナ,ローマ字,番号\ndr-1,{},,Hanako,1\ndr-2,山田,,Yamada,2", "髙".repeat(2000));
        for (text, expected, is_warned) in [
            ("ID,氏名,フリガナ,ローマ字,番号\ndr-1,髙橋　花子,タカハシ,Hanako,1", Some(": 髙橋 花子, タカハシ"), false),
            (long.as_str(), Some(": 山田"), true),
            ("ID,氏名,番号\ndr-1,Ｈａｎａｋｏ,1", None, false),
            ("dr-1,Hanako,1", None, false),
        ] {
            let plan = plan(text);
            assert_eq!(plan.lines[0].status, Status::Planned, "{text}");
            assert_eq!(plan.lines[0].detail.en.contains("is not recorded"), is_warned, "{text}");
            match (plan.name_requests(&NewKeys::RsaAtSites(KeySize::Rsa2048)).as_slice(), expected) {
                (
                    [Request::Order { command: OrderCommand::RecordNames { names, with_keys: true }, .. }],
                    Some(expected),
                ) => {
                    assert!(names.len() == 1 && names[0].to_string().contains(expected), "{names:?}");
                }
                ([], None) => {}
                (requests, _) => panic!("{text}: {requests:?}"),
            }
        }
    }
}
