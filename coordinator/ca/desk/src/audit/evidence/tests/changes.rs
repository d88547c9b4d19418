//! Properties of evidence under any change, and its fuzz target. Each run draws some inputs at random;
//! `cargo bolero test -p warifu-desk audit::evidence::tests::changes::fuzz` searches by coverage.

use std::panic::AssertUnwindSafe;

use proptest::prelude::*;
use proptest::sample::Index;
use serde_json::Value;

use super::super::file::SECOND_FORMAT;
use super::super::{Evidence, ReportVerdict, verify};
use super::story::Story;

/// Returns the JSON pointers of all numbers and strings.
pub(super) fn fields(value: &Value, pointer: &str) -> Vec<String> {
    match value {
        Value::Object(map) => map.iter().flat_map(|(key, value)| fields(value, &format!("{pointer}/{key}"))).collect(),
        Value::Array(items) => {
            (0..).zip(items).flat_map(|(at, item)| fields(item, &format!("{pointer}/{at}"))).collect()
        }
        _ => vec![pointer.to_owned()],
    }
}

/// Changes a number, or one character of a string to a digit, which is valid in hexadecimal, base64 and names.
pub(super) fn change(value: &mut Value, place: Index, digit: u8) {
    *value = match &*value {
        Value::String(text) => {
            let mut characters: Vec<char> = text.chars().collect();
            let character = place.get_mut(&mut characters);
            let [first, second] = [digit, digit + 1].map(|digit| char::from(b'0' + digit % 10));
            *character = if *character == first { second } else { first };
            String::from_iter(characters).into()
        }
        number => (number.as_u64().unwrap() ^ (1 << digit)).into(),
    };
}

/// Returns "refuted", unless the changed digit has made the name of a future format, or the stored name of the same
/// content.
pub(super) fn verdict_after_change(file: &Value) -> ReportVerdict {
    match file["format"].as_str().unwrap().as_bytes().split_last() {
        Some((b'4'..=b'9', b"warifu-evidence-v") | (b'3'..=b'9', b"warifu-absence-v")) => ReportVerdict::Unsupported,
        Some((b'2', b"warifu-evidence-v")) => ReportVerdict::Proved,
        _ => ReportVerdict::Refuted,
    }
}

#[test]
fn evidence_with_any_one_field_changed_is_refuted() {
    let mut story = Story::new();
    let (whole, document) = (serde_json::to_value(story.evidence()).unwrap(), story.document());
    let verdict = |value: &Value| verify(value.to_string().as_bytes(), &document, &story.world.genesis).verdict;
    assert_eq!(verdict(&whole), ReportVerdict::Proved);
    let pointers = fields(&whole, "");
    assert!(pointers.len() > 50, "{pointers:?}");
    proptest!(ProptestConfig::with_cases(6), |(place: Index, digit in 0..10_u8)| {
        for pointer in &pointers {
            let mut changed = whole.clone();
            change(changed.pointer_mut(pointer).unwrap(), place, digit);
            prop_assert_eq!(verdict(&changed), verdict_after_change(&changed), "{}", pointer);
        }
    });
}

#[test]
fn fuzz() {
    let mut story = Story::new();
    let whole = story.evidence();
    let (file, document) = (serde_json::to_vec(&whole).unwrap(), story.document());
    let genesis = AssertUnwindSafe(&story.world.genesis);
    // Random bytes alone end at the first character, so a few bytes of real evidence are overwritten too.
    bolero::check!().with_type::<(Vec<u8>, [(u16, u8); 2])>().for_each(|(bytes, edits)| {
        let genesis: &AssertUnwindSafe<_> = &genesis;
        assert_eq!(verify(bytes, &document, genesis).verdict, ReportVerdict::Refuted);
        let mut edited = file.clone();
        for (place, value) in edits {
            edited[usize::from(*place) % file.len()] = value & 0x7f;
        }
        let is_proved = verify(&edited, &document, genesis).verdict == ReportVerdict::Proved;
        let is_whole = |read| read == whole || read == Evidence { format: SECOND_FORMAT.to_owned(), ..whole.clone() };
        assert_eq!(is_proved, Evidence::parse(&edited).is_ok_and(is_whole));
    });
}
