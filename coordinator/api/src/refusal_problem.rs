//! Conversion of the cluster's refusals to HTTP problem documents.

use warifu_protocol::{Fault, Refusal};

use crate::Problem;

/// Seconds after which a client should retry a temporary refusal.
const RETRY_AFTER_SECONDS: u32 = 1;

impl From<&Refusal> for Problem {
    fn from(refusal: &Refusal) -> Self {
        let fault = refusal.fault();
        let status = match fault {
            Fault::Request => request_status(refusal),
            Fault::Card => 403,
            Fault::Order => order_status(refusal),
            Fault::Coordinator | Fault::Node | Fault::Cluster => 503,
        };
        let detail = advice(refusal).map_or_else(|| refusal.to_string(), |advice| format!("{refusal}: {advice}"));
        let problem = Self::new(status, &refusal.code(), fault, detail);
        if status == 503 { problem.retry_after(RETRY_AFTER_SECONDS) } else { problem }
    }
}

/// Returns advice for the client where the refusal's own message, which node operators also read, gives none.
const fn advice(refusal: &Refusal) -> Option<&'static str> {
    Some(match refusal {
        Refusal::WrongCluster { .. } => "use the genesis of the cluster that this address belongs to",
        Refusal::Malformed { .. } => "the software that created it must be fixed",
        Refusal::SignatureInvalid { .. } => "sign it again with the key that is registered in the cluster",
        Refusal::FacilityUnknown { .. } | Refusal::TerminalUnknown { .. } => {
            "ask the CA's desk to enrol it, or correct the terminal's configuration"
        }
        Refusal::StatementTimes { .. } => "set the terminal's clock and log in again",
        Refusal::SessionSignatures { .. } => "log in again with a number in that range",
        Refusal::StatementUsed => "log in again",
        Refusal::OcspUnsupported => "omit the field `ocsp`",
        Refusal::OcspRefused { .. } => "omit the field `ocsp`, and the coordinator asks the responder itself",
        Refusal::OcspMissing { .. } => {
            "try once more; then use another card of the holder or work on paper, and tell the coordinator's operator"
        }
        Refusal::SeqOutOfRange { .. } => "log in again to sign more documents",
        Refusal::SeqUsed => "send this document with the next request number",
        Refusal::SigningTimeSkew { .. } => {
            "set the terminal's clock, and send the document again with a new signing time and request number"
        }
        Refusal::SigningTimeFraction => "the software that created the request must round the signing time",
        Refusal::RequestSignatureInvalid => "sign the request with the session key of the login, or log in again",
        Refusal::RoleMissing { .. } => "somebody with that role must sign it",
        Refusal::CredentialUnknown { .. } => "check the identifier with the CA's desk",
        Refusal::CredentialState { .. } | Refusal::Stopped { .. } => "contact the CA's desk",
        Refusal::CertificateRevoked => {
            "the CA's desk must install a new certificate or, once a hold is lifted, load all CRLs and resume a suspended credential"
        }
        Refusal::CertificateNotValid => "the CA's desk must install a new certificate",
        Refusal::CardRefused { .. } => "use another card of the holder, or ask the CA's desk which cards it accepts",
        Refusal::CardRevoked | Refusal::CardUnbound => {
            "use another card of the holder, or ask the CA's desk to bind a new one"
        }
        Refusal::CardSignatureInvalid => "put the card on the reader again and log in again",
        Refusal::CardSubjectMismatch => "use a card that belongs to the holder",
        Refusal::CrlMissing { .. } | Refusal::CrlStale { .. } => {
            "the CA's desk must do this (`warifu crl fetch`); then send the same request again"
        }
        Refusal::OfficerUnknown { .. } | Refusal::ApprovalDuplicate { .. } => "ask another officer to approve it",
        Refusal::ApprovalsMissing { .. } => "ask more officers to approve it",
        _ => return None,
    })
}

fn request_status(refusal: &Refusal) -> u16 {
    match refusal {
        Refusal::SessionUnknown | Refusal::CredentialUnknown { .. } => 404,
        Refusal::SessionClosed
        | Refusal::SessionNotValid
        | Refusal::StatementUsed
        | Refusal::SeqUsed
        | Refusal::SessionsTooMany { .. }
        | Refusal::CredentialState { .. }
        | Refusal::Stopped { .. } => 409,
        Refusal::SignatureInvalid { .. }
        | Refusal::RequestSignatureInvalid
        | Refusal::RoleMissing { .. }
        | Refusal::SeqOutOfRange { .. }
        | Refusal::FacilityUnknown { .. }
        | Refusal::TerminalUnknown { .. } => 403,
        _ => 400,
    }
}

fn order_status(refusal: &Refusal) -> u16 {
    match refusal {
        Refusal::OfficerUnknown { .. }
        | Refusal::OfficerRole { .. }
        | Refusal::ApprovalDuplicate { .. }
        | Refusal::ApprovalsMissing { .. }
        | Refusal::BoundCardNeeded => 403,
        Refusal::RevocationIncomplete { .. } => 403,
        _ => 409,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_tell_holders_or_vendors_what_to_do() {
        let table = [
            (
                Refusal::SeqUsed,
                "this request number was already used for another request in the session: send this document with the next request number",
            ),
            (Refusal::SessionClosed, "the session is closed; log in again"),
            (
                Refusal::CardRevoked,
                "the card is revoked: use another card of the holder, or ask the CA's desk to bind a new one",
            ),
        ];
        for (refusal, detail) in table {
            assert_eq!(Problem::from(&refusal).detail, detail);
        }
    }

    #[test]
    fn the_status_says_whose_move_it_is() {
        let table = [
            (Refusal::SessionUnknown, 404),
            (Refusal::SeqUsed, 409),
            (Refusal::SessionClosed, 409),
            (Refusal::RequestSignatureInvalid, 403),
            (Refusal::SigningTimeFraction, 400),
            (Refusal::CardRevoked, 403),
            (Refusal::CardUnbound, 403),
            (Refusal::OrderReplayed, 409),
            (Refusal::OfficerUnknown { officer: "eve".parse().expect("a name") }, 403),
            (Refusal::CrlStale { issuer: "CA".to_owned() }, 503),
            (Refusal::NodeUnconfirmed, 503),
            (Refusal::RevocationIncomplete { needed: 2, present: 1 }, 403),
            (Refusal::KeyRuleForbids { rule: warifu_protocol::KeyRule::Imports }, 409),
        ];
        for (refusal, status) in table {
            let problem = Problem::from(&refusal);
            assert_eq!(problem.status, status, "{refusal}");
            assert_eq!(problem.code(), refusal.code());
            assert_eq!(problem.fault, refusal.fault());
            assert_eq!(problem.retry_after_seconds.is_some(), status == 503);
        }
    }
}
