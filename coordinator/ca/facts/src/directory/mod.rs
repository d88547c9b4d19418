//! Finding holders, and listing sessions, facilities, terminals and pending bindings. A coordinator answers clients
//! with the role `ca`, `operations` or `auditor`.

mod error;
mod queries;
mod reference;

pub use error::DirectoryError;
pub use queries::{
    Listing, drop_ended_cards, ending_cards, facilities, find, find_all, find_all_keys, find_keys, key_counts, look_up,
    look_up_to_stop, pending_bindings, sessions, terminals,
};
pub use reference::CredentialRef;
pub use warifu_protocol::directory::{
    CARD_NOTICE_MILLIS, CardRow, CardStatus, FacilityRow, HolderPage, HolderRow, Lookup, PAGE_ROWS_MAX, PendingRow,
    Person, Search, SessionRow, TerminalRow,
};
pub use warifu_protocol::key_directory::{
    KEY_ROWS_MAX, KeyCounts, KeyFilter, KeysPage, KeysRow, NextKeyStage, OriginKind,
};
