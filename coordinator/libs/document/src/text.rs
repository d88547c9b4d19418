//! Conversion of document files from their stored encoding to UTF-8.

use std::borrow::Cow;
use std::ops::Range;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

use super::error::DocumentError;

/// Largest document in bytes. Archived dispensings with all their validation data have about 100 KiB.
pub const DOCUMENT_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Largest file of a document in bytes: UTF-16 takes two for a character of base64.
pub const DOCUMENT_FILE_BYTES_MAX: usize = 2 * DOCUMENT_BYTES_MAX + 2;

/// Limit on the length of the XML declaration. The longest meaningful one has about 70 bytes.
const DECLARATION_BYTES_MAX: usize = 512;

/// The text of a document's file: UTF-8 as it stands, or UTF-16 or the encoding that the XML declaration names, turned
/// into UTF-8. The declaration then says UTF-8. Nothing but the encoding is looked at.
///
/// # Errors
///
/// [`DocumentError::NotUtf8`] when the bytes are not in the encoding that the file names, or could be in two.
pub fn to_utf8(file: &[u8]) -> Result<Cow<'_, str>, DocumentError> {
    let declared = declared_encoding(file);
    let marked = Encoding::for_bom(file).map(|(encoding, _)| encoding).or(match file {
        // An XML file begins with `<`.
        [b'<', 0, ..] => Some(UTF_16LE),
        [0, b'<', ..] => Some(UTF_16BE),
        _ => None,
    });
    let named = match (marked, declared) {
        (Some(_), _) | (None, None) => None,
        (None, Some(name)) => {
            let encoding = Encoding::for_label(name.as_bytes())
                .ok_or_else(|| not_utf8(format!("it declares the unknown encoding {name}")))?;
            // A file whose declaration was readable is not UTF-16, although software that writes to a string declares
            // it.
            (encoding != UTF_16LE && encoding != UTF_16BE).then_some((encoding, name))
        }
    };
    let text = match (marked, named) {
        (Some(encoding), _) if encoding != UTF_8 => decode(file, encoding, encoding.name())?,
        (None, Some((encoding, name))) if encoding != UTF_8 => {
            if !file.is_ascii() && std::str::from_utf8(file).is_ok() {
                return Err(not_utf8(format!(
                    "it declares the encoding {name}, but its bytes are UTF-8; correct the declaration"
                )));
            }
            decode(file, encoding, name)?
        }
        _ => Cow::Borrowed(checked_utf8(file)?),
    };
    Ok(match encoding_value(&text) {
        Some(value) if !text[value.clone()].eq_ignore_ascii_case("UTF-8") => {
            Cow::Owned([&text[..value.start], "UTF-8", &text[value.end..]].concat())
        }
        _ => text,
    })
}

/// The bytes as text.
pub(super) fn checked_utf8(bytes: &[u8]) -> Result<&str, DocumentError> {
    std::str::from_utf8(bytes).map_err(|error| not_utf8(format!("invalid bytes at offset {}", error.valid_up_to())))
}

fn decode<'a>(file: &'a [u8], encoding: &'static Encoding, name: &str) -> Result<Cow<'a, str>, DocumentError> {
    let (text, is_wrong) = encoding.decode_with_bom_removal(file);
    if is_wrong {
        Err(not_utf8(format!("it is marked as {name}, but its bytes are not valid in that encoding")))
    } else {
        Ok(text)
    }
}

/// The encoding that the declaration of a file names, if the file can be read so far.
fn declared_encoding(file: &[u8]) -> Option<&str> {
    let head = &file[..file.len().min(DECLARATION_BYTES_MAX)];
    let end = head.windows(2).position(|pair| pair == b"?>")?;
    let head = std::str::from_utf8(&head[..end + 2]).ok()?;
    encoding_value(head).map(|value| &head[value])
}

/// Returns the position of the value of `encoding` in the XML declaration.
fn encoding_value(text: &str) -> Option<Range<usize>> {
    let start = text.len() - text.strip_prefix('\u{feff}').unwrap_or(text).len();
    let declaration = text[start..].strip_prefix("<?xml")?.split_once("?>")?.0;
    let (before, value) = declaration.split_once("encoding")?;
    let (equals, value) = value.split_once(['"', '\''])?;
    if equals.trim() != "=" {
        return None;
    }
    let length = value.find(['"', '\''])?;
    let start = start + "<?xml".len() + before.len() + "encoding".len() + equals.len() + 1;
    Some(start..start + length)
}

fn not_utf8(detail: String) -> DocumentError {
    DocumentError::NotUtf8 { detail }
}

#[cfg(test)]
mod tests {
    use encoding_rs::{EUC_JP, ISO_2022_JP, SHIFT_JIS};

    use super::*;

    const TEXT: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?><a>割符 テスト</a>";

    fn declaring(encoding: &str) -> String {
        TEXT.replace("UTF-8", encoding)
    }

    fn utf16(text: &str, mark: bool, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        mark.then_some(0xfeff).into_iter().chain(text.encode_utf16()).flat_map(bytes).collect()
    }

    #[test]
    fn a_file_is_read_in_the_encoding_that_it_names() {
        let legacy = |encoding: &'static Encoding, name: &str| encoding.encode(&declaring(name)).0.into_owned();
        let rows = [
            ("UTF-8", TEXT.as_bytes().to_vec()),
            ("UTF-16LE with a mark", utf16(&declaring("UTF-16"), true, u16::to_le_bytes)),
            ("UTF-16BE with a mark", utf16(&declaring("utf-16"), true, u16::to_be_bytes)),
            ("UTF-16LE without", utf16(&declaring("UTF-16"), false, u16::to_le_bytes)),
            ("UTF-16BE without", utf16(&declaring("UTF-16"), false, u16::to_be_bytes)),
            ("UTF-8 written from a string", declaring("utf-16").into_bytes()),
            ("UTF-8 by another name", declaring("utf8").into_bytes()),
            ("Shift_JIS", legacy(SHIFT_JIS, "Shift_JIS")),
            ("Windows-31J", legacy(SHIFT_JIS, "Windows-31J")),
            ("EUC-JP", legacy(EUC_JP, "EUC-JP")),
            ("ISO-2022-JP", legacy(ISO_2022_JP, "ISO-2022-JP")),
        ];
        for (what, file) in rows {
            assert_eq!(to_utf8(&file).unwrap_or_else(|error| panic!("{what}: {error}")), TEXT, "{what}");
        }
        let marked = format!("\u{feff}{TEXT}");
        assert_eq!(to_utf8(marked.as_bytes()).expect("UTF-8"), marked, "UTF-8 stays as it is, mark and all");
        let bare = "<a>割符</a>";
        assert_eq!(to_utf8(bare.as_bytes()).expect("UTF-8"), bare);
        assert_eq!(to_utf8(b"").expect("nothing"), "");
    }

    #[test]
    fn bytes_of_another_encoding_than_the_named_one_are_refused_by_their_names() {
        let rows = [
            (declaring("Shift_JIS").into_bytes(), "declares the encoding Shift_JIS, but its bytes are UTF-8"),
            (SHIFT_JIS.encode(TEXT).0.into_owned(), "invalid bytes at offset 41"),
            (declaring("PETSCII").into_bytes(), "declares the unknown encoding PETSCII"),
            (
                EUC_JP.encode(&declaring("ISO-2022-JP")).0.into_owned(),
                "marked as ISO-2022-JP, but its bytes are not valid",
            ),
            (vec![0xff, 0xfe, b'<', 0, 0], "marked as UTF-16LE, but its bytes are not valid"),
        ];
        for (file, reason) in rows {
            let error = to_utf8(&file).expect_err(reason).to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
