//! The inbox in the replicated state. [`warifu_protocol::inbox`] describes the protocol.

mod changes;
mod entries;
mod new_keys;
mod outline;
mod reads;
mod redrafts;
mod rivals;

pub use changes::may_decline;
pub(super) use changes::{apply, note_applied, note_consented};
pub(super) use entries::clear_ended;
pub use entries::{inbox_revision, inbox_used_percent};
pub(super) use new_keys::{deal_new_keys, order_new_keys};
pub use outline::Outliner;
pub(super) use reads::order_at;
pub use reads::{inbox_page, inbox_progress, next_to_submit};
pub use redrafts::is_redrafted;
pub(super) use redrafts::{end_redraft, post_redrafts, remove_redraft};
