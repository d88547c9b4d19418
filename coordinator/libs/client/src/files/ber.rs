//! BER into DER.
//!
//! Bouncy Castle, which many CAs use, writes PKCS#12 and CMS with indefinite lengths and constructed octet strings.

use der::asn1::OctetStringRef;
use der::{Decode as _, Encode as _, Header, Length, Reader as _, SliceReader, Tag};
use zeroize::Zeroizing;

/// Deepest nesting that is read; containers have about ten levels between two encryptions.
const DEPTH_MAX: usize = 32;
/// The end-of-contents marker of an element of indefinite length.
const END: [u8; 2] = [0, 0];
const CONSTRUCTED: u8 = 0x20;
const OCTET_STRING: u8 = 0x04;

/// Writes one element, which may be BER or DER already, as DER. `None` if it is neither, or is cut off.
///
/// White space and zeros after it are left out: editors and card readers append them.
#[must_use]
pub fn to_der(bytes: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    to_der_within(bytes, usize::MAX).ok()
}

/// As [`to_der`], for input from strangers: it may have at most `elements_max` elements in all.
pub fn to_der_within(bytes: &[u8], elements_max: usize) -> Result<Zeroizing<Vec<u8>>, BerFault> {
    let (mut der, mut walk) = (buffer(bytes.len()), Walk { elements_left: elements_max, fault: BerFault::Malformed });
    let rest = element(bytes, DEPTH_MAX, &mut walk, &mut der).ok_or(walk.fault)?;
    rest.iter().all(|byte| byte.is_ascii_whitespace() || *byte == 0).then_some(der).ok_or(BerFault::Malformed)
}

/// The reason why bytes are not read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BerFault {
    /// They are not one whole element.
    Malformed,
    /// They are nested too deeply, or have too many elements.
    TooComplex,
}

/// The remaining allowance of a conversion, and the fault to report if it fails.
struct Walk {
    elements_left: usize,
    fault: BerFault,
}

/// Joins the pieces of a byte string.
#[must_use]
pub fn join(pieces: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (mut joined, mut reader) = (buffer(pieces.len()), SliceReader::new(pieces).ok()?);
    while !reader.is_finished() {
        joined.extend_from_slice(OctetStringRef::decode(&mut reader).ok()?.as_bytes());
    }
    Some(joined)
}

/// Allocates a buffer for the DER of `length` input bytes. It must never grow, because that would leave copies of a key
/// behind. A definite length takes no more bytes than an indefinite one, and at most three more than another definite
/// one.
fn buffer(length: usize) -> Zeroizing<Vec<u8>> {
    Zeroizing::new(Vec::with_capacity(4 * length + 8))
}

/// Writes the first element of `input` and returns what follows it.
fn element<'a>(input: &'a [u8], depth: usize, walk: &mut Walk, der: &mut Vec<u8>) -> Option<&'a [u8]> {
    if walk.elements_left == 0 || depth == 0 {
        walk.fault = BerFault::TooComplex;
        return None;
    }
    walk.elements_left -= 1;
    let (tag, rest) = input.split_first()?;
    let (first, rest) = rest.split_first()?;
    let is_constructed = tag & CONSTRUCTED != 0;
    let (length, rest) = match first {
        0..0x80 => (Some(usize::from(*first)), rest),
        0x80 if is_constructed => (None, rest),
        0x81..=0x84 => {
            let (length, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
            (Some(length.iter().fold(0, |length, byte| length << 8 | usize::from(*byte))), rest)
        }
        _ => return None,
    };
    let (mut content, mut after) = match length {
        Some(length) => rest.split_at_checked(length)?,
        None => (rest, &rest[..0]),
    };
    if !is_constructed {
        write(*tag, content, der)?;
        return Some(after);
    }
    let start = der.len();
    loop {
        match length {
            Some(_) if content.is_empty() => break,
            None if content.starts_with(&END) => {
                after = content.get(END.len()..)?;
                break;
            }
            _ => content = element(content, depth - 1, walk, der)?,
        }
    }
    let inner = Zeroizing::new(der[start..].to_vec());
    der.truncate(start);
    if *tag == OCTET_STRING | CONSTRUCTED {
        write(OCTET_STRING, &join(&inner)?, der)?
    } else {
        write(*tag, &inner, der)?
    }
    Some(after)
}

fn write(tag: u8, content: &[u8], der: &mut Vec<u8>) -> Option<()> {
    let header = Header { tag: Tag::from_der(&[tag]).ok()?, length: Length::try_from(content.len()).ok()? };
    header.encode_to_vec(der).ok()?;
    der.extend_from_slice(content);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ber_encodings_convert_to_der() {
        let cases: [(&[u8], &[u8]); 6] = [
            (&[0x30, 3, 2, 1, 5], &[0x30, 3, 2, 1, 5]),
            (&[0x30, 0x80, 2, 1, 5, 0, 0], &[0x30, 3, 2, 1, 5]),
            (&[0x30, 0x83, 0, 0, 4, 2, 0x81, 1, 5, b'\r', b'\n'], &[0x30, 3, 2, 1, 5]),
            (&[0x24, 0x80, 4, 1, 7, 4, 2, 8, 9, 0, 0], &[4, 3, 7, 8, 9]),
            (&[0x30, 0x80, 0xa0, 0x80, 0x24, 3, 4, 1, 7, 0, 0, 0, 0, 0], &[0x30, 5, 0xa0, 3, 4, 1, 7]),
            (&[0x30, 0], &[0x30, 0]),
        ];
        for (ber, der) in cases {
            assert_eq!(to_der(ber).as_deref().map(Vec::as_slice), Some(der), "{ber:x?}");
        }
    }

    #[test]
    fn what_is_cut_off_or_too_deep_is_refused() {
        let whole = [0x30, 0x80, 0xa0, 0x80, 0x24, 3, 4, 1, 7, 0, 0, 0, 0];
        for length in 0..whole.len() {
            assert_eq!(to_der(&whole[..length]), None, "{length} bytes");
        }
        assert_eq!(to_der(&[0x30, 3, 2, 1, 5, 6]), None, "something follows");
        assert_eq!(to_der(&[0x30, 0x84, 0xff, 0xff, 0xff, 0xff, 0]), None);
        assert_eq!(to_der_within(&[0x30, 0x80].repeat(1000), usize::MAX), Err(BerFault::TooComplex));
        assert_eq!(to_der_within(&whole, 3), Err(BerFault::TooComplex));
        assert!(to_der_within(&whole, 4).is_ok());
    }
}
