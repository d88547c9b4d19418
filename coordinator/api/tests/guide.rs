//! The guide for vendors says of every refusal that a platform can meet what to do. `UPDATE_EXPECT=1 cargo test -p
//! warifu-api guide` writes its table anew.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use warifu_api::Problem;
use warifu_protocol::{ClusterId, CredentialId, DocumentKind, Refusal, StopObject, TerminalId, UnixMillis};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/errors.md");
const START: &str = "<!-- refusals of the cluster -->\n";
const END: &str = "<!-- end -->";

/// Those that logins, requests and logouts can meet, in the order in which they are looked for.
fn refusals() -> Vec<Refusal> {
    let text = || "…".to_owned();
    vec![
        Refusal::WrongCluster { found: ClusterId::new([0; 32]) },
        Refusal::Malformed { what: text(), reason: text() },
        Refusal::SignatureInvalid { signer: text() },
        Refusal::FacilityUnknown { facility: "1310000001".parse().unwrap() },
        Refusal::TerminalUnknown { terminal: TerminalId::new([0; 16]) },
        Refusal::KeyAlgorithm { what: text() },
        Refusal::StatementTimes { reason: text() },
        Refusal::SessionSignatures { limit: 2_000 },
        Refusal::StatementUsed,
        Refusal::SessionsTooMany { limit: 16 },
        Refusal::OcspUnsupported,
        Refusal::OcspRefused { reason: text() },
        Refusal::CardRefused { reason: text() },
        Refusal::CardRevoked,
        Refusal::CardSignatureInvalid,
        Refusal::CardUnbound,
        Refusal::CardSuspended,
        Refusal::CardPending { at: UnixMillis(0) },
        Refusal::CardSubjectMismatch,
        Refusal::CrlMissing { issuer: text() },
        Refusal::CrlStale { issuer: text() },
        Refusal::OcspMissing { issuer: text(), reason: text() },
        Refusal::CredentialUnknown { credential: CredentialId::new([0; 16]) },
        Refusal::CredentialState { state: text(), needs: text() },
        Refusal::Stopped { object: StopObject::Credential(CredentialId::new([0; 16])) },
        Refusal::CertificateRevoked,
        Refusal::CertificateNotValid,
        Refusal::SessionUnknown,
        Refusal::SessionClosed,
        Refusal::SessionNotValid,
        Refusal::SeqOutOfRange { limit: 500 },
        Refusal::SeqUsed,
        Refusal::SigningTimeSkew { limit_millis: 30_000 },
        Refusal::SigningTimeFraction,
        Refusal::RequestSignatureInvalid,
        Refusal::RoleMissing { kind: DocumentKind::Prescription },
    ]
}

#[test]
fn the_guide_says_what_to_do_after_each_refusal() {
    let rows = refusals().into_iter().map(|refusal| {
        let problem = Problem::from(&refusal);
        let detail = problem
            .detail
            .replace(&"0".repeat(64), "…")
            .replace(&"0".repeat(32), "…")
            .replace("1970-01-01T00:00:00Z", "…");
        format!("| `{}` | {} | {detail} |\n", problem.code(), problem.status)
    });
    let table = format!("| code | status | what it says |\n|---|---|---|\n{}", rows.collect::<String>());
    let guide = std::fs::read_to_string(FILE).unwrap();
    let (before, rest) = guide.split_once(START).unwrap();
    let (found, after) = rest.split_once(END).unwrap();
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        std::fs::write(FILE, format!("{before}{START}{table}{END}{after}")).unwrap();
    } else {
        assert_eq!(found, table);
    }
}
