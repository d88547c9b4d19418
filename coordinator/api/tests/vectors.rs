//! `vectors.json`: what a client of the coordinator signs, with keys that are nobody's. `UPDATE_EXPECT=1 cargo test -p
//! warifu-api vectors` writes it anew.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, UnparsedPublicKey};
use ed25519_dalek::{Signer as _, SigningKey};
use serde_json::{Value, json};
use warifu_protocol::{
    Blob, Challenge, ClusterId, CredentialId, DocumentDigest, DocumentKind, PublicKey, Purpose, Request, SignedRequest,
    Statement, TerminalId, UnixMillis, closing_message,
};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/vectors.json");

/// The key of RFC 6979 section A.2.6.
const CARD_KEY: &str =
    "6b9d3dad2e1b8c1c05b19875b6659f4de23c3b667bf297ba9aa47740787137d896d5724e4c70a825f872c9ea60d2edf5";
const CARD_POINT: &str = "04ec3a4e415b4e19a4568618029f427fa5da9a8bc4ae92e02e06aae5286b300c64def8f0ea9055866064a254515480bc13\
                          8015d9b72d7d57244ea8ef9ac0c621896708a59367f9dfb9f54ca84b3f1c9db1288b231c3ae0d4fe7344fd2533264720";

fn signed(key: &SigningKey, message: &[u8]) -> Value {
    json!({
        "private_key": hex::encode(key.as_bytes()),
        "public_key": PublicKey::Ed25519(key.verifying_key().to_bytes()),
        "message": hex::encode(message),
        "signature": hex::encode(key.sign(message).to_bytes()),
    })
}

/// All but the card's signature, which is another one each time.
fn vectors() -> (Value, Vec<u8>) {
    let (session_key, terminal_key) = (SigningKey::from_bytes(&[1; 32]), SigningKey::from_bytes(&[2; 32]));
    let statement = Statement {
        cluster: ClusterId::new([3; 32]),
        credential: CredentialId::new([4; 16]),
        session_key: PublicKey::Ed25519(session_key.verifying_key().to_bytes()),
        facility: "1310000001".parse().unwrap(),
        terminal: TerminalId::new([5; 16]),
        purpose: Purpose::EPrescription,
        not_before: UnixMillis(1_798_729_200_000),
        not_after: UnixMillis(1_798_765_200_000),
        max_signatures: 500,
        nonce: Challenge::new([6; 32]),
    };
    let request = Request {
        session: statement.session(),
        seq: 1,
        kind: DocumentKind::Prescription,
        document_id: "visit-0001-1".parse().unwrap(),
        digest: DocumentDigest::new([7; 32]),
        signing_time: UnixMillis(1_798_729_260_000),
    };
    let (three, mut head) = ((1..=3).map(|seq| Request { seq, ..request.clone() }).collect(), Value::Null);
    let together = SignedRequest::sign_all(three, |message| {
        head = signed(&session_key, message);
        Ok::<_, ()>(Blob(session_key.sign(message).to_vec()))
    });
    let message = statement.message();
    let vectors = json!({
        "statement": statement,
        "session": statement.session(),
        "card": { "private_key": CARD_KEY, "public_key": format!("p384:{CARD_POINT}"), "message": hex::encode(&message) },
        "terminal": signed(&terminal_key, &statement.terminal_message()),
        "possession": signed(&session_key, &statement.possession_message()),
        "request": request,
        "request_signed": signed(&session_key, &request.message()),
        "tree_head_signed": head,
        "requests_signed_together": together.unwrap(),
        "closing": signed(&session_key, &closing_message(statement.session())),
    });
    (vectors, message)
}

#[test]
fn the_vectors_are_what_a_client_signs() {
    let (mut expected, message) = vectors();
    let (private_key, point) = (hex::decode(CARD_KEY).unwrap(), hex::decode(CARD_POINT).unwrap());
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        let card =
            EcdsaKeyPair::from_private_key_and_public_key(&ECDSA_P384_SHA384_FIXED_SIGNING, &private_key, &point)
                .unwrap();
        let signature = card.sign(&SystemRandom::new(), &message).unwrap();
        expected["card"]["signature"] = json!(hex::encode(signature.as_ref()));
        std::fs::write(FILE, serde_json::to_string_pretty(&expected).unwrap() + "\n").unwrap();
    }
    let mut found: Value = serde_json::from_slice(&std::fs::read(FILE).unwrap()).unwrap();
    let signature = found["card"].as_object_mut().unwrap().remove("signature").unwrap();
    let signature = hex::decode(signature.as_str().unwrap()).unwrap();
    UnparsedPublicKey::new(&ECDSA_P384_SHA384_FIXED, &point).verify(&message, &signature).unwrap();
    expected["card"].as_object_mut().unwrap().remove("signature");
    assert_eq!(found, expected);
    assert!(message.starts_with(b"warifu-session-v1\n{\"cluster\":\"0303"), "{}", String::from_utf8_lossy(&message));
}
