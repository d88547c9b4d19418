//! Identification of a holder list's columns by their header.

use super::cell::plain;
use super::error::ListError;
use super::table::Row;

/// The indices of the columns in a row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Columns {
    pub(super) holder: usize,
    pub(super) common_name: usize,
    pub(super) serial_number: usize,
    pub(super) organization: Option<usize>,
    pub(super) country: Option<usize>,
}

/// A list without a header: `holder,common_name,serial_number[,organization[,country]]`.
pub(super) const WITHOUT_HEADER: Columns =
    Columns { holder: 0, common_name: 1, serial_number: 2, organization: Some(3), country: Some(4) };

/// The names that people give a column; the help shows the first. A column with a plain name takes precedence over one
/// with a vague name.
struct Field {
    plain: &'static [&'static str],
    vague: &'static [&'static str],
}

const HOLDER: Field = Field {
    plain: &["holder", "holder_id", "利用者ID", "保有者ID", "所有者ID", "加入者ID"],
    vague: &["id", "identifier", "user_id", "識別子", "識別番号", "管理番号", "利用者番号", "保有者番号", "加入者番号"],
};
const COMMON_NAME: Field = Field {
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
};
const SERIAL_NUMBER: Field = Field {
    plain: &["serial_number", "serial", "serial no.", "シリアル番号", "シリアルナンバー", "固有番号"],
    vague: &[
        "number",
        "registration_number",
        "licence_number",
        "license_number",
        "番号",
        "登録番号",
        "資格番号",
        "免許番号",
        "名簿登録番号",
        "医籍番号",
        "医籍登録番号",
        "歯科医籍登録番号",
        "薬剤師名簿登録番号",
    ],
};
const ORGANIZATION: Field = Field {
    plain: &["organization", "organisation", "organization_name", "o", "組織名(英字)", "組織(英字)"],
    vague: &["組織", "組織名"],
};
const COUNTRY: Field = Field { plain: &["country", "country_code", "c", "国コード"], vague: &["国", "国名"] };

/// A column that a list may have.
#[derive(Clone, Copy, Debug)]
pub struct Column {
    /// The names that clearly mean this column. Messages use the first.
    pub plain: &'static [&'static str],
    /// The names that mean it only if no column has a plain name.
    pub vague: &'static [&'static str],
    pub is_required: bool,
    /// True if a value that a spreadsheet has reformatted could identify something else.
    pub is_identifier: bool,
}

/// The holder's column in the lists of other batches.
pub(crate) const HOLDER_COLUMN: Column =
    Column { plain: HOLDER.plain, vague: HOLDER.vague, is_required: true, is_identifier: true };

const PASSPHRASE: Field =
    Field { plain: &["passphrase", "パスフレーズ"], vague: &["password", "パスワード"] };

/// A header with columns for the holder and a passphrase.
pub(super) struct PassphraseHeader {
    /// Its index among the rows.
    pub(super) row: usize,
    pub(super) holder: usize,
    pub(super) passphrase: usize,
    pub(super) has_subjects: bool,
}

pub(super) fn find_passphrase_header(rows: &[Row]) -> Option<PassphraseHeader> {
    rows.iter().enumerate().take(HEADER_ROWS_MAX).find_map(|(place, row)| {
        let names: Vec<String> = row.cells.iter().map(|cell| key(cell)).collect();
        let (holder, passphrase) = (*HOLDER.places(&names).first()?, *PASSPHRASE.places(&names).first()?);
        let has_subjects = [&COMMON_NAME, &SERIAL_NUMBER].into_iter().any(|field| !field.places(&names).is_empty());
        Some(PassphraseHeader { row: place, holder, passphrase, has_subjects })
    })
}

/// Finds the header: the first row that names at least two of the three required columns. The rows above it are a
/// title.
///
/// # Errors
/// [`ListError::ColumnMissing`] and [`ListError::ColumnsAlike`].
pub(super) fn find_header(rows: &[Row]) -> Result<Option<(usize, Columns)>, ListError> {
    for (place, row) in rows.iter().enumerate().take(HEADER_ROWS_MAX) {
        let names: Vec<String> = row.cells.iter().map(|cell| key(cell)).collect();
        if [&HOLDER, &COMMON_NAME, &SERIAL_NUMBER].into_iter().filter(|field| !field.places(&names).is_empty()).count()
            >= 2
        {
            let columns = Columns {
                holder: needed(&HOLDER, &names, row)?,
                common_name: needed(&COMMON_NAME, &names, row)?,
                serial_number: needed(&SERIAL_NUMBER, &names, row)?,
                organization: only(&ORGANIZATION, &names, row)?,
                country: only(&COUNTRY, &names, row)?,
            };
            return Ok(Some((place, columns)));
        }
    }
    Ok(None)
}

/// Returns true if the name of the serial number column could also be that of a row counter.
pub(super) fn may_count_lines(header: &Row, columns: &Columns) -> bool {
    let name = header.cells.get(columns.serial_number).map(|cell| key(cell)).unwrap_or_default();
    SERIAL_NUMBER.plain.iter().all(|word| key(word) != name)
}

/// Returns true if any cell is the name of a required column.
pub(super) fn has_header_word(row: &Row) -> bool {
    let names: Vec<String> = row.cells.iter().map(|cell| key(cell)).collect();
    [&HOLDER, &COMMON_NAME, &SERIAL_NUMBER].into_iter().any(|field| !field.places(&names).is_empty())
}

/// Formats the cells of a row for a message.
pub(super) fn quoted_cells(row: &Row) -> String {
    row.cells
        .iter()
        .map(|cell| plain(cell))
        .filter(|cell| !cell.is_empty())
        .map(|cell| format!("`{cell}`"))
        .collect::<Vec<_>>()
        .join(", ")
}

impl Field {
    fn places(&self, names: &[String]) -> Vec<usize> {
        places(self.plain, self.vague, names)
    }

    fn name(&self) -> &'static str {
        self.plain.first().copied().unwrap_or_default()
    }
}

/// Returns the indices of the normalized `names` that are plain words, or else of those that are vague words.
pub(super) fn places(plain: &[&str], vague: &[&str], names: &[String]) -> Vec<usize> {
    let named = |words: &[&str]| {
        let words: Vec<String> = words.iter().map(|word| key(word)).collect();
        names.iter().enumerate().filter(|(_, name)| words.contains(name)).map(|(place, _)| place).collect::<Vec<_>>()
    };
    let plainly = named(plain);
    if plainly.is_empty() { named(vague) } else { plainly }
}

fn needed(field: &Field, names: &[String], row: &Row) -> Result<usize, ListError> {
    only(field, names, row)?.ok_or_else(|| ListError::ColumnMissing {
        line: row.line,
        missing: field.name(),
        found: quoted_cells(row),
    })
}

fn only(field: &Field, names: &[String], row: &Row) -> Result<Option<usize>, ListError> {
    match field.places(names)[..] {
        [] => Ok(None),
        [place] => Ok(Some(place)),
        ref several => {
            let found =
                several.iter().filter_map(|place| row.cells.get(*place)).map(|cell| format!("`{}`", plain(cell)));
            Err(ListError::ColumnsAlike {
                line: row.line,
                field: field.name(),
                found: found.collect::<Vec<_>>().join(", "),
            })
        }
    }
}

/// Normalizes a column name: case, spaces, underscores and brackets are ignored.
pub(super) fn key(cell: &str) -> String {
    plain(cell).chars().filter(|character| character.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Rows among which the header is looked for: titles, dates and remarks take a few.
pub(super) const HEADER_ROWS_MAX: usize = 20;

#[cfg(test)]
mod tests {
    use super::*;

    fn header(text: &str) -> Result<Option<(usize, Columns)>, ListError> {
        find_header(&super::super::table::rows(text, ',').expect("well-formed"))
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
