//! The holders that a batch is for.

use std::collections::BTreeMap;

use warifu_api::ApiClient;
use warifu_protocol::CredentialId;
use warifu_protocol::directory::{HolderRow, Lookup, Search};

use super::columns::{CREDENTIAL, HOLDER};
use super::error::BatchError;
use super::input::{LINES_MAX, List};
use super::line::{Line, Status};
use crate::directory::{CredentialRef, DirectoryError, find_all, look_up};
use crate::holders::Column;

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
    /// The values of the list's columns.
    pub(super) values: [String; N],
}

impl Holders {
    /// Looks the holders up. The first of the `columns` is the holder's. Also returns how a list was read.
    pub(super) async fn select<const N: usize>(
        &self,
        client: &ApiClient,
        mut columns: [&Column; N],
    ) -> Result<(Vec<Selected<N>>, Option<String>), BatchError> {
        let bare = |line, row| Selected { line, row, values: std::array::from_fn(|_| String::new()) };
        let (mut selected, mut keys, mut reading) = (Vec::new(), Vec::new(), None);
        match self {
            Self::Found(search) => {
                let page = find_all(client, search, LINES_MAX).await?;
                if page.next.is_some() {
                    return Err(BatchError::TooLong { max: LINES_MAX });
                }
                selected.extend(page.holders.into_iter().map(|row| bare(Line::of(""), Some(row))));
            }
            Self::Named(named) => {
                selected.extend(named.iter().map(|one| bare(Line { id: one.to_string(), ..Line::of("") }, None)));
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
                        Err(error) if row.fault.is_none() => line.refuse(error),
                        Ok(_) | Err(_) => {}
                    }
                    selected.push(Selected { line, row: None, values: row.values });
                }
            }
        }
        let (places, keys): (Vec<usize>, Vec<Lookup>) = keys.into_iter().unzip();
        for (place, rows) in places.into_iter().zip(look_up(client, &keys).await?) {
            let row = &mut selected[place].row;
            *row = row.take().or_else(|| rows.into_iter().next());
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
    let mut first: BTreeMap<CredentialId, (String, Vec<String>)> = BTreeMap::new();
    for Selected { line, row, values } in selected.iter_mut().filter(|one| one.line.status == Status::Planned) {
        let Some(found) = row else {
            line.refuse(DirectoryError::Unknown { id: line.id.clone() });
            continue;
        };
        line.identify(found);
        let others = values.get(1..).unwrap_or_default();
        match first.get(&found.credential) {
            None => {
                first.insert(found.credential, (line.mention(), others.to_vec()));
                continue;
            }
            Some((earlier, same)) if same == others => line.skip(format!("it repeats {earlier}")),
            Some((earlier, _)) => line.refuse(format!("{earlier} has the same holder with other values: remove one")),
        }
        *row = None;
    }
}

/// The columns of a list of holders alone.
pub(super) const ONLY_HOLDER: [&Column; 1] = [&HOLDER];
