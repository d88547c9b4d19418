//! What each search found, and whether it may be there. A report never contains a secret.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use warifu_protocol::NodeId;

use super::process::Mapping;
use super::search::Search;
use super::secrets::Secret;
use crate::command::Outcome;

#[derive(Default, Serialize)]
pub(crate) struct Report {
    searches: Vec<Searched>,
}

/// One node's memory after one step.
#[derive(Serialize)]
struct Searched {
    after: &'static str,
    node: NodeId,
    bytes: usize,
    secrets: usize,
    finds: Vec<Find>,
    missed_controls: Vec<String>,
}

#[derive(Serialize)]
struct Find {
    secret: String,
    mapping: &'static str,
    /// The bytes of each piece.
    lengths: Vec<usize>,
    allowed: bool,
}

impl Report {
    pub(super) fn search(&mut self, after: &'static str, node: NodeId, memory: &[Mapping], secrets: &[Secret]) {
        let search = Search::new(secrets.iter().map(|secret| secret.bytes.as_slice()));
        let mut pieces: BTreeMap<(usize, &'static str), Vec<usize>> = BTreeMap::new();
        for mapping in memory {
            for (number, length) in search.pieces(&mapping.bytes) {
                pieces.entry((number, mapping.kind)).or_default().push(length);
            }
        }
        let mut missed_controls = Vec::new();
        for (number, secret) in secrets.iter().enumerate() {
            if secret.is_control && secret.holders.contains(&node) && pieces.keys().all(|key| key.0 != number) {
                missed_controls.push(secret.name.clone());
            }
        }
        let finds = Vec::from_iter(pieces.into_iter().map(|((number, mapping), lengths)| {
            let secret = &secrets[number];
            // A share on an idle stack was not wiped. Only chance would overwrite it before its epoch ends.
            let allowed = secret.holders.contains(&node) && (secret.is_control || mapping != "stack");
            Find { secret: secret.name.clone(), mapping, lengths, allowed }
        }));
        let bytes = memory.iter().map(|mapping| mapping.bytes.len()).sum();
        self.searches.push(Searched { after, node, bytes, secrets: secrets.len(), finds, missed_controls });
    }
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        let is_clean = |one: &Searched| one.missed_controls.is_empty() && one.finds.iter().all(|find| find.allowed);
        !self.searches.is_empty() && self.searches.iter().all(is_clean)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Searched { after, node, bytes, secrets, finds, missed_controls } in &self.searches {
            writeln!(f, "after {after}, node {node}: {} MB searched for {secrets} secrets", bytes / 1_000_000)?;
            for Find { secret, mapping, lengths, allowed } in finds {
                let verdict = if *allowed { "in use" } else { "LEFT  " };
                writeln!(f, "  {verdict}  {secret}: {mapping}, pieces of {lengths:?} bytes")?;
            }
            for control in missed_controls {
                writeln!(f, "  MISSED  {control}: the search must find it")?;
            }
        }
        f.write_str(if self.passes() { "passed" } else { "FAILED" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_passes_only_with_control_but_no_leftover() {
        let node = NodeId::new(1).expect("a node");
        let secrets = [
            Secret { is_control: true, ..Secret::new("control".to_owned(), b"abcdefgh".to_vec(), vec![node]) },
            Secret::new("old share".to_owned(), b"12345678".to_vec(), Vec::new()),
        ];
        for (memory, passes) in [("abcdefgh", true), ("abcdefgh 87654321", false), ("", false)] {
            let mut report = Report::default();
            assert!(!report.passes());
            report.search("a step", node, &[Mapping { kind: "heap", bytes: memory.into() }], &secrets);
            assert_eq!(report.passes(), passes, "{report}");
        }
    }

    #[test]
    fn a_share_in_use_may_be_on_the_heap_but_not_on_a_stack() {
        let node = NodeId::new(1).expect("a node");
        let secrets = [Secret::new("share".to_owned(), b"12345678".to_vec(), vec![node])];
        for (kind, passes) in [("heap", true), ("stack", false)] {
            let mut report = Report::default();
            report.search("a step", node, &[Mapping { kind, bytes: "12345678".into() }], &secrets);
            assert_eq!(report.passes(), passes, "{report}");
        }
    }
}
