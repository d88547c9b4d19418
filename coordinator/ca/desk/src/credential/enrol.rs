//! Selecting the holders of a list who can be enrolled.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use warifu_client::files;
use warifu_protocol::directory::{HolderRow, Lookup};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Enrolment, Name, Sha256, SubjectFields};
use warifu_sheet::{HolderList, LineFault, ListedHolder, RowFault, read_holders};

use super::error::CredentialError;
use crate::facts::{FactsError, Sites};

/// The holders to enrol, and the lines that are skipped.
#[derive(Default, Debug)]
pub struct Selection {
    pub holders: Vec<ListedHolder>,
    pub left_out: Vec<LineFault>,
}

/// Reads a holder list. With `as_written` it accepts values that a spreadsheet seems to have damaged.
pub fn read_holder_list(path: &Path, as_written: bool) -> Result<HolderList, CredentialError> {
    let bytes = files::read(path, "holder list", CSV_BYTES_MAX)?;
    read_holders(&bytes, as_written).map_err(|source| CredentialError::List { path: path.to_owned(), source })
}

/// Gives each holder a new credential identifier.
#[must_use]
pub fn enrolments(holders: Vec<ListedHolder>) -> Vec<Enrolment> {
    let enrolment = |ListedHolder { holder, subject, .. }| Enrolment {
        credential: CredentialId::new(rand::random()),
        holder,
        subject,
    };
    holders.into_iter().map(enrolment).collect()
}

/// A holder's credential.
#[derive(Debug)]
pub struct Enrolled {
    pub(super) credential: CredentialId,
    pub(super) subject: SubjectFields,
    pub(super) state: CredentialState,
    /// The identifier of its key.
    pub(super) key: Option<Sha256>,
}

/// Returns the credentials of these holders that are not destroyed. A holder whose key was destroyed may be enrolled again.
pub async fn find_enrolled(
    sites: &Sites,
    holders: impl Iterator<Item = &Name>,
) -> Result<BTreeMap<Name, Enrolled>, FactsError> {
    let wanted: BTreeSet<&Name> = holders.collect();
    let keys: Vec<Lookup> = wanted.iter().map(|holder| Lookup::Holder((*holder).clone())).collect();
    let mut found = BTreeMap::new();
    for row in sites.look_up(&keys).await?.into_iter().flatten() {
        let HolderRow { holder, credential, subject, state, key, .. } = row.into_inner();
        if state != CredentialState::Destroyed {
            found.insert(holder, Enrolled { credential, subject, state, key });
        }
    }
    Ok(found)
}

/// Returns true if a line may be skipped for a credential with its holder id. Under another name it may be a second
/// person, and after a revocation she has no key, so an officer must look at either.
pub(crate) fn is_same_enrolment(subject: &SubjectFields, state: CredentialState, listed: &ListedHolder) -> bool {
    *subject == listed.subject && state != CredentialState::Revoked
}

/// Selects each listed holder who has no credential, once. If any line has a fault, it returns all faults instead.
pub fn select(
    list: HolderList,
    known: &BTreeMap<Name, Enrolled>,
    skip_existing: bool,
) -> Result<Selection, Vec<LineFault>> {
    let (mut chosen, mut faults) = (Selection::default(), list.faults);
    let mut first: BTreeMap<Name, ListedHolder> = BTreeMap::new();
    for one in list.holders {
        let holder = &one.holder;
        let (reason, may_be_left_out) = match (first.get(holder), known.get(holder)) {
            (Some(earlier), _) if earlier.subject == one.subject => {
                (RowFault::Repeated { holder: holder.clone(), line: earlier.line }, true)
            }
            (Some(earlier), _) => (RowFault::Contradicts { holder: holder.clone(), line: earlier.line }, false),
            (None, Some(&Enrolled { credential, ref subject, state, .. })) => (
                RowFault::Enrolled {
                    holder: holder.clone(),
                    credential,
                    subject: subject.to_string(),
                    state: state.to_string(),
                },
                is_same_enrolment(subject, state, &one),
            ),
            (None, None) => {
                first.insert(holder.clone(), one.clone());
                chosen.holders.push(one);
                continue;
            }
        };
        let lines = if may_be_left_out && skip_existing { &mut chosen.left_out } else { &mut faults };
        lines.push(LineFault { line: one.line, reason });
        first.entry(holder.clone()).or_insert(one);
    }
    faults.sort_by_key(|fault| fault.line);
    if faults.is_empty() { Ok(chosen) } else { Err(faults) }
}

/// Largest list: some ten thousand holders with all the other columns of a spreadsheet, in UTF-16.
const CSV_BYTES_MAX: usize = 16 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> HolderList {
        read_holders(text.as_bytes(), false).expect("a list")
    }

    fn lines(faults: &[LineFault]) -> Vec<usize> {
        faults.iter().map(|fault| fault.line).collect()
    }

    #[test]
    fn a_list_is_taken_whole_or_refused_with_all_that_is_in_the_way() {
        let text = "h-1,A,1\nh-2,B,2\nh-1,A,1\nh-2,C,2\nh 3,D,3\n";
        let faults = select(list(text), &BTreeMap::new(), false).expect_err("refused");
        assert_eq!(lines(&faults), [3, 4, 5]);
        assert!(
            faults[0].to_string().ends_with("already listed in line 1")
                && faults[1].to_string().contains("another name"),
            "{faults:?}"
        );
        let faults = select(list(text), &BTreeMap::new(), true).expect_err("refused");
        assert_eq!(lines(&faults), [4, 5], "a line that contradicts another is no repetition");
        let chosen = select(list("h-1,A,1\nh-2,B,2\nh-1,A,1\n"), &BTreeMap::new(), true).expect("taken");
        assert_eq!(
            (chosen.holders.iter().map(|one| one.line).collect::<Vec<_>>(), lines(&chosen.left_out)),
            (vec![1, 2], vec![3])
        );
    }

    #[test]
    fn a_known_id_is_skipped_only_for_the_same_person_who_is_not_revoked() {
        let ListedHolder { holder, subject, .. } = list("h-1,A,1\n").holders.remove(0);
        for (text, state, is_skipped) in [
            ("h-1,A,1\n", CredentialState::Suspended, true),
            ("h-1,B,2\n", CredentialState::Suspended, false),
            ("h-1,A,1\n", CredentialState::Revoked, false),
        ] {
            let enrolled =
                Enrolled { credential: CredentialId::new([1; 16]), subject: subject.clone(), state, key: None };
            let selected = select(list(text), &[(holder.clone(), enrolled)].into(), true);
            assert_eq!(selected.is_ok(), is_skipped, "{text} while {state}");
        }
    }
}
