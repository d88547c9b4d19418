//! Rows and cells of a text.

use csv::{ReaderBuilder, StringRecord};

use crate::error::ListError;

/// A row that is not empty.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Row {
    /// Its number in a spreadsheet, from 1.
    pub(crate) line: usize,
    /// The cells, unchanged.
    pub(crate) cells: Vec<String>,
}

impl Row {
    /// Counts the cells up to the last one that is not empty.
    pub(crate) fn filled(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.trim().is_empty()).map_or(0, |last| last + 1)
    }
}

/// The separators that a list may use without declaring them. An earlier one wins a tie.
pub(crate) const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// Splits a text at the separator whose result has the greatest likeness. Excel uses the separator of its locale, and may
/// declare it in a first line such as `sep=;`, which is not a row.
pub(crate) fn split_best<T, L: Ord>(
    text: &str,
    split: impl Fn(&str, char) -> Result<T, ListError>,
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

/// Splits a text into rows and leaves out the empty ones.
pub(crate) fn rows(text: &str, separator: char) -> Result<Vec<Row>, ListError> {
    // An unclosed quotation mark pulls the rest of the text into its cell, including the end marker.
    let text = format!("{text}\n{END}\n");
    let mut reader = ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(u8::try_from(separator).unwrap_or(b','))
        .from_reader(text.as_bytes());
    let (mut rows, mut record, mut breaks) = (Vec::new(), StringRecord::new(), 0);
    while reader.read_record(&mut record).unwrap_or_default() {
        let cells: Vec<String> = record.iter().map(str::to_owned).collect();
        if cells == [END] {
            break;
        }
        // A spreadsheet counts a cell of several lines once.
        breaks += cells.iter().map(|cell| cell.matches('\n').count()).sum::<usize>();
        let is_open = cells.iter().any(|cell| cell.contains(END));
        let next = usize::try_from(reader.position().line()).unwrap_or(usize::MAX);
        let line = next.saturating_sub(breaks + usize::from(!is_open));
        let runs_over = |text: &str| text.matches(separator).count() >= 2;
        if is_open || cells.iter().any(|cell| cell.contains('\n') && cell.lines().any(runs_over)) {
            return Err(ListError::Quotation { line });
        }
        if cells.iter().any(|cell| !cell.trim().is_empty()) {
            rows.push(Row { line, cells });
        }
    }
    Ok(rows)
}

/// The end marker. Decoded text never contains it.
const END: &str = "\0";

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &str, separator: char) -> Vec<(usize, String)> {
        let rows = rows(text, separator).expect("well-formed");
        rows.into_iter().map(|row| (row.line, row.cells.join("|"))).collect()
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
            assert_eq!(rows(text, ','), Err(ListError::Quotation { line }), "{text}");
        }
    }
}
