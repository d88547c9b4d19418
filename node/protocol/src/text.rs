//! Decoding of text files in the encodings that editors and other systems write.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

/// Reads UTF-8, and what begins with the mark of UTF-8 or UTF-16: PowerShell writes UTF-16 where a command's output
/// goes to a file, and editors of Windows put the mark before UTF-8. `None` for anything else.
#[must_use]
pub fn decode(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let (encoding, mark) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    encoding.decode_without_bom_handling_and_without_replacement(bytes.get(mark..).unwrap_or_default())
}

/// Reads a file of text, for whoever may read files.
///
/// # Errors
/// What the system says, or [`NO_TEXT`].
#[cfg(feature = "transport")]
pub fn read_file(path: &std::path::Path) -> std::io::Result<String> {
    let bytes = std::fs::read(path)?;
    let no_text = || std::io::Error::new(std::io::ErrorKind::InvalidData, NO_TEXT);
    Ok(decode(&bytes).ok_or_else(no_text)?.into_owned())
}

/// The error message, with advice, for bytes that [`decode`] cannot read.
pub const NO_TEXT: &str = "its text is neither UTF-8 nor UTF-16: save it as UTF-8";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_text_comes_of_every_form_that_windows_writes() {
        let text = "label = \"見本\"\r\n";
        let marked: Vec<u16> = "\u{feff}".encode_utf16().chain(text.encode_utf16()).collect();
        let forms: [Vec<u8>; 4] = [
            text.into(),
            format!("\u{feff}{text}").into(),
            marked.iter().flat_map(|unit| unit.to_le_bytes()).collect(),
            marked.iter().flat_map(|unit| unit.to_be_bytes()).collect(),
        ];
        for form in &forms {
            assert_eq!(decode(form).as_deref(), Some(text), "{form:x?}");
        }
        for other in [&b"\x8c\xa9\x96{"[..], b"\xff\xfe\x00\xd8", b"\xff"] {
            assert_eq!(decode(other), None, "{other:x?}");
        }
    }
}
