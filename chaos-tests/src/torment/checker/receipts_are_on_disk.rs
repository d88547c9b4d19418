//! An acknowledged stop has as many receipts as it takes, each signed by its node and on that node's disk (only with
//! durable, signed receipts).

use std::collections::BTreeSet;

use warifu_protocol::{AuditEvent, NodeId, StopId};

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let mut on_disk: BTreeSet<(NodeId, StopId)> = BTreeSet::new();
    for (log, event) in evidence.events() {
        if let AuditEvent::ReceiptGiven { receipt } = event {
            on_disk.insert((log.node, receipt.stop));
        }
    }
    for stop in &evidence.said.stopped {
        let mut good = BTreeSet::new();
        for receipt in
            stop.receipts.iter().filter(|receipt| receipt.body.stop == stop.stop && receipt.body.object == stop.object)
        {
            if evidence.is_signed(receipt) && on_disk.contains(&(receipt.node, stop.stop)) {
                good.insert(receipt.node);
            }
        }
        let (object, needed) = (stop.object, stop.needed);
        checked.look(good.len() as u64 >= needed, || {
            format!(
                "the stop of {object} was acknowledged, but of the {needed} receipts needed only those of {good:?} \
                 are on disk"
            )
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{acknowledged, counts, evidence, violations};

    #[test]
    fn a_receipt_that_is_on_no_disk_is_seen() {
        let mut evidence = evidence();
        acknowledged(&mut evidence, 1, 4);
        assert_eq!(counts(check, &evidence), (1, 0));
        evidence.logs[3].entries.clear();
        assert_eq!(violations(check, &evidence), 1);
    }

    #[test]
    fn a_receipt_under_another_key_is_seen() {
        let mut evidence = evidence();
        acknowledged(&mut evidence, 1, 4);
        evidence.identities.clear();
        assert_eq!(violations(check, &evidence), 1);
    }
}
