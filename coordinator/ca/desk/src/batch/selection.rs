//! The holders that a batch is for.

use std::collections::BTreeMap;

use warifu_pages::Explain as _;
use warifu_protocol::directory::{HolderRow, Lookup, Search};
use warifu_protocol::key_directory::{KeyFilter, KeysRow};
use warifu_protocol::{CredentialId, Name};
use warifu_sheet::Column;

use super::columns::{CREDENTIAL, HOLDER};
use super::error::BatchError;
use super::identity::{compare, is_confirmed};
use super::input::{LINES_MAX, List};
use super::line::{Line, Status};
use super::reason::{Mention, Reason};
use crate::directory::{CredentialRef, DirectoryError, find_all_filtered, look_up, look_up_to_stop};
use crate::facts::{Fact, Sites};
use crate::lists::Reading;

/// The holders of a batch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Holders {
    /// A list with the column `holder` or `credential`.
    List(List),
    Named(Vec<CredentialRef>),
    /// All matches of a search whose keys meet further conditions.
    Found(Search, KeyFilter),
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
    /// Says how a list of holders alone is read, if there is a list.
    pub fn reading(&self) -> Result<Option<Reading>, BatchError> {
        let Self::List(list) = self else { return Ok(None) };
        Ok(Some(Reading::of_holders(&list.holders_sheet(ONLY_HOLDER)?)))
    }

    /// Looks the holders up. The first of the `columns` is the holder's. Also returns how a list was read.
    pub(super) async fn select<const N: usize>(
        &self,
        sites: &Sites,
        source: Source,
        columns: [&Column; N],
    ) -> Result<(Vec<Selected<N>>, Option<Reading>), BatchError> {
        let bare = Selected::named;
        let (mut selected, mut keys, mut reading, mut stated) = (Vec::new(), Vec::new(), None, Vec::new());
        match self {
            Self::Found(search, filter) => {
                let found = found_credentials(sites, search, filter).await?;
                selected.extend(found.iter().map(|credential| bare(credential.to_string())));
                keys.extend(found.into_iter().map(Lookup::Credential).enumerate());
            }
            Self::Named(named) => {
                selected.extend(named.iter().map(|one| bare(one.to_string())));
                keys.extend(named.iter().map(CredentialRef::lookup).enumerate());
            }
            Self::List(list) => {
                let sheet = list.holders_sheet(columns)?;
                reading = Some(Reading::of_holders(&sheet));
                for (place, row) in sheet.rows.into_iter().enumerate() {
                    let mut line = list.line(&row);
                    match listed_keys(&line.id) {
                        Ok(found) if row.fault.is_none() => keys.extend(found.into_iter().map(|key| (place, key))),
                        Err(error) if row.fault.is_none() => line.refuse(&error),
                        Ok(_) | Err(_) => {}
                    }
                    selected.push(Selected { line, row: None, is_by_holder: false, values: row.values });
                    stated.push(row.further);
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
        if let Self::List(list) = self {
            check_people(sites, &mut selected, stated, list.as_written).await?;
        }
        settle(&mut selected);
        Ok((selected, reading))
    }

    /// As [`Self::select`], with the keys that the sites sign for. A line without them is settled.
    pub(super) async fn select_keys(&self, sites: &Sites) -> Result<(Vec<LineWithKeys>, Option<Reading>), BatchError> {
        let (selected, reading, mut rows) = if let Self::Found(search, filter) = self {
            // A search gives the credentials, and the facts about their keys have the holders' rows too.
            let credentials = found_credentials(sites, search, filter).await?;
            let rows = sites.keys(&credentials).await?;
            let mut selected = Vec::from_iter(credentials.iter().map(|credential| Selected {
                row: rows.get(credential).map(|row| row.holder.clone()),
                ..Selected::named(credential.to_string())
            }));
            settle(&mut selected);
            (selected, None, rows)
        } else {
            let (selected, reading) = self.select(sites, Source::Facts, ONLY_HOLDER).await?;
            let credentials = Vec::from_iter(selected.iter().filter_map(|one| Some(one.row.as_ref()?.credential)));
            (selected, reading, sites.keys(&credentials).await?)
        };
        let with_keys = |Selected { mut line, row, .. }: Selected<1>| {
            let keys = row.and_then(|row| rows.remove(&row.credential));
            if keys.is_none() && line.status == Status::Planned {
                line.refuse(&DirectoryError::Unknown { id: line.id.clone() });
            }
            (line, keys)
        };
        Ok((selected.into_iter().map(with_keys).collect(), reading))
    }
}

type LineWithKeys = (Line, Option<Fact<KeysRow>>);

/// Returns the matches of a search, on a coordinator's word.
async fn found_credentials(
    sites: &Sites,
    search: &Search,
    filter: &KeyFilter,
) -> Result<Vec<CredentialId>, BatchError> {
    let page = find_all_filtered(sites.client(), search, filter, LINES_MAX).await?;
    if page.next.is_some() {
        return Err(BatchError::TooLong { max: LINES_MAX });
    }
    Ok(page.holders.iter().map(|row| row.credential).collect())
}

/// Refuses the lines that may mean another holder than their identifier finds. `stated` has their further columns.
async fn check_people<const N: usize>(
    sites: &Sites,
    selected: &mut [Selected<N>],
    stated: Vec<Vec<(&'static str, String)>>,
    as_written: bool,
) -> Result<(), BatchError> {
    let (mut places, mut padded) = (Vec::new(), Vec::new());
    for (place, (one, mut stated)) in selected.iter_mut().zip(stated).enumerate() {
        let Some(row) = &one.row else { continue };
        // A list that was exported before a key was replaced has the same holder's earlier credential.
        if let Some((_, other)) = stated.iter_mut().find(|(kind, _)| *kind == CREDENTIAL.name())
            && let Some(id) = other.parse().ok().filter(|id| *id != row.credential)
            && look_up(sites.client(), &[Lookup::Credential(id)])
                .await?
                .concat()
                .iter()
                .any(|old| old.holder == row.holder)
        {
            *other = row.credential.to_string();
        }
        if !as_written && row.holder.as_str().bytes().all(|byte| byte.is_ascii_digit()) && !is_confirmed(&stated, row) {
            let longer =
                (1..=ZEROS_MAX).filter_map(|zeros| format!("{}{}", "0".repeat(zeros), row.holder).parse().ok());
            padded.extend(longer.map(Lookup::Holder));
            places.resize(padded.len(), place);
        }
        match compare(&stated, row) {
            Ok(warning) => one.line.detail = warning.map(|warning| warning.text()).unwrap_or_default(),
            Err(reason) => one.refuse(&reason),
        }
    }
    for (place, mut rows) in places.into_iter().zip(look_up(sites.client(), &padded).await?) {
        if let Some(other) = rows.pop() {
            selected[place].refuse(&Reason::ZerosLost { other: other.holder });
        }
    }
    Ok(())
}

/// The leading zeros that are tried before a numeric identifier.
const ZEROS_MAX: usize = 5;

impl<const N: usize> Selected<N> {
    fn named(id: String) -> Self {
        let values = std::array::from_fn(|_| String::new());
        Self { line: Line { id, ..Line::of("") }, row: None, is_by_holder: false, values }
    }

    fn refuse(&mut self, reason: &Reason) {
        self.line.refuse(reason);
        self.row = None;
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
