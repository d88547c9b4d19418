//! The check of a document's data. It refuses what a public source forbids, and doubts what only differs from the samples.
//!
//! The CSV has no closing record, and its last line needs no line feed. So a cut shows only where it leaves a character, a
//! record or a group of drugs incomplete.

use std::collections::BTreeMap;

use warifu_protocol::DocumentKind;

use crate::finding::{Cause, Finding};
use crate::layout::{Content, DATA_BYTES_MAX, DRUG, Field, Format, Record};
use crate::records::date;

/// Further doubts are not reported. A spreadsheet that pads every line would cause one for each.
const DOUBTS_MAX: usize = 10;
/// A longer number is not shown as a record's, because it may be a patient's date or code.
const RECORD_DIGITS_MAX: usize = 3;
/// The base64 of `SJ1` and of `CJ1`.
const ENCODED_STARTS: [&str; 2] = ["U0ox", "Q0ox"];

/// Returns the doubts about data that may be signed, or the first reason to refuse it.
pub(super) fn check(data: &[u8], kind: DocumentKind) -> Result<Vec<Finding>, Finding> {
    let format = Format::of(kind);
    let text = readable(data, format)?;
    let (doubts, fewest_fields, groups, is_in_group) = Default::default();
    let (mut checker, mut values) = (Checker { format, doubts, fewest_fields, groups, is_in_group }, Vec::new());
    let mut lines = text.trim_end_matches('\n').split('\n').zip(1..).skip(1).peekable();
    while let Some((line, number)) = lines.next() {
        values.clear();
        // For short fields, a set of characters is found faster than a single one.
        values.extend(line.split([',']));
        checker.line(line, &values, number, lines.peek().is_none() && !text.ends_with('\n'))?;
    }
    checker.finish()
}

/// Checks what concerns the data as a whole.
fn readable<'a>(data: &'a [u8], format: &Format) -> Result<&'a str, Finding> {
    let refuse = |cause| Err(Finding::of_data(cause));
    let line_at = |end: usize| data[..end].split(|byte| *byte == b'\n').count();
    if data.is_empty() {
        return refuse(Cause::Empty);
    }
    if data.len() > DATA_BYTES_MAX {
        return refuse(Cause::TooLarge);
    }
    let text = match str::from_utf8(data) {
        Ok(text) => text,
        Err(error) if error.error_len().is_some() => return refuse(Cause::Encoding),
        Err(error) => {
            let whole = String::from_utf8_lossy(&data[..error.valid_up_to()]);
            let last = whole.rsplit('\n').next().unwrap_or_default();
            return Err(cut_off(format, last, line_at(data.len())));
        }
    };
    // ISO-2022-JP passes for UTF-8, apart from its escape characters.
    if text.starts_with('\u{feff}') || text.contains('\u{1b}') {
        return refuse(Cause::Encoding);
    }
    if text.trim_start().starts_with('<') {
        return refuse(Cause::Xml);
    }
    if ENCODED_STARTS.iter().any(|start| text.starts_with(start)) {
        return refuse(Cause::EncodedTwice);
    }
    if let Some(end) = text.find('\r') {
        return Err(Finding::in_line(Cause::LineEnd, line_at(end), None));
    }
    if text.split(['\n', ',']).next() != Some(format.first_record) {
        return Err(Finding::in_line(Cause::FirstRecord { expected: format.first_record }, 1, None));
    }
    Ok(text)
}

struct Checker<'a> {
    format: &'static Format,
    doubts: Vec<Finding>,
    /// For each record's number so far. A record that no source shows is compared with its own earlier ones.
    fewest_fields: BTreeMap<&'a str, usize>,
    /// By their numbers.
    groups: BTreeMap<&'a str, Group>,
    is_in_group: bool,
}

struct Group {
    first_line: usize,
    /// A bit for each record of [`Format::group`] that it has.
    members: u8,
}

impl<'a> Checker<'a> {
    /// `is_open` is true for a last line without a line feed. `values` are the line's fields.
    fn line(&mut self, line: &str, values: &[&'a str], number: usize, is_open: bool) -> Result<(), Finding> {
        let (digits, found, record) = (values[0], values.len(), record_of(values[0]));
        let in_line = |cause| Finding::in_line(cause, number, record);
        if line.contains(is_damage) {
            return Err(in_line(Cause::DamagedCharacter));
        }
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) || (found == 1 && !is_open) {
            return Err(Finding::in_line(Cause::NoRecord, number, None));
        }
        let known = record.and_then(|record| self.format.count_of(record));
        let fields = || record.into_iter().flat_map(|record| self.format.fields_of(record));
        let lacks_last = line.ends_with(',') && fields().any(|field| field.position == found);
        if is_open && (found < known.or_else(|| self.fewest_fields.get(digits).copied()).unwrap_or(2) || lacks_last) {
            return Err(cut_off(self.format, line, number));
        }
        if record == Some(self.format.patient.0) && self.has(self.format.patient) {
            return Err(Finding::of_record(Cause::SecondPatient, self.format.patient).near(number));
        }
        let has_more = known.is_some_and(|known| found > known);
        let count = known.filter(|known| *known != found).map(|expected| Cause::FieldCount { found, expected });
        let quoted = values.iter().any(|value| value.starts_with('"')).then_some(Cause::Quoted);
        self.doubts.extend(count.into_iter().chain(quoted).map(in_line));
        for field in fields() {
            let at = |cause| in_line(cause).at_field(field.position, Some(field));
            self.doubts.extend(judge(field, values, has_more).map_err(at)?.map(at));
        }
        self.doubts.truncate(DOUBTS_MAX);
        self.fewest_fields.entry(digits).and_modify(|fewest| *fewest = found.min(*fewest)).or_insert(found);
        if let Some(place) = self.format.group.iter().position(|(member, _)| record == Some(*member)) {
            self.groups.entry(values[1]).or_insert(Group { first_line: number, members: 0 }).members |= 1 << place;
            self.is_in_group = place + 1 < self.format.group.len();
        }
        Ok(())
    }

    fn has(&self, (record, _): Record) -> bool {
        self.fewest_fields.keys().any(|digits| record_of(digits) == Some(record))
    }

    fn finish(self) -> Result<Vec<Finding>, Finding> {
        let missing = |record: &Record| (!self.has(*record)).then(|| Finding::of_record(Cause::MissingRecord, *record));
        if let Some(finding) = [self.format.patient, DRUG].iter().find_map(missing) {
            return Err(finding);
        }
        if let Some(last) = self.format.group.last().filter(|_| self.is_in_group) {
            return Err(Finding::of_record(Cause::UnfinishedGroup, *last));
        }
        let incomplete = self.groups.values().flat_map(|group| {
            let absent = (0..).zip(self.format.group).filter(|(place, _)| group.members & 1 << place == 0);
            absent.map(|(_, record)| Finding::of_record(Cause::IncompleteGroup, *record).near(group.first_line))
        });
        let usual = self.format.usual.iter().filter_map(missing);
        Ok(self.doubts.iter().cloned().chain(usual).chain(incomplete).take(DOUBTS_MAX).collect())
    }
}

/// Returns a doubt about a field's value, or the reason to refuse it. A later version of the format may add fields, so
/// further ones count as a shift only if this value then makes no sense.
fn judge(field: &Field, values: &[&str], has_more_fields: bool) -> Result<Option<Cause>, Cause> {
    let at = |position: usize| values.get(position - 1).copied().unwrap_or_default();
    let (value, is_empty) = (at(field.position), |position| at(position).trim().is_empty());
    let unless_shifted = |doubt| if has_more_fields { Err(Cause::Shifted) } else { Ok(Some(doubt)) };
    match field.content {
        Content::DrugName | Content::DrugQuantity if is_empty(field.position) => Err(Cause::EmptyField),
        Content::PatientName { reading } if is_empty(field.position) && is_empty(reading) => Err(Cause::EmptyField),
        _ if is_empty(field.position) => Ok(Some(Cause::EmptyField)),
        Content::DrugQuantity | Content::Number => match number(value) {
            Some(number) => Ok((number <= 0.0).then_some(Cause::NoNumber)),
            None => unless_shifted(Cause::NoNumber),
        },
        Content::Unit if number(value).is_some() => unless_shifted(Cause::NumberAsUnit),
        Content::Date if date(value).is_none() => Ok(Some(Cause::NoDate)),
        _ => Ok(None),
    }
}

/// Names the field in which the last line ends.
fn cut_off(format: &Format, line: &str, number: usize) -> Finding {
    let Some(record) = record_of(line).filter(|_| line.contains(',')) else {
        return Finding::in_line(Cause::CutOff, number, None);
    };
    let position = line.split(',').count();
    let known = format.fields_of(record).find(|field| field.position == position);
    Finding::in_line(Cause::CutOff, number, Some(record)).at_field(position, known)
}

fn record_of(line: &str) -> Option<u16> {
    line.split([',']).next().filter(|digits| digits.len() <= RECORD_DIGITS_MAX)?.parse().ok()
}

fn number(value: &str) -> Option<f64> {
    value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.').then(|| value.parse().ok())?
}

/// A conversion leaves the replacement character where it has lost one.
fn is_damage(character: char) -> bool {
    (character.is_control() && character != '\t') || character == char::REPLACEMENT_CHARACTER
}
