//! All applied entries of a term are of one leader. This is what openraft keeps of raft's election safety: who is
//! elected cannot be asked, since a term may see two elections (`LeaderId` in `node/src/replicated/raft/types.rs`).

use std::collections::BTreeMap;

use warifu_node::replicated::raft::LogPosition;

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let mut leaders = BTreeMap::new();
    for (_, (LogPosition { term, leader, .. }, _)) in evidence.applied_entries() {
        let first = *leaders.entry(term).or_insert(leader);
        checked.look(first == leader, || format!("entries of nodes {first} and {leader} were applied in term {term}"));
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::Sha256;

    use super::*;
    use crate::torment::checker::testing::{counts, evidence, must_node};

    #[test]
    fn a_second_leader_of_a_term_is_seen_once_its_entry_is_applied() {
        let hash = Sha256::new([0; 32]);
        let entry = |term, leader, index| (index, (LogPosition { term, leader, index }, hash));
        let mut evidence = evidence();
        let log = [entry(2, 1, 4), entry(3, 2, 5), entry(3, 2, 6), entry(3, 5, 7)];
        evidence.raft = [(must_node(1), log.into())].into();
        for (applied, expected) in [(6, (3, 0)), (7, (4, 1))] {
            evidence.states[0].marks = [(applied, hash)].into();
            assert_eq!(counts(check, &evidence), expected);
        }
    }
}
