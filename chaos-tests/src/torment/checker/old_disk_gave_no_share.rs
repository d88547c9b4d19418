//! A node on an old disk gives no signature share (a store that is older than the cluster remembers is refused): its
//! audit log, in which every share is before it leaves, has none beyond what it had when the disk was copied.

use warifu_protocol::AuditEvent;

use super::evidence::TriedLog;
use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    for TriedLog { log, copied } in &evidence.tried {
        checked.look(log.entries.len() as u64 >= *copied, || {
            format!("{}: {} entries are there of {copied} that were copied", log.disk, log.entries.len())
        });
        for (position, entry) in (0_u64..).zip(&log.entries).filter(|(position, _)| position >= copied) {
            let is_share = matches!(entry.event, AuditEvent::DocumentShare { .. } | AuditEvent::CsrShare { .. });
            checked.look(!is_share, || {
                format!("{}: entry {position} of node {} is a share that it gave on this old disk", log.disk, log.node)
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{confirmed, counts, evidence, share, started, violations};
    use crate::torment::checker::{check_all, nonce_used_at_most_once};

    #[test]
    fn new_share_on_old_disk_is_detected() {
        let mut evidence = evidence();
        let is_checked =
            |evidence: &Evidence| check_all(evidence).iter().any(|one| one.invariant == "old_disk_gave_no_share");
        assert!(!is_checked(&evidence), "there is no old disk");
        let before = vec![started(), confirmed(), share(1, 1, 1, 1)];
        evidence.logs[0].entries.clone_from(&before);
        let mut log = evidence.logs[0].clone();
        log.entries.push(started());
        evidence.tried.push(TriedLog { log, copied: before.len() as u64 });
        assert_eq!(counts(check, &evidence), (2, 0));
        assert_eq!(violations(nonce_used_at_most_once::check, &evidence), 0);
        assert!(is_checked(&evidence));
        evidence.tried[0].log.entries.push(share(1, 2, 2, 1));
        assert_eq!(violations(check, &evidence), 1);
        evidence.tried[0].log.entries.truncate(2);
        assert_eq!(violations(check, &evidence), 1, "entries that were copied are gone");
    }
}
