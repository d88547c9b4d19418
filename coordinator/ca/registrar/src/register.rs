//! The licence register as a spreadsheet saves it.

use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;

use warifu_application::{Date, Licence, RegistrationNumber};
use warifu_client::error::chain;
use warifu_client::files;
use warifu_core::directory::fold;
use warifu_protocol::Sha256;
use warifu_protocol::canonical::sha256;
use warifu_sheet::{Column, LICENCE_COLUMN, REGISTRATION_COLUMN, SheetRow, scan_sheet};

/// All licences of a register file.
pub(crate) struct Register {
    pub(crate) hash: Sha256,
    /// In the order of their keys.
    pub(crate) entries: Vec<Entry>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Entry {
    pub(crate) licence: Licence,
    pub(crate) number: u64,
    pub(crate) line: u32,
    pub(crate) name: Box<str>,
    pub(crate) birth_date: Date,
    pub(crate) registration_date: Date,
    pub(crate) is_withdrawn: bool,
    /// True if another number of this licence has the same name and birth date.
    pub(crate) has_namesake: bool,
}

/// Every column is required: a status that was overlooked would let withdrawn licences pass.
const COLUMNS: [&Column; 6] = [
    &Column { is_required: true, ..LICENCE_COLUMN },
    &REGISTRATION_COLUMN,
    &column(&["name", "氏名", "名前"]),
    &column(&["birth_date", "date of birth", "生年月日"]),
    &column(&["registration_date", "登録年月日", "登録日"]),
    &column(&["status", "状態", "状況"]),
];
const VALID: [&str; 3] = ["valid", "active", "有効"];
const WITHDRAWN: [&str; 14] = [
    "withdrawn",
    "suspended",
    "revoked",
    "取消",
    "取消し",
    "免許取消",
    "免許取消し",
    "停止",
    "業務停止",
    "医業停止",
    "歯科医業停止",
    "抹消",
    "消除",
    "無効",
];
/// Japan has about 800,000 such licences.
const FILE_BYTES_MAX: usize = 256 * 1024 * 1024;
const LINES_MAX: usize = 4_000_000;
const FAULTS_SHOWN_MAX: usize = 100;

const fn column(plain: &'static [&'static str]) -> Column {
    Column { plain, vague: &[], is_required: true, is_identifier: false }
}

impl Register {
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let bytes = files::read(path, "licence register", FILE_BYTES_MAX).map_err(|error| chain(&error))?;
        Self::parse(bytes).map_err(|reason| format!("the licence register `{}` is invalid: {reason}", path.display()))
    }

    /// Reads the whole file, or names its wrong lines. No message quotes a person's data, because messages reach the log.
    pub(crate) fn parse(bytes: Vec<u8>) -> Result<Self, String> {
        let (hash, mut entries, mut faults, mut count) = (Sha256::new(sha256(&bytes)), Vec::new(), Vec::new(), 0);
        let mut report = |line: u32, fault: String| {
            count += 1;
            faults.extend((count <= FAULTS_SHOWN_MAX).then(|| format!("line {line}: {fault}")));
        };
        let read = |row: SheetRow<6>| {
            let line = row.line as u32;
            entries.extend(entry(row).map_err(|fault| report(line, fault)));
        };
        scan_sheet(bytes, COLUMNS, LINES_MAX, read).map_err(|error| error.to_string())?;
        entries.sort_unstable_by_key(|entry: &Entry| (entry.key(), entry.line));
        entries.dedup_by(|new, old| {
            if new.key() == old.key() && (Entry { line: old.line, ..new.clone() }) != *old {
                report(new.line, format!("it contradicts line {}, which has the same number", old.line));
            }
            new.key() == old.key()
        });
        match count {
            0 if entries.is_empty() => Err("it lists no licence".to_owned()),
            0 => Ok(Self { hash, entries: with_namesakes(entries) }),
            _ => Err(format!("{count} wrong line(s)\n{}", faults.join("\n"))),
        }
    }

    pub(crate) fn get(&self, licence: Licence, number: &RegistrationNumber) -> Option<&Entry> {
        self.entries.binary_search_by_key(&(licence, number.value()), Entry::key).ok().map(|place| &self.entries[place])
    }
}

impl Entry {
    const fn key(&self) -> (Licence, u64) {
        (self.licence, self.number)
    }
}

/// People are compared by a hash, to save memory. A collision would only send an application to an officer.
fn with_namesakes(mut entries: Vec<Entry>) -> Vec<Entry> {
    let hasher = RandomState::new();
    let person = |entry: &Entry| hasher.hash_one((entry.licence, fold(&entry.name), entry.birth_date.to_string()));
    let mut people = Vec::from_iter(entries.iter().map(person).zip(0_usize..));
    people.sort_unstable();
    for (_, place) in people.chunk_by(|one, other| one.0 == other.0).filter(|alike| alike.len() > 1).flatten() {
        entries[*place].has_namesake = true;
    }
    entries
}

fn entry(SheetRow { line, values, fault, .. }: SheetRow<6>) -> Result<Entry, String> {
    if let Some(fault) = fault {
        return Err(fault.to_string());
    }
    let [licence, number, name, born, registered, status] = values;
    let licence = licence.parse::<Licence>().map_err(|error| error.to_string())?;
    let number = without_number_format(&number).parse::<RegistrationNumber>().map_err(|error| error.to_string())?;
    let date = |text: &str, what: &str| text.parse::<Date>().map_err(|error| format!("the {what} is invalid: {error}"));
    let (birth_date, registration_date) = (date(&born, "birth date")?, date(&registered, "registration date")?);
    let is_among = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(&status));
    if !is_among(&VALID) && !is_among(&WITHDRAWN) {
        return Err("the status must be valid (有効), withdrawn (取消) or suspended (停止)".to_owned());
    }
    let (number, line, name, is_withdrawn) = (number.value(), line as u32, name.into(), is_among(&WITHDRAWN));
    Ok(Entry { licence, number, line, name, birth_date, registration_date, is_withdrawn, has_namesake: false })
}

/// Reads `123,456` and `123456.00`, as spreadsheets and databases export numbers. `123.000` is ambiguous, and an exponent
/// may have lost digits, so both stay invalid.
fn without_number_format(text: &str) -> String {
    let whole = text.strip_suffix(".0").or_else(|| text.strip_suffix(".00")).unwrap_or(text);
    let is_grouped = whole
        .split_once(',')
        .is_some_and(|(first, rest)| (1..=3).contains(&first.len()) && rest.split(',').all(|group| group.len() == 3));
    if is_grouped { whole.replace(',', "") } else { whole.to_owned() }
}
