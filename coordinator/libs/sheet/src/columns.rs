//! Identification of a list's columns by their header.

use crate::cell::plain;
use crate::error::ListError;
use crate::table::{HEADER_ROWS_MAX, Row};

/// The indices of the columns in a row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Columns {
    pub(crate) holder: usize,
    pub(crate) common_name: usize,
    pub(crate) serial_number: usize,
    pub(crate) organization: Option<usize>,
    pub(crate) country: Option<usize>,
}

/// A list without a header: `holder,common_name,serial_number[,organization[,country]]`.
pub(crate) const WITHOUT_HEADER: Columns =
    Columns { holder: 0, common_name: 1, serial_number: 2, organization: Some(3), country: Some(4) };

/// The holder's column, in every list.
pub const HOLDER: Column = Column {
    plain: &["holder", "holder_id", "利用者ID", "保有者ID", "所有者ID", "加入者ID"],
    vague: &["id", "identifier", "user_id", "識別子", "識別番号", "管理番号", "利用者番号", "保有者番号", "加入者番号"],
    is_required: true,
    is_identifier: true,
};
/// The name in a certificate's subject.
pub const COMMON_NAME: Column = Column {
    plain: &[
        "common_name",
        "cn",
        "romaji",
        "name (romaji)",
        "name in latin letters",
        "latin name",
        "ローマ字",
        "ローマ字氏名",
        "氏名(ローマ字)",
        "名前(ローマ字)",
        "氏名(英字)",
        "英字氏名",
        "氏名(英語)",
        "英語氏名",
        "氏名(英文)",
        "英文氏名",
        "氏名(アルファベット)",
        "コモンネーム",
    ],
    vague: &["name", "full_name", "holder_name", "氏名", "名前", "お名前"],
    is_required: true,
    is_identifier: false,
};
/// The number in a certificate's subject.
pub const SERIAL_NUMBER: Column = Column {
    plain: &["serial_number", "serial", "serial no.", "シリアル番号", "シリアルナンバー", "固有番号"],
    vague: &[
        "number",
        "番号",
        "registration_number",
        "licence_number",
        "license_number",
        "登録番号",
        "資格番号",
        "免許番号",
        "名簿登録番号",
        "医籍番号",
        "医籍登録番号",
        "歯科医籍登録番号",
        "薬剤師名簿登録番号",
    ],
    is_required: true,
    is_identifier: true,
};
/// The vague names of a number: the first two, which a row counter may have too, and those of a licence's number.
const NUMBER_NAMES: (&[&str], &[&str]) = SERIAL_NUMBER.vague.split_at(2);
/// The number of a licence in its register.
pub const REGISTRATION_NUMBER: Column = Column {
    plain: &["registration_number", "number", "登録番号", "医籍登録番号"],
    vague: NUMBER_NAMES.1,
    is_required: true,
    is_identifier: false,
};
/// The kind of a licence.
pub const LICENCE: Column = Column {
    plain: &["licence", "license", "資格", "資格種別", "職種"],
    vague: &[],
    is_required: false,
    is_identifier: false,
};
const ORGANIZATION: Column = Column {
    plain: &["organization", "organisation", "organization_name", "o", "組織名(英字)", "組織(英字)"],
    vague: &["組織", "組織名"],
    is_required: false,
    is_identifier: false,
};
const COUNTRY: Column = Column {
    plain: &["country", "country_code", "c", "国コード"],
    vague: &["国", "国名"],
    is_required: false,
    is_identifier: false,
};

/// A column that a list may have.
#[derive(Clone, Copy, Debug)]
pub struct Column {
    /// The names that clearly mean this column. Messages use the first.
    pub plain: &'static [&'static str],
    /// The names that mean it only if no column has a plain name. For a further column, one that begins with `*` stands for
    /// every name with that ending.
    pub vague: &'static [&'static str],
    pub is_required: bool,
    /// True if a value that a spreadsheet has reformatted could identify something else.
    pub is_identifier: bool,
}

pub(crate) const PASSPHRASE: Column = Column {
    plain: &["passphrase", "パスフレーズ"],
    vague: &["password", "パスワード"],
    is_required: true,
    is_identifier: false,
};

/// A header with columns for the holder and a passphrase.
pub(crate) struct PassphraseHeader {
    /// Its index among the rows.
    pub(crate) row: usize,
    pub(crate) holder: usize,
    pub(crate) passphrase: usize,
    pub(crate) has_subjects: bool,
}

pub(crate) fn find_passphrase_header(rows: &[Row]) -> Option<PassphraseHeader> {
    let (row, _) = find_header(rows, &[&HOLDER, &PASSPHRASE])?;
    let first = |column: &Column| column.places(&rows[row]).first().copied();
    let has_subjects = first(&COMMON_NAME).or_else(|| first(&SERIAL_NUMBER)).is_some();
    Some(PassphraseHeader { row, holder: first(&HOLDER)?, passphrase: first(&PASSPHRASE)?, has_subjects })
}

/// Finds the header of a holder list. A row with only one known name may be a holder.
///
/// # Errors
/// [`ListError::ColumnMissing`] and [`ListError::ColumnsAlike`].
pub(crate) fn find_holder_header(rows: &[Row]) -> Result<Option<(usize, Columns)>, ListError> {
    let Some((place, 2..)) = find_header(rows, &[&HOLDER, &COMMON_NAME, &SERIAL_NUMBER]) else { return Ok(None) };
    let optional = |column| position_of(column, &rows[place]);
    let required = |column| optional(column).map(|found| found.expect("a missing required column is an error"));
    let columns = Columns {
        holder: required(&HOLDER)?,
        common_name: required(&COMMON_NAME)?,
        serial_number: required(&SERIAL_NUMBER)?,
        organization: optional(&ORGANIZATION)?,
        country: optional(&COUNTRY)?,
    };
    Ok(Some((place, columns)))
}

/// Returns the first row that names the most columns, and their number. A single optional name may be a title.
pub(crate) fn find_header(rows: &[Row], columns: &[&Column]) -> Option<(usize, usize)> {
    let named = rows.iter().take(HEADER_ROWS_MAX).enumerate().filter_map(|(place, row)| {
        let named: Vec<_> = columns.iter().filter(|column| !column.places(row).is_empty()).collect();
        let is_header = named.len() > 1 || named.iter().any(|column| column.is_required);
        is_header.then_some((place, named.len()))
    });
    named.rev().max_by_key(|(_, named)| *named)
}

pub(crate) fn position_of(column: &Column, title: &Row) -> Result<Option<usize>, ListError> {
    match column.places(title)[..] {
        [] if column.is_required => {
            Err(ListError::ColumnMissing { line: title.line, missing: column.name(), found: quoted_cells(title) })
        }
        [] => Ok(None),
        [place] => Ok(Some(place)),
        ref several => {
            let cells = several.iter().filter_map(|place| title.cells.get(*place)).collect();
            let found = quoted_cells(&Row { line: title.line, cells });
            Err(ListError::ColumnsAlike { line: title.line, field: column.name(), found })
        }
    }
}

impl Column {
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.plain.first().copied().unwrap_or_default()
    }

    /// Returns true if a header's cell has any name of this column, except one that a row counter may have.
    pub(crate) fn is_named(&self, cell: &str) -> bool {
        let name = key(cell);
        let fits = |word: &&str| if word.starts_with('*') { name.ends_with(&key(word)) } else { key(word) == name };
        !NUMBER_NAMES.0.contains(&name.as_str()) && self.plain.iter().chain(self.vague).any(fits)
    }

    /// Returns the indices of the cells that have a plain name of this column, or else of those that have a vague one.
    fn places(&self, row: &Row) -> Vec<usize> {
        let names: Vec<String> = row.cells.iter().map(key).collect();
        let named = |words: &[&str]| {
            let words: Vec<String> = words.iter().map(|word| key(word)).collect();
            names
                .iter()
                .enumerate()
                .filter(|(_, name)| words.contains(name))
                .map(|(place, _)| place)
                .collect::<Vec<_>>()
        };
        let plainly = named(self.plain);
        if plainly.is_empty() { named(self.vague) } else { plainly }
    }
}

/// Returns true if the name of the serial number column could also be that of a row counter.
pub(crate) fn may_count_lines(header: &Row, columns: &Columns) -> bool {
    let name = header.cells.get(columns.serial_number).map(key).unwrap_or_default();
    SERIAL_NUMBER.plain.iter().all(|word| key(word) != name)
}

/// Returns true if any cell is the name of a required column.
pub(crate) fn has_header_word(row: &Row) -> bool {
    [&HOLDER, &COMMON_NAME, &SERIAL_NUMBER].into_iter().any(|column| !column.places(row).is_empty())
}

/// Names a column by its header, or else by its number. A value is never shown, because it may be a passphrase.
pub(crate) fn label(title: Option<&Row>, place: usize) -> String {
    let header = title.and_then(|title| title.cells.get(place)).map(plain).filter(|cell| !cell.is_empty());
    header.unwrap_or_else(|| format!("#{}", place + 1))
}

/// Names the columns that have a header or a value, and are not `used`.
pub(crate) fn unused_labels(title: Option<&Row>, width: usize, used: impl Fn(usize) -> bool) -> Vec<String> {
    let headers =
        title.into_iter().flat_map(|title| title.cells.iter().map(plain)).chain(std::iter::repeat(String::new()));
    let unused = headers.take(width.max(title.map_or(0, Row::filled))).enumerate().filter(|(place, _)| !used(*place));
    unused.map(|(place, header)| if header.is_empty() { label(None, place) } else { header }).collect()
}

/// Formats the cells of a row for a message.
pub(crate) fn quoted_cells(row: &Row) -> String {
    row.cells
        .iter()
        .map(plain)
        .filter(|cell| !cell.is_empty())
        .map(|cell| format!("`{cell}`"))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Normalizes a column name: case, spaces, underscores and brackets are ignored.
fn key(cell: &str) -> String {
    plain(cell).chars().filter(|character| character.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(text: &str) -> Result<Option<(usize, Columns)>, ListError> {
        find_holder_header(&crate::table::rows(text, ',', HEADER_ROWS_MAX).expect("well-formed"))
    }

    fn places(text: &str) -> Option<(usize, [usize; 3])> {
        let found = header(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        found.map(|(row, columns)| (row, [columns.holder, columns.common_name, columns.serial_number]))
    }

    #[test]
    fn a_header_is_known_by_its_words_in_any_order() {
        for (text, expected) in [
            ("id,name,number", Some((0, [0, 1, 2]))),
            ("holder,common_name,serial_number", Some((0, [0, 1, 2]))),
            ("Serial No.,COMMON NAME, Holder ID ", Some((0, [2, 1, 0]))),
            ("識別子,氏名,登録番号", Some((0, [0, 1, 2]))),
            ("利用者ＩＤ,氏名,氏名（ローマ字）,医籍登録番号", Some((0, [0, 2, 3]))),
            ("No.,ID,氏名,フリガナ,番号,電話", Some((0, [1, 2, 4]))),
            ("List of holders\n2027-03-31,,\nid,name,number", Some((2, [0, 1, 2]))),
            ("h-1,Hanako Iryo,123", None),
            ("h-1,Name,123", None),
        ] {
            assert_eq!(places(text), expected, "{text}");
        }
        let (_, columns) = header("c,o,cn,id,serial").expect("well-formed").expect("a header");
        assert_eq!((columns.country, columns.organization), (Some(0), Some(1)));
    }

    #[test]
    fn a_header_that_leaves_a_question_is_refused() {
        let missing = header("id,name,phone");
        assert!(
            matches!(&missing, Err(ListError::ColumnMissing { line: 1, missing: "serial_number", .. })),
            "{missing:?}"
        );
        let alike = header("x\nid,name,登録番号,免許番号");
        assert!(
            matches!(&alike, Err(ListError::ColumnsAlike { line: 2, field: "serial_number", found }) if found == "`登録番号`, `免許番号`"),
            "{alike:?}"
        );
    }
}
