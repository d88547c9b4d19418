//! All nodes applied the same entries with the same outcome and had the same state after each of them (raft: state
//! machine safety).

use std::collections::BTreeMap;

use warifu_protocol::{AuditEvent, NodeId, Sha256};

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let mut entries: BTreeMap<u64, (NodeId, Sha256, String)> = BTreeMap::new();
    for (log, event) in evidence.events() {
        // Under index 0 a node records what it refused and did not bring into the log.
        if let AuditEvent::EntryApplied { index: index @ 1.., entry, refusal, .. } = event {
            let (first, bytes, outcome) =
                entries.entry(*index).or_insert_with(|| (log.node, *entry, format!("{refusal:?}")));
            checked.look(bytes == entry && *outcome == format!("{refusal:?}"), || {
                format!(
                    "nodes {first} and {} applied different entries at {index}, or with different outcomes",
                    log.node
                )
            });
        }
    }
    let mut marks: BTreeMap<u64, (NodeId, Sha256)> = BTreeMap::new();
    let mut roots: BTreeMap<&[u8], (NodeId, Sha256)> = BTreeMap::new();
    for state in &evidence.states {
        for (index, mark) in &state.marks {
            let (first, known) = *marks.entry(*index).or_insert((state.node, *mark));
            checked.look(known == *mark, || {
                format!("nodes {first} and {} had different states after entry {index}", state.node)
            });
        }
        let (first, known) = *roots.entry(&state.position).or_insert((state.node, state.root));
        checked.look(known == state.root, || {
            format!("nodes {first} and {} ended at one position with different roots", state.node)
        });
    }
    // A node may be past that entry, because the nodes log checkpoints by themselves while they are killed in turn.
    if let Some(level) = evidence.level {
        for state in &evidence.states {
            let last = state.last_applied();
            checked.look(last >= level, || {
                format!("node {} had applied entry {level}, but its disk ends at entry {last}", state.node)
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{applied, evidence, violations};

    #[test]
    fn sites_that_applied_different_entries_or_had_different_states_are_seen() {
        let mut evidence = evidence();
        evidence.logs[0].entries = vec![applied(1, 1), applied(2, 2)];
        evidence.logs[1].entries = vec![applied(2, 2)];
        assert_eq!(violations(check, &evidence), 0);
        evidence.logs[1].entries = vec![applied(2, 3)];
        assert_eq!(violations(check, &evidence), 1);
        evidence.logs[1].entries.clear();
        evidence.logs[2].entries = vec![applied(0, 1)];
        evidence.logs[3].entries = vec![applied(0, 2)];
        assert_eq!(violations(check, &evidence), 0, "neither is an entry of the log");

        evidence.states[0].marks = [(1, Sha256::new([1; 32]))].into();
        evidence.states[1].marks = [(1, Sha256::new([2; 32]))].into();
        assert_eq!(violations(check, &evidence), 1);
        evidence.states.iter_mut().for_each(|state| state.marks.clear());

        evidence.states[1].root = Sha256::new([9; 32]);
        assert_eq!(violations(check, &evidence), 1);
    }

    #[test]
    fn a_disk_that_lacks_an_entry_which_all_nodes_had_applied_is_seen() {
        let mut evidence = Evidence { level: Some(7), ..evidence() };
        let mark = Sha256::new([1; 32]);
        evidence.states.iter_mut().for_each(|state| state.marks = [(6, mark), (7, mark)].into());
        evidence.states[0].marks.insert(8, mark);
        assert_eq!(violations(check, &evidence), 0, "an entry was logged during the kill");
        evidence.states[1].marks.remove(&7);
        assert_eq!(violations(check, &evidence), 1);
        evidence.states[2].marks.clear();
        assert_eq!(violations(check, &evidence), 2);
    }
}
