//! The file's forms, and the chain of attestations.

use serde_json::Value;
use warifu_protocol::{OfficerEntry, OfficerRole};
use warifu_testkit::{NOW, Officers, TestSigner, name, node};

use super::fixture::{confirming, facts, fully_signed, genesis, officer, sign, unsigned};
use crate::facts::LogGap;
use crate::{
    Answer, Answers, AnswersError, ChainError, Form, Opinion, Party, ReadError, ReportVerdict, SignedReport, Status,
    answers_template, is_report, verify,
};

fn refuted_by(file: impl AsRef<[u8]>) -> String {
    let verification = verify(file.as_ref(), &genesis());
    assert_eq!(verification.verdict, ReportVerdict::Refuted, "{:#?}", verification.lines());
    verification.checks.last().expect("a check").name.clone()
}

#[test]
fn report_is_proved_after_custodian_then_ca_sign() {
    let mut signed = unsigned(facts());
    for (party, id, expected) in [
        (Party::Preparer, "auditor-1", ReportVerdict::Incomplete),
        (Party::Custodian, "security-1", ReportVerdict::Incomplete),
        (Party::Ca, "auditor-1", ReportVerdict::Proved),
    ] {
        sign(&mut signed, party, id);
        for (file, form) in [(signed.to_html(), Form::Html), (signed.to_json(), Form::Json)] {
            assert_eq!(verify(file.as_bytes(), &genesis()).verdict, expected, "{party} {form:?}");
            assert_eq!(SignedReport::read(file.as_bytes()), Ok((signed.clone(), form)));
        }
    }
    let other = Officers::default().found(|body| body.name = name("other"));
    assert_eq!(verify(signed.to_json().as_bytes(), &other).verdict, ReportVerdict::Refuted);
}

#[test]
fn a_report_is_incomplete_if_the_current_roster_lacks_a_signer() {
    let (file, (without_auditors, _, with_auditors)) = (fully_signed(facts()).to_json(), super::fixture::history());
    for (current, expected) in [(with_auditors, ReportVerdict::Proved), (without_auditors, ReportVerdict::Incomplete)] {
        assert_eq!(crate::verify_with_roster(file.as_bytes(), &genesis(), Some(&current)).verdict, expected);
    }
}

#[test]
fn only_right_officer_signs_in_turn() {
    let mut signed = unsigned(facts());
    let refusal = |signed: &SignedReport, party, entry: OfficerEntry| {
        signed.draft(party, &entry, confirming(signed, party), NOW).expect_err("refused")
    };
    let entry = |id| officer(id).0;
    assert_eq!(refusal(&signed, Party::Ca, entry("auditor-1")), ChainError::CustodianFirst);
    assert!(matches!(refusal(&signed, Party::Custodian, entry("operator-1")), ChainError::OfficerRole { .. }));
    assert!(matches!(refusal(&signed, Party::Custodian, entry("auditor-3")), ChainError::OfficerUnknown { .. }));
    let namesake = OfficerEntry { key: TestSigner::ed25519(200).public(), ..entry("auditor-1") };
    assert!(matches!(refusal(&signed, Party::Custodian, namesake), ChainError::OtherKey { .. }));

    let body =
        signed.draft(Party::Custodian, &entry("auditor-1"), confirming(&signed, Party::Custodian), NOW).expect("valid");
    let forged = TestSigner::ed25519(200).sign(&body.message());
    assert!(matches!(signed.add(body, forged), Err(ChainError::SignatureInvalid { .. })));
    assert!(signed.attestations.is_empty());

    sign(&mut signed, Party::Custodian, "auditor-1");
    for party in [Party::Preparer, Party::Custodian] {
        assert_eq!(refusal(&signed, party, entry("auditor-2")), ChainError::SignedAlready { party: Party::Custodian });
    }
    assert!(matches!(refusal(&signed, Party::Ca, entry("auditor-1")), ChainError::SameOfficer { .. }));
}

#[test]
fn a_forger_cannot_add_officers_or_reuse_or_drop_an_attestation() {
    let mut invented = facts();
    invented.cluster.officers.push(OfficerEntry { role: OfficerRole::Auditor, ..officer("auditor-9").0 });
    let mut signed = unsigned(invented);
    sign(&mut signed, Party::Custodian, "auditor-9");
    assert_eq!(refuted_by(signed.to_html()), "roster");

    let genuine = fully_signed(facts());
    let mut better = genuine.clone();
    better.report.criteria[4].status = Status::Met;
    assert_eq!(refuted_by(better.to_html()), "preparer");
    for (place, check) in [(0, "custodian"), (1, "CA")] {
        let mut shorter = genuine.clone();
        shorter.attestations.remove(place);
        assert_eq!(refuted_by(shorter.to_html()), check);
    }
}

#[test]
fn a_change_to_any_field_is_refuted() {
    fn leaves(value: &Value, path: String, found: &mut Vec<String>) {
        match value {
            Value::Object(fields) => {
                fields.iter().for_each(|(name, field)| leaves(field, format!("{path}/{name}"), found))
            }
            // The elements of an array have the same fields.
            Value::Array(items) if !items.is_empty() => {
                leaves(&items[items.len() - 1], format!("{path}/{}", items.len() - 1), found);
            }
            _ => found.push(path),
        }
    }
    let (genuine, genesis) = (serde_json::to_value(fully_signed(facts())).expect("JSON"), genesis());
    let mut paths = Vec::new();
    leaves(&genuine, String::new(), &mut paths);
    assert!(paths.len() > 100, "{paths:?}");
    for path in paths {
        let mut changed = genuine.clone();
        let leaf = changed.pointer_mut(&path).expect("a leaf");
        *leaf = match &*leaf {
            Value::String(text) => {
                let mut rest = text.chars();
                format!("{}{}", if rest.next() == Some('a') { 'b' } else { 'a' }, rest.as_str()).into()
            }
            Value::Number(number) => (number.as_i64().expect("small") + 1).into(),
            Value::Bool(value) => (!value).into(),
            Value::Array(_) => vec![1].into(),
            Value::Null | Value::Object(_) => 1.into(),
        };
        assert_eq!(verify(changed.to_string().as_bytes(), &genesis).verdict, ReportVerdict::Refuted, "{path}");
    }
}

#[test]
fn a_file_that_shows_anything_but_its_signed_data_is_refuted() {
    let signed = fully_signed(facts());
    let (page, json) = (signed.to_html(), signed.to_json());
    for edited in [
        page.replacen("✗ Not met", "✓ Met", 1),
        page.replacen("</style>", ".not-met { display: none }</style>", 1),
        format!("{page}<p>Certified</p>"),
    ] {
        assert!(matches!(SignedReport::read(edited.as_bytes()), Err(ReadError::PageDiffers { .. })));
    }
    let added = json.replacen("\"program\"", "\"certified\": true, \"program\"", 1);
    assert_eq!(SignedReport::read(added.as_bytes()), Err(ReadError::ForeignFields));
    let later = json.replacen("warifu-report-v3", "warifu-report-v5", 1);
    assert!(matches!(SignedReport::read(later.as_bytes()), Err(ReadError::UnknownFormat { .. })));
    let twice = json.replacen("\"status\"", "\"status\": \"met\", \"status\"", 1);
    for file in [twice.as_bytes(), &page.as_bytes()[..page.len() - 500], &json.as_bytes()[..500], b"", b"%PDF-1.7"] {
        assert_eq!(refuted_by(file), "file");
    }
    assert!(!is_report(b"{\"format\": \"warifu-evidence-v1\"}"));
}

#[test]
fn only_a_newer_format_is_unsupported() {
    let signed = fully_signed(facts());
    let other_layout = r#"<meta name="generator" content="warifu-report-v3">"#.to_owned();
    for file in [signed.to_html(), signed.to_json(), other_layout] {
        let renamed = |version| file.replace("warifu-report-v3", &format!("warifu-report-v{version}"));
        for version in ["5", "10"] {
            assert_eq!(verify(renamed(version).as_bytes(), &genesis()).verdict, ReportVerdict::Unsupported);
        }
        for version in ["0", "1", "2", "4", "x", ""] {
            assert_eq!(refuted_by(renamed(version)), "file");
        }
    }
}

#[test]
fn report_file_survives_windows_text_conversion() {
    let signed = fully_signed(facts());
    for file in [signed.to_html(), signed.to_json()] {
        let marked = format!("\u{feff}{}", file.replace('\n', "\r\n"));
        for bytes in [marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), marked.into_bytes()] {
            assert_eq!(verify(&bytes, &genesis()).verdict, ReportVerdict::Proved);
        }
    }
}

#[test]
fn html_in_report_text_is_escaped() {
    const HOSTILE: &str = "</script><!--<img src=x onerror=alert(1)>\"&";
    let mut facts = facts();
    facts.bindings[0].holder.name = Some(format!("{HOSTILE}\u{202e}\r"));
    facts.anchors[0].subject = HOSTILE.to_owned();
    facts.gaps.push(LogGap { node: Some(node(1)), reason: HOSTILE.to_owned() });
    let mut signed = unsigned(facts);
    let mut answers = confirming(&signed, Party::Custodian);
    answers.organization = HOSTILE.to_owned();
    answers.criteria.values_mut().for_each(|given| given.statement = format!("{HOSTILE}\r\nsecond line"));
    let (entry, key) = officer("auditor-1");
    let body = signed.draft(Party::Custodian, &entry, answers, NOW).expect("valid");
    signed.add(body.clone(), key.sign(&body.message())).expect("valid");

    let page = signed.to_html();
    assert!(page.contains("&lt;/script&gt;&lt;!--&lt;img") && !page.contains("<img") && !page.contains("<!--"));
    assert_eq!(page.matches("</script>").count(), 1);
    assert!(!page.split("<script").next().expect("a page").contains(['\u{202e}', '\r']));
    assert!(!page.contains("http://") && !page.contains("https://"), "the page loads nothing");
    assert_eq!(SignedReport::read(page.as_bytes()), Ok((signed, Form::Html)));
}

#[test]
fn invalid_answers_are_refused() {
    let signed = unsigned(facts());
    let report = &signed.report;
    let template = answers_template(Party::Custodian, report);
    let blank: Answers = toml::from_str(&template).expect("the template parses");
    let expected = "the custodian must answer `confirmed` or `denied` for: R1, R2, R3, A1, A3, A4, A5";
    assert_eq!(blank.check(Party::Custodian, report).expect_err("blank").to_string(), expected);
    let filled = template.replace("answer = \"\"", "answer = \"denied\"").replace("= \"\"", "= \"記録\"");
    let filled: Answers = toml::from_str(&filled).expect("parses");
    let with = |id: &str, answer, statement: &str| {
        let mut answers = filled.clone();
        answers.criteria.insert(id.to_owned(), Answer { answer, statement: statement.to_owned() });
        answers.check(Party::Custodian, report)
    };
    assert_eq!(with("R4", Opinion::Noted, "a comment\non two lines"), Ok(()));
    assert!(matches!(with("R1", Opinion::Noted, "x"), Err(AnswersError::Unanswered { .. })));
    assert!(matches!(with("K1", Opinion::Confirmed, "x"), Err(AnswersError::NotInScope { .. })));
    assert!(matches!(with("R4", Opinion::Confirmed, "x"), Err(AnswersError::NothingToConfirm { .. })));
    assert!(matches!(with("R1", Opinion::Confirmed, "　"), Err(AnswersError::Empty { .. })));
    assert!(matches!(with("R1", Opinion::Confirmed, &"x".repeat(2001)), Err(AnswersError::TooLong { .. })));
    assert!(matches!(with("R1", Opinion::Confirmed, "\u{202e}x"), Err(AnswersError::Hidden { .. })));
    let nameless = Answers { organization: String::new(), ..filled };
    assert!(matches!(nameless.check(Party::Custodian, report), Err(AnswersError::Empty { .. })));
}

#[test]
fn fuzz_report_file() {
    let (signed, genesis) = (fully_signed(facts()), genesis());
    let page = signed.to_html().into_bytes();
    bolero::check!().with_iterations(40).with_type::<Vec<(u32, u8)>>().for_each(|edits| {
        let mut file = page.clone();
        for (place, byte) in edits {
            file[*place as usize % page.len()] = *byte;
        }
        let is_proved = verify(&file, &genesis).verdict == ReportVerdict::Proved;
        assert_eq!(is_proved, file.trim_ascii_end() == page.trim_ascii_end());
    });
}
