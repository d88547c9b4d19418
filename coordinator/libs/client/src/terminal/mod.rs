//! Sessions and signing at the terminal, the clinic's or pharmacy's machine.
//!
//! The terminal trusts nobody with what is signed. It renders the card's statement itself, computes each document's
//! digest itself, and rebuilds the signed document before it accepts a response.

mod answer;
mod code;
mod error;
mod login;
mod roster;
mod session_file;
mod sign;

pub use answer::{check_answer, trust_anchors};
pub use code::{TerminalCode, TerminalCodeError};
pub use error::TerminalError;
pub use login::{
    LoginTerms, check_clock, clock_ahead, close, close_by_card, countersign, enquire, open_session, prepare, show,
    suite_refuses_clock,
};
pub use roster::{FollowError, FollowFailure, FollowedRoster};
pub use session_file::{Numbering, SessionFile, SessionSecret};
pub use session_file::{check_ended, journal_path};
pub use sign::{CheckedDraft, Draft, Prepared, SignedDocument, sign_all};
