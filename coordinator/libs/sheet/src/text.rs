//! The text of a list, from a text file or a workbook.

use std::fmt;

use encoding_rs::{Encoding, SHIFT_JIS, UTF_8};
use warifu_client::files::END_OF_FILE;

use crate::error::ListError;
use crate::workbook;

/// A workbook is a ZIP archive.
const ZIP: &[u8] = b"PK\x03\x04";

/// The form in which a list was saved.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Format {
    Text(&'static Encoding),
    Workbook { sheet: String },
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(encoding) => f.write_str(encoding.name()),
            Self::Workbook { sheet } => write!(f, "sheet `{sheet}`"),
        }
    }
}

/// Reads a list as Excel saves it: a workbook, text with a byte order mark, UTF-8 or Shift_JIS. Line ends become `\n`.
pub(crate) fn decode(bytes: &[u8]) -> Result<(String, Format), ListError> {
    if bytes.starts_with(ZIP) {
        let (sheet, text) = workbook::only_sheet(bytes)?;
        return Ok((format!("sep=,\n{text}"), Format::Workbook { sheet }));
    }
    // A statistical detector takes some short Shift_JIS lists for other encodings, and would change their names.
    let unmarked = if std::str::from_utf8(bytes).is_ok() { UTF_8 } else { SHIFT_JIS };
    let (text, encoding, is_damaged) = unmarked.decode(bytes);
    if is_damaged || text.contains('\0') {
        return Err(ListError::Encoding);
    }
    let length = text.trim_end_matches(END_OF_FILE).len();
    // In place, because a licence register has some 60 MB.
    let (mut bytes, mut last) = (text.into_owned().into_bytes(), 0);
    bytes.truncate(length);
    bytes.retain(|byte| (std::mem::replace(&mut last, *byte), *byte) != (b'\r', b'\n'));
    bytes.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
    bytes.shrink_to_fit();
    Ok((String::from_utf8(bytes).map_err(|_| ListError::Encoding)?, Format::Text(encoding)))
}

#[cfg(test)]
mod tests {
    use encoding_rs::{UTF_16BE, UTF_16LE};

    use super::*;

    const TEXT: &str = "識別子,氏名\nh-1,Iryo\n";

    #[test]
    fn the_encodings_of_spreadsheets_give_the_same_text() {
        let utf16 = |little: bool| {
            TEXT.encode_utf16().flat_map(move |unit| if little { unit.to_le_bytes() } else { unit.to_be_bytes() })
        };
        let cases: [(Vec<u8>, &Encoding); 7] = [
            (TEXT.into(), UTF_8),
            ([b"\xef\xbb\xbf", TEXT.as_bytes()].concat(), UTF_8),
            (SHIFT_JIS.encode(TEXT).0.into_owned(), SHIFT_JIS),
            ([0xff, 0xfe].into_iter().chain(utf16(true)).collect(), UTF_16LE),
            ([0xfe, 0xff].into_iter().chain(utf16(false)).collect(), UTF_16BE),
            (TEXT.replace('\n', "\r\n").into(), UTF_8),
            ([SHIFT_JIS.encode(TEXT).0.as_ref(), b"\x1a"].concat(), SHIFT_JIS),
        ];
        for (bytes, encoding) in cases {
            assert_eq!(decode(&bytes), Ok((TEXT.to_owned(), Format::Text(encoding))), "{bytes:x?}");
        }
        assert_eq!(
            decode(TEXT.replace('\n', "\r").as_bytes()).map(|(text, _)| text).as_deref(),
            Ok(TEXT),
            "an old Macintosh"
        );
    }

    #[test]
    fn other_encodings_or_binary_files_are_refused() {
        let old_workbook = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1\0";
        for bytes in [&old_workbook[..], b"h-1,Jos\xe9 Aoki,1", b"h\0-\x001\0"] {
            assert_eq!(decode(bytes), Err(ListError::Encoding), "{bytes:x?}");
        }
    }
}
