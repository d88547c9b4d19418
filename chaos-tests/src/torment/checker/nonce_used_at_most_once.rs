//! No nonce is on record twice (RFC 9591, section 5.2: a nonce that is used twice gives the key share away), not even
//! across the disks of a node.

use std::collections::BTreeMap;

use warifu_protocol::{AuditEvent, NodeId, NonceId};

use super::{Checked, Evidence};

/// Parts of RSA signatures take none.
const OF_RSA_KEYS: NonceId = NonceId::new([0; NonceId::LEN]);

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let mut used: BTreeMap<(NodeId, NonceId), &str> = BTreeMap::new();
    for (log, event) in evidence.events() {
        if let AuditEvent::DocumentShare { nonce, .. } | AuditEvent::CsrShare { nonce, .. } = event
            && *nonce != OF_RSA_KEYS
        {
            let before = used.insert((log.node, *nonce), &log.disk);
            checked.look(before.is_none(), || {
                format!("node {} used nonce {nonce:?} twice: {before:?}, {}", log.node, log.disk)
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{counts, evidence, must_node, share, violations};

    #[test]
    fn a_nonce_that_is_used_again_is_seen_also_on_another_disk_of_the_site() {
        let mut evidence = evidence();
        evidence.logs[0].entries = vec![share(1, 1, 7, 1), share(1, 2, 8, 1)];
        evidence.logs[1].entries = vec![share(1, 1, 7, 2)];
        assert_eq!(counts(check, &evidence), (3, 0), "another node's nonces are others");
        evidence.logs[1].node = must_node(1);
        assert_eq!(violations(check, &evidence), 1);
    }
}
