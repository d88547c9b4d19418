//! Queries of the nodes' audit logs.
//!
//! An officer or a holder's card signs one [`Grant`] for a temporary key, and that key signs each call. A coordinator
//! only relays: every node checks both signatures against its own state, and signs an answer that names the call.

mod calls;
mod kinds;
mod signed;
mod testimony;

pub use calls::{
    AuditCall, AuditReply, BUCKET_MILLIS_MIN, BUCKETS_MAX, CREDENTIALS_ASKED_MAX, Count, Cursor, FILTER_KINDS_MAX,
    Filter, Gap, KeyHistory, Labels, LogCounts, LogState, PAGE_ROWS_MAX, POSITIONS_MAX, Page, Proofs, Record, Records,
    Row, SiteFacts,
};
pub use kinds::{KIND_CERTIFICATE_LISTED, KIND_SIGNATURE, is_kind, kind_of, refusal_of};
pub use signed::{
    Asker, AuditAnswer, AuditRefusal, CALL_AGE_MILLIS_MAX, CALL_BYTES_MAX, CARD_GRANT_MILLIS_MAX, CallBody, Grant,
    OFFICER_GRANT_MILLIS_MAX, SignedCall, SignedGrant,
};
pub use testimony::{ExaminedLog, KnownKey, Presence, SOUGHT_MAX, Sought, Testimony};

pub use crate::witness::LogId;
