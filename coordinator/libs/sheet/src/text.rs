//! Detection of a holder list's encoding.

use encoding_rs::{Encoding, SHIFT_JIS, UTF_8, UTF_16BE, UTF_16LE};
use warifu_client::files::END_OF_FILE;
use warifu_pages::Detail;

use crate::error::ListError;

/// Reads text as Excel saves it: UTF-8 or UTF-16 with or without a byte order mark, else Shift_JIS. Line ends become
/// `\n`.
///
/// All values that enter a certificate are ASCII, and a wrong guess between these encodings cannot turn them into other
/// ASCII.
pub(crate) fn decode(bytes: &[u8]) -> Result<(String, &'static Encoding), ListError> {
    if let Some((_, kind)) = BINARY_FORMATS.iter().find(|(start, _)| bytes.starts_with(start)) {
        return Err(ListError::NotText { kind: Detail((*kind).to_owned()) });
    }
    let (encoding, mark) = Encoding::for_bom(bytes).unwrap_or_else(|| (guess_encoding(bytes), 0));
    let text = encoding.decode_without_bom_handling_and_without_replacement(bytes.get(mark..).unwrap_or_default());
    let text = text.filter(|text| !text.contains('\0')).ok_or(ListError::Encoding)?;
    let length = text.trim_end_matches(END_OF_FILE).len();
    // In place, because a licence register has some 60 MB.
    let (mut bytes, mut last) = (text.into_owned().into_bytes(), 0);
    bytes.truncate(length);
    bytes.retain(|byte| (std::mem::replace(&mut last, *byte), *byte) != (b'\r', b'\n'));
    bytes.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
    bytes.shrink_to_fit();
    Ok((String::from_utf8(bytes).map_err(|_| ListError::Encoding)?, encoding))
}

/// Guesses the encoding. A list has many ASCII characters, and UTF-16 puts a zero byte before or after each.
fn guess_encoding(bytes: &[u8]) -> &'static Encoding {
    let has_zeros =
        |from: usize| bytes.iter().skip(from).step_by(2).filter(|byte| **byte == 0).count() * 8 >= bytes.len().max(1);
    match (has_zeros(0), has_zeros(1)) {
        (true, false) => UTF_16BE,
        (false, true) => UTF_16LE,
        _ if std::str::from_utf8(bytes).is_ok() => UTF_8,
        _ => SHIFT_JIS,
    }
}

/// The magic bytes of files that are submitted by mistake instead of a CSV file.
const BINARY_FORMATS: [(&[u8], &str); 3] = [
    (b"PK\x03\x04", "an Excel or LibreOffice workbook"),
    (b"\xd0\xcf\x11\xe0", "a legacy Excel workbook"),
    (b"%PDF", "a PDF"),
];

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "識別子,氏名\nh-1,Iryo\n";

    #[test]
    fn the_encodings_of_spreadsheets_give_the_same_text() {
        let utf16 = |little: bool| {
            TEXT.encode_utf16().flat_map(move |unit| if little { unit.to_le_bytes() } else { unit.to_be_bytes() })
        };
        let cases: [(Vec<u8>, &Encoding); 9] = [
            (TEXT.into(), UTF_8),
            ([b"\xef\xbb\xbf", TEXT.as_bytes()].concat(), UTF_8),
            (SHIFT_JIS.encode(TEXT).0.into_owned(), SHIFT_JIS),
            (utf16(true).collect(), UTF_16LE),
            (utf16(false).collect(), UTF_16BE),
            ([0xff, 0xfe].into_iter().chain(utf16(true)).collect(), UTF_16LE),
            ([0xfe, 0xff].into_iter().chain(utf16(false)).collect(), UTF_16BE),
            (TEXT.replace('\n', "\r\n").into(), UTF_8),
            ([SHIFT_JIS.encode(TEXT).0.as_ref(), b"\x1a"].concat(), SHIFT_JIS),
        ];
        for (bytes, encoding) in cases {
            assert_eq!(decode(&bytes), Ok((TEXT.to_owned(), encoding)), "{bytes:x?}");
        }
        assert_eq!(
            decode(TEXT.replace('\n', "\r").as_bytes()).map(|(text, _)| text).as_deref(),
            Ok(TEXT),
            "an old Macintosh"
        );
    }

    #[test]
    fn what_is_no_text_is_refused_by_its_name() {
        for (bytes, expected) in [
            (
                &b"PK\x03\x04\x14\0"[..],
                ListError::NotText { kind: Detail("an Excel or LibreOffice workbook".to_owned()) },
            ),
            (b"\xd0\xcf\x11\xe0\xa1", ListError::NotText { kind: Detail("a legacy Excel workbook".to_owned()) }),
            (b"h-1,Jos\xe9 Aoki,1", ListError::Encoding),
            (b"h-1,Hanako Iryo\0,1", ListError::Encoding),
        ] {
            assert_eq!(decode(bytes), Err(expected), "{bytes:x?}");
        }
    }
}
