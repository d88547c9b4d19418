//! Every route crossed with every role.

use std::collections::BTreeSet;

use warifu_api::paths;
use warifu_protocol::{OrderId, SessionId, StopId};

use super::description::must_describe;
use super::support::{CREDENTIAL, must_signing_fixture};

/// A client of each role: platform, ca, operations, auditor.
const CLIENTS: [(char, &str); 4] = [('p', "clinic"), ('c', "authority"), ('o', "watch"), ('a', "auditor")];

/// Who may call what, and what a call without a body, or for something that is not there, gets whoever may.
const ROUTES: [(&str, &str, &str, u16); 49] = [
    ("post", paths::SESSIONS, "p", 400),
    ("get", paths::SESSIONS, "pcoa", 400),
    ("post", paths::HANDOVERS, "p", 400),
    ("post", paths::SESSIONS_BY_CARD, "p", 400),
    ("get", paths::SESSION, "pcoa", 404),
    ("post", paths::SESSION_CLOSE, "p", 400),
    ("post", paths::SESSION_CLOSE_BY_CARD, "p", 400),
    ("post", paths::CREDENTIAL_BY_CARD, "p", 400),
    ("post", paths::CHECK_TERMINALS, "p", 400),
    ("post", paths::CHECK_CARD, "p", 400),
    ("post", paths::CHECK_SIGNERS, "p", 400),
    ("get", paths::CREDENTIAL_OF_HOLDER, "p", 404),
    ("post", paths::SIGN, "p", 400),
    ("post", paths::ORDERS, "c", 400),
    ("post", paths::INBOX, "c", 400),
    ("post", paths::INBOX_LOOKUP, "c", 400),
    ("post", paths::INBOX_OUTLINE, "c", 400),
    ("post", paths::TERMINAL_REQUESTS, "p", 400),
    ("get", paths::TERMINAL_REQUESTS_OF, "c", 200),
    ("post", paths::CRL, "c", 400),
    ("post", paths::CRL_PIECE, "c", 400),
    ("post", paths::IMPORT, "c", 400),
    ("get", paths::DEALING, "c", 404),
    ("post", paths::DEALING, "c", 400),
    ("get", paths::CRLS, "coa", 200),
    ("get", paths::CRL_DETAILS, "coa", 200),
    ("get", paths::ROSTER, "pcoa", 200),
    ("post", paths::REVOCATIONS, "c", 400),
    ("get", paths::ROSTER_CONSENTS, "pcoa", 200),
    ("get", paths::ROSTER_PLANS, "coa", 200),
    ("post", paths::ROSTER_PLANS, "coa", 400),
    ("get", paths::ROSTER_HEAD, "pcoa", 200),
    ("post", paths::FACTS, "pcoa", 400),
    ("get", paths::OFFICERS, "coa", 200),
    ("get", paths::CREDENTIALS, "coa", 200),
    ("get", paths::CREDENTIAL, "coa", 200),
    ("get", paths::HISTORY, "coa", 200),
    ("get", paths::CSR, "c", 200),
    ("get", paths::KEY_RECEIPTS, "coa", 200),
    ("post", paths::DIRECTORY, "coa", 400),
    ("get", paths::OBJECT_VERSION, "coa", 200),
    ("get", paths::CEREMONY, "coa", 404),
    ("post", paths::AUDIT, "pcoa", 400),
    ("get", paths::STOP, "pcoa", 404),
    ("get", paths::STATUS, "pcoa", 200),
    ("get", paths::GENERATION, "pcoa", 200),
    ("post", paths::ORIGINS, "coa", 400),
    ("get", paths::CONSENT_RULE, "pcoa", 200),
    ("get", paths::OPENAPI, "pcoa", 200),
];

/// The path with something in the place of each parameter.
fn must_fill(path: &str) -> String {
    let parameters = [
        ("{session}", SessionId::new([1; 32]).to_string()),
        ("{order}", OrderId::new([1; 16]).to_string()),
        ("{piece}", "0".to_owned()),
        ("{credential}", CREDENTIAL.to_string()),
        ("{key}", CREDENTIAL.to_string()),
        ("{kind}", "credential".to_owned()),
        ("{id}", CREDENTIAL.to_string()),
        ("{ceremony}", OrderId::new([1; 16]).to_string()),
        ("{holder}", "holder-9".to_owned()),
        ("{facility}", "clinic-1".to_owned()),
        ("{stop}", StopId::new([1; 32]).to_string()),
    ];
    let filled = parameters.iter().fold(path.to_owned(), |path, (parameter, value)| path.replace(parameter, value));
    assert!(!filled.contains('{'), "a parameter of {path} is not filled");
    filled
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_admits_exactly_its_listed_roles() {
    let fixture = must_signing_fixture("").await;
    let description = must_describe(&fixture).await;
    let described: BTreeSet<_> = description.operations().into_iter().collect();
    // The description does not describe itself.
    let in_table = ROUTES.iter().filter(|row| row.1 != paths::OPENAPI).map(|row| (row.0.to_owned(), row.1.to_owned()));
    assert_eq!(in_table.collect::<BTreeSet<_>>(), described);
    for (method, path, roles, status) in ROUTES {
        let media = match path {
            _ if method == "get" => None,
            paths::CRL | paths::CRL_PIECE => Some("application/octet-stream"),
            _ => Some("application/json"),
        };
        for (role, client) in CLIENTS {
            let answer =
                fixture.caller(client).call(&method.to_uppercase(), &must_fill(path), media, b"").await.unwrap();
            if roles.contains(role) {
                assert_eq!(answer.status, status, "{client}: {method} {path}: {answer:?}");
            } else {
                let problem = answer.must_problem();
                assert_eq!((problem.code(), problem.status), ("wrong-role", 403), "{client}: {method} {path}");
            }
        }
    }
}
