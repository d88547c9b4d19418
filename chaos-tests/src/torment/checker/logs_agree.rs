//! The raft logs of all nodes have the same entries in the same places, as far as each node applied them (raft: log
//! matching).

use std::collections::BTreeMap;

use warifu_node::replicated::raft::LogPosition;
use warifu_protocol::{NodeId, Sha256};

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let mut first: BTreeMap<u64, (NodeId, (LogPosition, Sha256))> = BTreeMap::new();
    for (node, entry) in evidence.applied_entries() {
        let index = entry.0.index;
        let (other, known) = *first.entry(index).or_insert((node, entry));
        checked.look(known == entry, || format!("nodes {other} and {node} have different entries at {index}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{counts, evidence, must_node, violations};

    #[test]
    fn conflicting_applied_entries_are_detected() {
        let entry = |term, content| (LogPosition { term, leader: 1, index: 5 }, Sha256::new([content; 32]));
        let mut evidence = evidence();
        evidence.states.iter_mut().for_each(|state| state.marks = [(5, Sha256::new([0; 32]))].into());
        evidence.raft = [(must_node(1), [(5, entry(1, 1))].into()), (must_node(2), [(5, entry(1, 1))].into())].into();
        assert_eq!(counts(check, &evidence), (2, 0));
        for other in [entry(1, 2), entry(2, 1)] {
            evidence.raft.insert(must_node(2), [(5, other)].into());
            assert_eq!(violations(check, &evidence), 1);
        }
        evidence.states[1].marks.clear();
        assert_eq!(violations(check, &evidence), 0);
    }
}
