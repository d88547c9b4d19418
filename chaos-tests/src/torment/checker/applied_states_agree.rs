//! All nodes applied the same entries with the same outcome and had the same state after each of them (raft: state
//! machine safety).

use std::collections::BTreeMap;

use warifu_protocol::{AuditEvent, NodeId, Sha256};

use super::{Checked, Evidence};

/// The run waits until all nodes are at one entry, but they log checkpoints by themselves while they are killed in turn.
const ENTRIES_DURING_THE_KILL_MAX: u64 = 5;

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
    let last = evidence.states.iter().map(|state| state.marks.keys().next_back()).collect::<Vec<_>>();
    let are_level = match (last.iter().min().copied().flatten(), last.iter().max().copied().flatten()) {
        (Some(lowest), Some(highest)) => highest - lowest <= ENTRIES_DURING_THE_KILL_MAX,
        (lowest, highest) => lowest == highest,
    };
    checked.look(are_level, || format!("the nodes ended far apart: {last:?}"));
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
        assert_eq!(violations(check, &evidence), 2, "and the others are behind");
        for (ahead, expected) in [(ENTRIES_DURING_THE_KILL_MAX, 0), (ENTRIES_DURING_THE_KILL_MAX + 1, 1)] {
            evidence.states.iter_mut().for_each(|state| state.marks = [(1, Sha256::new([1; 32]))].into());
            evidence.states[0].marks.insert(1 + ahead, Sha256::new([2; 32]));
            assert_eq!(violations(check, &evidence), expected, "{ahead} entries ahead");
        }
        evidence.states.iter_mut().for_each(|state| state.marks.clear());

        evidence.states[1].root = Sha256::new([9; 32]);
        assert_eq!(violations(check, &evidence), 1);
    }
}
