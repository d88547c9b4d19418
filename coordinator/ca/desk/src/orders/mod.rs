//! Orders: planned, approved by officers, and submitted.

mod approval;
mod caveat;
pub mod conversion;
pub(crate) mod crl_set;
mod dealing;
mod departures;
mod desk;
mod detour;
mod error;
mod faults;
mod file;
mod generated;
mod holder_lookup;
mod holder_sources;
mod import;
mod japanese;
mod journals;
mod key_rules;
mod plan;
mod request;
pub(crate) mod resumption;
mod send;
mod sending;
mod status;
mod stop;

pub use approval::{Review, approvals_text};
pub use caveat::Caveat;
pub use crl_set::crl_name;
pub use dealing::check_recipients;
pub use desk::Desk;
pub use error::{AttachmentKind, OrderError};
pub use faults::{
    CrlFault, DealingFault, InboxFault, MissingShare, OneTimeKeyFault, ReceiptFault, RequestFault, RosterEntry,
};
pub use file::OrderFile;
pub(crate) use file::UNVERSIONED;
pub use generated::{await_generated, await_next_keys};
pub use holder_lookup::{HolderLookup, LOOKUP_SECONDS};
pub use import::read_packets;
pub(crate) use journals::report_journals;
pub use key_rules::may_deal;
pub use plan::{Attachment, OrderPlan, Outcome, RsaKeys, SubmitError};
pub(crate) use request::generate_keys;
pub use request::{NewKeys, Request};
pub(crate) use sending::{AT_ONCE, Pace, Sent};
pub use status::{Awaited, OrderStatus, awaits_backup, awaits_card_status, runs_by_itself};
pub(crate) use stop::SentStop;
pub use stop::{StopWait, stop_report, stop_text};
