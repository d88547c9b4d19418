//! The licence register as a spreadsheet saves it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry as Slot;
use std::path::Path;

use warifu_application::{Date, Licence, RegistrationNumber};
use warifu_client::error::chain;
use warifu_client::files;
use warifu_protocol::Sha256;
use warifu_protocol::canonical::sha256;
use warifu_sheet::{Column, SheetRow, read_sheet};

/// All licences of a register file.
pub(crate) struct Register {
    pub(crate) hash: Sha256,
    pub(crate) entries: BTreeMap<(Licence, RegistrationNumber), Entry>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Entry {
    pub(crate) line: usize,
    pub(crate) name: String,
    pub(crate) birth_date: Date,
    pub(crate) registration_date: Date,
    pub(crate) is_withdrawn: bool,
}

/// Every column is required: a status that was overlooked would let withdrawn licences pass.
const COLUMNS: [&Column; 6] = [
    &column(&["licence", "license", "資格", "資格種別", "職種"]),
    &column(&["registration_number", "number", "登録番号", "医籍登録番号"]),
    &column(&["name", "氏名", "名前"]),
    &column(&["birth_date", "date of birth", "生年月日"]),
    &column(&["registration_date", "登録年月日", "登録日"]),
    &column(&["status", "状態", "状況"]),
];
const VALID: [&str; 3] = ["valid", "active", "有効"];
const WITHDRAWN: [&str; 9] =
    ["withdrawn", "suspended", "revoked", "取消", "取消し", "停止", "業務停止", "抹消", "無効"];
/// Japan has about 800,000 such licences.
const FILE_BYTES_MAX: usize = 256 * 1024 * 1024;
const FAULTS_SHOWN_MAX: usize = 100;

const fn column(plain: &'static [&'static str]) -> Column {
    Column { plain, vague: &[], is_required: true, is_identifier: false }
}

impl Register {
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let bytes = files::read(path, "licence register", FILE_BYTES_MAX).map_err(|error| chain(&error))?;
        Self::parse(&bytes).map_err(|reason| format!("the licence register `{}` is invalid: {reason}", path.display()))
    }

    /// Reads the whole file, or names its wrong lines. No message quotes a person's data, because messages reach the log.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let (mut entries, mut faults) = (BTreeMap::new(), Vec::new());
        for row in read_sheet(bytes, COLUMNS, false).map_err(|error| error.to_string())?.rows {
            let line = row.line;
            let fault = match entry(row) {
                Err(fault) => fault,
                Ok((key, new)) => match entries.entry(key) {
                    Slot::Vacant(slot) => {
                        slot.insert(new);
                        continue;
                    }
                    Slot::Occupied(old) if (Entry { line, ..old.get().clone() }) == new => continue,
                    Slot::Occupied(old) => format!("it contradicts line {}, which has the same number", old.get().line),
                },
            };
            faults.push(format!("line {line}: {fault}"));
        }
        match faults.len() {
            0 if entries.is_empty() => Err("it lists no licence".to_owned()),
            0 => Ok(Self { hash: Sha256::new(sha256(bytes)), entries }),
            count => Err(format!("{count} wrong line(s)\n{}", faults[..count.min(FAULTS_SHOWN_MAX)].join("\n"))),
        }
    }
}

fn entry(SheetRow { line, values, fault }: SheetRow<6>) -> Result<((Licence, RegistrationNumber), Entry), String> {
    if let Some(fault) = fault {
        return Err(fault.to_string());
    }
    let [licence, number, name, born, registered, status] = values;
    let licence = licence.parse::<Licence>().map_err(|error| error.to_string())?;
    let number = number.parse::<RegistrationNumber>().map_err(|error| error.to_string())?;
    let date = |text: &str, what: &str| text.parse::<Date>().map_err(|error| format!("the {what} is invalid: {error}"));
    let (birth_date, registration_date) = (date(&born, "birth date")?, date(&registered, "registration date")?);
    let is_among = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(&status));
    if !is_among(&VALID) && !is_among(&WITHDRAWN) {
        return Err("the status must be valid (有効), withdrawn (取消) or suspended (停止)".to_owned());
    }
    Ok(((licence, number), Entry { line, name, birth_date, registration_date, is_withdrawn: is_among(&WITHDRAWN) }))
}
