//! Facilities and terminals.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::str::FromStr;

use warifu_pages::{Detail, Text, text};
use warifu_protocol::directory::{FacilityRow, Naming, TerminalRow};
use warifu_protocol::{Name, Note, OrderCommand, PublicKey, TerminalId};
use warifu_sheet::SheetRow;

use super::columns::{FACILITY, FACILITY_NAME, TERMINAL, TERMINAL_FACILITY, TERMINAL_KEY, TERMINAL_NAME};
use super::draft::{Changes, Draft, optional_name};
use super::error::BatchError;
use super::input::List;
use super::line::Line;
use super::reason::{Mention, Reason};
use crate::facts::Sites;
use crate::lists::Reading;
use crate::orders::UNVERSIONED;

/// The length of an institution code. Those of the first nine prefectures begin with a zero.
const CODE_DIGITS: usize = 10;

pub(super) async fn plan_facilities(draft: &mut Draft<'_>, sites: &Sites, list: &List) -> Result<(), BatchError> {
    let sheet = list.sheet([&FACILITY, &FACILITY_NAME])?;
    draft.reading = Some(Reading::of_others(&sheet));
    // Nothing else shows that a facility's identifier is wrong, so a header with unknown names must not pass for one.
    let has_digit = |row: &SheetRow<2>| row.values[0].contains(|character: char| character.is_ascii_digit());
    let has_codes = !sheet.has_header && sheet.rows.iter().any(has_digit);
    let known = facilities(sites, &sheet.rows, 0).await?;
    for (mut line, row) in distinct(list, &sheet.rows) {
        let Some(row) = row else {
            draft.add_order(line, None);
            continue;
        };
        (line.name, line.action) = (row.values[1].clone(), text!("施設を登録", "enrol the facility"));
        let is_new = line.id.parse().is_ok_and(|id: Name| !known.contains_key(&id));
        let is_short = is_new && line.id.len() == CODE_DIGITS - 1 && line.id.bytes().all(|byte| byte.is_ascii_digit());
        let changes = if has_codes && !has_digit(row) {
            Err(Reason::LooksLikeHeader)
        } else if is_short && !list.as_written {
            Err(Reason::ShortFacilityCode)
        } else {
            facility_changes(draft, &row.values, &known)
        };
        draft.add(line, changes);
    }
    Ok(())
}

fn facility_changes(
    draft: &Draft<'_>,
    [id, name]: &[String; 2],
    known: &BTreeMap<Name, FacilityRow>,
) -> Result<Changes, Reason> {
    let facility: Name = parse(text!("医療機関コード", "facility"), id)?;
    let known = known.get(&facility);
    if known.is_some_and(|known| known.ended_at.is_some()) {
        return Err(Reason::EndedBefore);
    }
    let name = new_name(name, known.and_then(|known| known.name.as_deref()))?;
    let command = OrderCommand::EnrolFacility { facility: facility.clone() };
    Ok(Changes {
        order: known.is_none().then(|| draft.desk.draft(command, UNVERSIONED)),
        name: name.map(|name| Naming::Facility { facility, name }),
        note: None,
    })
}

pub(super) async fn plan_terminals(draft: &mut Draft<'_>, sites: &Sites, list: &List) -> Result<(), BatchError> {
    let sheet = list.sheet([&TERMINAL, &TERMINAL_KEY, &TERMINAL_FACILITY, &TERMINAL_NAME])?;
    draft.reading = Some(Reading::of_others(&sheet));
    let ids: Vec<TerminalId> =
        sheet.rows.iter().filter_map(|row| parse(Text::default(), &row.values[0]).ok()).collect();
    let known = sites.terminals(&ids).await?.into_iter().map(|row| (row.terminal, row.into_inner())).collect();
    let facilities = facilities(sites, &sheet.rows, 2).await?;
    let mut keys = BTreeMap::new();
    for (mut line, row) in distinct(list, &sheet.rows) {
        let Some(SheetRow { values, .. }) = row else {
            draft.add_order(line, None);
            continue;
        };
        let facility = parse(Text::default(), &values[2]).ok().and_then(|id: Name| facilities.get(&id)?.name.clone());
        let at = format!(" {} {}", values[2], facility.unwrap_or_default()).trim_end().to_owned();
        line.action = text!("端末を登録：施設{at}", "enrol the terminal at{at}");
        line.name.clone_from(&values[3]);
        let changes = terminal_changes(draft, values, &known, &facilities).and_then(|changes| {
            match keys.insert(values[1].to_ascii_lowercase(), line.mention()) {
                Some(earlier) => Err(Reason::SameKey { earlier }),
                None => Ok(changes),
            }
        });
        draft.add(line, changes);
    }
    Ok(())
}

pub(super) fn terminal_changes(
    draft: &Draft<'_>,
    [terminal, key, facility, name]: &[String; 4],
    known: &BTreeMap<TerminalId, TerminalRow>,
    facilities: &BTreeMap<Name, FacilityRow>,
) -> Result<Changes, Reason> {
    let (terminal, key): (TerminalId, PublicKey) =
        (parse(text!("端末 ID", "terminal"), terminal)?, parse(text!("公開鍵", "public key"), key)?);
    let facility: Name = parse(text!("医療機関コード", "facility"), facility)?;
    let known = known.get(&terminal);
    let fault = match (known, facilities.get(&facility)) {
        (Some(known), _) if known.retired => Some(Reason::TerminalRetired),
        (Some(known), _) if known.key != key || known.facility != facility => {
            Some(Reason::TerminalEnrolled { facility: known.facility.clone(), key: known.key.to_string() })
        }
        (_, None) => Some(Reason::FacilityNeeded { facility: facility.clone() }),
        (_, Some(FacilityRow { ended_at: Some(_), .. })) => Some(Reason::FacilityEnded { facility: facility.clone() }),
        _ if matches!(key, PublicKey::EcdsaP384(_)) => Some(Reason::TerminalKey),
        _ => None,
    };
    if let Some(fault) = fault {
        return Err(fault);
    }
    let name = new_name(name, known.and_then(|known| known.name.as_deref()))?;
    let command = OrderCommand::EnrolTerminal { terminal, facility, key };
    Ok(Changes {
        order: known.is_none().then(|| draft.desk.draft(command, UNVERSIONED)),
        name: name.map(|name| Naming::Terminal { terminal, name }),
        note: None,
    })
}

pub(super) async fn plan_end(draft: &mut Draft<'_>, sites: &Sites, facility: Name) -> Result<(), BatchError> {
    let mut line =
        Line { id: facility.to_string(), action: text!("施設を廃止", "END the facility"), ..Line::of("") };
    let found = sites.facilities(std::slice::from_ref(&facility)).await?.pop();
    let changes = found.ok_or_else(|| Reason::FacilityUnknown { facility: facility.clone() }).map(|row| {
        line.name = row.name.clone().unwrap_or_default();
        let order =
            row.ended_at.is_none().then(|| draft.desk.draft(OrderCommand::EndFacility { facility }, row.version));
        Changes { order, ..Changes::default() }
    });
    draft.add(line, changes);
    Ok(())
}

/// Returns each row's line, and the row unless it is invalid or has the identifier of an earlier one.
pub(super) fn distinct<'a, const N: usize>(
    list: &List,
    rows: &'a [SheetRow<N>],
) -> Vec<(Line, Option<&'a SheetRow<N>>)> {
    let mut first: BTreeMap<String, &SheetRow<N>> = BTreeMap::new();
    let line = |row: &'a SheetRow<N>| {
        let mut line = list.line(row);
        if row.fault.is_some() {
            return (line, None);
        }
        match *first.entry(line.id.to_ascii_lowercase()).or_insert(row) {
            earlier if earlier.line == row.line => return (line, Some(row)),
            earlier if earlier.values == row.values => {
                line.skip(&Reason::Repeats { earlier: Mention::Line { line: earlier.line } })
            }
            earlier => line.refuse(&Reason::SameIdentifier { earlier: Mention::Line { line: earlier.line } }),
        }
        (line, None)
    };
    rows.iter().map(line).collect()
}

/// Reads the facilities that one column names.
pub(super) async fn facilities<const N: usize>(
    sites: &Sites,
    rows: &[SheetRow<N>],
    column: usize,
) -> Result<BTreeMap<Name, FacilityRow>, BatchError> {
    let ids: BTreeSet<Name> = rows.iter().filter_map(|row| parse(Text::default(), &row.values[column]).ok()).collect();
    let found = sites.facilities(&Vec::from_iter(ids)).await?;
    Ok(found.into_iter().map(|row| (row.facility.clone(), row.into_inner())).collect())
}

fn new_name(cell: &str, known: Option<&str>) -> Result<Option<Note>, Reason> {
    Ok(optional_name(cell)?.filter(|name| known != Some(name.as_str())))
}

pub(super) fn parse<T: FromStr<Err: Display>>(what: Text, cell: &str) -> Result<T, Reason> {
    cell.to_ascii_lowercase().parse::<T>().map_err(|error| Reason::Value {
        what,
        value: cell.to_owned(),
        rule: Detail(error.to_string()),
    })
}
