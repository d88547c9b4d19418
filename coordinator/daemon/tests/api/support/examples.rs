//! `bodies.txt` has every JSON body that is taken or given, with every optional part. A line is a type and a value.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use warifu_api::{self as api, paths};
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery};
use warifu_protocol::{CardClosing, Order, SessionClosing, SessionOpening, SignedEnquiry};

use super::Side;

/// The examples of a type, which must read and write them without a change.
fn of<T: Serialize + DeserializeOwned>() -> Vec<Value> {
    let name = std::any::type_name::<T>().rsplit("::").next().expect("a name");
    let through_type = |json| {
        let written = serde_json::to_value(serde_json::from_str::<T>(json).expect(json)).expect(json);
        assert_eq!(written, serde_json::from_str::<Value>(json).expect(json));
        written
    };
    let lines = include_str!("bodies.txt").lines();
    lines.filter_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).map(through_type).collect()
}

pub fn example<T: Serialize + DeserializeOwned>() -> T {
    serde_json::from_value(of::<T>().remove(0)).expect("it was read before")
}

/// By method and path.
pub fn bodies() -> Vec<(&'static str, &'static str, Side, Vec<Value>)> {
    vec![
        ("post", paths::SESSIONS, Side::Body, of::<SessionOpening>()),
        ("post", paths::SESSIONS, Side::Answer, of::<api::SessionOpened>()),
        ("get", paths::SESSIONS, Side::Answer, of::<api::OpenSessionsAnswer>()),
        ("post", paths::HANDOVERS, Side::Body, of::<warifu_protocol::handover::SignedHandover>()),
        ("post", paths::HANDOVERS, Side::Answer, of::<api::OrderAnswer>()),
        ("post", paths::SESSIONS_BY_CARD, Side::Body, of::<SignedEnquiry>()),
        ("post", paths::SESSIONS_BY_CARD, Side::Answer, of::<api::OpenSessionsAnswer>()),
        ("get", paths::SESSION, Side::Answer, of::<api::SessionAnswer>()),
        ("post", paths::SESSION_CLOSE, Side::Body, of::<SessionClosing>()),
        ("post", paths::SESSION_CLOSE, Side::Answer, of::<api::OrderAnswer>()),
        ("post", paths::SESSION_CLOSE_BY_CARD, Side::Body, of::<CardClosing>()),
        ("post", paths::SESSION_CLOSE_BY_CARD, Side::Answer, of::<api::OrderAnswer>()),
        ("post", paths::CREDENTIAL_BY_CARD, Side::Body, of::<api::CardShown>()),
        ("post", paths::CREDENTIAL_BY_CARD, Side::Answer, of::<api::HolderCredential>()),
        ("get", paths::CREDENTIAL_OF_HOLDER, Side::Answer, of::<api::HolderCredential>()),
        ("post", paths::SIGN, Side::Body, of::<api::SignBody>()),
        ("post", paths::SIGN, Side::Answer, of::<api::SignAnswerBody>()),
        ("post", paths::ORDERS, Side::Body, of::<Order>()),
        ("post", paths::ORDERS, Side::Answer, of::<api::OrderAnswer>()),
        ("post", paths::INBOX, Side::Body, of::<warifu_protocol::InboxCommand>()),
        ("post", paths::INBOX, Side::Answer, of::<api::InboxChanged>()),
        ("post", paths::INBOX_LOOKUP, Side::Body, of::<warifu_protocol::InboxQuery>()),
        ("post", paths::INBOX_LOOKUP, Side::Answer, of::<warifu_protocol::InboxPage>()),
        ("post", paths::INBOX_OUTLINE, Side::Body, of::<warifu_protocol::inbox_outline::OutlineQuery>()),
        ("post", paths::INBOX_OUTLINE, Side::Answer, of::<warifu_protocol::inbox_outline::InboxOutline>()),
        ("post", paths::TERMINAL_REQUESTS, Side::Body, of::<api::TerminalShown>()),
        ("post", paths::TERMINAL_REQUESTS, Side::Answer, of::<api::TerminalRequested>()),
        ("get", paths::TERMINAL_REQUESTS_OF, Side::Answer, of::<api::TerminalRequests>()),
        ("post", paths::CRL, Side::Answer, of::<api::OrderAnswer>()),
        ("post", paths::CRL_PIECE, Side::Answer, of::<api::CrlPieceAnswer>()),
        ("get", paths::CRL_DETAILS, Side::Answer, of::<api::CrlDetailsAnswer>()),
        ("post", paths::IMPORT, Side::Body, of::<api::PacketsBody>()),
        ("post", paths::IMPORT, Side::Answer, of::<api::PacketsAnswer>()),
        ("get", paths::DEALING, Side::Answer, of::<api::DealingAnswer>()),
        ("post", paths::DEALING, Side::Body, of::<api::DealKeyBody>()),
        ("post", paths::DEALING, Side::Answer, of::<api::DealKeyAnswer>()),
        ("get", paths::CRLS, Side::Answer, of::<api::CrlsAnswer>()),
        ("get", paths::ROSTER, Side::Answer, of::<api::RosterAnswer>()),
        ("get", paths::ROSTER_CONSENTS, Side::Answer, of::<api::RosterConsentsAnswer>()),
        ("get", paths::ROSTER_PLANS, Side::Answer, of::<api::PlansAnswer>()),
        ("post", paths::ROSTER_PLANS, Side::Body, of::<warifu_protocol::FinishedPlan>()),
        ("post", paths::ROSTER_PLANS, Side::Answer, of::<api::PlanShown>()),
        ("get", paths::ROSTER_HEAD, Side::Answer, of::<api::RosterHead>()),
        ("get", paths::CONSENT_RULE, Side::Answer, of::<api::ConsentRuleAnswer>()),
        ("get", paths::GENERATION, Side::Answer, of::<api::GenerationAnswer>()),
        ("post", paths::ORIGINS, Side::Body, of::<api::OriginsBody>()),
        ("post", paths::ORIGINS, Side::Answer, of::<api::OriginsAnswer>()),
        ("post", paths::FACTS, Side::Body, of::<warifu_protocol::facts::FactQuery>()),
        ("post", paths::FACTS, Side::Answer, of::<api::FactsAnswer>()),
        ("get", paths::OFFICERS, Side::Answer, of::<api::OfficersAnswer>()),
        ("post", paths::REVOCATIONS, Side::Body, of::<api::RevocationsBody>()),
        ("post", paths::REVOCATIONS, Side::Answer, of::<api::RevocationsAnswer>()),
        ("post", paths::CHECK_TERMINALS, Side::Body, of::<api::TerminalsBody>()),
        ("post", paths::CHECK_TERMINALS, Side::Answer, of::<api::TerminalsAnswer>()),
        ("post", paths::CHECK_CARD, Side::Body, of::<api::CardShown>()),
        ("post", paths::CHECK_CARD, Side::Answer, of::<api::CardAnswer>()),
        ("post", paths::CHECK_SIGNERS, Side::Body, of::<api::RevocationsBody>()),
        ("post", paths::CHECK_SIGNERS, Side::Answer, of::<api::SignersAnswer>()),
        ("get", paths::CREDENTIALS, Side::Answer, of::<api::CredentialsAnswer>()),
        ("get", paths::CREDENTIAL, Side::Answer, of::<api::CredentialAnswer>()),
        ("get", paths::HISTORY, Side::Answer, of::<api::HistoryAnswer>()),
        ("post", paths::DIRECTORY, Side::Body, of::<DirectoryQuery>()),
        ("post", paths::DIRECTORY, Side::Answer, of::<DirectoryAnswer>()),
        ("get", paths::CSR, Side::Answer, of::<api::CsrAnswer>()),
        ("get", paths::KEY_RECEIPTS, Side::Answer, of::<api::KeyReceiptsAnswer>()),
        ("get", paths::OBJECT_VERSION, Side::Answer, of::<api::VersionAnswer>()),
        ("get", paths::CEREMONY, Side::Answer, of::<api::CeremonyAnswer>()),
        ("post", paths::AUDIT, Side::Body, of::<api::AuditBody>()),
        ("post", paths::AUDIT, Side::Answer, of::<api::AuditAnswers>()),
        ("get", paths::STOP, Side::Answer, of::<api::StopAnswerBody>()),
        ("get", paths::STATUS, Side::Answer, of::<api::StatusAnswer>()),
    ]
}
