//! The replicated state of RSA refreshes. One attempt is open at a time.
//!
//! 1. **Start.** Any site names keys that are due. The members are the roster. The dealers are the first t sites that
//!    hold all these keys, or the next such set after a void attempt.
//! 2. **Keys.** Every member logs a one-time key, and a dealer also the hashes of its seeds. The dealers then send the
//!    seeds to the members, sealed.
//! 3. **Pieces.** Every dealer logs the public part of what it dealt. The new state of each key follows from these.
//! 4. **Confirm.** Every member has checked that state and read its new shares back from disk.
//! 5. **Switch.** The last confirmation brings the new epoch into use. The old one signs on until every member has
//!    logged a receipt, left or lost its store. It never ends by a deadline: a member that was shown a void attempt has
//!    erased its new shares, and the old epoch may then be the only whole one.
//!
//! Before the switch an abort, an overdue step, a member's departure or a key's destruction makes the attempt void. *A
//! crash or a void attempt changes no key.* Each step has a deadline of its own, so that a site which answers last cannot
//! use up the time of the others.

mod reads;
mod start;
mod steps;

pub use reads::RsaRefreshReads;
pub use start::RsaRefreshBatch;
pub(in crate::registry) use start::{members, order};
pub(in crate::registry) use steps::{apply, key_destroyed, leave};
