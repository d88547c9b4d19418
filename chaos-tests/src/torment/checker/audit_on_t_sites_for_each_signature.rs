//! Each signature is on record on the disks of t nodes (nothing leaves unaudited). Lost disks count: they were there
//! when it was made.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::{AuditEvent, NodeId, RequestHash};

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let mut sites: BTreeMap<RequestHash, BTreeSet<NodeId>> = BTreeMap::new();
    for (log, event) in evidence.events() {
        if let AuditEvent::DocumentShare { request, .. } = event {
            sites.entry(request.request.hash()).or_default().insert(log.node);
        }
    }
    for (request, _) in evidence.said.signed() {
        let at = sites.get(&request.hash()).cloned().unwrap_or_default();
        checked.look(at.len() >= evidence.threshold, || {
            format!("document {} was released, and only {at:?} have it on record", request.document_id)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{evidence, must_node, must_signed, share, violations};

    #[test]
    fn a_signature_with_too_few_entries_is_seen() {
        let mut evidence = evidence();
        evidence.said.requests = vec![must_signed(1, 1)];
        for node in 1..=3 {
            evidence.logs[node - 1].entries.push(share(1, 1, 1, node as u8));
        }
        assert_eq!(violations(check, &evidence), 0);
        evidence.logs[2].node = must_node(1);
        assert_eq!(violations(check, &evidence), 1, "a node counts once");
        evidence.logs[2].entries.clear();
        assert_eq!(violations(check, &evidence), 1);
    }
}
