//! A signed and timestamped prescription stays valid inside the dispensing record that is made around it.

use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;
use warifu_client::verify::{Concern, Signatory, Verifier};
use warifu_document::signature::{Unsigned, check_prescription_inside};
use warifu_document::{Prescriber, SignaturePlace, XmlDocument, dispensing_of_data, sample, to_utf8};
use warifu_protocol::DocumentKind;
use warifu_testkit::{public_sample, trial_key_pair};
use warifu_trial::pki::TimestampSigner;

use super::forms::{forms, sign};
use super::support::{CA, PRESCRIPTION_ID, SIGNING_TIME, Signer, must_accept};
use crate::support::independent::jdk_must_judge;

/// Files in `tests/serializers`, byte for byte as .NET 10 and Java 17 wrote them.
const SERIALIZED: [&str; 7] = [
    // XmlSerializer into an XmlWriter with Windows line ends, into a StringWriter, and with no declared namespaces.
    "dotnet-xmlserializer.xml",
    "dotnet-stringwriter.xml",
    "dotnet-generated-prefix.xml",
    "dotnet-xdocument.xml",
    // JAXB into a file, into an XMLStreamWriter that repairs namespaces, and into a DOM that a Transformer writes.
    "java-jaxb.xml",
    "java-stax.xml",
    "java-transformer.xml",
];

fn parse(xml: &str) -> XmlDocument<'_> {
    XmlDocument::parse(xml.as_bytes()).unwrap()
}

/// Returns the unsigned record, in which the doctor's timestamp must cover the same bytes as before.
fn must_wrap(prescription: &str) -> String {
    let data = sample::dispensing_data_on(SIGNING_TIME, PRESCRIPTION_ID);
    let record = dispensing_of_data(data.as_bytes(), prescription).unwrap();
    let stamped = |xml, place| {
        let document = parse(xml);
        let mut unsigned = Unsigned::of(&document, document.signature_at(place).unwrap().unwrap()).unwrap();
        String::from_utf8(unsigned.timestamps.remove(0).unwrap().stamped).unwrap()
    };
    let before = stamped(prescription, SignaturePlace::Prescription);
    assert_eq!(stamped(&record, SignaturePlace::ReferencedPrescription), before);
    record
}

/// Her first concern is always that she cannot be compared.
const NOBODY: Signatory<'_> = Signatory { name: None, facility: "" };

fn concerns_of_record(xml: &str) -> Vec<Concern> {
    Verifier::default().verify_draft(xml.as_bytes(), NOBODY, SIGNING_TIME).1.split_off(1)
}

/// Registers, stamps and dispenses a signed prescription, and returns the signed record.
fn must_dispense(signed: &str, pharmacist: &Signer) -> String {
    let registered = sample::register(signed, &PRESCRIPTION_ID.parse().unwrap()).unwrap();
    // Only the stamped bytes matter here, so any certificate will do.
    let service = TimestampSigner { key: trial_key_pair(1), certificate: pharmacist.certificate.clone() };
    let record = must_wrap(&service.stamp(&registered, SIGNING_TIME).unwrap());
    assert_eq!(concerns_of_record(&record), []);
    let record = pharmacist.sign(&record, DocumentKind::Dispensing);
    must_accept(&record);
    record
}

#[test]
#[ignore = "needs the JDK"]
fn real_serializer_output_is_dispensed_validly_for_jdk() {
    let (doctor, pharmacist) = (CA.rsa_doctor(1, "試験 医師"), CA.signer(trial_key_pair(1), &["Pharmacist"]));
    let records = SERIALIZED.map(|name| {
        let file = std::fs::read(format!("{}/tests/serializers/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let xml = to_utf8(&file).unwrap();
        let warning = (xml.contains("xml:lang") || xml.contains("&#13;")).then_some(Concern::NotDispensable);
        assert_eq!(
            NOBODY.concerns_of_prescription(&Prescriber::default(), Some(&xml))[1..],
            *warning.as_slice(),
            "{name}"
        );
        (name, must_dispense(&doctor.sign(&xml, DocumentKind::Prescription), &pharmacist), "valid 2")
    });
    jdk_must_judge(&records);
}

#[test]
fn third_party_signatures_are_dispensed_unless_over_comment() {
    let (doctor, pharmacist) = (CA.doctor(), CA.pharmacist());
    let xml = declaring(" xmlns:xs='urn:a' xml:lang='ja' xml:base='http://a.example/'", " xmlns:xsi='urn:b'");
    for (name, form) in forms().into_iter().filter(|(name, _)| *name != "time-stamped") {
        let signed = sign(&doctor, &xml, &form);
        if signed.contains("<!-- kept -->") {
            let record = sample::new_dispensing(&signed).unwrap();
            let refusal = SignaturePlace::Dispensing.signed_element(&parse(&record)).expect_err(name);
            assert!(matches!(refusal, warifu_document::DocumentError::CommentInSignedElement { .. }), "{refusal}");
        } else {
            must_dispense(&signed, &pharmacist);
        }
    }
}

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn public_samples_yield_issue_date_with_concerns() {
    let own = must_wrap(&public_sample("prescription-004-signed-rsa.xml"));
    check_prescription_inside(own.as_bytes()).unwrap();
    let real = public_sample("dispensing-005-signed-rsa.xml");
    for (xml, concerns) in [(own, vec![Concern::PrescriptionDiffers, Concern::PatientDiffers]), (real, vec![])] {
        let issued = Prescriber::at(&parse(&xml), SignaturePlace::ReferencedPrescription).issued.unwrap();
        assert_eq!(issued.format_in_japan("%F %T"), "2022-09-07 00:00:00");
        assert_eq!(concerns_of_record(&xml), concerns);
    }
}

/// Returns a prescription with only these attributes on its two outer elements.
fn declaring(outer: &str, inner: &str) -> String {
    let xml = sample::new_prescription();
    format!("<Document{outer}><Prescription{inner}><!-- 処方 -->{}", xml.split_once("<Prescription>").unwrap().1)
}

fn attributes(id: &'static str) -> impl Strategy<Value = String> {
    let namespaces = vec![
        "http://www.w3.org/2001/XMLSchema-instance",
        "http://www.w3.org/2001/XMLSchema",
        "http://www.w3.org/2000/09/xmldsig#",
        "urn:a?b&amp;c",
    ];
    let declarations =
        prop::collection::btree_map(select(vec!["xsi", "xsd", "xs", "xa", "p1"]), select(namespaces), 0..4);
    let others = vec![
        " xmlns=''",
        " xmlns:xml='http://www.w3.org/XML/1998/namespace'",
        "\r\n\txml:space = \"preserve\"",
        " xml:base='a/'",
        " xml:lang='\"&lt;&amp;&#x3042;>'",
        " vendor='a'",
    ];
    (declarations, subsequence(others, 0..4), select(vec!["id", "xml:id", "name"]))
        .prop_map(move |(declarations, others, name)| {
            let declarations = declarations.iter().map(|(prefix, namespace)| format!(" xmlns:{prefix}='{namespace}'"));
            Vec::from_iter(declarations.chain(others.into_iter().map(str::to_owned)).chain([format!(" {name}='{id}'")]))
        })
        .prop_shuffle()
        .prop_map(|attributes| attributes.concat())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_declarations_around_a_prescription_are_dispensed(outer in attributes("Document"), inner in attributes("inner")) {
        must_dispense(&CA.doctor().sign(&declaring(&outer, &inner), DocumentKind::Prescription), &CA.pharmacist());
    }
}
