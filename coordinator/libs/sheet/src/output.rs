//! CSV output that Excel opens correctly, and in which users' text stays text.

use std::io::{self, Write};

use csv::{Terminator, WriterBuilder};
use warifu_protocol::printable;

/// Writes rows as UTF-8 with a byte order mark and CRLF line ends. Without the mark, Excel assumes Shift_JIS.
#[derive(Debug)]
pub struct CsvWriter<W: Write>(csv::Writer<W>);

impl<W: Write> CsvWriter<W> {
    /// Writes the byte order mark and the header.
    pub fn new(mut output: W, header: &[&str]) -> io::Result<Self> {
        output.write_all("\u{feff}".as_bytes())?;
        let mut writer = Self(WriterBuilder::new().terminator(Terminator::CRLF).flexible(true).from_writer(output));
        writer.row(header)?;
        Ok(writer)
    }

    /// Writes one row.
    pub fn row(&mut self, cells: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<()> {
        Ok(self.0.write_record(cells.into_iter().map(|cell| as_text(cell.as_ref())))?)
    }

    /// Flushes the rows and returns the output.
    pub fn finish(self) -> io::Result<W> {
        self.0.into_inner().map_err(csv::IntoInnerError::into_error)
    }
}

/// Returns a complete CSV file.
#[must_use]
pub fn to_csv<R: IntoIterator<Item = impl AsRef<str>>>(header: &[&str], rows: impl IntoIterator<Item = R>) -> Vec<u8> {
    let written = CsvWriter::new(Vec::new(), header).and_then(|mut writer| {
        rows.into_iter().try_for_each(|row| writer.row(row))?;
        writer.finish()
    });
    written.expect("writing to memory cannot fail")
}

/// Escapes control characters, puts an apostrophe before a formula, and protects digits that Excel would change.
fn as_text(cell: &str) -> String {
    let cell = printable::line(cell);
    let is_number = cell.len() > 1 && cell.bytes().all(|byte| byte.is_ascii_digit());
    if is_number && (cell.starts_with('0') || cell.len() > DIGITS_SHOWN_MAX) {
        format!("=\"{cell}\"")
    } else if cell.trim_start().starts_with(FORMULA_STARTS) {
        format!("'{cell}")
    } else {
        cell
    }
}

/// Japanese editions of Excel also accept the full-width forms.
pub(crate) const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
/// Excel shows and saves a longer number with an exponent.
const DIGITS_SHOWN_MAX: usize = 11;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csv_cells_are_escaped_to_stay_text() {
        for (cell, written) in [
            ("髙橋 花子", "髙橋 花子"),
            ("a,\"b\"", "\"a,\"\"b\"\"\""),
            ("=1+1", "'=1+1"),
            (" @SUM(A1)", "' @SUM(A1)"),
            ("＝1", "'＝1"),
            ("\t-1\n\u{1b}", "\\u{9}-1\\u{a}\\u{1b}"),
            ("0", "0"),
            ("1310000001", "1310000001"),
            ("0110000001", "\"=\"\"0110000001\"\"\""),
            ("123456789012", "\"=\"\"123456789012\"\"\""),
        ] {
            let file = String::from_utf8(to_csv(&["a", "b"], [[cell, "x"]])).expect("UTF-8");
            assert_eq!(file, format!("\u{feff}a,b\r\n{written},x\r\n"));
        }
    }
}
