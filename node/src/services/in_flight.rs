//! Ceremony messages in flight.
//!
//! A ceremony repeats a message every second or two until it has had its effect. On a slow link the copies would
//! compete with the original, and none of them would arrive.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use serde::Serialize;
use warifu_protocol::canonical::sha256;
use zeroize::Zeroizing;

/// The hashes of the messages that are being sent.
#[derive(Default)]
pub(super) struct InFlight(Mutex<BTreeSet<[u8; 32]>>);

/// A message counts as in flight until this is dropped.
pub(super) struct Sending<'a> {
    all: &'a InFlight,
    hash: [u8; 32],
}

impl InFlight {
    /// `None` while the same message is in flight.
    pub(super) fn begin(&self, message: &impl Serialize) -> Option<Sending<'_>> {
        let encoded = postcard::to_vec(message).expect("wire types have no sequences of unknown length");
        let hash = sha256(&Zeroizing::new(encoded));
        let is_new = self.0.lock().insert(hash);
        is_new.then(|| Sending { all: self, hash })
    }
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        self.all.0.lock().remove(&self.hash);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_sent_again_only_after_the_first_attempt_has_ended() {
        let in_flight = InFlight::default();
        let first = in_flight.begin(&(1, "round 2")).expect("nothing is in flight");
        for _ in 0..2 {
            assert!(in_flight.begin(&(1, "round 2")).is_none());
        }
        assert!(in_flight.begin(&(2, "round 2")).is_some(), "another recipient");
        drop(first);
        assert!(in_flight.begin(&(1, "round 2")).is_some());
    }
}
