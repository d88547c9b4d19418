//! Any list that a spreadsheet has saved, read by the names of its columns.

use warifu_pages::Text;

use crate::cell::{damaged, is_error, is_nothing, plain};
use crate::columns::{COMMON_NAME, Column, SERIAL_NUMBER, find_header, label, position_of, unused_labels};
use crate::error::{ListError, RowFault};
use crate::output::FORMULA_STARTS;
use crate::table::{HEADER_ROWS_MAX, LINES_MAX, Row, SEPARATORS, each_row, split_best};
use crate::text::decode;

/// The rows of a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sheet<const N: usize> {
    pub rows: Vec<SheetRow<N>>,
    /// False if the columns were taken by position.
    pub has_header: bool,
    /// A description of the encoding and the columns, for the approving officer.
    pub reading: String,
    /// The headers of the columns that are in [`SheetRow::further`]. A column without one has its number, such as `#2`.
    pub further: Vec<String>,
    /// Those of the columns that were not read.
    pub ignored: Vec<String>,
}

/// One row of a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SheetRow<const N: usize> {
    /// The row number as a spreadsheet shows it, from 1.
    pub line: usize,
    /// The normalized value of each column; empty if there is none.
    pub values: [String; N],
    /// The values in further columns, each with the name of its kind. See [`read_sheet_with`].
    pub further: Vec<(&'static str, String)>,
    /// The reason why the values cannot be trusted.
    pub fault: Option<RowFault>,
}

/// Reads a list with a header that names its columns in any order, or without a header and with the columns in the
/// given order. With `as_written`, identifiers that a spreadsheet seems to have damaged are accepted.
///
/// It also returns the values of every other column that is of one of the `further` kinds.
///
/// # Errors
/// [`ListError`] if the list as a whole cannot be read without a guess.
pub fn read_sheet_with<const N: usize>(
    bytes: &[u8],
    columns: [&Column; N],
    further: &[&Column],
    as_written: bool,
) -> Result<Sheet<N>, ListError> {
    let (text, format) = decode(bytes)?;
    let layout = Layout::of(&text, columns, further)?;
    layout.listed().enumerate().try_for_each(|(place, row)| {
        if place < LINES_MAX { row.map(drop) } else { Err(ListError::TooLong { max: LINES_MAX }) }
    })?;
    let mut width = 0;
    let listed = layout.listed().flatten().inspect(|row| width = width.max(row.filled()));
    let mut rows = Vec::from_iter(listed.map(|row| layout.values(&row)));
    layout.check(&mut rows, as_written);
    let title = layout.title.as_ref();
    let used = columns.iter().zip(layout.positions).filter_map(|(column, position)| match title {
        Some(title) => Some(format!("{} from `{}`", column.name(), plain(title.cells.get(position?)?))),
        None => Some(format!("{} from `{}`", column.name(), label(None, position.filter(|place| *place < width)?))),
    });
    let source = title.map_or_else(|| "without a header".to_owned(), |title| format!("header in line {}", title.line));
    let reading = format!("{format}, {source}: {}", used.collect::<Vec<_>>().join(", "));
    let further = layout.further.iter().map(|(_, place)| label(title, *place)).collect();
    let is_used = |place| layout.positions.contains(&Some(place)) || layout.further.iter().any(|one| one.1 == place);
    Ok(Sheet { rows, has_header: title.is_some(), reading, further, ignored: unused_labels(title, width, is_used) })
}

/// As [`read_sheet_with`], for a list that is too long to keep: it hands on one row at a time, and compares no rows.
pub fn scan_sheet<const N: usize>(
    bytes: Vec<u8>,
    columns: [&Column; N],
    max: usize,
    mut each: impl FnMut(SheetRow<N>),
) -> Result<(), ListError> {
    let (text, _) = decode(&bytes)?;
    drop(bytes);
    let layout = Layout::of(&text, columns, &[])?;
    for (place, row) in layout.listed().enumerate() {
        if place == max {
            return Err(ListError::TooLong { max });
        }
        let mut row = layout.values(&row?);
        layout.check(std::slice::from_mut(&mut row), false);
        each(row);
    }
    Ok(())
}

/// The separator and the columns of a text, as its first rows show them.
struct Layout<'a, const N: usize> {
    text: &'a str,
    separator: char,
    title: Option<Row>,
    columns: [&'a Column; N],
    positions: [Option<usize>; N],
    further: Vec<(&'static str, usize)>,
}

/// The rows by which the separator is chosen.
const SAMPLE_ROWS: usize = 50 * HEADER_ROWS_MAX;
/// Further columns that are read. A list has a few that name its people.
const FURTHER_MAX: usize = 12;

impl<'a, const N: usize> Layout<'a, N> {
    fn of(text: &'a str, columns: [&'a Column; N], kinds: &[&Column]) -> Result<Self, ListError> {
        let (text, separator, sample) = split(text, &columns)?;
        let title = find_header(&sample, &columns).map(|(place, _)| sample[place].clone());
        let (mut positions, mut further) = (std::array::from_fn(Some), Vec::new());
        if let Some(title) = &title {
            for (position, column) in positions.iter_mut().zip(columns) {
                *position = position_of(column, title)?;
            }
            let unused = title.cells.iter().enumerate().filter(|(place, _)| !positions.contains(&Some(*place)));
            let kind = |(place, cell)| Some((kinds.iter().find(|kind| kind.is_named(cell))?.name(), place));
            further.extend(unused.filter_map(kind).take(FURTHER_MAX));
        } else if N == 1 && sample.iter().all(has_name_and_number) {
            further = vec![(COMMON_NAME.name(), 1), (SERIAL_NUMBER.name(), 2)];
        }
        Ok(Self { text, separator, title, columns, positions, further })
    }

    /// Returns the rows below the header, without comments and repeated headers.
    fn listed(&self) -> impl Iterator<Item = Result<Row, ListError>> {
        let is_listed = |row: &Row| {
            !is_comment(row)
                && self.title.as_ref().is_none_or(|title| row.line > title.line && title.cells != row.cells)
        };
        each_row(self.text, self.separator).filter(move |row| row.iter().all(is_listed))
    }

    fn values(&self, row: &Row) -> SheetRow<N> {
        // A list of one column may have any others beside it, as a holder list does.
        let width = self.title.as_ref().map_or(if N == 1 { usize::MAX } else { N }, |title| title.cells.len());
        let at = |place| row.cells.get(place).map(value).unwrap_or_default();
        let further = self.further.iter().map(|(kind, place)| (*kind, at(*place)));
        SheetRow {
            line: row.line,
            values: self.positions.map(|place| place.map(at).unwrap_or_default()),
            further: further.filter(|(_, value)| !value.is_empty() && !is_nothing(value)).collect(),
            fault: shape_fault(row, width, self.separator),
        }
    }

    fn check(&self, rows: &mut [SheetRow<N>], as_written: bool) {
        for (place, column) in self.columns.into_iter().enumerate() {
            check_column(rows, place, column, as_written, self.separator);
        }
    }
}

/// Returns true if a row looks like one of a holder list without a header.
fn has_name_and_number(row: &Row) -> bool {
    let has_digit = |place| row.cells.get(place).map(|cell| cell.contains(|one: char| one.is_ascii_digit()));
    is_comment(row) || (has_digit(1), has_digit(2)) == (Some(false), Some(true))
}

/// A text without its line `sep=`, with its separator and its first rows.
type Sample<'a> = Result<(&'a str, char, Vec<Row>), ListError>;

/// Splits a text at the separator that gives the best header, or else the most rows that begin with a single value.
fn split<'a>(text: &'a str, columns: &[&Column]) -> Sample<'a> {
    let likeness = |table: &Sample<'_>| match table {
        Ok((.., rows)) => {
            let is_single = |row: &&Row| row.cells.first().is_some_and(|cell| !cell.trim().contains(SEPARATORS));
            (find_header(rows, columns).map_or(0, |(_, named)| named), 2 * rows.iter().filter(is_single).count())
        }
        // An unmatched quotation mark ranks above a table that was not split at all.
        Err(_) => (0, 1),
    };
    let sample =
        |text, separator| Ok((text, separator, each_row(text, separator).take(SAMPLE_ROWS).collect::<Result<_, _>>()?));
    split_best(text, sample, likeness)
}

fn is_comment(row: &Row) -> bool {
    row.cells.first().map(str::trim).is_some_and(|first| first.starts_with('#') && !is_error(first))
}

/// Normalizes a cell, and removes the apostrophe with which this program's own CSV files guard a formula.
fn value(cell: &str) -> String {
    let text = plain(&cell.replace('\n', " "));
    text.strip_prefix('\'').filter(|rest| rest.starts_with(FORMULA_STARTS)).unwrap_or(&text).to_owned()
}

fn shape_fault(row: &Row, width: usize, separator: char) -> Option<RowFault> {
    let filled = row.filled();
    let is_a_row = |line: &str| line.matches(separator).count() + 1 >= row.cells.len();
    if filled > width {
        Some(RowFault::TooWide { filled, width })
    } else if row.cells.iter().any(|cell| cell.trim().lines().skip(1).any(is_a_row)) {
        Some(RowFault::Joined)
    } else {
        None
    }
}

fn check_column<const N: usize>(
    rows: &mut [SheetRow<N>],
    place: usize,
    column: &Column,
    as_written: bool,
    separator: char,
) {
    let name = column.name();
    let values: Vec<&str> = rows.iter().map(|row| row.values[place].as_str()).collect();
    let mut faults: Vec<(usize, RowFault)> = Vec::new();
    let damaged = if column.is_identifier && !as_written { damaged(&values, separator) } else { Vec::new() };
    for (row, value) in values.iter().enumerate() {
        if value.is_empty() && column.is_required {
            faults.push((row, RowFault::Missing { column: Text::alike(name.to_owned()) }));
        } else if is_error(value) && !as_written {
            faults.push((row, RowFault::SpreadsheetError { column: name, value: (*value).to_owned() }));
        }
    }
    faults.extend(damaged.into_iter().map(|(row, damage)| {
        (row, RowFault::Damaged { column: Text::alike(name.to_owned()), value: values[row].to_owned(), damage })
    }));
    for (row, fault) in faults {
        rows[row].fault.get_or_insert(fault);
    }
    if !column.is_required && !as_written {
        rows.iter_mut().map(|row| &mut row.values[place]).filter(|value| is_nothing(value)).for_each(String::clear);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::output::to_csv;

    const ID: Column =
        Column { plain: &["holder", "利用者ID"], vague: &["id"], is_required: true, is_identifier: true };
    const WHY: Column = Column { plain: &["reason", "理由"], vague: &[], is_required: false, is_identifier: false };

    fn read(list: impl AsRef<[u8]>) -> Vec<Result<[String; 2], String>> {
        let rows = read_sheet_with(list.as_ref(), [&ID, &WHY], &[], false).expect("a list").rows;
        rows.into_iter().map(|row| row.fault.map_or(Ok(row.values), |fault| Err(fault.to_string()))).collect()
    }

    #[test]
    fn every_form_that_spreadsheets_write_gives_the_same_rows() {
        let japanese = "失効一覧,,\n,,\n#,理由,利用者ＩＤ\n1,\"left,\nfor good\",ｈ－１\n2,-,h-2\n";
        let forms: [Vec<u8>; 6] = [
            "holder,reason\nh-1,\"left, for good\"\nh-2\n".into(),
            "h-1;left, for good\r\n# none\r\n\r\nh-2;\r\n".into(),
            "sep=|\nreason|id\nleft, for good|h-1\nreason|id\n|h-2".into(),
            "\u{feff}ID\tReason\nh-1\tleft, for good\nh-2\t\n".encode_utf16().flat_map(u16::to_le_bytes).collect(),
            encoding_rs::SHIFT_JIS.encode(japanese).0.into_owned(),
            to_csv(&["id", "holder", "reason"], [["1", "h-1", "left, for good"], ["2", "h-2", ""]]),
        ];
        let expected = [["h-1", "left, for good"], ["h-2", ""]].map(|row| Ok(row.map(str::to_owned)));
        for form in forms {
            assert_eq!(read(&form), expected, "{}", String::from_utf8_lossy(&form));
        }
    }

    #[test]
    fn every_column_is_either_read_or_named_as_ignored() {
        const NAME: Column = Column { plain: &["name"], vague: &["*氏名"], ..WHY };
        let columns = |text: &str| {
            let sheet = read_sheet_with(text.as_bytes(), [&ID], &[&NAME], false).expect("a list");
            [sheet.further.join("|"), sheet.ignored.join("|")]
        };
        assert_eq!(
            columns("退職者 氏名,id,Employee name,,氏名の備考,\na,h-1,b,c,d,"),
            ["退職者 氏名", "Employee name|#4|氏名の備考"]
        );
        assert_eq!(columns("h-1\nh-2,Hanako"), ["", "#2"]);
        assert_eq!(columns("h-1,Hanako,123,x"), ["#2|#3", "#4"]);
        let many = columns(&format!("id{}\nh-1", ",氏名".repeat(FURTHER_MAX + 1)));
        assert_eq!(many[1], "氏名");
    }

    #[test]
    fn every_wrong_line_is_named() {
        let rows = read("id,reason\n0012,a\n13,a\n,a\n#N/A,a\n1.2E+11,a\nh-1,a,b\nh-2,\"a\nh-3,b\"\n");
        let expected = ["leading zeros", "missing", "error", "shortened", "3 values", "quotation mark"];
        assert!(rows[0].is_ok() && rows.len() == 1 + expected.len(), "{rows:?}");
        for (row, says) in rows[1..].iter().zip(expected) {
            assert!(row.as_ref().is_err_and(|fault| fault.contains(says)), "{says}: {row:?}");
        }
        let refused = |text: &str| read_sheet_with(text.as_bytes(), [&ID, &WHY], &[], false).expect_err(text);
        assert!(matches!(refused("id,理由,reason\n"), ListError::ColumnsAlike { field: "reason", .. }));
        assert!(matches!(refused("id,reason\nh-1,\"a\nh-2,b\n"), ListError::Quotation { line: 2 }));
    }

    #[test]
    fn list_past_its_limits_is_refused_before_its_end_is_read() {
        for (text, error) in [
            ("a\n".repeat(LINES_MAX + HEADER_ROWS_MAX + 1), ListError::TooLong { max: LINES_MAX }),
            (format!("h-1\n{}\n", ",".repeat(300_000)), ListError::RowTooLong { line: 2 }),
        ] {
            let bytes = format!("sep=,\n{text}\"").into_bytes();
            assert_eq!(read_sheet_with(&bytes, [&ID, &WHY], &[], false).err(), Some(error.clone()));
            assert_eq!(crate::read_holders(&bytes, false).err(), Some(error));
        }
        assert_eq!(scan_sheet(b"a\nb\n".into(), [&ID], 1, drop), Err(ListError::TooLong { max: 1 }));
    }

    #[test]
    fn no_input_causes_a_panic() {
        bolero::check!()
            .with_iterations(2_000)
            .for_each(|bytes: &[u8]| drop(read_sheet_with(bytes, [&ID, &WHY], &[], false)));
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn the_program_reads_its_own_files(rows in prop::collection::vec(["-?[01a]{2,14}", "[=@]?[a,;\"髙]{1,6}"], 1..5)) {
            let sheet = read_sheet_with(&to_csv(&["holder", "reason"], &rows), [&ID, &WHY], &[], true).expect("a list");
            // The reader takes ="..." for a spreadsheet's way to write text.
            let is_quoted = |row: &[String; 2]| row[1].starts_with("=\"");
            prop_assume!(!rows.iter().any(is_quoted));
            prop_assert_eq!(sheet.rows.into_iter().map(|row| row.values).collect::<Vec<_>>(), rows);
        }
    }
}
