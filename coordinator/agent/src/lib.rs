//! The agent of a clinic's or pharmacy's machine, which `warifu terminal serve` runs.
//!
//! It owns cards, PINs, session keys, numbers, repetitions and TLS. The clinic's software hands in a document over HTTP
//! on loopback, by a command or through a folder, and gets it back signed; all three go through [`Agent::sign`].
//!
//! Read in this order: `config`, `desk` and `seat` (who is logged in), `login` and `logout`, `signing` (a document's
//! way), `kept` (what was signed), `http`, `pages` and `folder`.

mod activity;
mod app;
mod body;
mod caller;
mod causes;
mod closings;
mod config;
mod coordinators;
mod desk;
mod error;
mod folder;
mod forms;
mod guard;
mod home;
mod http;
mod kept;
mod login;
mod login_requests;
mod logout;
mod messages;
mod pages;
mod seat;
mod serve;
mod session_state;
mod signer;
mod signing;
mod trouble;
mod turns;
mod words;

pub use caller::{AgentCaller, CallerError};
pub use config::{AgentConfig, CoordinatorsConfig, FolderConfig, HolderConfig};
pub use desk::Agent;
pub use error::AgentError;
pub use guard::TOKENS_DIRECTORY;
pub use messages::{DocumentCall, SignedAnswer, SigningOutcome};
pub use serve::{Serving, start};
pub use signer::Signer;
pub use trouble::{Code, Retry, Trouble};
