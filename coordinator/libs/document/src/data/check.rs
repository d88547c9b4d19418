//! The check of a document's data. It refuses what a public source forbids, and doubts what only differs from the samples.
//!
//! The CSV has no closing record, and its last line needs no line feed. So a cut shows only where it leaves a character, a
//! record or a group of drugs incomplete.

use std::collections::BTreeMap;

use warifu_protocol::DocumentKind;

use crate::finding::{Cause, Finding};
use crate::layout::{Content, DATA_BYTES_MAX, Field, Format};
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
    let mut checker = Checker { format, doubts: Vec::new(), fewest_fields: BTreeMap::new(), is_in_group: false };
    let mut lines = text.trim_end_matches('\n').split('\n').zip(1..).skip(1).peekable();
    while let Some((line, number)) = lines.next() {
        checker.line(line, number, lines.peek().is_none() && !text.ends_with('\n'))?;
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
        return refuse(Cause::FirstRecord { expected: format.first_record });
    }
    Ok(text)
}

struct Checker<'a> {
    format: &'static Format,
    doubts: Vec<Finding>,
    /// For each record's number so far. A record that no source shows is compared with its own earlier ones.
    fewest_fields: BTreeMap<&'a str, usize>,
    is_in_group: bool,
}

impl<'a> Checker<'a> {
    /// `is_open` is true for a last line without a line feed.
    fn line(&mut self, line: &'a str, number: usize, is_open: bool) -> Result<(), Finding> {
        let (digits, found) = (line.split(',').next().unwrap_or_default(), line.split(',').count());
        let record = record_of(line);
        let is_numbered = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        if !is_numbered || line.contains(is_damage) || (found == 1 && !is_open) {
            return Err(Finding::in_line(Cause::NoRecord, number, None));
        }
        let known = record.and_then(|record| self.format.count_of(record));
        let fields = || record.into_iter().flat_map(|record| self.format.fields_of(record));
        let lacks_last = line.ends_with(',') && fields().any(|field| field.position == found);
        if is_open && (found < known.or_else(|| self.fewest_fields.get(digits).copied()).unwrap_or(2) || lacks_last) {
            return Err(cut_off(self.format, line, number));
        }
        let has_more = known.is_some_and(|known| found > known);
        let mut doubts = Vec::new();
        for field in fields() {
            let value = line.split(',').nth(field.position - 1).unwrap_or_default();
            let at = |cause| Finding::in_line(cause, number, record).at_field(field.position, Some(field));
            doubts.extend(judge(field, value, has_more).map_err(at)?.map(at));
        }
        if let Some(expected) = known.filter(|known| *known != found) {
            doubts.insert(0, Finding::in_line(Cause::FieldCount { found, expected }, number, record));
        }
        self.doubts.extend(doubts.into_iter().take(DOUBTS_MAX - self.doubts.len()));
        self.fewest_fields.entry(digits).and_modify(|fewest| *fewest = found.min(*fewest)).or_insert(found);
        let (opening, (closing, _)) = self.format.group;
        self.is_in_group = record == Some(opening) || (self.is_in_group && record != Some(closing));
        Ok(())
    }

    fn finish(mut self) -> Result<Vec<Finding>, Finding> {
        let seen = Vec::from_iter(self.fewest_fields.keys().filter_map(|digits| record_of(digits)));
        let missing = |records: &'static [_]| {
            let absent = records.iter().filter(|(record, _)| !seen.contains(record));
            absent.map(|record| Finding::of_record(Cause::MissingRecord, *record))
        };
        if let Some(finding) = missing(self.format.required).next() {
            return Err(finding);
        }
        if self.is_in_group {
            return Err(Finding::of_record(Cause::UnfinishedGroup, self.format.group.1));
        }
        self.doubts.extend(missing(self.format.usual));
        self.doubts.truncate(DOUBTS_MAX);
        Ok(self.doubts)
    }
}

/// Returns a doubt about a field's value, or the reason to refuse it. A later version of the format may add fields, so
/// further ones count as a shift only if this value then makes no sense.
fn judge(field: &Field, value: &str, has_more_fields: bool) -> Result<Option<Cause>, Cause> {
    match field.content {
        Content::DrugName | Content::DrugQuantity if value.trim().is_empty() => Err(Cause::EmptyField),
        _ if value.trim().is_empty() => Ok(Some(Cause::EmptyField)),
        Content::DrugQuantity | Content::Number if !is_number(value) => {
            if has_more_fields {
                Err(Cause::Shifted)
            } else {
                Ok(Some(Cause::NoNumber))
            }
        }
        Content::Unit if has_more_fields && is_number(value) => Err(Cause::Shifted),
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
    line.split(',').next().filter(|digits| digits.len() <= RECORD_DIGITS_MAX)?.parse().ok()
}

fn is_number(value: &str) -> bool {
    value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') && value.parse::<f64>().is_ok()
}

/// A conversion leaves the replacement character where it has lost one.
fn is_damage(character: char) -> bool {
    (character.is_control() && character != '\t') || character == char::REPLACEMENT_CHARACTER
}
