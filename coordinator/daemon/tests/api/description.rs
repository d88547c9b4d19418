//! The description at `/openapi.json` matches the actual requests and responses.

use serde::Serialize;
use serde_json::{Value, json};
use warifu_api::limits::{CREDENTIALS_PAGE_MAX, DOCUMENTS_MAX};
use warifu_api::{PacketState, SignBody, StopReportState, paths};
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{
    AnchorKind, AuthenticatorKind, CommandClass, CredentialChange, DocumentKind, Fault, OfficerRole, OrderCommand,
    Origin, Purpose, StopKind, StopObject,
};
use warifu_testkit::variants;

use super::support::{CREDENTIAL, Description, Fixture, Side, bodies, must_signing_fixture, order};

pub async fn must_describe(fixture: &Fixture) -> Description {
    Description::new(serde_json::from_slice(&fixture.caller("watch").get(paths::OPENAPI).await.body).unwrap())
}

fn json(value: &impl Serialize) -> Value {
    serde_json::to_value(value).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn bodies_match_api_description_exactly() {
    let mut description = must_describe(&must_signing_fixture("").await).await;
    let table = bodies();
    for (method, path) in description.operations() {
        for side in [Side::Body, Side::Answer] {
            let has_example = table.iter().any(|row| (row.0, row.1) == (&method, &path) && row.2 as u8 == side as u8);
            assert_eq!(description.json(&method, &path, side).is_some(), has_example, "{method} {path}: {side:?}");
        }
    }
    for (method, path, side, values) in table {
        let schema = description.json(method, path, side).expect("there is one");
        assert!(!values.is_empty(), "{method} {path}: {side:?}");
        for value in values {
            description.check(&schema, &value).unwrap_or_else(|error| panic!("{method} {path}: {side:?}: {error}"));
        }
    }
    assert_eq!(description.unmet(), Vec::<String>::new(), "described, and in no body");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_description_knows_the_alternatives_that_the_programs_know() {
    let description = must_describe(&must_signing_fixture("").await).await;
    let of_approvals = format!("{}/properties/approvals/propertyNames", Description::component("Policy"));
    let mut applied = variants::<Applied>();
    assert!(applied.remove("CrlsTaken"), "of a piece, which has an answer of its own");
    let table = [
        (Description::component("OrderCommand"), variants::<OrderCommand>()),
        (Description::component("CredentialChange"), variants::<CredentialChange>()),
        (Description::component("CredentialState"), variants::<CredentialState>()),
        (Description::component("Applied"), applied),
        (Description::component("AuthenticatorKind"), variants::<AuthenticatorKind>()),
        (Description::component("StopObject"), variants::<StopObject>()),
        (Description::component("StopKind"), variants::<StopKind>()),
        (Description::component("Origin"), variants::<Origin>()),
        (Description::component("Purpose"), variants::<Purpose>()),
        (Description::component("DocumentKind"), variants::<DocumentKind>()),
        (Description::component("OfficerRole"), variants::<OfficerRole>()),
        (Description::component("AnchorKind"), variants::<AnchorKind>()),
        (Description::component("Fault"), variants::<Fault>()),
        (Description::component("PacketState"), variants::<PacketState>()),
        (Description::component("StopReportState"), variants::<StopReportState>()),
        (of_approvals, variants::<CommandClass>()),
    ];
    for (schema, known) in table {
        assert_eq!(description.words(&schema), known, "{schema}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn parameters_are_accepted_only_where_described() {
    let fixture = must_signing_fixture("").await;
    let mut description = must_describe(&fixture).await;
    let limit =
        |limit: u16| (paths::CREDENTIALS, "limit", json!(limit), format!("{}?limit={limit}", paths::CREDENTIALS));
    let kind = |kind: &str| {
        let id = if kind == "cluster" { "roster".to_owned() } else { CREDENTIAL.to_string() };
        let called = paths::OBJECT_VERSION.replace("{kind}", kind).replace("{id}", &id);
        (paths::OBJECT_VERSION, "kind", json!(kind), called)
    };
    let after =
        |after: &str| (paths::CRL_DETAILS, "after", json!(after), format!("{}?after={after}", paths::CRL_DETAILS));
    let calls = [
        limit(0),
        limit(1),
        limit(CREDENTIALS_PAGE_MAX),
        limit(CREDENTIALS_PAGE_MAX + 1),
        kind("credential"),
        kind("facility"),
        kind("terminal"),
        kind("cluster"),
        kind("card"),
        after(""),
        after(&"0f".repeat(64)),
        after(&"0F".repeat(64)),
    ];
    for (path, name, value, called) in calls {
        let schema = description.parameter(path, name);
        let is_allowed = description.check(&schema, &value).is_ok();
        let answer = fixture.caller("watch").get(&called).await;
        assert_eq!(answer.status == 200, is_allowed, "{called}: {answer:?}");
    }
    let documents = description.json("post", paths::SIGN, Side::Body).expect("described");
    for (count, is_allowed) in [(0, false), (1, true), (DOCUMENTS_MAX, true), (DOCUMENTS_MAX + 1, false)] {
        let body = SignBody { documents: vec![fixture.document(1); count] };
        assert_eq!(description.check(&documents, &json(&body)).is_ok(), is_allowed, "{count}");
    }
    let text = String::from_utf8(fixture.caller("watch").get(paths::OPENAPI).await.body).unwrap();
    assert!(!text.contains("\"uint"), "generators take an integer of an unknown format for 32 bits");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_served_is_as_the_description_says() {
    let fixture = must_signing_fixture("").await;
    let mut description = must_describe(&fixture).await;
    let suspend = order(&fixture, OrderCommand::Suspend { credential: CREDENTIAL });
    let close = paths::SESSION_CLOSE.replace("{session}", &fixture.statement.session().to_string());
    let sign = SignBody { documents: vec![fixture.document(1); 2] };
    let calls = [
        ("clinic", paths::SESSIONS, paths::SESSIONS.to_owned(), json(&fixture.opening(&fixture.statement))),
        ("clinic", paths::SIGN, paths::SIGN.to_owned(), json(&sign)),
        ("clinic", paths::SESSION_CLOSE, close, json(&fixture.closing())),
        ("authority", paths::ORDERS, paths::ORDERS.to_owned(), json(&suspend)),
    ];
    for (client, path, called, body) in calls {
        let schema = description.json("post", path, Side::Body).expect("described");
        description.check(&schema, &body).unwrap_or_else(|error| panic!("{called}: {error}"));
        let answer = fixture.caller(client).post_json(&called, body.to_string().as_bytes()).await;
        assert!((200..300).contains(&answer.status), "{called}: {answer:?}");
        let schema = description.json("post", path, Side::Answer).expect("described");
        let body = serde_json::from_slice(&answer.body).unwrap();
        description.check(&schema, &body).unwrap_or_else(|error| panic!("{called}: {error}"));
    }
    let session = paths::SESSION.replace("{session}", &fixture.statement.session().to_string());
    let stop = paths::STOP.replace("{stop}", &warifu_protocol::StopCommand::Order(suspend).id().to_string());
    let of_credential = |path: &str| path.replace("{credential}", &CREDENTIAL.to_string());
    let version = paths::OBJECT_VERSION.replace("{kind}", "credential").replace("{id}", &CREDENTIAL.to_string());
    let reads = [
        ("clinic", paths::SESSION, session),
        ("authority", paths::CSR, of_credential(paths::CSR)),
        ("watch", paths::CREDENTIAL, of_credential(paths::CREDENTIAL)),
        ("watch", paths::CREDENTIALS, paths::CREDENTIALS.to_owned()),
        ("watch", paths::OBJECT_VERSION, version),
        ("watch", paths::CRLS, paths::CRLS.to_owned()),
        ("watch", paths::CRL_DETAILS, paths::CRL_DETAILS.to_owned()),
        ("watch", paths::ROSTER, paths::ROSTER.to_owned()),
        ("watch", paths::OFFICERS, paths::OFFICERS.to_owned()),
        ("watch", paths::STOP, stop),
        ("watch", paths::STATUS, paths::STATUS.to_owned()),
    ];
    for (client, path, called) in reads {
        let answer = fixture.caller(client).get(&called).await;
        assert_eq!(answer.status, 200, "{called}: {answer:?}");
        let schema = description.json("get", path, Side::Answer).expect("described");
        let body = serde_json::from_slice(&answer.body).unwrap();
        description.check(&schema, &body).unwrap_or_else(|error| panic!("{called}: {error}"));
    }
    let refused = json(&fixture.caller("watch").get("/v1/nothing").await.must_problem());
    description.check(&Description::component("Problem"), &refused).unwrap();
}
