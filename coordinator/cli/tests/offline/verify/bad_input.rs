//! Documents that are built to deceive, or not documents at all.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use sha2::{Digest as _, Sha256};
use warifu_document::{DOCUMENT_BYTES_MAX, sample};
use warifu_protocol::DocumentKind;

use super::support::{
    CA, PRESCRIPTION_ID, check, must_accept, must_refuse, problems, signed_dispensing, signed_prescription,
};
use super::tampering::element_range;

const KIND: DocumentKind = DocumentKind::Prescription;
const DSIG: &str = "http://www.w3.org/2000/09/xmldsig#";

/// One row: a name, the document, and a part of the expected problem.
type Row = (&'static str, String, &'static str);

fn assert_refused(rows: Vec<Row>) {
    for (what, xml, reason) in rows {
        let report = check(&xml);
        assert!(!report.valid, "{what}: {report}");
        assert!(problems(&report).contains(reason), "{what}: {report}");
    }
}

#[test]
fn wrapped_signatures_are_refused() {
    let good = signed_prescription(&CA.doctor());
    let document = good[element_range(&good, "PrescriptionDocument")].to_owned();
    let fake = document.replace("U0ox", "U0oy").replace(" id=\"PrescriptionDocument\"", "");
    assert_ne!(fake, document);
    let fake_with_id = document.replace("U0ox", "U0oy");
    let fake_with_other_id = fake.replace("<PrescriptionDocument", "<PrescriptionDocument id=\"x\"");
    let signature = good[element_range(&good, "xs:Signature")].to_owned();
    let moved_aside = |fake: &str| good.replace(&document, &format!("<Old>{document}</Old>{fake}"));
    let before = |tag: &str, text: &str| good.replace(tag, &format!("{text}{tag}"));
    let in_front = |text: &str| good.replacen("<PrescriptionDocument", &format!("{text}<PrescriptionDocument"), 1);
    let in_signature = format!("<xs:Object>{document}</xs:Object></xs:Signature>");
    let in_signature = good.replace(&document, &fake).replace("</xs:Signature>", &in_signature);
    let wrapped = before("<Prescription>", "<Wrap>").replace("</Prescription>", "</Prescription></Wrap>");
    let elsewhere = good.replace(&signature, "").replace("</Document>", &format!("{signature}</Document>"));
    let second = format!("<xs:Signature xmlns:xs=\"{DSIG}\"/>");
    let two_values =
        good.replace("</xs:SignatureValue>", "</xs:SignatureValue><xs:SignatureValue>AAAA</xs:SignatureValue>");
    let retargeted = good.replace("Target=\"#PrescriptionSign\"", "Target=\"#Document\"");
    assert_refused(vec![
        ("the signed element moved aside, a fake without id in its place", moved_aside(&fake), "must have id"),
        ("the signed element moved aside, a fake with the same id", moved_aside(&fake_with_id), "more than once"),
        ("a fake with another id in its place", moved_aside(&fake_with_other_id), "must have id"),
        ("the signed element inside the signature", in_signature, "must have id"),
        ("everything one level down", wrapped, "neither a prescription"),
        ("the signature elsewhere", elsewhere, "where the format allows none"),
        ("a second signature elsewhere", before("</Document>", &second), "where the format allows none"),
        ("a duplicate id in other spelling", in_front("<X ID=\"PrescriptionDocument\"/>"), "more than once"),
        ("another SignatureValue behind", two_values, "exactly one SignatureValue"),
        ("properties of another signature", retargeted, "target"),
        ("a comment in the signed element", good.replace("U0ox", "U0<!-- -->ox"), "comment inside"),
    ]);

    // An empty twin stands in front of an element.
    for (xml, path) in [
        (in_front("<PrescriptionDocument/>"), "/PrescriptionDocument"),
        (before("<Prescription>", "<Prescription/>"), ""),
        (before("<PrescriptionSign>", "<PrescriptionSign/>"), "/PrescriptionSign"),
        (before("<xs:Signature ", &second), "/PrescriptionSign/Signature"),
    ] {
        must_refuse(&xml, &format!("more than one /Document/Prescription{path}"));
    }
    for (prefix, name) in [("xs", "KeyInfo"), ("xs", "SignedInfo"), ("xa", "QualifyingProperties")] {
        let xml = before(&format!("<{prefix}:{name} "), &format!("<{prefix}:{name}/>"));
        must_refuse(&xml, &format!("exactly one {name}"));
    }
}

#[test]
fn a_dispensing_cannot_pass_off_its_prescription_s_signature_as_its_own() {
    let xml = signed_dispensing(&CA.doctor(), &CA.pharmacist());
    let outer = xml[element_range(&xml, "xs:Signature")].to_owned();
    let inner_start = xml.find("<xs:Signature ").unwrap();
    let inner = xml[inner_start..xml.find("</xs:Signature>").unwrap() + "</xs:Signature>".len()].to_owned();
    let exchanged = xml.replace(&outer, "@").replace(&inner, &outer).replace('@', &inner);
    must_refuse(&exchanged, "not allowed to cover");
    let unsigned = xml.replace(&outer, "").replace(&inner, "");
    must_refuse(&unsigned.replace("<DispensingSign>", &format!("<DispensingSign>{inner}")), "not allowed to cover");
}

#[test]
fn references_are_held_to_the_three_parts() {
    let doctor = CA.doctor();
    let unsigned = sample::prescription(PRESCRIPTION_ID);
    let with = |from: &str, to: &str| doctor.sign_replacing(&unsigned, KIND, from, to);
    let good = signed_prescription(&doctor);
    let first = good
        [good.find("<xs:Reference ").unwrap()..good.find("</xs:Reference>").unwrap() + "</xs:Reference>".len()]
        .to_owned();
    let canonical = first.replace("#sha256\"/>", "#sha256\"></xs:DigestMethod>");
    let uri = " URI=\"#PrescriptionDocument\"";
    let sha256 = "http://www.w3.org/2001/04/xmlenc#sha256";
    let method = "2021/04/xmldsig-more#eddsa-ed25519";
    let [exclusive, xslt, enveloped] =
        ["2001/10/xml-exc-c14n#", "TR/1999/REC-xslt-19991116", "2000/09/xmldsig#enveloped-signature"]
            .map(|algorithm| format!("Transform Algorithm=\"http://www.w3.org/{algorithm}\""));
    let cases = [
        ("the whole document", uri, " URI=\"\"", "not allowed to cover"),
        ("no URI", uri, "", "not allowed to cover"),
        ("another element", uri, " URI=\"#PrescriptionManagement\"", "not allowed to cover"),
        ("nothing", uri, " URI=\"#\"", "not allowed to cover"),
        ("a file", uri, " URI=\"file:///etc/passwd\"", "not allowed to cover"),
        ("an XPointer", uri, " URI=\"#xpointer(/)\"", "not allowed to cover"),
        ("another Type", "01903#SignedProperties", "01903#Other", "the wrong Type"),
        ("SHA-1 as digest", sha256, "http://www.w3.org/2000/09/xmldsig#sha1", "hash function is broken"),
        ("an unknown digest", sha256, "http://www.w3.org/2001/04/xmlenc#ripemd160", "not accepted"),
        ("SHA-1 in the method", method, "2000/09/xmldsig#rsa-sha1", "hash function is broken"),
        ("ECDSA with SHA-1", method, "2001/04/xmldsig-more#ecdsa-sha1", "hash function is broken"),
        ("HMAC in the method", method, "2001/04/xmldsig-more#hmac-sha256", "not accepted"),
        ("prehashed Ed25519", "#eddsa-ed25519", "#eddsa-ed25519ph", "not accepted"),
        ("the method of another key", method, "2001/04/xmldsig-more#rsa-sha256", "value is invalid"),
        ("an XSLT transform", &exclusive, &xslt, "not accepted"),
        ("an enveloped transform", &exclusive, &enveloped, "not accepted"),
        ("no algorithm", " Algorithm=\"http://www.w3.org/2021/04/xmldsig-more#eddsa-ed25519\"", "", "an Algorithm"),
    ];
    assert_refused(cases.into_iter().map(|(what, from, to, reason)| (what, with(from, to), reason)).collect());

    let drop_document =
        doctor.sign_altered(&unsigned, KIND, |text| *text = text.replace(&first, "").replace(&canonical, ""));
    let twice = doctor.sign_altered(&unsigned, KIND, |text| {
        *text = text.replace(&first, &format!("{first}{}", first.replace(" Id=\"", " Name=\"")));
        *text = text.replace(&canonical, &format!("{canonical}{}", canonical.replace(" Id=\"", " Name=\"")));
    });
    let many = doctor.sign_altered(&unsigned, KIND, |text| {
        *text =
            text.replace("</xs:SignedInfo>", &format!("{}</xs:SignedInfo>", "<xs:Reference></xs:Reference>".repeat(8)))
    });
    let certificate = good[good.find("<xs:X509Certificate>").unwrap()..good.find("</xs:X509Data>").unwrap()].to_owned();
    assert_refused(vec![
        ("too many References", many, "11 References, but the limit"),
        ("too many certificates", good.replace(&certificate, &certificate.repeat(9)), "9 certificates, but the limit"),
        ("no Reference to the document", drop_document, "0 References cover the signed document element"),
        ("two References to the document", twice, "2 References cover the signed document element"),
    ]);
}

#[test]
fn an_exclusive_transform_on_the_document_is_accepted_too() {
    let unsigned = sample::prescription(PRESCRIPTION_ID);
    let exclusive = unsigned[element_range(&unsigned, "PrescriptionDocument")].to_owned();
    let inclusive = warifu_document::canonical_digest(unsigned.as_bytes(), KIND).unwrap();
    let transforms = "<xs:Transforms><xs:Transform Algorithm=\"http://www.w3.org/2001/10/xml-exc-c14n#\"></xs:Transform></xs:Transforms>";
    let xml = CA.doctor().sign_altered(&unsigned, KIND, |text| {
        *text = text
            .replace(" URI=\"#PrescriptionDocument\">", &format!(" URI=\"#PrescriptionDocument\">{transforms}"))
            .replace(&BASE64.encode(inclusive.as_bytes()), &BASE64.encode(Sha256::digest(&exclusive)));
    });
    must_accept(&xml);
}

#[test]
fn what_is_not_a_document_is_refused_with_the_reason() {
    let good = signed_prescription(&CA.doctor());
    let declaration = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>";
    let after_declaration = |text: &str| good.replace(declaration, &format!("{declaration}{text}"));
    let bomb = after_declaration("<!DOCTYPE d [<!ENTITY a \"aa\"><!ENTITY b \"&a;&a;\">]>").replace("U0ox", "&b;");
    let no_time = good.replace("+00:00</xa:SigningTime>", "+99:00</xa:SigningTime>");
    assert_refused(vec![
        ("empty", String::new(), "empty"),
        ("not XML", "hello".to_owned(), "well-formed"),
        ("huge", " ".repeat(DOCUMENT_BYTES_MAX + 1), "more than the 4194304 bytes"),
        ("truncated", good[..good.len() - 20].to_owned(), "well-formed"),
        ("a DTD", after_declaration("<!DOCTYPE Document>"), "DTD"),
        ("an entity bomb", bomb, "DTD"),
        ("an entity", good.replace("U0ox", "&b;"), "well-formed"),
        ("a processing instruction", after_declaration("<?x y?>"), "processing instruction"),
        ("another document", "<Document><Other/></Document>".to_owned(), "neither"),
        ("base64 that is none", good.replace("<xs:X509Certificate>MII", "<xs:X509Certificate>M*I"), "base64"),
        ("an element in the value", good.replace("</xs:SignatureValue>", "<x/></xs:SignatureValue>"), "only text"),
        ("an empty value", empty_value(&good), "value is invalid"),
        ("a SigningTime that is none", no_time, "a date and time"),
    ]);
    let report =
        warifu_client::verify::verify(b"<Document>\xff</Document>", &warifu_client::verify::VerifyOptions::default());
    assert!(problems(&report).contains("UTF-8"), "{report}");
}

fn empty_value(xml: &str) -> String {
    let range = element_range(xml, "xs:SignatureValue");
    format!("{}<xs:SignatureValue></xs:SignatureValue>{}", &xml[..range.start], &xml[range.end..])
}

#[test]
fn the_report_cannot_drive_the_terminal() {
    let xml = signed_prescription(&CA.doctor()).replace("<PrescriptionSign>", "<\u{202e}><PrescriptionSign>");
    assert!(!check(&xml).valid);
    let uri = "URI=\"#PrescriptionDocument\"";
    let xml =
        CA.doctor().sign_replacing(&sample::prescription(PRESCRIPTION_ID), KIND, uri, "URI=\"#\u{9b}31m\u{202e}\"");
    let text = check(&xml).to_string();
    assert!(text.contains("not allowed to cover"), "{text}");
    assert!(!text.contains(['\u{9b}', '\u{202e}']), "{text:?}");
}
