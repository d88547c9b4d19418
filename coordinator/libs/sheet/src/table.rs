//! Rows and cells of a text.

use std::io::Read as _;

use csv::{ReaderBuilder, StringRecord};

use crate::error::ListError;

/// A row that is not empty.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Row {
    /// Its number in a spreadsheet, from 1.
    pub(crate) line: usize,
    pub(crate) cells: Cells,
}

/// The cells of a row, unchanged. They share one string, so that a row takes little more memory than its text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Cells(String);

impl<'a> FromIterator<&'a str> for Cells {
    fn from_iter<I: IntoIterator<Item = &'a str>>(cells: I) -> Self {
        Self(Vec::from_iter(cells).join(END))
    }
}

impl Cells {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split('\0')
    }

    pub(crate) fn get(&self, place: usize) -> Option<&str> {
        self.iter().nth(place)
    }

    pub(crate) fn first(&self) -> Option<&str> {
        self.get(0)
    }

    pub(crate) fn len(&self) -> usize {
        self.iter().count()
    }
}

impl Row {
    /// Counts the cells up to the last one that is not empty.
    pub(crate) fn filled(&self) -> usize {
        self.cells.iter().zip(1..).filter(|(cell, _)| !cell.trim().is_empty()).last().map_or(0, |(_, count)| count)
    }
}

/// The lines of a list that is held in memory as a whole.
pub const LINES_MAX: usize = 100_000;
/// The rows of a sheet in Excel.
pub const SHEET_LINES_MAX: usize = 1_048_576;
/// Rows among which the header is looked for: titles, dates and remarks take a few.
pub(crate) const HEADER_ROWS_MAX: usize = 20;
/// The columns of a sheet in Excel.
pub(crate) const COLUMNS_MAX: usize = 16_384;
/// More than two of Excel's longest cells.
const ROW_BYTES_MAX: u64 = 256 * 1024;

/// The separators that a list may use without declaring them. An earlier one wins a tie.
pub(crate) const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// Splits a text at the separator whose result has the greatest likeness. Excel uses the separator of its locale, and may
/// declare it in a first line such as `sep=;`, which is not a row.
///
/// A general detector does not know the names of our columns, and misreads a short list below a title.
pub(crate) fn split_best<'a, T, L: Ord>(
    text: &'a str,
    split: impl Fn(&'a str, char) -> Result<T, ListError>,
    likeness: impl Fn(&Result<T, ListError>) -> L,
) -> Result<T, ListError> {
    if let Some((first, rest)) = text.split_once('\n')
        && let Some(separator) = first.trim_matches('"').strip_prefix("sep=").and_then(|said| said.chars().next())
    {
        return split(rest, separator);
    }
    let tables = SEPARATORS.into_iter().rev().map(|separator| split(text, separator));
    tables.max_by_key(likeness).unwrap_or(Err(ListError::Encoding))
}

/// Collects the rows of a list of at most `max` lines below its header.
pub(crate) fn rows(text: &str, separator: char, max: usize) -> Result<Vec<Row>, ListError> {
    let within = |(place, row)| if place < max + HEADER_ROWS_MAX { row } else { Err(ListError::TooLong { max }) };
    each_row(text, separator).enumerate().map(within).collect()
}

/// Splits a text into rows and leaves out the empty ones. The caller must stop at an error.
pub(crate) fn each_row(text: &str, separator: char) -> impl Iterator<Item = Result<Row, ListError>> {
    // An unclosed quotation mark pulls the rest of the text into its cell, including the end marker.
    let bytes = text.trim_end_matches('\n').as_bytes().chain(b"\n\0\n".as_slice());
    let mut reader = ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(u8::try_from(separator).unwrap_or(b','))
        .from_reader(bytes.take(0));
    let (mut record, mut breaks, mut line) = (StringRecord::new(), 0, 0);
    std::iter::from_fn(move || {
        loop {
            reader.get_mut().set_limit(ROW_BYTES_MAX);
            let is_read = reader.read_record(&mut record).unwrap_or_default();
            if reader.get_ref().limit() == 0 || record.len() > COLUMNS_MAX {
                return Some(Err(ListError::RowTooLong { line: line + 1 }));
            }
            let all = record.as_slice();
            if !is_read || all == END {
                return None;
            }
            // A spreadsheet counts a cell of several lines once.
            let (inner, is_open) = (all.matches('\n').count(), all.contains('\0'));
            breaks += inner;
            let next = usize::try_from(reader.position().line()).unwrap_or(usize::MAX);
            line = next.saturating_sub(breaks + usize::from(!is_open));
            let runs_over =
                |cell: &str| cell.contains('\n') && cell.lines().any(|text| text.matches(separator).count() >= 2);
            if is_open || (inner > 0 && record.iter().any(runs_over)) {
                return Some(Err(ListError::Quotation { line }));
            }
            if !all.trim().is_empty() {
                return Some(Ok(Row { line, cells: record.iter().collect() }));
            }
        }
    })
}

/// The end marker. Decoded text never contains it.
const END: &str = "\0";

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &str, separator: char) -> Vec<(usize, String)> {
        let rows = rows(text, separator, 9).expect("well-formed");
        rows.into_iter().map(|row| (row.line, row.cells.0.replace(END, "|"))).collect()
    }

    #[test]
    fn rows_have_the_numbers_that_a_spreadsheet_shows() {
        let text = "A\n\na,\"b\nb\",c\n,,\nd,\"e, \"\"e\"\"\",f\n \n\n#,g";
        assert_eq!(
            lines(text, ','),
            [(1, "A".into()), (3, "a|b\nb|c".into()), (5, "d|e, \"e\"|f".into()), (8, "#|g".into())]
        );
        assert_eq!(lines("", ','), []);
    }

    #[test]
    fn a_quotation_mark_swallows_no_line() {
        for (text, line) in [("a,b,c\nd,\"e,f\ng,h,i\n", 2), ("a,\"b,c\nd,e,f\ng,h\",i\n", 1), ("a,b,c\nd,e,\"f", 2)] {
            assert_eq!(rows(text, ',', 9), Err(ListError::Quotation { line }), "{text}");
        }
    }
}
