//! Reading, digesting and signing documents of the service, and refusing what is not one.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use sha2::{Digest, Sha256};
use warifu_document::{
    ATTRIBUTES_MAX, DEPTH_MAX, DOCUMENT_BYTES_MAX, Embedding, MARKUP_MAX, NAMESPACES_MAX, SignaturePlace, XmlDocument,
    canonical_digest, document_id, embed, sample,
};
use warifu_prescription::{SignatureFields, render};
use warifu_protocol::{DocumentDigest, DocumentKind, RequestHash, UnixMillis};

const ID: &str = "0b7a3c52-6f0e-4a5e-9f0d-3a1f5b2c4d6e";
const OTHER_ID: &str = "5d1c9f04-2b7e-4c38-8a61-7e0f9d2b6c13";

fn must_sign(xml: &str, kind: DocumentKind, request: u8) -> String {
    embed(xml.as_bytes(), kind, &signature(xml, kind, request)).unwrap()
}

fn signature(xml: &str, kind: DocumentKind, request: u8) -> String {
    let fields = SignatureFields {
        kind,
        request: RequestHash::new([request; 32]),
        document: canonical_digest(xml.as_bytes(), kind).unwrap_or(DocumentDigest::new([0; 32])),
        signing_time: UnixMillis(1_775_000_000_000),
        certificate: b"stands for a certificate",
    };
    render(&fields).unwrap().signature_element(&[0; 64])
}

fn signed_dispensing() -> String {
    let prescription = must_sign(&sample::prescription(ID), DocumentKind::Prescription, 1);
    must_sign(&sample::dispensing(&prescription, OTHER_ID).unwrap(), DocumentKind::Dispensing, 2)
}

#[test]
fn the_digest_is_that_of_the_canonical_element_with_inherited_namespaces() {
    let xml = sample::prescription(ID);
    let (_, rest) = xml.split_once("<PrescriptionDocument id=\"PrescriptionDocument\">").unwrap();
    let (content, _) = rest.split_once('<').unwrap();
    let canonical = format!(
        "<PrescriptionDocument xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" id=\"PrescriptionDocument\">{content}\
         </PrescriptionDocument>"
    );
    let expected = DocumentDigest::new(Sha256::digest(canonical).into());
    assert_eq!(canonical_digest(xml.as_bytes(), DocumentKind::Prescription).unwrap(), expected);
}

#[test]
fn embedding_changes_no_byte_but_those_of_the_signature() {
    let xml = sample::prescription(ID);
    let element = signature(&xml, DocumentKind::Prescription, 1);
    let signed = embed(xml.as_bytes(), DocumentKind::Prescription, &element).unwrap();
    assert_eq!(signed, xml.replace("</PrescriptionSign>", &format!("{element}</PrescriptionSign>")));
    let before = canonical_digest(xml.as_bytes(), DocumentKind::Prescription).unwrap();
    assert_eq!(canonical_digest(signed.as_bytes(), DocumentKind::Prescription).unwrap(), before);

    let with_bom_and_empty_tag =
        format!("\u{feff}{}", xml.replace("<PrescriptionSign></PrescriptionSign>", "<PrescriptionSign />"));
    let signed = embed(with_bom_and_empty_tag.as_bytes(), DocumentKind::Prescription, &element).unwrap();
    let expected = with_bom_and_empty_tag
        .replace("<PrescriptionSign />", &format!("<PrescriptionSign >{element}</PrescriptionSign>"));
    assert_eq!(signed, expected);

    let spaced = xml.replace("<PrescriptionSign></PrescriptionSign>", "<PrescriptionSign\n>\n  </PrescriptionSign\n>");
    let signed = embed(spaced.as_bytes(), DocumentKind::Prescription, &element).unwrap();
    assert_eq!(signed.replace(&element, ""), spaced);
}

#[test]
fn dispensing_embeds_prescription_with_unique_ids() {
    let dispensing = signed_dispensing();
    let document = XmlDocument::parse(dispensing.as_bytes()).unwrap();
    for place in [SignaturePlace::ReferencedPrescription, SignaturePlace::Dispensing] {
        let holder = document.element_at(place.holder_path()).unwrap();
        assert_eq!(document.child_elements(holder).count(), 1, "{place:?}");
        place.signed_element(&document).unwrap();
    }
    let prescription = sample::prescription(ID);
    let digest = |element| {
        let canonical = document.canonicalize(element, warifu_document::Canonicalization::Inclusive).unwrap();
        DocumentDigest::new(Sha256::digest(canonical).into())
    };
    let inner = SignaturePlace::ReferencedPrescription.signed_element(&document).unwrap();
    assert_eq!(digest(inner), canonical_digest(prescription.as_bytes(), DocumentKind::Prescription).unwrap());
}

#[test]
fn the_same_request_hash_for_both_signatures_still_gives_unique_ids() {
    let prescription = must_sign(&sample::prescription(ID), DocumentKind::Prescription, 1);
    must_sign(&sample::dispensing(&prescription, OTHER_ID).unwrap(), DocumentKind::Dispensing, 1);
}

#[test]
fn a_signature_that_does_not_fit_is_not_embedded() {
    let xml = sample::prescription(ID);
    let fitting = signature(&xml, DocumentKind::Prescription, 1);
    let other_kind = signature(&xml, DocumentKind::Dispensing, 1);
    let twice = format!("{fitting}{fitting}");
    let beside = format!("{fitting}<!-- -->");
    let escaping = format!("{fitting}</PrescriptionSign><Extra/><PrescriptionSign>");
    let clashing = fitting.replace("Id=\"PrescriptionSign\"", "Id=\"PrescriptionDocument\"");
    for element in
        ["", "text", "<a/>", &other_kind, &twice, &beside, &escaping, &clashing, &fitting[..fitting.len() - 1]]
    {
        let error = embed(xml.as_bytes(), DocumentKind::Prescription, element).unwrap_err();
        assert!(
            error.to_string().contains("does not fit") || error.to_string().contains("more than one"),
            "{element}: {error}"
        );
    }
}

/// One row: what is wrong, the document, and a part of the refusal.
type BadDocument = (&'static str, Vec<u8>, &'static str);

fn bad_documents() -> Vec<BadDocument> {
    let good = sample::prescription(ID);
    let with = |from: &str, to: &str| {
        assert!(good.contains(from), "{from}");
        good.replacen(from, to, 1).into_bytes()
    };
    let declaration = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>";
    let bomb = "<!DOCTYPE d [<!ENTITY a \"aaaaaaaaaa\"><!ENTITY b \"&a;&a;&a;&a;&a;&a;&a;&a;\">]>";
    let element_open = "<PrescriptionDocument id=\"PrescriptionDocument\">";
    let depth = DEPTH_MAX as usize;
    let namespaces: String = (0..=NAMESPACES_MAX).map(|n| format!(" xmlns:n{n}='u'")).collect();
    vec![
        ("nothing", Vec::new(), "empty"),
        ("too large", vec![b' '; DOCUMENT_BYTES_MAX + 1], "more than the 4194304 bytes"),
        (
            "not UTF-8",
            with("EPS1.0", "EPS\u{1}").into_iter().map(|byte| if byte == 1 { 0xff } else { byte }).collect(),
            "UTF-8",
        ),
        ("UTF-16", good.encode_utf16().flat_map(u16::to_le_bytes).collect(), "well-formed"),
        ("declared Shift_JIS", with("UTF-8", "Shift_JIS"), "encoding Shift_JIS"),
        ("truncated", good.as_bytes()[..good.len() - 9].to_vec(), "well-formed"),
        ("text after the end", format!("{good}x").into_bytes(), "well-formed"),
        ("two roots", format!("{good}<Document/>").into_bytes(), "well-formed"),
        ("a control character", with("EPS1.0", "EPS\u{1}"), "well-formed"),
        ("a DTD", with(declaration, &format!("{declaration}<!DOCTYPE Document>")), "DTD"),
        (
            "an external DTD",
            with(declaration, &format!("{declaration}<!DOCTYPE Document SYSTEM \"file:///etc/passwd\">")),
            "DTD",
        ),
        ("an entity bomb", with(declaration, &format!("{declaration}{bomb}")), "DTD"),
        ("an undeclared entity", with(element_open, &format!("{element_open}&a;")), "well-formed"),
        ("a processing instruction", with("<Prescription>", "<?php x?><Prescription>"), "processing instruction `php`"),
        ("XML 1.1", with("version=\"1.0\"", "version=\"1.1\""), "XML 1.1"),
        ("a prefix bound to nothing", with("<Version ", "<Version xmlns:p='' "), "not well-formed XML"),
        (
            "too deep",
            with("<Version", &format!("{}{}<Version", "<a>".repeat(depth), "</a>".repeat(depth))),
            "well-formed",
        ),
        ("too many tags", with("<Version", &format!("{}<Version", "<a/>".repeat(MARKUP_MAX))), "tags"),
        ("too many attributes", with("EPS1.0", &"=".repeat(ATTRIBUTES_MAX)), "attributes"),
        ("too many namespaces", with("<Prescription>", &format!("<Prescription{}>", namespaces)), "namespace"),
        (
            "a duplicate id",
            with("<Version ", "<Version id=\"PrescriptionDocument\" "),
            "`PrescriptionDocument` appears more than once",
        ),
        (
            "a duplicate Id",
            with("<Version ", "<Version Id=\"PrescriptionDocument\" "),
            "`PrescriptionDocument` appears more than once",
        ),
        (
            "a duplicate ID",
            with("<Version ", "<Version ID=\"PrescriptionDocument\" "),
            "`PrescriptionDocument` appears more than once",
        ),
        (
            "a duplicate xml:id",
            with("<Version ", "<Version xml:id=\"PrescriptionDocument\" "),
            "appears more than once",
        ),
        ("two ids at one element", with("<Version ", "<Version id=\"a\" Id=\"b\" "), "`b` appears more than once"),
        (
            "another root",
            good.replace("<Document ", "<Dokument ").replace("</Document>", "</Dokument>").into_bytes(),
            "neither",
        ),
        (
            "a root in a namespace",
            with("<Document ", "<Document xmlns=\"urn:x\" "),
            "its /Document is in the namespace `urn:x`",
        ),
        (
            "a prefixed part",
            good.replace("<Prescription>", "<p:Prescription xmlns:p=\"urn:x\">")
                .replace("</Prescription>", "</p:Prescription>")
                .into_bytes(),
            "its /Document/Prescription is in the namespace `urn:x`",
        ),
        (
            "a prescription twice",
            with("<Prescription>", "<Prescription/><Prescription>"),
            "more than one /Document/Prescription",
        ),
        ("both kinds", with("<Prescription>", "<Dispensing/><Prescription>"), "neither"),
        (
            "the signed element twice",
            with(element_open, &format!("<PrescriptionDocument/>{element_open}")),
            "more than one /Document/Prescription/PrescriptionDocument",
        ),
        (
            "the signed element moved into another",
            String::from_utf8(with(element_open, &format!("<Wrapper>{element_open}")))
                .unwrap()
                .replace("</PrescriptionDocument>", "</PrescriptionDocument></Wrapper>")
                .into_bytes(),
            "no /Document/Prescription/PrescriptionDocument",
        ),
        (
            "the id moved to another element",
            with(element_open, "<Other id=\"PrescriptionDocument\"/><PrescriptionDocument>"),
            "must have id=\"PrescriptionDocument\"",
        ),
        ("a comment inside what is signed", with(element_open, &format!("{element_open}<!-- -->")), "comment inside"),
    ]
}

/// XML 1.0 sections 2.11 and 3.3.3. A parser that left this out would digest other bytes than the rest of the world.
#[test]
fn white_space_is_normalized_before_the_digest() {
    let good = sample::prescription(ID);
    let digest = |before: &str, text: &str| {
        let xml = good.replacen(before, &format!("{text}{before}"), 1);
        canonical_digest(xml.as_bytes(), DocumentKind::Prescription).expect(text)
    };
    let (attribute, end) = ("id=\"PrescriptionDocument\"", "</PrescriptionDocument>");
    for (place, written, normalized, other) in [
        (attribute, "a='x\ty' ", "a='x y' ", "a='x&#9;y' "),
        (attribute, "a='x\r\ny' ", "a='x y' ", "a='x  y' "),
        (attribute, "xmlns:a='urn:\n' a:b='' ", "xmlns:a='urn: ' a:b='' ", "xmlns:a='urn:' a:b='' "),
        (end, "<![CDATA[\r\n]]>", "\n", "&#13;\n"),
    ] {
        assert_eq!(digest(place, written), digest(place, normalized), "{written:?}");
        assert_ne!(digest(place, written), digest(place, other), "{other:?}");
    }
}

#[test]
fn bad_documents_are_refused_with_the_reason() {
    let kind = DocumentKind::Prescription;
    let element = signature(&sample::prescription(ID), kind, 1);
    for (what, xml, reason) in bad_documents() {
        let refusals = [canonical_digest(&xml, kind).map(|_| ()), embed(&xml, kind, &element).map(|_| ())];
        for refusal in refusals {
            let error = refusal.expect_err(what).to_string();
            assert!(error.contains(reason), "{what}: {error}");
        }
    }
}

const HOLDER: &str = "<PrescriptionSign></PrescriptionSign>";

#[test]
fn the_place_of_the_signature_may_be_written_in_any_way_or_be_missing() {
    let kind = DocumentKind::Prescription;
    let good = sample::prescription(ID);
    let element = signature(&good, kind, 1);
    let opened = format!("<PrescriptionSign>{element}</PrescriptionSign>");
    let attributes = "<PrescriptionSign\tid='place' note=\"/&gt;\"";
    let pretty = good
        .replace("</PrescriptionDocument>", "</PrescriptionDocument>\n  <AdditionalPrescriptionInformation/>")
        .replace(HOLDER, "\n ");
    let rows = [
        (good.clone(), good.replace(HOLDER, &opened)),
        (good.replace(HOLDER, "<PrescriptionSign/>"), good.replace(HOLDER, &opened)),
        (
            good.replace(HOLDER, &format!("{attributes} />")),
            good.replace(HOLDER, &format!("{attributes} >{element}</PrescriptionSign>")),
        ),
        (
            good.replace(HOLDER, "<PrescriptionSign>\r\n<!-- </PrescriptionSign> -->\r\n</PrescriptionSign\r\n>"),
            good.replace(
                HOLDER,
                &format!("<PrescriptionSign>\r\n<!-- </PrescriptionSign> -->\r\n{element}</PrescriptionSign\r\n>"),
            ),
        ),
        (good.replace(HOLDER, ""), good.replace(HOLDER, &opened)),
        (
            pretty.clone(),
            pretty.replace(
                "<AdditionalPrescriptionInformation/>",
                &format!("<AdditionalPrescriptionInformation/>{opened}"),
            ),
        ),
    ];
    for (xml, expected) in rows {
        assert_eq!(embed(xml.as_bytes(), kind, &element).unwrap(), expected, "{xml}");
    }
    let dispensing = sample::new_dispensing(&must_sign(&good, kind, 1)).unwrap();
    let missing = dispensing.replace("<DispensingSign></DispensingSign>", "");
    assert_eq!(must_sign(&missing, DocumentKind::Dispensing, 2), must_sign(&dispensing, DocumentKind::Dispensing, 2));
}

#[test]
fn document_without_signature_place_is_refused_early() {
    let kind = DocumentKind::Prescription;
    let good = sample::prescription(ID);
    let instead = |text: &str| good.replace(HOLDER, text);
    let signature = signature(&good, kind, 1);
    let rows = [
        (must_sign(&good, kind, 1), "already signed: /Document/Prescription/PrescriptionSign contains a signature"),
        (instead(&format!("<PrescriptionSign><!-- -->{signature}</PrescriptionSign>")), "already signed"),
        (instead("<PrescriptionSign>x</PrescriptionSign>"), "must be empty, but contains text"),
        (instead("<PrescriptionSign><![CDATA[x]]></PrescriptionSign>"), "must be empty, but contains text"),
        (instead("<PrescriptionSign><a/></PrescriptionSign>"), "must be empty, but contains the element a"),
        (instead(&HOLDER.repeat(2)), "more than one /Document/Prescription/PrescriptionSign"),
        (instead("<p:PrescriptionSign xmlns:p=\"urn:x\"/>"), "PrescriptionSign is in the namespace `urn:x`"),
        (
            instead(&format!("<W>{HOLDER}</W>")),
            "/Document/Prescription/W/PrescriptionSign is not allowed at this position",
        ),
        (
            instead("<PrescriptionSign id=\"PrescriptionSign\"/>"),
            "has the id `PrescriptionSign`, which is reserved for the signature",
        ),
        (instead(&format!("{HOLDER}<W Id=\"PrescriptionSign\"/>")), "/Document/Prescription/W has the id"),
        (
            instead(&format!("{HOLDER}{signature}")),
            "/Document/Prescription/xs:Signature is not allowed at this position",
        ),
    ];
    for (xml, reason) in rows {
        let error = Embedding::new(xml.clone(), kind).unwrap_err().to_string();
        assert!(error.contains(reason), "{xml}: {error}");
    }
}

/// Whatever the value of the signature is to be, the signed document is known to be readable before anybody signs.
#[test]
fn document_too_large_once_signed_is_refused_early() {
    let good = sample::prescription(ID);
    let request = RequestHash::new([1; 32]);
    let check = |filler: &str| {
        Embedding::new(good.replace(HOLDER, &format!("{filler}{HOLDER}")), DocumentKind::Prescription)?.check(request)
    };
    let namespaces =
        |count: usize| format!("<W{}/>", (0..count).map(|n| format!(" xmlns:n{n}='u'")).collect::<String>());
    let own_id = warifu_prescription::PartIds::derive(DocumentKind::Prescription, request).key_info;
    check("").unwrap();
    // A signature has more than 40 tags, two namespaces and a certificate of up to 8 KiB.
    let rows = [
        ("<W/>".repeat(MARKUP_MAX - 60), "tags"),
        (format!("<W a='{}'/>", "=".repeat(ATTRIBUTES_MAX - 30)), "attributes"),
        (namespaces(NAMESPACES_MAX - 2), "namespace declarations"),
        (format!("<W>{}</W>", " ".repeat(DOCUMENT_BYTES_MAX - 12_000)), "bytes"),
        (format!("<W id='{own_id}'/>"), "appears more than once"),
    ];
    for (filler, reason) in rows {
        assert!(
            Embedding::new(good.replace(HOLDER, &format!("{filler}{HOLDER}")), DocumentKind::Prescription).is_ok(),
            "{reason}"
        );
        let error = check(&filler).unwrap_err().to_string();
        assert!(error.contains("does not fit") && error.contains(reason), "{reason}: {error}");
    }
}

#[test]
fn national_service_id_leaves_signature_intact() {
    let id = ID.parse().unwrap();
    let prescription = must_sign(&sample::new_prescription(), DocumentKind::Prescription, 1);
    let registered = sample::register(&prescription, &id).unwrap();
    let (start, end) = (registered.find("<Additional").unwrap(), registered.find("<PrescriptionSign>").unwrap());
    assert!(registered[start..end].contains("<ConversionYJcode>201,1,1,1,4,9999999X9999,試験用錠剤"));
    let without_codes = [&registered[..start], &registered[end..]].concat();
    assert_eq!(without_codes, must_sign(&sample::prescription(ID), DocumentKind::Prescription, 1));
    assert_eq!(sample::register(&registered, &OTHER_ID.parse().unwrap()).unwrap(), registered, "it has one");
    let dispensing = sample::register(&sample::new_dispensing(&registered).unwrap(), &id).unwrap();
    assert_eq!(dispensing, sample::dispensing(&registered, ID).unwrap());
    assert_eq!(Embedding::new(sample::new_prescription(), DocumentKind::Prescription).unwrap().document_id(), None);
}

#[test]
fn a_document_of_the_other_kind_is_refused() {
    let prescription = sample::prescription(ID);
    let error = canonical_digest(prescription.as_bytes(), DocumentKind::Dispensing).unwrap_err();
    assert_eq!(error.to_string(), "the document is a prescription, not a dispensing");
    assert!(document_id(prescription.as_bytes(), DocumentKind::Dispensing).is_err());
}

#[test]
fn document_id_allows_only_restricted_characters() {
    let dispensing = signed_dispensing();
    assert_eq!(document_id(dispensing.as_bytes(), DocumentKind::Dispensing).unwrap().as_str(), OTHER_ID);
    assert_eq!(document_id(sample::prescription(ID).as_bytes(), DocumentKind::Prescription).unwrap().as_str(), ID);
    for bad in ["", "a b", "a\u{3042}", "a&#x2f;b", &"a".repeat(65)] {
        let error = document_id(sample::prescription(bad).as_bytes(), DocumentKind::Prescription).unwrap_err();
        assert!(error.to_string().contains("must be a valid document identifier"), "{bad}: {error}");
    }
}

#[test]
fn character_references_or_cdata_are_parsed() {
    let xml = sample::prescription(ID);
    let written = xml.replace("U0ox", "<![CDATA[U0]]>&#111;x");
    assert_ne!(written, xml);
    let digest = |xml: &str| canonical_digest(xml.as_bytes(), DocumentKind::Prescription).unwrap();
    assert_eq!(digest(&written), digest(&xml));
}

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn national_service_sample_is_digested() {
    let unsigned = warifu_testkit::public_sample("prescription-004-unsigned.xml");
    let signed = warifu_testkit::public_sample("prescription-004-signed-rsa.xml");
    let kind = DocumentKind::Prescription;
    let digest = canonical_digest(unsigned.as_bytes(), kind).unwrap();
    assert_eq!(canonical_digest(signed.as_bytes(), kind).unwrap(), digest);
    use base64::Engine as _;
    assert!(signed.contains(&base64::engine::general_purpose::STANDARD.encode(digest.as_bytes())));
    let element = signature(&unsigned, kind, 1);
    let ours = embed(unsigned.as_bytes(), kind, &element).unwrap();
    assert_eq!(ours.replace(&element, ""), unsigned);
}
