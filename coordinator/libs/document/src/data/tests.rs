use encoding_rs::SHIFT_JIS;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use warifu_protocol::DocumentKind::{Dispensing, Prescription};
use warifu_protocol::UnixMillis;

use super::*;
use crate::{DATA_BYTES_MAX, sample};

fn whole(kind: DocumentKind) -> String {
    match kind {
        Prescription => sample::prescription_data().to_owned(),
        Dispensing => sample::dispensing_data_on(UnixMillis(0), "id"),
    }
}

fn wrapped(data: &[u8], kind: DocumentKind) -> String {
    match kind {
        Prescription => prescription_of_data(data),
        Dispensing => dispensing_of_data(data, &sample::new_prescription()).expect("a prescription"),
    }
}

/// Returns the doubts or the refusal, which are the same for data inside XML.
fn outcome(data: &[u8], kind: DocumentKind) -> Result<Vec<Finding>, Finding> {
    let (bare, inside) = (check_data(data, kind), check_data_inside(&wrapped(data, kind), kind));
    assert_eq!(bare, inside.map_err(|error| if let DocumentError::Data(it) = error { it } else { panic!("{error}") }));
    bare.map(|checked| checked.doubts)
}

#[test]
fn data_that_the_service_would_refuse_is_refused_by_its_fault() {
    let good = whole(Prescription);
    let utf16 = Vec::from_iter(format!("\u{feff}{good}").encode_utf16().flat_map(u16::to_le_bytes));
    let with = |line: &str| format!("{good}{line}\n").into_bytes();
    let first_record = Cause::FirstRecord { expected: "SJ1" };
    let rows = [
        (Vec::new(), Cause::Empty),
        (vec![b'S'; DATA_BYTES_MAX + 1], Cause::TooLarge),
        (format!("\u{feff}{good}").into(), Cause::Encoding),
        (utf16, Cause::Encoding),
        (SHIFT_JIS.encode(&good).0.into_owned(), Cause::Encoding),
        (with("1,\x1b$B;n83\x1b(B"), Cause::Encoding),
        (good.replace('\n', "\r\n").into(), Cause::LineEnd),
        (with("1,1\r2"), Cause::LineEnd),
        (BASE64.encode(&good).into(), Cause::EncodedTwice),
        (b" <?xml version=\"1.0\"?><Document/>".into(), Cause::Xml),
        (whole(Dispensing).into(), first_record),
        (good.replace("SJ1", "SJ10").into(), first_record),
        (b"SJ1".into(), Cause::MissingRecord),
        (with("20"), Cause::NoRecord),
        (with("1;1;2"), Cause::NoRecord),
        (with("\n2,1"), Cause::NoRecord),
        (with("1E+00,1"), Cause::NoRecord),
        (with("１,1"), Cause::NoRecord),
        (with("2,\0"), Cause::DamagedCharacter),
        (with("1,\u{fffd}田"), Cause::DamagedCharacter),
        (format!("{}{good}", good.trim_end()).into(), Cause::SecondPatient),
        (good.replace("試験　患者,ｼｹﾝ ｶﾝｼﾞｬ", " ,").into(), Cause::EmptyField),
    ];
    for (data, cause) in rows {
        assert_eq!(outcome(&data, Prescription).map_err(|finding| finding.cause), Err(cause));
    }
}

#[test]
fn a_refusal_names_the_record_and_the_field_in_both_languages() {
    let rows = [
        (
            Prescription,
            ",3,1,錠",
            ",1,000,1,錠",
            "11行目、レコード201、第10項目（単位名）",
            "Line 11, record 201, field 10 (unit): A comma",
        ),
        (Prescription, "錠剤　５", "錠剤,５", "第8項目（分量）", "field 8 (quantity): A comma"),
        (Prescription, ",3,1,錠", ",,1,錠", "第8項目（分量）：この項目が空", "field 8 (quantity): It is empty"),
        (
            Prescription,
            ",3,1,錠\n",
            ",3",
            "第8項目（分量）：データがここで切れて",
            "field 8 (quantity): The data is cut off",
        ),
        (Prescription, "\n11,", "\n19,", "レコード11（患者）", "Record 11 (patient): The data has no such"),
        (
            Prescription,
            "錠\n",
            "錠\n101,2,1,,5\n",
            "レコード201（薬品）：最後の剤",
            "Record 201 (drug): The last group",
        ),
        (Dispensing, ",3,錠", ",1,000,錠", "レコード201、第5項目（単位名）", "record 201, field 5 (unit): A comma"),
        (Dispensing, "試験用錠剤　５ｍｇ", "　", "第3項目（薬品名称）", "field 3 (drug's name): It is empty"),
        (
            Dispensing,
            "毎食後　",
            "毎食後,",
            "レコード301、第4項目（調剤数量）",
            "record 301, field 4 (amount): A comma",
        ),
        (Dispensing, "\n301,", "\n309,", "レコード301（用法）", "Record 301 (dosage): The last group"),
    ];
    for (kind, from, to, ja, en) in rows {
        let said = outcome(whole(kind).replace(from, to).as_bytes(), kind).expect_err(to).text();
        assert!(said.ja.contains(ja) && said.en.contains(en), "{said:?}");
    }
    let birth =
        outcome(format!("{}0101,試", whole(Prescription)).as_bytes().split_last().expect("bytes").1, Prescription);
    assert!(!birth.expect_err("a cut").to_string().contains("101"), "a long number is not quoted");
}

#[test]
fn what_no_source_forbids_is_only_doubted() {
    let rows = [
        (Prescription, "", "", vec![]),
        (Dispensing, "", "", vec![]),
        (Prescription, "\n101,", "\n64,3\n101,", vec![]),
        (Prescription, "錠\n", "錠,1\n", vec![Cause::FieldCount { found: 11, expected: 10 }]),
        (Prescription, "一丁目", "一丁目,", vec![Cause::FieldCount { found: 4, expected: 3 }]),
        (Prescription, ",3,1,錠", ",３,1,錠", vec![Cause::NoNumber]),
        (Prescription, ",3,1,錠", ",0.5,1,", vec![Cause::EmptyField]),
        (Prescription, ",3,1,錠", ",0,1,5", vec![Cause::NoNumber, Cause::NumberAsUnit]),
        (Prescription, "試験　患者", "", vec![Cause::EmptyField]),
        (Prescription, "試験　患者", "\"試験　患者\"", vec![Cause::Quoted]),
        (Prescription, "１日３回毎食後　服用", "", vec![Cause::EmptyField]),
        (Prescription, "\n201,1,", "\n201,2,", vec![Cause::IncompleteGroup; 3]),
        (Dispensing, "\n201,", "\n201,2,別錠,1,錠,2,9,\n201,", vec![Cause::IncompleteGroup]),
        (Prescription, "20260401", "20260431", vec![Cause::NoDate]),
        (Prescription, "51,20260401\n", "", vec![Cause::MissingRecord]),
        (Dispensing, "3,,\n", "3\n", vec![Cause::FieldCount { found: 7, expected: 9 }]),
    ];
    for (kind, from, to, expected) in rows {
        let doubts = outcome(whole(kind).replace(from, to).as_bytes(), kind).expect(to);
        assert_eq!(Vec::from_iter(doubts.iter().map(|doubt| doubt.cause)), expected, "{to}");
    }
    let padded = whole(Prescription) + &"81,1\n".repeat(100);
    assert_eq!(outcome(padded.as_bytes(), Prescription).expect("signed").len(), 10);
}

#[test]
fn the_text_inside_xml_must_be_base64() {
    let (data, xml) = (whole(Prescription), sample::new_prescription());
    let text = BASE64.encode(&data);
    let cause = |other: &str| match check_data_inside(&xml.replace(&text, other), Prescription) {
        Err(DocumentError::Data(finding)) => Some(finding.cause),
        other => other.map(|_| None).expect("a document"),
    };
    assert_eq!(cause(&format!("\r\n  {}&#13;\n<![CDATA[{}]]>\n", &text[..77], &text[77..])), None);
    for wrong in ["System.Byte[]", "[B@6d06d69c", &data, &text[..text.len() - 1], &format!("{text}!")] {
        assert_eq!(cause(wrong), Some(Cause::NotBase64), "{wrong}");
    }
}

#[test]
fn the_doctors_part_of_a_dispensing_record_is_not_checked() {
    let record = dispensing_of_data(whole(Dispensing).as_bytes(), &prescription_of_data(b"SJ1\r\n201,\xff"));
    assert_eq!(check_data_inside(&record.expect("a record"), Dispensing).expect("signed").doubts, []);
}

#[test]
fn wrapped_data_of_any_size_is_dispensable_and_verbatim() {
    let start = "SJ1\n1,<a xmlns:b='relative' id='Dispensing'/>&#13;";
    for length in [0, 1, 2, DATA_BYTES_MAX - start.len() - 1] {
        let data = format!("{start}{}\n", "=".repeat(length));
        let xml = prescription_of_data(data.as_bytes());
        assert!(crate::is_dispensable(&XmlDocument::parse(xml.as_bytes()).expect("a document")), "{length}");
        assert!(xml.contains(&format!(">{}<", BASE64.encode(data))) && !xml.contains("PrescriptionId"));
    }
}

/// The lines of a group of drugs, and those that may follow the last group. `#` is a number and `*` is a text. A line
/// with `?` is optional, and the data may end after one with `.`.
fn grammar(kind: DocumentKind) -> (&'static [&'static str], &'static [&'static str]) {
    match kind {
        Prescription => (
            &[
                "101,1,1,,#",
                "111,1,3,,*,1",
                "?181,1,1,,*,,",
                ".201,1,1,1,2,#,*,#,1,*",
                "?.211,1,1,#",
                "?.221,1,1,#,#,,,,,,,,",
                "?.231,1,1,0,0,0,0",
                "?.241,1,1,#,#",
                "?.281,1,1,1,,*,",
                "?.201,1,2,1,2,#,*,#,1,*",
            ],
            &["?.301,1,*,*", "?.302,1,*"],
        ),
        Dispensing => (
            &[
                "201,1,*,#,*,2,#,",
                "?281,1,*,",
                "?291,1,*,",
                "?201,1,*,#,*,2,#,",
                ".301,1,*,#,*,1,3,#,",
                "?.311,1,*,",
                "?.391,1,*,",
            ],
            &["?.401,*,", "?.411,*,99,", "?.501,*,", "?.511,999,*"],
        ),
    }
}

/// Lines, each with whether the data may end after it.
fn lines(kind: DocumentKind) -> impl Strategy<Value = Vec<(String, bool)>> {
    let line = |form: &'static str| {
        (any::<bool>(), "[1-9][0-9]{0,2}", "[a-z錠𠮷][a-z包　]{0,3}").prop_map(move |(is_there, number, text)| {
            let line = form.trim_start_matches(['?', '.']).replace('#', &number).replace('*', &text);
            (is_there || !form.starts_with('?')).then_some((line, form.contains('.')))
        })
    };
    let some = move |forms: &[&'static str]| Vec::from_iter(forms.iter().copied().map(line));
    let (group, closing) = grammar(kind);
    (proptest::collection::vec(some(group), 1..3), some(closing)).prop_map(move |(groups, closing)| {
        let sample = whole(kind);
        let head = sample.lines().take_while(|line| !line.starts_with(&group[0][..4]));
        let head = head.map(|line| (line.to_owned(), false));
        head.chain(groups.into_iter().flatten().chain(closing).flatten()).collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, rng_seed: RngSeed::Fixed(109), ..ProptestConfig::default() })]

    #[test]
    fn a_cut_is_signed_only_if_the_rest_could_be_a_whole_document(
        (kind, lines) in prop_oneof![Just(Prescription), Just(Dispensing)].prop_flat_map(|kind| (Just(kind), lines(kind)))
    ) {
        let (mut data, mut whole_at) = (String::new(), Vec::new());
        for (line, may_end) in &lines {
            let last_field = data.len() + line.rfind(',').map_or(0, |comma| comma + 1);
            data = data + line + "\n";
            // Any start of the last field could be all of it. Only these two may also have an empty one.
            let may_be_empty = line.ends_with(',') || line.starts_with("231,") || line.starts_with("241,");
            whole_at.extend((last_field + usize::from(!may_be_empty)..=data.len()).filter(|_| *may_end));
        }
        for length in 0..=data.len() {
            let rest = &data.as_bytes()[..length];
            let could_be_whole = whole_at.contains(&length) && data.is_char_boundary(length);
            prop_assert_eq!(check_data(rest, kind).is_ok(), could_be_whole, "{}", String::from_utf8_lossy(rest));
        }
        prop_assert_eq!(outcome(data.as_bytes(), kind), Ok(Vec::new()));
    }
}
