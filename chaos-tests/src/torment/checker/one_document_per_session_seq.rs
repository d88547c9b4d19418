//! A number of a session is used for one document only, at all nodes and for all clients.

use std::collections::BTreeMap;

use warifu_protocol::{AuditEvent, RequestHash, SessionId};

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let shares = evidence.events().filter_map(|(_, event)| match event {
        AuditEvent::DocumentShare { request, .. } => Some(&request.request),
        _ => None,
    });
    let mut used: BTreeMap<(SessionId, u32), RequestHash> = BTreeMap::new();
    for request in shares.chain(evidence.said.signed().map(|(request, _)| request)) {
        let hash = request.hash();
        let first = *used.entry((request.session, request.seq)).or_insert(hash);
        checked.look(first == hash, || {
            format!("number {} of session {} was used for two documents", request.seq, request.session)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{evidence, share, share_of, violations};

    #[test]
    fn a_number_that_two_sites_used_for_two_documents_is_seen() {
        let mut evidence = evidence();
        evidence.logs[0].entries = vec![share(1, 1, 1, 1)];
        evidence.logs[1].entries = vec![share(1, 1, 2, 2)];
        assert_eq!(violations(check, &evidence), 0);
        evidence.logs[2].entries = vec![share_of("another document", 1, 1, 3, 3)];
        assert_eq!(violations(check, &evidence), 1);
    }
}
