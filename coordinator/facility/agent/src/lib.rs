//! The signing agent, which `warifu terminal serve` runs on a clinic's or pharmacy's machine, and the gateway, which
//! runs one agent for each facility on a server.
//!
//! The agent handles cards, PINs, session keys, sequence numbers, retries and TLS. An application submits a document
//! over HTTP, through the CLI or in a watched folder, and receives it signed. All paths go through
//! `shared::signing`, and `warifu-agent-core` decides on sessions, numbers and retries for them.
//!
//! Read `shared` first. `agent` and `gateway` build on it, and neither uses the other.

mod agent;
#[cfg(feature = "gateway")]
pub mod gateway;
mod shared;

pub use agent::adapter::machine::{AdapterChanges, AdapterError, AdapterTask};
pub use agent::checkup::{Finding, Part, check_card};
pub use agent::client::{AgentClient, AgentClientError};
pub use agent::serve::{CardAgent, Serving, check, check_machine, start, start_card_agent};
pub use shared::config::{
    AdapterConfig, AgentConfig, AnyAgentConfig, ApplicationEntry, CardAgentConfig, CoordinatorsConfig, FolderConfig,
    GatewayEntry, HolderConfig, PortalConfig, RegistrarConfig, TrustConfig,
};
pub use shared::error::AgentError;
pub use shared::error_body::{Code, ErrorBody, Retry};
pub use shared::messages::{DocumentRequest, SignedResponse, SigningOutcome};
pub use shared::sessions::Agent;
pub use shared::signer::Signer;
pub use shared::tokens::TOKENS_DIRECTORY;
