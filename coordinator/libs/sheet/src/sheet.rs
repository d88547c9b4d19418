//! Any list that a spreadsheet has saved, read by the names of its columns.

use crate::cell::{damaged, is_error, is_nothing, plain};
use crate::columns::{Column, find_header, position_of};
use crate::error::{ListError, RowFault};
use crate::output::FORMULA_STARTS;
use crate::table::{Row, SEPARATORS, rows, split_best};
use crate::text::decode;

/// The rows of a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sheet<const N: usize> {
    pub rows: Vec<SheetRow<N>>,
    /// False if the columns were taken by position.
    pub has_header: bool,
    /// A description of the encoding and the columns, for the approving officer.
    pub reading: String,
}

/// One row of a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SheetRow<const N: usize> {
    /// The row number as a spreadsheet shows it, from 1.
    pub line: usize,
    /// The normalized value of each column; empty if there is none.
    pub values: [String; N],
    /// The reason why the values cannot be trusted.
    pub fault: Option<RowFault>,
}

/// Reads a list with a header that names its columns in any order, or without a header and with the columns in the
/// given order. With `as_written`, identifiers that a spreadsheet seems to have damaged are accepted.
///
/// # Errors
/// [`ListError`] if the list as a whole cannot be read without a guess.
pub fn read_sheet<const N: usize>(
    bytes: &[u8],
    columns: [&Column; N],
    as_written: bool,
) -> Result<Sheet<N>, ListError> {
    let (text, encoding) = decode(bytes)?;
    let (separator, all) = split(&text, &columns)?;
    let header = find_header(&all, &columns).map(|(place, _)| place);
    let title = header.and_then(|place| all.get(place));
    let mut positions: [Option<usize>; N] = std::array::from_fn(Some);
    if let Some(title) = title {
        for (position, column) in positions.iter_mut().zip(columns) {
            *position = position_of(column, title)?;
        }
    }
    // A list of one column may have any others beside it, as a holder list does.
    let width = title.map_or(if N == 1 { usize::MAX } else { N }, |title| title.cells.len());
    let below = all.iter().skip(header.map_or(0, |place| place + 1));
    let listed = below.filter(|row| !is_comment(row) && title.is_none_or(|title| title.cells != row.cells));
    let mut rows: Vec<SheetRow<N>> = listed
        .map(|row| SheetRow {
            line: row.line,
            values: positions
                .map(|place| place.and_then(|place| row.cells.get(place)).map(|cell| value(cell)).unwrap_or_default()),
            fault: shape_fault(row, width, separator),
        })
        .collect();
    for (place, column) in columns.into_iter().enumerate() {
        check_column(&mut rows, place, column, as_written, separator);
    }
    let used = columns.iter().zip(positions).filter_map(|(column, position)| match title {
        Some(title) => Some(format!("{} from `{}`", column.name(), plain(title.cells.get(position?)?))),
        None => Some(column.name().to_owned()),
    });
    let source = title.map_or_else(|| "without a header".to_owned(), |title| format!("header in line {}", title.line));
    let reading = format!("{}, {source}: {}", encoding.name(), used.collect::<Vec<_>>().join(", "));
    Ok(Sheet { rows, has_header: title.is_some(), reading })
}

/// Splits a text at the separator that gives the best header, or else the most rows that begin with a single value.
fn split(text: &str, columns: &[&Column]) -> Result<(char, Vec<Row>), ListError> {
    let likeness = |table: &Result<(char, Vec<Row>), ListError>| match table {
        Ok((_, rows)) => {
            let is_single = |row: &&Row| row.cells.first().is_some_and(|cell| !cell.trim().contains(SEPARATORS));
            (find_header(rows, columns).map_or(0, |(_, named)| named), 2 * rows.iter().filter(is_single).count())
        }
        // An unmatched quotation mark ranks above a table that was not split at all.
        Err(_) => (0, 1),
    };
    split_best(text, |text, separator| Ok((separator, rows(text, separator)?)), likeness)
}

fn is_comment(row: &Row) -> bool {
    row.cells.first().map(|cell| cell.trim()).is_some_and(|first| first.starts_with('#') && !is_error(first))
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
            faults.push((row, RowFault::Missing { column: name.to_owned() }));
        } else if is_error(value) && !as_written {
            faults.push((row, RowFault::SpreadsheetError { column: name, value: (*value).to_owned() }));
        }
    }
    faults.extend(
        damaged
            .into_iter()
            .map(|(row, damage)| (row, RowFault::Damaged { column: name, value: values[row].to_owned(), damage })),
    );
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
        let rows = read_sheet(list.as_ref(), [&ID, &WHY], false).expect("a list").rows;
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
    fn every_wrong_line_is_named() {
        let rows = read("id,reason\n0012,a\n13,a\n,a\n#N/A,a\n1.2E+11,a\nh-1,a,b\nh-2,\"a\nh-3,b\"\n");
        let expected = ["leading zeros", "missing", "error", "shortened", "3 values", "quotation mark"];
        assert!(rows[0].is_ok() && rows.len() == 1 + expected.len(), "{rows:?}");
        for (row, says) in rows[1..].iter().zip(expected) {
            assert!(row.as_ref().is_err_and(|fault| fault.contains(says)), "{says}: {row:?}");
        }
        let refused = |text: &str| read_sheet(text.as_bytes(), [&ID, &WHY], false).expect_err(text);
        assert!(matches!(refused("id,理由,reason\n"), ListError::ColumnsAlike { field: "reason", .. }));
        assert!(matches!(refused("id,reason\nh-1,\"a\nh-2,b\n"), ListError::Quotation { line: 2 }));
    }

    #[test]
    fn no_input_causes_a_panic() {
        bolero::check!().with_iterations(2_000).for_each(|bytes: &[u8]| drop(read_sheet(bytes, [&ID, &WHY], false)));
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn the_program_reads_its_own_files(rows in prop::collection::vec(["-?[01a]{2,14}", "[=@]?[a,;\"髙]{1,6}"], 1..5)) {
            let sheet = read_sheet(&to_csv(&["holder", "reason"], &rows), [&ID, &WHY], true).expect("a list");
            // The reader takes ="..." for a spreadsheet's way to write text.
            let is_quoted = |row: &[String; 2]| row[1].starts_with("=\"");
            prop_assume!(!rows.iter().any(is_quoted));
            prop_assert_eq!(sheet.rows.into_iter().map(|row| row.values).collect::<Vec<_>>(), rows);
        }
    }
}
