//! Remedies in the command line's terms. The libraries' errors name no options, because other interfaces show them too.

mod client;
mod desk;

use warifu_agent::AgentClientError;
use warifu_api::ProblemCode;
use warifu_application::RegistrarError;
use warifu_client::cluster::ClusterFileError;
use warifu_client::error::chain;
use warifu_console::ConsoleError;
use warifu_desk::applications::ApplicationError;
use warifu_protocol::ReceiptError;

use crate::error::CommandError;

/// How a server's refusal of this client's certificate appears among an error's causes.
const CLIENT_REFUSED: &str = "received fatal alert: UnknownCA";
const FORGET_ROSTER: &str = "`warifu roster forget` makes this machine forget its roster, and says what that risks";

pub(crate) trait Hint {
    /// The option or command that fixes the error, if there is one.
    fn hint(&self) -> Option<&'static str>;
}

impl Hint for CommandError {
    fn hint(&self) -> Option<&'static str> {
        match self {
            _ if chain(self).contains(CLIENT_REFUSED) => Some(
                "the server does not know this client: check `--cert`, or ask the CA to admit it with `warifu client admit`, which takes a few seconds to reach every server",
            ),
            Self::AgentClient(AgentClientError::ErrorBody { body }) if !body.waive.is_empty() => Some(client::WAIVE),
            Self::NotSigned(objection) if objection.concern == warifu_client::verify::Concern::IssuerUnknown => {
                Some("pass the CA's certificate with `--trust`, or the checks to waive with `--waive`")
            }
            Self::NotSigned(objection) if !objection.waive.is_empty() => Some(client::WAIVE),
            Self::Card(error) | Self::Audit(warifu_desk::audit::AuditError::Card(error)) => error.hint(),
            Self::Application(ApplicationError::CheckNeeded { .. }) => {
                Some("read it with `warifu registrar show`, then say what you checked with `--checked TEXT`")
            }
            Self::Application(ApplicationError::Closed { stage: warifu_application::Stage::Done, .. }) => {
                Some("to stop its applicant, use `warifu credential suspend-card`, `suspend` or `revoke`")
            }
            Self::Application(ApplicationError::Facts(error)) => error.hint(),
            Self::Registrar(RegistrarError::Connection(error)) => error.hint(),
            Self::Registrar(RegistrarError::Problem(problem)) if problem.is(ProblemCode::Unavailable) => {
                Some("this is no refusal: repeat the command later / 却下ではありません。後でやり直してください。")
            }
            Self::Connection(error) | Self::Console(ConsoleError::Connection(error)) => error.hint(),
            Self::Credential(error) => error.hint(),
            Self::Directory(error) => error.hint(),
            Self::Batch(error) => error.hint(),
            Self::Cluster(ClusterFileError::MemoryDamaged { .. } | ClusterFileError::MemoryDiverges { .. }) => {
                Some(FORGET_ROSTER)
            }
            Self::Caveat(caveat) => caveat.hint(),
            Self::Facts(error) => error.hint(),
            Self::InvalidLines { valid: 1.., .. } => {
                Some("correct these lines, or pass `--skip-invalid` to process the others")
            }
            Self::Fetch(error) => error.hint(),
            Self::Order(error) => error.hint(),
            Self::Passphrase(error) => error.hint(),
            #[cfg(feature = "embedded")]
            Self::Setup(warifu_setup::SetupError::Field { .. } | warifu_setup::SetupError::Syntax { .. }) => {
                Some("`warifu setup --example` prints a set-up file that explains every field")
            }
            Self::Receipt(ReceiptError::NodeUnknown { .. } | ReceiptError::Signature { .. }) => {
                Some("if the roster has changed, name that of the receipts with `--roster FILE --revision NUMBER`")
            }
            Self::RosterPin(_) => Some("pass the current roster from `warifu roster export` with `--roster`"),
            Self::Terminal(error) => error.hint(),
            Self::TrialCard(error) => error.hint(),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use rustls::{AlertDescription, CertificateError};
    use warifu_api::ApiError;
    use warifu_desk::orders::{CrlFault, OrderError};

    use super::*;

    #[test]
    fn a_crl_with_a_lower_number_is_the_cas_to_mend() {
        let problem = warifu_api::Problem::from(&warifu_protocol::Refusal::CrlOlder);
        let hint = OrderError::Api(ApiError::Problem(problem.into())).hint();
        assert!(hint.is_some_and(|hint| hint.contains("higher number")), "{hint:?}");
    }

    #[test]
    fn a_binding_without_an_answer_leads_to_the_responder() {
        let refusal = warifu_protocol::Refusal::OcspMissing { issuer: "CN=A".to_owned(), reason: "none".to_owned() };
        let hint = OrderError::Api(ApiError::Problem(warifu_api::Problem::from(&refusal).into())).hint();
        assert!(hint.is_some_and(|hint| hint.contains("responder")), "{hint:?}");
    }

    #[test]
    fn only_the_crl_of_an_unknown_ca_may_lack_its_issuer() {
        for (reason, has_hint) in [("no pinned CA has the name of its issuer, CN=A", true), ("the CRL expired", false)]
        {
            let problem =
                warifu_api::Problem::from(&warifu_protocol::Refusal::CrlRefused { reason: reason.to_owned() });
            let fault = CrlFault { hash: warifu_protocol::Sha256::new([0; 32]), crl: None, problem: problem.clone() };
            let of_set = OrderError::CrlsRefused { taken: 1, refused: vec![fault] };
            for error in [OrderError::Api(ApiError::Problem(problem.into())), of_set] {
                let hint = error.hint();
                assert_eq!(hint.is_some_and(|hint| hint.contains("--issuer")), has_hint, "{error}: {hint:?}");
            }
        }
    }

    #[test]
    fn an_applicant_is_told_to_repeat_only_after_an_outage() {
        let has_hint = |code| {
            let problem = warifu_api::Problem::of(503, code, warifu_protocol::Fault::Cluster, "a cause");
            CommandError::Registrar(RegistrarError::Problem(problem.into())).hint().is_some()
        };
        assert_eq!([ProblemCode::Unavailable, ProblemCode::ApplicationClosed].map(has_hint), [true, false]);
    }

    #[test]
    fn a_refused_client_is_told_apart_from_an_untrusted_server() {
        let hint = |cause: rustls::Error| {
            CommandError::Api(ApiError::Unreachable { url: "https://a".to_owned(), reason: cause.to_string() }).hint()
        };
        let refused = hint(rustls::Error::AlertReceived(AlertDescription::UnknownCA));
        assert!(refused.is_some_and(|hint| hint.contains("warifu client admit")));
        assert_eq!(hint(CertificateError::UnknownIssuer.into()), None);
    }
}
