//! The holder's side of a [handover](warifu_protocol::handover).

mod code;

pub use code::{HandoverCode, HandoverCodeError};
