//! Comparison of distinguished names: RFC 5280 section 7.1, with the string preparation of RFC 4518.

use der::asn1::BmpString;
use der::{Any, Decode, Encode, Tag, Tagged};
use unicode_normalization::UnicodeNormalization as _;
use x509_cert::name::Name;

/// Bytes that are the same for all ways to write one name.
pub(super) fn prepared(name: &Name) -> der::Result<Vec<u8>> {
    let mut all = Vec::new();
    for relative in &name.0 {
        // A set: its DER order depends on the string types.
        let mut attributes = Vec::new();
        for attribute in relative.0.iter() {
            let mut bytes = attribute.oid.to_der()?;
            match text(&attribute.value) {
                Some(text) => push(&mut bytes, 1, prepared_text(&text).as_bytes()),
                None => push(&mut bytes, 0, &attribute.value.to_der()?),
            }
            attributes.push(bytes);
        }
        attributes.sort_unstable();
        push(&mut all, 2, &attributes.concat());
    }
    Ok(all)
}

/// Each part has its kind and its length before it, so that two different names never give the same bytes.
fn push(bytes: &mut Vec<u8>, kind: u8, part: &[u8]) {
    bytes.push(kind);
    bytes.extend_from_slice(&(part.len() as u64).to_be_bytes());
    bytes.extend_from_slice(part);
}

/// The text of a value, in whichever string type it is written.
fn text(value: &Any) -> Option<String> {
    match value.tag() {
        Tag::PrintableString | Tag::Utf8String | Tag::Ia5String | Tag::VisibleString | Tag::NumericString => {
            String::from_utf8(value.value().to_vec()).ok()
        }
        // What CAs write there is Latin-1 where it is not ASCII.
        Tag::TeletexString => Some(value.value().iter().copied().map(char::from).collect()),
        Tag::BmpString => BmpString::from_der(&value.to_der().ok()?).ok().map(|text| text.to_string()),
        _ => None,
    }
}

/// Case folded, normalized, and with one space for all that separate two words.
fn prepared_text(text: &str) -> String {
    let normalized = if text.is_ascii() { text.to_ascii_lowercase() } else { folded(text) };
    let words =
        normalized.split(|letter: char| letter.is_whitespace() || letter.is_control()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(" ")
}

fn folded(text: &str) -> String {
    let is_dropped =
        |letter: &char| matches!(letter, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}'..='\u{2063}' | '\u{feff}');
    let mapped = text.chars().filter(|letter| !is_dropped(letter)).flat_map(char::to_lowercase);
    // Normalizing may make capitals of letters in other forms.
    mapped.nfkc().flat_map(char::to_lowercase).nfkc().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matching_ignores_only_case_width_or_insignificant_space() {
        for (one, other) in [
            ("Trial  CA", "trial ca"),
            (" CA ", "CA"),
            ("ＣＡ１", "ca1"),
            ("日本 太郎", "日本\u{3000}太郎"),
            ("ＫK", "kk"),
            ("Ω", "ω"),
            ("ガ", "ｶﾞ"),
        ] {
            assert_eq!(prepared_text(one), prepared_text(other), "{one} and {other}");
        }
        for (one, other) in [("Trial CA", "TrialCA"), ("CA 1", "CA 2"), ("日本", "日木"), ("", "a")] {
            assert_ne!(prepared_text(one), prepared_text(other), "{one} and {other}");
        }
    }
}
