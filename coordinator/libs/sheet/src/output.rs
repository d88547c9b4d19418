//! CSV output that Excel opens correctly, and in which users' text stays text.

use csv::{Terminator, WriterBuilder};
use warifu_protocol::printable;

/// Returns a CSV file in UTF-8 with a byte order mark and CRLF line ends. Without the mark, Excel assumes Shift_JIS.
#[must_use]
pub fn to_csv<R: IntoIterator<Item = impl AsRef<str>>>(header: &[&str], rows: impl IntoIterator<Item = R>) -> Vec<u8> {
    const IN_MEMORY: &str = "writing to memory cannot fail";
    let mut writer =
        WriterBuilder::new().terminator(Terminator::CRLF).flexible(true).from_writer(Vec::from("\u{feff}"));
    writer.write_record(header.iter().map(|cell| as_text(cell))).expect(IN_MEMORY);
    for row in rows {
        writer.write_record(row.into_iter().map(|cell| as_text(cell.as_ref()))).expect(IN_MEMORY);
    }
    writer.into_inner().expect(IN_MEMORY)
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
