//! A node signs nothing between its start and its confirmation (confirmed).

use warifu_protocol::AuditEvent;

use super::evidence::AuditLog;
use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    for AuditLog { node, disk, entries } in &evidence.logs {
        let mut confirmed = false;
        for (position, entry) in entries.iter().enumerate() {
            match &entry.event {
                AuditEvent::Started { .. } => confirmed = false,
                AuditEvent::Confirmed { .. } => confirmed = true,
                AuditEvent::DocumentShare { .. } | AuditEvent::CsrShare { .. } => {
                    checked.look(confirmed, || {
                        format!("{disk}: entry {position} of node {node} is a share before its confirmation")
                    });
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{confirmed, counts, evidence, share, started, violations};

    #[test]
    fn share_before_start_confirmation_is_detected() {
        let mut evidence = evidence();
        evidence.logs[0].entries =
            vec![started(), confirmed(), share(1, 1, 1, 1), started(), confirmed(), share(1, 2, 2, 1)];
        assert_eq!(counts(check, &evidence), (2, 0));
        evidence.logs[0].entries = vec![started(), confirmed(), started(), share(1, 1, 1, 1)];
        assert_eq!(violations(check, &evidence), 1);
    }
}
