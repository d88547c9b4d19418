//! The holders that a batch is for.

use std::collections::BTreeMap;

use warifu_protocol::directory::{HolderRow, Lookup, Search};
use warifu_protocol::{CredentialId, Name};
use warifu_sheet::Column;

use super::columns::{CREDENTIAL, HOLDER};
use super::error::BatchError;
use super::input::{LINES_MAX, List};
use super::line::{Line, Status};
use super::reason::{Mention, Reason};
use crate::directory::{CredentialRef, DirectoryError, find_all, look_up_to_stop};
use crate::facts::{Fact, Sites};

/// The holders of a batch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Holders {
    /// A list with the column `holder` or `credential`.
    List(List),
    Named(Vec<CredentialRef>),
    /// All matches of a search.
    Found(Search),
}

/// A line with its credential, unless it is invalid or a repetition.
pub(super) struct Selected<const N: usize> {
    pub(super) line: Line,
    pub(super) row: Option<HolderRow>,
    /// True if the credential was found by its holder's identifier.
    pub(super) is_by_holder: bool,
    /// The values of the list's columns.
    pub(super) values: [String; N],
}

/// The source of the rows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Source {
    Facts,
    /// The coordinator alone. This is for stops, which do not wait for facts and name their holders instead.
    Coordinator,
}

impl Holders {
    /// Looks the holders up. The first of the `columns` is the holder's. Also returns how a list was read.
    pub(super) async fn select<const N: usize>(
        &self,
        sites: &Sites,
        source: Source,
        mut columns: [&Column; N],
    ) -> Result<(Vec<Selected<N>>, Option<String>), BatchError> {
        let bare = |id| Selected {
            line: Line { id, ..Line::of("") },
            row: None,
            is_by_holder: false,
            values: std::array::from_fn(|_| String::new()),
        };
        let (mut selected, mut keys, mut reading) = (Vec::new(), Vec::new(), None);
        match self {
            Self::Found(search) => {
                let page = find_all(sites.client(), search, LINES_MAX).await?;
                if page.next.is_some() {
                    return Err(BatchError::TooLong { max: LINES_MAX });
                }
                selected.extend(page.holders.iter().map(|row| bare(row.credential.to_string())));
                keys.extend(page.holders.iter().map(|row| Lookup::Credential(row.credential)).enumerate());
            }
            Self::Named(named) => {
                selected.extend(named.iter().map(|one| bare(one.to_string())));
                keys.extend(named.iter().map(CredentialRef::lookup).enumerate());
            }
            Self::List(list) => {
                let mut sheet = list.sheet(columns)?;
                if !sheet.has_header {
                    columns[0] = &CREDENTIAL;
                    sheet = Some(list.sheet(columns)?).filter(|sheet| sheet.has_header).unwrap_or(sheet);
                }
                reading = Some(sheet.reading);
                for (place, row) in sheet.rows.into_iter().enumerate() {
                    let mut line = list.line(&row);
                    match listed_keys(&line.id) {
                        Ok(found) if row.fault.is_none() => keys.extend(found.into_iter().map(|key| (place, key))),
                        Err(error) if row.fault.is_none() => line.refuse(&error),
                        Ok(_) | Err(_) => {}
                    }
                    selected.push(Selected { line, row: None, is_by_holder: false, values: row.values });
                }
            }
        }
        let (places, keys): (Vec<usize>, Vec<Lookup>) = keys.into_iter().unzip();
        let found: Vec<Option<HolderRow>> = match source {
            Source::Facts => sites
                .look_up(&keys)
                .await?
                .into_iter()
                .map(|rows| rows.into_iter().next().map(Fact::into_inner))
                .collect(),
            Source::Coordinator => look_up_to_stop(sites.client(), &keys).await?,
        };
        for ((place, key), row) in places.into_iter().zip(keys).zip(found) {
            let one = &mut selected[place];
            if one.row.is_none() {
                (one.row, one.is_by_holder) = (row, matches!(key, Lookup::Holder(_)));
            }
        }
        settle(&mut selected);
        Ok((selected, reading))
    }
}

/// In a list, an identifier of 32 hexadecimal digits is a holder's if there is such a holder.
fn listed_keys(id: &str) -> Result<Vec<Lookup>, DirectoryError> {
    let named: CredentialRef = id.parse()?;
    let as_holder = matches!(named, CredentialRef::Credential(_)).then(|| named.to_string().parse().ok()).flatten();
    Ok(as_holder.map(Lookup::Holder).into_iter().chain([named.lookup()]).collect())
}

/// Refuses unknown holders, and settles the lines that repeat an earlier one.
pub(super) fn settle<const N: usize>(selected: &mut [Selected<N>]) {
    // A coordinator could give two holders one credential, so that the second line passes for a repetition.
    let mut first: BTreeMap<(CredentialId, Name), (Mention, Vec<String>)> = BTreeMap::new();
    for Selected { line, row, values, .. } in selected.iter_mut().filter(|one| one.line.status == Status::Planned) {
        let Some(found) = row else {
            line.refuse(&DirectoryError::Unknown { id: line.id.clone() });
            continue;
        };
        line.identify(found);
        let others = values.get(1..).unwrap_or_default();
        let key = (found.credential, found.holder.clone());
        match first.get(&key) {
            None => {
                first.insert(key, (line.mention(), others.to_vec()));
                continue;
            }
            Some((earlier, same)) if same == others => line.skip(&Reason::Repeats { earlier: earlier.clone() }),
            Some((earlier, _)) => line.refuse(&Reason::SameHolder { earlier: earlier.clone() }),
        }
        *row = None;
    }
}

/// The columns of a list of holders alone.
pub(super) const ONLY_HOLDER: [&Column; 1] = [&HOLDER];
