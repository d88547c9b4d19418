//! The service's own sample, which is not in the repository.

use warifu_client::verify::{VerifyOptions, verify};
use warifu_document::XmlDocument;
use warifu_pki::Certificate;
use warifu_prescription::uri;
use warifu_protocol::DocumentKind;
use warifu_testkit::public_sample;

use super::support::{Ca, check};
use super::tampering::{replace_byte, signed_range};

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn the_rsa_sample_is_valid_as_it_stands() {
    let xml = public_sample("prescription-004-signed-rsa.xml");
    let report = check(&xml);
    assert!(report.valid, "{report}");
    let signature = &report.signatures[0];
    assert_eq!(signature.claimed_signing_time.as_deref(), Some("2022-09-07T08:08:01Z"));
    assert_eq!(signature.signer.as_ref().unwrap().roles, ["Medical Doctor"]);
    let text = report.to_string();
    for expected in [
        "AdditionalPrescriptionInformation",
        "PrescriptionManagement",
        "xa:UnsignedProperties",
        "claimed",
        "Medical Doctor",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn the_rsa_sample_chains_to_its_signing_ca_and_over_it_to_the_root() {
    use base64::Engine as _;
    let xml = public_sample("prescription-004-signed-rsa.xml");
    let document = XmlDocument::parse(xml.as_bytes()).unwrap();
    let archived = document
        .nodes()
        .filter(|&node| document.is_named(node, Some(uri::XADES), "EncapsulatedX509Certificate"))
        .collect::<Vec<_>>();
    let ca = |name: &str| {
        let mut found = archived.iter().filter_map(|&node| {
            let text: String = document.tree().text_content_deep(node).split_whitespace().collect();
            Certificate::parse(&base64::engine::general_purpose::STANDARD.decode(text).unwrap()).ok()
        });
        found.find(|certificate| certificate.subject().to_string().contains(name)).unwrap()
    };
    for (name, valid) in
        [("HPKI-01-MedisSignCA2", true), ("MHLW HPKI Root CA V2", true), ("Test CA for TimeStampServer", false)]
    {
        let report = verify(xml.as_bytes(), &VerifyOptions { anchors: vec![ca(name)], at: None });
        assert_eq!(report.valid, valid, "{name}: {report}");
    }
}

#[test]
#[ignore = "needs WARIFU_SAMPLES and a release run"]
fn the_rsa_sample_is_refused_after_a_change_to_any_signed_byte() {
    let xml = public_sample("prescription-004-signed-rsa.xml");
    for name in ["PrescriptionDocument", "xs:KeyInfo", "xa:SignedProperties", "xs:SignedInfo", "xs:SignatureValue"] {
        for position in signed_range(&xml, name) {
            // Line breaks inside the value are no part of the value.
            if name == "xs:SignatureValue" && xml.as_bytes()[position].is_ascii_whitespace() {
                continue;
            }
            assert!(!check(&replace_byte(&xml, position)).valid, "byte {position} in {name}");
        }
    }
}

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn the_unsigned_sample_comes_out_signed_in_the_shape_of_the_signed_one() {
    let unsigned = public_sample("prescription-004-unsigned.xml");
    let theirs = public_sample("prescription-004-signed-rsa.xml");
    let ours = Ca::new("Trial CA").doctor().sign(&unsigned, DocumentKind::Prescription);
    assert!(check(&ours).valid);
    assert_eq!(shape(&ours), shape(&theirs));
}

/// Names of elements and attributes in document order, without what archiving adds.
fn shape(xml: &str) -> Vec<String> {
    let document = XmlDocument::parse(xml.as_bytes()).unwrap();
    let tree = document.tree();
    let archived = document
        .nodes()
        .find(|&node| tree.element(node).is_some_and(|element| element.name.local_name == "UnsignedProperties"));
    let mut shape = Vec::new();
    for node in document.nodes() {
        let Some(element) = tree.element(node) else { continue };
        if archived.is_some_and(|archived| node == archived || tree.ancestors(node).contains(&archived)) {
            continue;
        }
        shape.push(element.name.prefixed_name().into_owned());
        shape.extend(element.attributes.iter().map(|attribute| format!("@{}", attribute.name.prefixed_name())));
        shape.extend(element.namespace_declarations.iter().map(|(prefix, uri)| format!("xmlns:{prefix}={uri}")));
    }
    shape
}
