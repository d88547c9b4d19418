//! Documents: what is signed, and what is refused before or by the nodes.

use ed25519_dalek::{Signer as _, SigningKey};
use warifu_api::{SignBody, SignDocument, SignResult};
use warifu_document::{canonical_digest, embed, sample};
use warifu_prescription::{SignatureFields, render};
use warifu_protocol::{
    AnchorKind, CredentialId, DocumentKind, OrderCommand, Request, SessionId, SubjectFields, UnixMillis,
};
use warifu_testkit::{Ca, now};

use super::support::{code, failed, give_order, must_be_signed, must_fixture_with_session, must_sign, sign, sign_one};

#[tokio::test(flavor = "multi_thread")]
async fn request_number_signs_only_same_prescription_again() {
    let fixture = must_fixture_with_session().await;
    let document = fixture.document(1);
    for _ in 0..2 {
        must_sign(&fixture, &document).await;
    }
    let other = Request { seq: 1, ..fixture.document(2).request.request };
    let other = SignDocument::new(fixture.document(2).xml, fixture.sign(other));
    assert_eq!(failed(&sign_one(&fixture, other).await), ("seq-used", 409));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_signed_document_by_document() {
    let fixture = must_fixture_with_session().await;
    let mut documents: Vec<_> = (1..=40).map(|seq| fixture.document(seq)).collect();
    documents[7].xml = documents[7].xml.replace("U0ox", "U0oy");
    let results = sign(&fixture, documents.clone()).await;
    assert_eq!(results.len(), documents.len());
    for (index, (document, result)) in documents.iter().zip(&results).enumerate() {
        if index == 7 {
            assert_eq!(failed(result), ("digest-mismatch", 400));
        } else {
            must_be_signed(&fixture, document, result);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_that_are_not_what_the_request_says_reach_no_node() {
    let fixture = must_fixture_with_session().await;
    let good = fixture.document(1);
    let with = |change: &dyn Fn(&mut Request)| {
        let mut request = good.request.request.clone();
        change(&mut request);
        SignDocument::new(good.xml.clone(), fixture.sign(request))
    };
    let xml = |xml: String| SignDocument::new(xml, good.request.clone());
    let in_place = |text: &str| good.xml.replace("<PrescriptionSign></PrescriptionSign>", text);
    let undeclared = good.xml.split_once("?>").map_or(good.xml.as_str(), |(_, rest)| rest);
    let signed = "<PrescriptionSign><Signature xmlns=\"http://www.w3.org/2000/09/xmldsig#\"/></PrescriptionSign>";
    let mut long_signature = good.clone();
    long_signature.request.signature = vec![0; 4096].into();
    let table = [
        (with(&|request| request.digest = warifu_protocol::DocumentDigest::new([0; 32])), ("digest-mismatch", 400)),
        (with(&|request| request.kind = DocumentKind::Dispensing), ("document-kind", 400)),
        (with(&|request| request.session = SessionId::new([0; 32])), ("session-unknown", 404)),
        (xml(String::new()), ("document-refused", 400)),
        (xml("<Document".to_owned()), ("document-refused", 400)),
        (xml(format!("<!DOCTYPE Document>{undeclared}")), ("document-refused", 400)),
        (xml(good.xml.replace("UHJ", "UHK").replace("U0ox", "U0oy")), ("digest-mismatch", 400)),
        (long_signature, ("malformed", 400)),
        (xml(in_place(signed)), ("document-signed", 400)),
        (xml(in_place("<PrescriptionSign>x</PrescriptionSign>")), ("document-refused", 400)),
        (xml(in_place("<PrescriptionSign/><PrescriptionSign/>")), ("document-refused", 400)),
        (xml(in_place("<PrescriptionSign id=\"PrescriptionSign\"/>")), ("document-refused", 400)),
        (xml(in_place(&format!("{}<PrescriptionSign/>", "<a/>".repeat(19_950)))), ("document-refused", 400)),
    ];
    for (number, (document, expected)) in table.into_iter().enumerate() {
        assert_eq!(failed(&sign_one(&fixture, document).await), expected, "row {number}");
    }
    assert_eq!(fixture.sites.all_shares(), 0);
    must_sign(&fixture, &good).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn document_is_signed_under_callers_reference() {
    let fixture = must_fixture_with_session().await;
    let good = fixture.document(1);
    let id = "<PrescriptionId Value=\"prescription-1\"/>";
    assert!(good.xml.contains(id));
    let rows = [
        good.xml.replace(id, ""),
        good.xml.replace(id, "<PrescriptionId Value=\"\"/>"),
        good.xml.replace("prescription-1", "another"),
        good.xml.replace("<PrescriptionSign></PrescriptionSign>", ""),
        good.xml.replace("<PrescriptionSign></PrescriptionSign>", "<PrescriptionSign><!-- here --></PrescriptionSign>"),
    ];
    for xml in rows {
        must_sign(&fixture, &SignDocument::new(xml, good.request.clone())).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dispensing_needs_valid_doctor_signature_despite_override() {
    let fixture = must_fixture_with_session().await;
    fixture.install("Pharmacist");
    let unsigned = sample::new_prescription();
    // Of a certificate that is none, and with a value that is none.
    let rendered = render(&SignatureFields {
        kind: DocumentKind::Prescription,
        request: fixture.document(1).request.request.hash(),
        document: canonical_digest(unsigned.as_bytes(), DocumentKind::Prescription).unwrap(),
        signing_time: UnixMillis(1_800_000_000_000),
        certificate: b"none",
    });
    let forged =
        embed(unsigned.as_bytes(), DocumentKind::Prescription, &rendered.unwrap().signature_element(&[0; 64])).unwrap();
    let kind = DocumentKind::Dispensing;
    let mut refused = Vec::new();
    for (seq, prescription, reason) in [(1, unsigned, "is not signed by a doctor"), (2, forged, "is invalid")] {
        let xml = sample::new_dispensing(&prescription).unwrap();
        let digest = canonical_digest(xml.as_bytes(), kind).unwrap();
        let request = fixture.sign(Request { seq, kind, digest, ..fixture.document(1).request.request });
        let document = SignDocument::new(xml, request);
        let results = sign(&fixture, vec![document.clone()]).await;
        let SignResult::Failed { problem, .. } = &results[0] else { panic!("{reason}: it was signed") };
        assert_eq!(failed(&results[0]), ("prescription-unverified", 400));
        assert_eq!(problem.fault, warifu_protocol::Fault::Request);
        let detail = &problem.detail;
        assert!(detail.contains(reason) && !detail.contains("accept_unverified_prescription"), "{detail}");
        refused.push(document);
    }
    for document in refused {
        let accepted = SignDocument { accept_unverified_prescription: true, ..document };
        let answer = fixture.client("clinic").sign(&SignBody { documents: vec![accepted] }).await.unwrap();
        assert_eq!(failed(&answer.results[0]), ("prescription-unverified", 400));
    }
    assert_eq!(fixture.sites.all_shares(), 0, "no site was asked");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_the_nodes_refuse_is_the_answer() {
    let fixture = must_fixture_with_session().await;
    let mut forged = fixture.document(1);
    forged.request.signature.0[0] ^= 1;
    assert_eq!(failed(&sign_one(&fixture, forged).await), ("request-signature-invalid", 403));
    fixture.install("Pharmacist");
    assert_eq!(failed(&sign_one(&fixture, fixture.document(1)).await), ("role-missing", 403));
    let stranger = OrderCommand::Suspend { credential: CredentialId::new([0; 16]) };
    assert_eq!(code(&give_order(&fixture, stranger).await.unwrap_err()), ("credential-unknown", 404));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_doctor_who_names_a_ca_below_a_root_must_have_her_certificate_from_it() {
    let fixture = must_fixture_with_session().await;
    fixture.install("Pharmacist");
    let ca = fixture.sites.change(|world| {
        let ca = world.signing_ca.under(2, "Signing CA", |_| {});
        for command in world.list_commands_of(&ca.crl(1, world.now, &[]), 1, Some(ca.der.clone())) {
            world.must(command);
        }
        ca
    });
    let key = SigningKey::from_bytes(&[7; 32]);
    let subject = SubjectFields::new("JP", None, "Hanako Ishi", "0001").unwrap();
    let mut certificate = ca.certify(3, key.verifying_key().as_bytes(), &subject, "Medical Doctor", |_| {}).0;
    let dispensing = |seq, certificate: &[u8]| {
        let (unsigned, kind) = (sample::new_prescription(), DocumentKind::Prescription);
        let request = fixture.document(seq).request.request;
        let document = canonical_digest(unsigned.as_bytes(), kind).unwrap();
        let fields = SignatureFields {
            kind,
            request: request.hash(),
            document,
            signing_time: request.signing_time,
            certificate,
        };
        let rendered = render(&fields).unwrap();
        let element = rendered.signature_element(&key.sign(&rendered.signed_info).to_bytes());
        let xml = sample::new_dispensing(&embed(unsigned.as_bytes(), kind, &element).unwrap()).unwrap();
        let kind = DocumentKind::Dispensing;
        let digest = canonical_digest(xml.as_bytes(), kind).unwrap();
        SignDocument::new(xml, fixture.sign(Request { kind, digest, ..request }))
    };
    must_sign(&fixture, &dispensing(1, &certificate)).await;
    *certificate.last_mut().unwrap() ^= 1;
    assert_eq!(failed(&sign_one(&fixture, dispensing(2, &certificate)).await), ("prescription-unverified", 400));

    // So must one who names a pinned CA.
    let namesake = Ca::at(AnchorKind::HpkiSigning, "Trial HPKI Signing CA", now());
    let forged = namesake.certify(4, key.verifying_key().as_bytes(), &subject, "Medical Doctor", |params| {
        params.use_authority_key_identifier_extension = false;
    });
    assert_eq!(failed(&sign_one(&fixture, dispensing(3, &forged.0)).await), ("prescription-unverified", 400));
}
