//! Warifu's identifiers, wire and log types, canonical encodings and limits.
//!
//! The types are inert: no IO, no clock, no policy. Whatever crosses a process boundary or is hashed, signed or stored
//! is defined here.

mod approvals;
pub mod audit;
pub mod audit_query;
pub mod backup;
pub mod blob;
pub mod canonical;
pub mod card_status;
pub mod chain;
pub mod clients;
pub mod cluster;
pub mod command;
pub mod credential_history;
pub mod crl_set;
pub mod crl_status;
pub mod dealing;
mod departure;
pub mod der_or_pem;
pub mod description;
pub mod directory;
pub mod document;
pub mod facts;
pub mod finished_plan;
pub mod generation;
pub mod genesis;
pub mod handover;
pub mod health;
pub mod history;
pub mod ids;
pub mod import;
pub mod inbox;
pub mod inbox_outline;
pub mod key_directory;
mod key_rules;
pub mod keys;
pub mod language;
pub mod limits;
pub mod named_holder;
pub mod note;
pub mod order;
pub mod order_spec;
pub mod packet;
pub mod peer;
pub mod policy;
pub mod printable;
pub mod recovery_status;
pub mod refresh;
pub mod refusal;
pub mod renewal;
pub mod repair;
pub mod request;
pub mod request_id;
pub mod retention;
pub mod roster;
mod roster_names;
pub mod rsa_refresh;
#[cfg(feature = "schema")]
mod schema;
#[cfg(unix)]
pub mod secret_file;
pub mod session;
mod since;
pub mod stop;
pub mod stop_progress;
pub mod stop_reason;
pub mod strict;
pub mod subject;
pub mod text;
#[cfg(feature = "transport")]
pub mod transport;
pub mod versions;
pub mod wire;
pub mod witness;

pub use audit::{AuditEntry, AuditEvent, AuditSubject, CallRefusal, Login};
pub use blob::Blob;
pub use chain::{ConsentDemand, ConsentRule, ConsentsFile, PinError, RosterChain, chain_hash};
pub use cluster::{ClusterRecord, RetiredNode, RosterChainError, RosterFile, verify_roster_chain};
pub use command::*;
pub use crl_set::CrlSet;
pub use dealing::*;
pub use departure::DepartureWarning;
pub use document::DocumentKind;
pub use finished_plan::{FinishedPlan, PlanProof};
pub use genesis::{Genesis, GenesisBody, GenesisDocument, GenesisError, GenesisSignature};
pub use history::{CredentialChange, CredentialEvent};
pub use ids::*;
pub use import::*;
pub use inbox::*;
pub use key_rules::{KeyApprovers, KeyRule, KeyRules, RsaBits};
pub use keys::{ParsePublicKeyError, PublicKey, SignatureInvalid};
pub use named_holder::{NamedHolder, OrderDocument};
pub use note::{Note, NoteError};
pub use order::*;
pub use order_spec::{OrderCertificates, OrderObject, OrderSpec, RecoveryFate};
pub use packet::{PacketError, SealingKey, seal_packet};
pub use peer::PeerId;
pub use policy::{ApprovalRule, CommandClass, Policy, PolicyError};
pub use refresh::*;
pub use refusal::{Fault, Refusal};
pub use repair::*;
pub use request::{DocumentId, ParseDocumentIdError, Request, SignedRequest, VerifiedHeads};
pub use retention::{ArchiveStatus, Period, Retention, RetentionOrder, RetentionRule};
pub use roster::*;
pub use roster_names::{OfficerName, RosterNames, RosterNamesError, SiteName};
pub use rsa_refresh::*;
pub use session::{
    CardClosing, OpenSession, Purpose, SessionClosing, SessionEnquiry, SessionOpening, SignedEnquiry, Statement,
    card_closing_message, closing_message,
};
pub use stop::*;
pub use strict::{Conversion, Strictness, UnconsentedReplacement, Unconverted};
pub use subject::*;
pub use versions::{LOG_ENTRY_VERSION, LOG_ENTRY_VERSION_FIRST, LOG_ENTRY_VERSION_SERVED, log_entry_version};
pub use witness::{CheckpointOffer, CosignedCheckpoint, LogFault, LogId, WitnessAnswer, WitnessedLog};
