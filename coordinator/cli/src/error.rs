//! How a command ends.

use std::process::ExitCode;

use warifu_agent::{AgentError, CallerError, Retry};
use warifu_api::ApiError;
use warifu_client::card::CardError;
use warifu_client::cluster::ClusterFileError;
use warifu_client::connection::ConnectionError;
use warifu_client::files::FileError;
use warifu_client::keys::{LocalKeyError, OfficerKeyError, PassphraseError};
use warifu_client::terminal::TerminalError;
use warifu_desk::genesis::FoundingError;
use warifu_protocol::Fault;

use crate::card_command::CardCommandError;
use crate::console::ConfirmError;
use crate::credential::CredentialError;
use crate::orders::OrderError;
use crate::trial_command::TrialCaError;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// Founding a cluster.
    #[error(transparent)]
    Genesis(#[from] FoundingError),
    /// Officers and orders.
    #[error(transparent)]
    Order(#[from] OrderError),
    /// The CA's desk.
    #[error(transparent)]
    Credential(#[from] CredentialError),
    /// A card.
    #[error(transparent)]
    CardCommand(#[from] CardCommandError),
    /// A terminal.
    #[error(transparent)]
    Terminal(#[from] TerminalError),
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error(transparent)]
    Caller(#[from] CallerError),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Cluster(#[from] ClusterFileError),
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
    /// A trial CA.
    #[error(transparent)]
    TrialCa(#[from] TrialCaError),
    /// Reaching a coordinator.
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    /// The system gives the program no threads.
    #[error("the program cannot start")]
    Runtime(#[source] std::io::Error),
    /// Quickstart.
    #[cfg(feature = "embedded")]
    #[error(transparent)]
    Quickstart(#[from] crate::quickstart::QuickstartError),
}

/// The exit codes of `warifu`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exit {
    /// Done.
    Done = 0,
    /// Refused or invalid; nothing was changed.
    Refused = 1,
    /// Wrong usage.
    Usage = 2,
    /// The cluster cannot be reached or is not able now; what was asked may or may not have been done.
    Unknown = 3,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

impl CommandError {
    /// The exit code for it.
    #[must_use]
    pub const fn exit(&self) -> Exit {
        if self.is_usage() {
            return Exit::Usage;
        }
        match self.api() {
            Some(error) => api_exit(error),
            None => match self {
                Self::Terminal(TerminalError::Refused { problem }) => fault_exit(problem.fault),
                Self::Terminal(TerminalError::SessionNotClosed { .. })
                | Self::Caller(CallerError::Unreachable { .. }) => Exit::Unknown,
                Self::Caller(CallerError::Trouble { trouble }) => match trouble.retry {
                    Retry::Same => Exit::Unknown,
                    Retry::No | Retry::Login | Retry::Paper => Exit::Refused,
                },
                _ => match self.order() {
                    Some(OrderError::ImportIncomplete { .. } | OrderError::StopIncomplete { .. }) => Exit::Unknown,
                    _ => Exit::Refused,
                },
            },
        }
    }

    const fn api(&self) -> Option<&ApiError> {
        match self {
            Self::Credential(
                CredentialError::Api(error) | CredentialError::Connection(ConnectionError::Api(error)),
            )
            | Self::Terminal(TerminalError::Api(error))
            | Self::Api(error)
            | Self::Connection(ConnectionError::Api(error)) => Some(error),
            _ => match self.order() {
                Some(OrderError::Api(error) | OrderError::Connection(ConnectionError::Api(error))) => Some(error),
                _ => None,
            },
        }
    }

    /// What went wrong with an order, whichever command gave it.
    const fn order(&self) -> Option<&OrderError> {
        match self {
            Self::Order(error) | Self::Credential(CredentialError::Order(error)) => Some(error),
            _ => None,
        }
    }

    const fn is_usage(&self) -> bool {
        #[cfg(feature = "embedded")]
        if matches!(self, Self::Quickstart(crate::quickstart::QuickstartError::Size { .. })) {
            return true;
        }
        matches!(
            self,
            Self::Connection(ConnectionError::Missing { .. })
                | Self::Order(OrderError::Connection(ConnectionError::Missing { .. }) | OrderError::Unfit { .. })
                | Self::Credential(
                    CredentialError::Connection(ConnectionError::Missing { .. })
                        | CredentialError::Order(
                            OrderError::Connection(ConnectionError::Missing { .. }) | OrderError::Unfit { .. }
                        )
                )
        )
    }
}

/// What a failed call to a coordinator means for what was asked.
pub(crate) const fn api_exit(error: &ApiError) -> Exit {
    match error {
        ApiError::Url { .. } => Exit::Usage,
        ApiError::Tls { .. } => Exit::Refused,
        ApiError::Unreachable { .. } | ApiError::Deadline { .. } | ApiError::Unexpected { .. } => Exit::Unknown,
        ApiError::Problem(problem) => fault_exit(problem.fault),
    }
}

/// What the holder, the platform, the card or the officers can put right is a refusal; the rest may pass by itself.
const fn fault_exit(fault: Fault) -> Exit {
    match fault {
        Fault::Request | Fault::Card | Fault::Order => Exit::Refused,
        Fault::Coordinator | Fault::Node | Fault::Cluster => Exit::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::SessionId;

    use super::*;

    #[test]
    fn what_may_have_been_done_in_part_is_no_refusal() {
        let missing = || vec!["node 4: no answer".to_owned()];
        let errors = [
            OrderError::StopIncomplete { missing: missing() }.into(),
            CredentialError::from(OrderError::StopIncomplete { missing: missing() }).into(),
            CredentialError::from(OrderError::ImportIncomplete { missing: missing() }).into(),
            TerminalError::SessionNotClosed { session: SessionId::new([1; 32]) }.into(),
        ];
        for error in errors {
            let error: CommandError = error;
            assert_eq!(error.exit(), Exit::Unknown, "{error}");
        }
        assert_eq!(CommandError::from(OrderError::Approved).exit(), Exit::Refused);
    }
}
