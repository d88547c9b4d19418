//! The errors and exit codes of commands.

use std::process::ExitCode;

use warifu_agent::{AgentClientError, AgentError};
use warifu_api::ApiError;
use warifu_application::RegistrarError;
use warifu_client::card::CardError;
use warifu_client::cluster::ClusterFileError;
use warifu_client::connection::ConnectionError;
use warifu_client::error::ErrorKind;
use warifu_client::files::FileError;
use warifu_client::keys::{LocalKeyError, OfficerKeyError, PassphraseError};
use warifu_client::terminal::TerminalError;
use warifu_client::verify::{Objection, Verdict};
use warifu_console::ConsoleError;
use warifu_daemon::hardening::{Unprotected, WAIVER_VARIABLE};
use warifu_desk::applications::ApplicationError;
use warifu_desk::batch::BatchError;
use warifu_desk::credential::CredentialError;
use warifu_desk::crl::{FetchError, UnreadableCrl};
use warifu_desk::directory::DirectoryError;
use warifu_desk::genesis::FoundingError;
use warifu_desk::orders::OrderError;
use warifu_pki::CertificateError;
use warifu_protocol::{ReceiptError, SubjectFieldsError};
use warifu_trial::card::TrialCardError;
use warifu_trial::pki::TrialPkiError;

use crate::console::ConfirmError;

/// The error of a command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    #[error(transparent)]
    Genesis(#[from] FoundingError),
    #[cfg(feature = "embedded")]
    #[error(transparent)]
    Setup(#[from] warifu_setup::SetupError),
    #[cfg(feature = "embedded")]
    #[error(transparent)]
    Trial(Box<warifu_trial::cluster::LocalClusterError>),
    #[error(transparent)]
    Audit(#[from] warifu_desk::audit::AuditError),
    #[error(transparent)]
    Prove(#[from] warifu_desk::audit::evidence::ProveError),
    #[error(transparent)]
    Report(#[from] warifu_desk::audit::report::ReportError),
    #[error(transparent)]
    Order(#[from] OrderError),
    #[error(transparent)]
    Credential(#[from] CredentialError),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// A batch was not run.
    #[error("{invalid} line(s) are invalid")]
    InvalidLines { invalid: usize, valid: usize },
    /// A batch has run, and its report has the reasons.
    #[error("{count} line(s) are not done: see the report, then run the same command again; it skips what is done")]
    LinesNotDone { count: usize, kind: ErrorKind },
    #[error(transparent)]
    Application(#[from] ApplicationError),
    #[error(transparent)]
    Registrar(#[from] RegistrarError),
    #[error("do not revoke anything for this file")]
    Revocation(#[from] warifu_application::RevocationFault),
    #[cfg(feature = "embedded")]
    #[error(transparent)]
    RegistrarStart(#[from] warifu_registrar::StartError),
    #[cfg(feature = "embedded")]
    #[error("the registrar stopped after a fault; see its log")]
    RegistrarStopped,
    #[cfg(feature = "embedded")]
    #[error("the gateway stopped after a fault; see its log")]
    GatewayStopped,
    #[error("{} {}{}", .0.message().ja, .0.message().en, .0.detail.as_ref().map(|detail| format!(" ({detail})")).unwrap_or_default())]
    NotSigned(Objection),
    #[error("{0} check(s) failed")]
    ChecksFailed(usize),
    #[error("the data of {0} file(s) would not be signed")]
    DataRefused(usize),
    #[error(transparent)]
    Adapter(#[from] warifu_agent::AdapterError),
    #[error(transparent)]
    TrialCard(#[from] TrialCardError),
    #[error("the card's certificate is invalid")]
    CardCertificate(#[source] CertificateError),
    #[error(transparent)]
    Terminal(#[from] TerminalError),
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error(transparent)]
    Console(#[from] ConsoleError),
    #[error(transparent)]
    AgentClient(#[from] AgentClientError),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Cluster(#[from] ClusterFileError),
    #[error(transparent)]
    RosterPin(#[from] warifu_protocol::PinError),
    #[error(transparent)]
    Recovery(#[from] warifu_core::recovery::RecoveryError),
    #[error("the report's roster is refused")]
    ReportRoster(#[source] warifu_client::cluster::RosterError),
    #[error(transparent)]
    Facts(#[from] warifu_desk::facts::FactsError),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    #[error(transparent)]
    Card(#[from] CardError),
    #[error(transparent)]
    Passphrase(#[from] PassphraseError),
    #[error(transparent)]
    OfficerKey(#[from] OfficerKeyError),
    #[error(transparent)]
    Confirm(#[from] ConfirmError),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error(transparent)]
    Crl(#[from] UnreadableCrl),
    #[error(transparent)]
    Archive(#[from] warifu_archive::ArchiveError),
    #[error(transparent)]
    Receipt(#[from] ReceiptError),
    #[error("the holder's subject is invalid")]
    Subject(#[from] SubjectFieldsError),
    /// The arguments contradict each other, or the cluster's state.
    #[error("{0}")]
    Usage(String),
    /// Generated keys are in memory only, so they must be dealt at once.
    #[error(
        "RSA keys are generated, dealt and zeroized in a single run: pass the officers' keys with --approve-with, or \
         omit --deal to have the sites generate them"
    )]
    KeysNotKept,
    /// Orders in the inbox were signed, but the nodes do not apply them.
    #[error("{count} order(s) were not applied; the inbox shows the reasons")]
    NotApplied { count: usize },
    #[error("{count} application(s) were left out or refused for the reasons above; any others went on")]
    LeftOut { count: usize, kind: ErrorKind },
    #[error("{count} row(s) have failed, are unfinished or have an unknown result; any others went on")]
    RowsNotDone { count: usize, kind: ErrorKind },
    #[error("`{text}` does not name exactly one application or batch that `warifu work --all` can list now")]
    NoSuchRow { text: String, kind: ErrorKind },
    #[error(
        "{count} refusal(s) are recorded, but UNFINISHED; officers do their parts with `warifu registrar continue`"
    )]
    RefusalsUnfinished { count: usize },
    #[error(
        "{count} order(s) were left out, because their applications are refused or held; run `warifu registrar continue`"
    )]
    HeldBack { count: usize },
    #[error(
        "{withdrawn} holder(s) have a withdrawn or suspended licence, and {doubtful} of the unconfirmed have the number of one"
    )]
    LicencesWithdrawn { withdrawn: usize, doubtful: usize },
    #[error("the licences of {count} holder(s) could not be checked; they are in the list of `--unconfirmed`")]
    LicencesUnchecked { count: usize },
    #[cfg(feature = "embedded")]
    #[error("the backup is written, but these records are damaged, so keep the earlier backups: {}", .0.join(", "))]
    RecordsDamaged(Vec<String>),
    #[error("order {reference} cannot be submitted ({status})")]
    NotSubmittable { reference: warifu_protocol::Reference, status: String },
    #[error("{count} active CRLs are stale and no source has newer ones (`warifu crl list --stale`): {named}")]
    CrlsStale { count: usize, named: String },
    #[error(transparent)]
    Caveat(#[from] warifu_desk::inbox::Caveat),
    #[error(
        "it is NOT CHECKED whether this roster is the current one: {0}; give it only to a node that needs it to start, and \
         export again when t sites are up"
    )]
    RosterUnchecked(String),
    #[error("the cluster is NOT STRICT yet: {0}")]
    NotStrictYet(String),
    #[error("the inbox does not show all orders of batch {0}, so the others are NOT DECLINED: try another coordinator")]
    NotAllDeclined(String),
    #[error("nothing was declined: the orders are done already")]
    DoneAlready,
    #[error(
        "terminal {terminal} is or was enrolled (object-version-moved), so it needs a new key to be enrolled again"
    )]
    TerminalUsed { terminal: warifu_protocol::TerminalId },
    /// Keys or their certificates are not in the cluster after their import.
    #[error("{count} key(s) are not in use: keep the files that the report marks KEEP")]
    NotInUse { count: usize },
    /// The dry run of an import found no fault, but could not make every check.
    #[error(
        "the keys were not checked against the cluster's credentials and CRLs: repeat the dry run when `warifu status` \
         shows that the sites are ready"
    )]
    KeysUnchecked,
    /// The binding of an additional card was to be submitted without a bound card's approval.
    #[error(
        "the holder already has a card ({cards}), which must approve an additional card before any officer does: \
         write the order with --order-out, and have that card sign it with `warifu credential agree`. If the card is \
         lost, suspend it first (`warifu credential suspend-card`)"
    )]
    CardMustAgree { cards: String },
    #[error("cannot read the seed")]
    SeedInput(#[source] std::io::Error),
    #[error(
        "no seed: standard input is not a terminal; pass `--seed FILE`, or `--seed -` to read it from standard input"
    )]
    NoSeed,
    #[error(transparent)]
    TrialCa(#[from] TrialPkiError),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    /// The async runtime could not be created.
    #[error("{0}; for a trial, {WAIVER_VARIABLE}=1 waives this")]
    Unprotected(Unprotected),
    #[error("cannot start the async runtime")]
    Runtime(#[source] std::io::Error),
    #[cfg(feature = "embedded")]
    #[error(transparent)]
    Quickstart(#[from] crate::quickstart::QuickstartError),
    #[cfg(feature = "embedded")]
    #[error(transparent)]
    Sandbox(#[from] crate::sandbox::SandboxError),
}

/// The exit codes of `warifu`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Exit {
    /// Done.
    Done = 0,
    /// Refused or invalid; nothing was changed.
    Refused = 1,
    /// Wrong usage.
    Usage = 2,
    /// The outcome is unknown, or a check could not be made.
    Unknown = 3,
    /// A valid proof that the cluster did not make a signature.
    Absent = 4,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

impl CommandError {
    /// The exit code for the error.
    #[must_use]
    pub(crate) const fn exit(&self) -> Exit {
        match self.kind() {
            ErrorKind::Refused => Exit::Refused,
            ErrorKind::Usage => Exit::Usage,
            ErrorKind::Unknown => Exit::Unknown,
        }
    }

    const fn kind(&self) -> ErrorKind {
        match self {
            Self::Api(error) => ErrorKind::of_api(error),
            Self::AgentClient(error) => error.kind(),
            Self::Audit(error) => error.kind(),
            Self::Prove(error) => error.kind(),
            Self::Application(error) => error.kind(),
            Self::Registrar(error) => error.kind(),
            Self::Report(error) => error.kind(),
            Self::Connection(error) => error.kind(),
            Self::Console(error) => error.kind(),
            Self::Credential(error) => error.kind(),
            Self::Directory(error) => error.kind(),
            Self::Batch(error) => error.kind(),
            Self::Facts(error) => error.kind(),
            Self::LinesNotDone { kind, .. }
            | Self::LeftOut { kind, .. }
            | Self::RowsNotDone { kind, .. }
            | Self::NoSuchRow { kind, .. } => *kind,
            Self::Caveat(caveat) => caveat.kind(),
            Self::RosterUnchecked(_) | Self::NotAllDeclined(_) => ErrorKind::Unknown,
            Self::NotSigned(Objection { verdict: Some(Verdict::Unverified), .. }) => ErrorKind::Unknown,
            Self::LicencesUnchecked { .. } | Self::KeysUnchecked | Self::NotStrictYet(_) => ErrorKind::Unknown,
            Self::Order(error) => error.kind(),
            Self::Terminal(error) => error.kind(),
            #[cfg(feature = "embedded")]
            Self::Quickstart(error) => error.kind(),
            #[cfg(feature = "embedded")]
            Self::Trial(error) => error.kind(),
            Self::Usage(_) => ErrorKind::Usage,
            _ => ErrorKind::Refused,
        }
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::SessionId;

    use super::*;

    #[test]
    fn a_partial_outcome_exits_as_unknown() {
        let answer = || {
            Box::new(warifu_api::OrderAnswer { index: None, applied: warifu_protocol::wire::Applied::Done, stop: None })
        };
        let stop = || OrderError::StopIncomplete { missing: Vec::new(), answer: answer() };
        let errors = [
            stop().into(),
            CredentialError::from(stop()).into(),
            CredentialError::from(OrderError::ImportIncomplete { missing: Vec::new() }).into(),
            TerminalError::SessionNotClosed { session: SessionId::new([1; 32]) }.into(),
        ];
        for error in errors {
            let error: CommandError = error;
            assert_eq!(error.exit(), Exit::Unknown, "{error}");
        }
        assert_eq!(CommandError::from(OrderError::Approved).exit(), Exit::Refused);
    }
}
