//! The promise that one id never gets two different signatures.
//!
//! An id is free again after a logout, and after the expiry of the session that signed it. Until then:
//!
//! - **The application** gets one signature under it, and only for the content that was signed.
//! - **The cluster** makes a second signature only if the first was never handed out and cannot be had again: its request
//!   is too old for the nodes, or a login has ended its session after a crash or after a last try.

use std::collections::BTreeMap;

use warifu_protocol::limits::RSA_REQUEST_AGE_MILLIS_MAX;
use warifu_protocol::{DocumentDigest, Request, UnixMillis};

use super::Response;

pub(crate) const ONE_SIGNATURE_PER_ID: &str = "one_id_gets_one_signature";
/// Without it, an agent that signs nothing would pass.
pub(crate) const DOCUMENTS_GET_SIGNED: &str = "agent_signs_once_faults_are_off";

/// One request on its way to one coordinator.
pub(super) struct Sent {
    pub(super) job: u64,
    pub(super) request: Request,
    /// The end of its session, or the logout before that.
    pub(super) binds_until: UnixMillis,
    pub(super) had_last_try: bool,
}

#[derive(Default)]
pub(super) struct History {
    pub(super) sent: Vec<Sent>,
    /// The signatures that the application got in hexadecimal, each with the id and the content that it asked for.
    pub(super) handed_out: Vec<(String, String, DocumentDigest)>,
}

impl History {
    /// Two signatures for the application are two of the cluster whose first was handed out, so one comparison judges both.
    pub(super) fn judge(&self, responses: &BTreeMap<u64, Option<Response>>) -> Result<(), String> {
        let signature = |sent: &Sent| Some(hex::encode(responses.get(&sent.job)?.as_ref()?.as_ref().ok()?));
        let signed = Vec::from_iter(self.sent.iter().filter_map(|sent| Some((signature(sent)?, sent))));
        for (given, id, digest) in &self.handed_out {
            let is_for_it = |request: &Request| request.document_id.as_str() == id && request.digest == *digest;
            if !signed.iter().any(|(signature, sent)| signature == given && is_for_it(&sent.request)) {
                return Err(format!("{id} got the signature of other content"));
            }
        }
        for (position, (signature, first)) in signed.iter().enumerate() {
            let was_handed_out = self.handed_out.iter().any(|(given, ..)| given == signature);
            for (other, Sent { request: second, .. }) in &signed[position..] {
                let Request { document_id: id, signing_time, session, .. } = &first.request;
                // A signing time is rounded down to a second.
                let is_free = second.signing_time.plus(1_000) > first.binds_until;
                let is_lost = second.signing_time >= signing_time.plus(RSA_REQUEST_AGE_MILLIS_MAX)
                    || second.session != *session && first.had_last_try;
                if other != signature && second.document_id == *id && !is_free && (was_handed_out || !is_lost) {
                    let first = if was_handed_out { "the application has" } else { "could still be had" };
                    return Err(format!("the cluster signed {id} again, although it had a signature that {first}"));
                }
            }
        }
        Ok(())
    }
}
