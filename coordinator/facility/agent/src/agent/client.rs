//! A client of the agent's HTTP API, for `warifu terminal sign`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use http::header::CONTENT_TYPE;
use http_body_util::{BodyExt as _, Limited};
use reqwest::{Body, Client};
use warifu_api::describe_failure;
use warifu_client::error::ErrorKind;
use warifu_daemon::probe::local_client;

use crate::agent::guard::COMMAND;
use crate::shared::config::AgentConfig;
use crate::shared::error::AgentError;
use crate::shared::error_body::ErrorBody;
use crate::shared::messages::{DocumentRequest, SignedResponse};
use crate::shared::tokens::{TOKENS_DIRECTORY, read_token};

/// A client of this machine's agent.
pub struct AgentClient {
    address: SocketAddr,
    token: String,
    client: Client,
}

/// An error of [`AgentClient`].
#[derive(Debug, thiserror::Error)]
pub enum AgentClientError {
    /// The agent's configuration or the token cannot be loaded.
    #[error(transparent)]
    Agent(#[from] AgentError),
    /// The agent did not respond. The document may have been signed.
    #[error(
        "署名エージェントが応答しません。起動してから、もう一度実行してください。 The agent at {address} did not respond ({reason}); start it with \
         `warifu terminal serve`, then run this command again"
    )]
    Unreachable { address: SocketAddr, reason: String },
    /// The agent returned an error.
    #[error("{} {body}", body.ja)]
    ErrorBody { body: Box<ErrorBody> },
}

impl AgentClientError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Unreachable { .. } => ErrorKind::Unknown,
            Self::ErrorBody { body } if matches!(body.retry, crate::shared::error_body::Retry::Same) => {
                ErrorKind::Unknown
            }
            Self::ErrorBody { body } if matches!(body.verdict, Some(warifu_client::verify::Verdict::Unverified)) => {
                ErrorKind::Unknown
            }
            _ => ErrorKind::Refused,
        }
    }
}

impl AgentClient {
    /// Reads the agent's address, and the token in the file `token` or else the one that the agent generated for the
    /// CLI.
    pub fn new(config: &Path, token: Option<PathBuf>) -> Result<Self, AgentClientError> {
        let config = AgentConfig::load(config)?;
        let token = token.unwrap_or_else(|| config.state.join(TOKENS_DIRECTORY).join(format!("{COMMAND}.token")));
        let token = read_token(&token).map_err(AgentError::from)?;
        Ok(Self { address: config.listen, token, client: local_client(DEADLINE) })
    }

    /// Signs a document through the agent.
    pub async fn sign(&self, document: &DocumentRequest) -> Result<SignedResponse, AgentClientError> {
        let lost = |reason: String| AgentClientError::Unreachable { address: self.address, reason };
        let request = self
            .client
            .post(format!("http://{}/v1/sign", self.address))
            .bearer_auth(&self.token)
            .header(warifu_api::API_VERSION_HEADER, warifu_api::API_VERSION)
            .header(CONTENT_TYPE, "application/json")
            .body(serde_json::to_vec(document).expect("a call serializes to JSON"));
        let response = request.send().await.map_err(|error| lost(describe_failure(&error)))?;
        let is_signed = response.status().is_success();
        let body = Limited::new(Body::from(response), warifu_api::limits::ANSWER_BYTES_MAX).collect().await;
        let body = body.map_err(|error| lost(error.to_string()))?.to_bytes();
        let not_ours = |error: serde_json::Error| lost(format!("another program may be using the port: {error}"));
        if is_signed {
            serde_json::from_slice(&body).map_err(not_ours)
        } else {
            Err(AgentClientError::ErrorBody { body: Box::new(serde_json::from_slice(&body).map_err(not_ours)?) })
        }
    }
}

/// Longer than the agent's own retries.
const DEADLINE: Duration = Duration::from_secs(60);
