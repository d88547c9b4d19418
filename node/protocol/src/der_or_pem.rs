//! The reader of keys, certificates, CRLs and signed messages: DER, PEM, or base64 without BEGIN and END lines.
//!
//! The PEM crates leave copies of their input in memory, and some reject lines of more than 64 characters.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_PAD_INDIFFERENT as BASE64;
use encoding_rs::UTF_8;
use zeroize::Zeroizing;

/// A file with more objects is refused. JPKI has fewer than 2,000 CRLs.
pub const OBJECTS_MAX: usize = 65_536;
/// Real labels have half of that.
const LABEL_BYTES_MAX: usize = 64;
const SEQUENCE: u8 = 0x30;
const JAVA_KEY_STORE: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const BEGIN_IN_UTF_16: &str = "-\0B\0E\0G\0I\0N\0";

/// A PEM block, or all the DER of a file.
pub struct Object {
    /// The label of the BEGIN line, if there is one.
    pub label: Option<String>,
    pub der: Zeroizing<Vec<u8>>,
    /// The `DEK-Info` header of a key in OpenSSL's traditional encryption: the cipher and its IV.
    pub encryption: Option<String>,
}

/// The reason why a file, or one PEM block, cannot be read.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReadError {
    #[error("its PEM block `{label}` has no END line")]
    CutOff { label: String },
    #[error("its PEM block `{label}` is damaged")]
    Damaged { label: String },
    #[error("it has more than {OBJECTS_MAX} objects")]
    TooMany,
    #[error("it has UTF-16 text without a byte order mark; save it as UTF-8")]
    Utf16,
    #[error("it is a Java key store; export the certificate from it with keytool -exportcert -rfc")]
    JavaKeyStore,
    /// Servers send one in place of a missing file.
    #[error("it is a web page")]
    WebPage,
    #[error("it is neither DER nor PEM")]
    Unknown,
}

/// Returns the objects of a file in their order. There is at least one.
pub fn read(file: &[u8]) -> Result<Vec<Object>, ReadError> {
    read_each(file).into_iter().collect()
}

/// As [`read`], but a damaged block does not hide the others.
#[must_use]
pub fn read_each(file: &[u8]) -> Vec<Result<Object, ReadError>> {
    let text = text_of(file);
    if text.contains(BEGIN_IN_UTF_16) {
        return vec![Err(ReadError::Utf16)];
    }
    let blocks = Vec::from_iter(text.split("-----BEGIN ").skip(1).filter_map(block).take(OBJECTS_MAX + 1));
    match blocks.len() {
        0 => vec![without_blocks(file, &text)],
        1..=OBJECTS_MAX => blocks,
        _ => vec![Err(ReadError::TooMany)],
    }
}

/// Returns the text in which to look for PEM blocks. It is empty for a binary file, which may contain such blocks.
fn text_of(file: &[u8]) -> Zeroizing<String> {
    Zeroizing::new(match file {
        // The tag of a sequence is also the digit 0, with which a comment may begin. A long length is no text.
        [SEQUENCE, 0x80..=0xff, ..] => String::new(),
        // PEM itself is ASCII, so it does not matter what becomes of a comment in another encoding.
        _ => UTF_8.decode(file).0.into_owned(),
    })
}

/// Reads a file without PEM blocks. It is DER if it begins with a sequence, as it is or after base64 decoding.
fn without_blocks(file: &[u8], text: &str) -> Result<Object, ReadError> {
    // The length is not checked, so that a damaged first object does not hide the objects behind it.
    let forms = [Some(Zeroizing::new(file.to_vec())), decode(text)];
    match forms.into_iter().flatten().find(|bytes| bytes.first() == Some(&SEQUENCE)) {
        Some(der) => Ok(Object { label: None, der, encryption: None }),
        None if file.starts_with(&JAVA_KEY_STORE) => Err(ReadError::JavaKeyStore),
        None if ["<html", "<HTML", "<!DOCTYPE", "<!doctype"].iter().any(|tag| text.contains(tag)) => {
            Err(ReadError::WebPage)
        }
        None => Err(ReadError::Unknown),
    }
}

/// Reads the text after `-----BEGIN `. Returns `None` if that was no BEGIN line.
fn block(text: &str) -> Option<Result<Object, ReadError>> {
    let (label, rest) = text.split_once("-----").filter(|(label, _)| label.len() <= LABEL_BYTES_MAX)?;
    let label = label.to_owned();
    let Some((body, _)) = rest.split_once(&format!("-----END {label}-----")) else {
        return Some(Err(ReadError::CutOff { label }));
    };
    let (encryption, body) = match body.split_once("DEK-Info:").and_then(|(_, rest)| rest.split_once(['\r', '\n'])) {
        Some((value, body)) => (Some(value.trim().to_owned()), body),
        None => (None, body),
    };
    Some(match decode(body) {
        Some(der) => Ok(Object { label: Some(label), der, encryption }),
        None => Err(ReadError::Damaged { label }),
    })
}

fn decode(base64: &str) -> Option<Zeroizing<Vec<u8>>> {
    let mut digits = Zeroizing::new(Vec::with_capacity(base64.len()));
    digits.extend(base64.bytes().filter(|byte| !byte.is_ascii_whitespace()));
    let mut der = Zeroizing::new(vec![0; base64::decoded_len_estimate(digits.len())]);
    let length = BASE64.decode_slice(&digits, &mut der).ok()?;
    der.truncate(length);
    Some(der)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "Bag Attributes\n    friendlyName: dr-1\n-----BEGIN A KEY-----\nAQID\nBAUG\n-----END A KEY-----\n\n\
                        subject=x\n-----BEGIN B-----\nBw==\n-----END B-----\nsent from my phone\n";

    fn objects(file: &[u8]) -> Vec<(String, Vec<u8>)> {
        let objects = read(file).unwrap_or_else(|error| panic!("{error:?}: {}", String::from_utf8_lossy(file)));
        objects.into_iter().map(|object| (object.label.unwrap_or_default(), object.der.to_vec())).collect()
    }

    #[test]
    fn a_block_is_read_however_an_editor_saved_it() {
        let utf16 = |little: bool| -> Vec<u8> {
            let units = "\u{feff}".encode_utf16().chain(TEXT.encode_utf16());
            units.flat_map(|unit| if little { unit.to_le_bytes() } else { unit.to_be_bytes() }).collect()
        };
        let forms: [Vec<u8>; 10] = [
            format!("0001.pem\n{TEXT}").into(),
            [b"\x8c\xa9\x96{\n", TEXT.as_bytes(), b"\0"].concat(),
            TEXT.into(),
            TEXT.replace('\n', "\r\n").into(),
            TEXT.replace('\n', "\r").into(),
            format!("\u{feff}{TEXT}").into(),
            utf16(true),
            utf16(false),
            TEXT.replace("AQID\nBAUG", "  AQIDBAUG \t").into(),
            TEXT.replace("Bw==", "Bw").into(),
        ];
        for form in forms {
            assert_eq!(objects(&form), [("A KEY".to_owned(), vec![1, 2, 3, 4, 5, 6]), ("B".to_owned(), vec![7])]);
        }
    }

    #[test]
    fn der_is_read_whole_even_if_it_contains_pem() {
        let long = [b"\x30\x80", TEXT.as_bytes()].concat();
        assert_eq!(objects(&long), [(String::new(), long)]);
        for short in [&b"\x30\x01\x07"[..], b"\xef\xbb\xbfMA\r\nEH"] {
            assert_eq!(objects(short), [(String::new(), vec![0x30, 1, 7])]);
        }
    }

    #[test]
    fn a_refusal_names_its_cause() {
        let unmarked = Vec::from_iter(TEXT.encode_utf16().flat_map(u16::to_le_bytes));
        let rows: [(Vec<u8>, ReadError); 8] = [
            (TEXT.replace("-----END B-----", "").into(), ReadError::CutOff { label: "B".to_owned() }),
            (TEXT.replace("AQID", "AQ!D").into(), ReadError::Damaged { label: "A KEY".to_owned() }),
            ([TEXT.as_bytes(), &unmarked].concat(), ReadError::Utf16),
            ("-----BEGIN B-----".repeat(OBJECTS_MAX + 1).into(), ReadError::TooMany),
            (JAVA_KEY_STORE.into(), ReadError::JavaKeyStore),
            (b"<!doctype html>".into(), ReadError::WebPage),
            (b"-----BEGIN nothing".into(), ReadError::Unknown),
            (Vec::new(), ReadError::Unknown),
        ];
        for (file, expected) in rows {
            assert_eq!(read(&file).err(), Some(expected));
        }
    }
}
