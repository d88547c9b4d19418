//! The holder's side of a [handover](warifu_protocol::handover).

mod code;
mod exchange;

pub use code::{HandoverCode, HandoverCodeError};
pub use exchange::{HandoverDraft, HandoverPlace, HandoverRequest, read_handovers};
