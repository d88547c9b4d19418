//! The calls that most tests make, and what they look at in the answers.

use warifu_api::{ApiError, OrderAnswer, SignBody, SignDocument, SignResult};
use warifu_prescription::{SignatureFields, render_with};
use warifu_protocol::{Order, OrderCommand};

use super::Fixture;

pub async fn sign(fixture: &Fixture, documents: Vec<SignDocument>) -> Vec<SignResult> {
    fixture.client("clinic").sign(&SignBody { documents }).await.unwrap().results
}

pub async fn sign_one(fixture: &Fixture, document: SignDocument) -> SignResult {
    sign(fixture, vec![document]).await.remove(0)
}

pub async fn must_sign(fixture: &Fixture, document: &SignDocument) {
    must_be_signed(fixture, document, &sign_one(fixture, document.clone()).await);
}

pub fn must_be_signed(fixture: &Fixture, document: &SignDocument, result: &SignResult) {
    let SignResult::Signed { xml, signature, signers, .. } = result else { panic!("{result:?}") };
    assert_eq!(signers.len(), 3);
    let request = &document.request.request;
    let certificate = fixture.certificate();
    let fields = SignatureFields {
        kind: request.kind,
        request: request.hash(),
        document: request.digest,
        signing_time: request.signing_time,
        certificate: &certificate,
    };
    let key = fixture.record().key.unwrap();
    let rendered = render_with(&fields, key.suite()).unwrap();
    key.public_key().verify_threshold(&rendered.signed_info, signature.as_slice()).unwrap();
    assert!(xml.contains(&rendered.signature_element(signature.as_slice())), "the signature stands in the document");
}

pub fn failed(result: &SignResult) -> (&str, u16) {
    match result {
        SignResult::Failed { problem, .. } => (problem.code(), problem.status),
        SignResult::Signed { .. } => panic!("it was signed"),
    }
}

pub fn code(error: &ApiError) -> (&str, u16) {
    let problem = error.problem().unwrap_or_else(|| panic!("{error}"));
    (problem.code(), problem.status)
}

/// With the approvals that it needs.
pub fn order(fixture: &Fixture, command: OrderCommand) -> Order {
    fixture.sites.change(|world| world.order(command))
}

pub async fn give_order(fixture: &Fixture, command: OrderCommand) -> Result<OrderAnswer, ApiError> {
    fixture.client("authority").order(&order(fixture, command)).await
}
