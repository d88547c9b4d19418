//! A node gives shares for one request only under one number of a session.

use std::collections::BTreeMap;

use warifu_protocol::wire::SignWork;
use warifu_protocol::{NodeId, RequestHash, SessionId, StoreId};

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise {
    requests: BTreeMap<(NodeId, StoreId, SessionId, u32), RequestHash>,
}

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, ground: &Ground<'_>) -> Result<(), String> {
        let Fact::ShareGiven(given) = fact else { return Ok(()) };
        let SignWork::Document { request, .. } = &given.item.work else { return Ok(()) };
        if ground.suspects.contains(&given.site) {
            return Ok(());
        }
        let (site, seq, hash) = (given.site, request.request.seq, request.request.hash());
        let before = self.requests.insert((site, given.store, request.request.session, seq), hash);
        if before.is_some_and(|before| before != hash) {
            return Err(format!("node {site} gave shares for two requests under number {seq} of one session"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn two_requests_under_one_number_at_one_site_are_a_breach() {
        let digest = warifu_protocol::DocumentDigest::new([0xee; 32]);
        let other = |site, nonce| given(site, nonce, |given| request_of(given).request.digest = digest);
        assert_eq!(check_all::<Promise>(&[given(1, 1, |_| {}), given(1, 2, |_| {}), other(2, 3)]), Ok(()));
        assert!(check_all::<Promise>(&[given(1, 1, |_| {}), other(1, 2)]).is_err());
    }
}
