//! A tolerant PEM parser, which accepts leading text, any line width, and any editor's encoding.
//!
//! The PEM crates leave copies of their input in memory, and some reject lines of more than 64 characters.

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use zeroize::Zeroizing;

const BEGIN: &[u8] = b"-----BEGIN ";
const DASHES: &[u8] = b"-----";
/// Real labels have half of that.
const LABEL_BYTES_MAX: usize = 64;
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
/// The number of leading bytes that are searched for HTML markers.
const WEB_PAGE_HEAD_BYTES: usize = 1024;

/// A PEM block.
pub struct Block {
    /// The label of its BEGIN line.
    pub label: String,
    /// Its bytes.
    pub der: Zeroizing<Vec<u8>>,
    /// The `DEK-Info` header of a key in OpenSSL's traditional encryption: the cipher and its IV.
    pub encryption: Option<String>,
}

/// A PEM text is malformed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PemFault {
    /// A block has no END line.
    CutOff { label: String },
    /// A block is not valid base64.
    Damaged { label: String },
}

/// Reads every block of a text. A text that is not PEM has none.
pub fn blocks(text: &[u8]) -> Result<Vec<Block>, PemFault> {
    each_block(text).collect()
}

/// As [`blocks`], but goes on after a malformed block.
pub(super) fn each_block(text: &[u8]) -> impl Iterator<Item = Result<Block, PemFault>> {
    let (text, mut position) = (without_zeros(text), 0);
    std::iter::from_fn(move || {
        loop {
            let (_, begun) = split(&text[position..], BEGIN)?;
            let own = split(begun, BEGIN).map_or(begun, |(own, _)| own);
            position = text.len() - begun.len() + own.len();
            if let Some((label, body)) = split(own, DASHES).filter(|(label, _)| label.len() <= LABEL_BYTES_MAX) {
                return Some(block(String::from_utf8_lossy(label).into_owned(), body));
            }
        }
    })
}

fn block(label: String, body: &[u8]) -> Result<Block, PemFault> {
    let end = format!("-----END {label}-----");
    let Some((body, _)) = split(body, end.as_bytes()) else { return Err(PemFault::CutOff { label }) };
    let (encryption, body) = match split(body, b"DEK-Info:") {
        Some((_, header)) => {
            let (value, body) = header.split_at(header.iter().take_while(|byte| !b"\r\n".contains(byte)).count());
            (Some(String::from_utf8_lossy(value).trim().to_owned()), body)
        }
        None => (None, body),
    };
    let der = decode(body).ok_or_else(|| PemFault::Damaged { label: label.clone() })?;
    Ok(Block { label, der, encryption })
}

/// Decodes base64 without BEGIN and END lines, as copied from a web page or a directory service. Returns `None` unless
/// the result looks like DER.
pub fn bare(text: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let text = without_zeros(text);
    let digits = text.strip_prefix(UTF8_MARK).unwrap_or(&text);
    decode(digits).filter(|der| der.first() == Some(&super::DER_SEQUENCE))
}

/// Returns whether this is an HTML page, which servers return in place of a missing file.
pub fn is_web_page(text: &[u8]) -> bool {
    let text = without_zeros(text.get(..WEB_PAGE_HEAD_BYTES).unwrap_or(text)).to_ascii_lowercase();
    split(&text, b"<html").or_else(|| split(&text, b"<!doctype")).is_some()
}

/// Splits around the first occurrence of `mark`.
fn split<'a>(text: &'a [u8], mark: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let place = text.windows(mark.len()).position(|part| part == mark)?;
    Some((&text[..place], &text[place + mark.len()..]))
}

/// UTF-16, as Windows' editor may save it, has a zero beside each character of PEM.
fn without_zeros(text: &[u8]) -> Zeroizing<Vec<u8>> {
    let mut plain = Zeroizing::new(Vec::with_capacity(text.len()));
    plain.extend(text.iter().filter(|byte| **byte != 0));
    plain
}

fn decode(body: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let mut digits = Zeroizing::new(Vec::with_capacity(body.len()));
    digits.extend(body.iter().filter(|byte| !byte.is_ascii_whitespace()));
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

    fn read(text: &[u8]) -> Vec<(String, Vec<u8>)> {
        let blocks = blocks(text).unwrap_or_else(|error| panic!("{error:?}: {}", String::from_utf8_lossy(text)));
        blocks.into_iter().map(|block| (block.label, block.der.to_vec())).collect()
    }

    #[test]
    fn a_block_is_read_however_an_editor_saved_it() {
        let utf16 = |little: bool| -> Vec<u8> {
            let units = "\u{feff}".encode_utf16().chain(TEXT.encode_utf16());
            units.flat_map(|unit| if little { unit.to_le_bytes() } else { unit.to_be_bytes() }).collect()
        };
        let forms: [Vec<u8>; 8] = [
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
            assert_eq!(read(&form), [("A KEY".to_owned(), vec![1, 2, 3, 4, 5, 6]), ("B".to_owned(), vec![7])]);
        }
        assert_eq!(read(b"-----BEGIN nothing"), []);
    }

    #[test]
    fn a_block_that_lacks_something_is_named() {
        let refused = |text: String| blocks(text.as_bytes()).err().expect("refused");
        assert_eq!(refused(TEXT.replace("-----END B-----", "")), PemFault::CutOff { label: "B".to_owned() });
        assert_eq!(refused(TEXT.replace("AQID", "AQ!D")), PemFault::Damaged { label: "A KEY".to_owned() });
    }
}
