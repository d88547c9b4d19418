//! What each search found, and whether it may be there. A report never contains a secret.

use std::collections::BTreeMap;

use warifu_protocol::NodeId;

use super::process::Mapping;
use super::search::Search;
use super::secrets::Secret;
use crate::report::Report;

/// Searches one node's memory, and adds a check for each find and each control.
pub(super) fn report_finds(node: NodeId, memory: &[Mapping], secrets: &[Secret], report: &mut Report) {
    let search = Search::new(secrets.iter().map(|secret| secret.bytes.as_slice()));
    let mut pieces: BTreeMap<(usize, &'static str), Vec<usize>> = BTreeMap::new();
    for mapping in memory {
        for (number, length) in search.pieces(&mapping.bytes) {
            pieces.entry((number, mapping.kind)).or_default().push(length);
        }
    }
    let bytes: usize = memory.iter().map(|mapping| mapping.bytes.len()).sum();
    report.note(&format!("memory searched for {} secrets", secrets.len()), bytes as f64 / 1e6, "MB");
    for (number, secret) in secrets.iter().enumerate() {
        if secret.is_control && secret.holders.contains(&node) {
            report.check(format!("the search finds the {}", secret.name), pieces.keys().any(|key| key.0 == number));
        }
    }
    for ((number, mapping), lengths) in pieces {
        let secret = &secrets[number];
        // A share on an idle stack was not wiped. Only chance would overwrite it before its epoch ends.
        let is_allowed = secret.holders.contains(&node) && (secret.is_control || mapping != "stack");
        report.check(format!("{}: {mapping}, pieces of {lengths:?} bytes", secret.name), is_allowed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::passes;

    #[test]
    fn search_passes_only_with_control_but_no_leftover() {
        let node = NodeId::new(1).expect("a node");
        let secrets = [
            Secret { is_control: true, ..Secret::new("control".to_owned(), b"abcdefgh".to_vec(), vec![node]) },
            Secret::new("old share".to_owned(), b"12345678".to_vec(), Vec::new()),
        ];
        for (bytes, expected) in [("abcdefgh", true), ("abcdefgh 87654321", false), ("", false)] {
            let memory = [Mapping { kind: "heap", bytes: bytes.into() }];
            assert_eq!(passes(|report| report_finds(node, &memory, &secrets, report)), expected, "{bytes}");
        }
    }

    #[test]
    fn a_share_in_use_may_be_on_the_heap_but_not_on_a_stack() {
        let node = NodeId::new(1).expect("a node");
        let secrets = [Secret::new("share".to_owned(), b"12345678".to_vec(), vec![node])];
        for (kind, expected) in [("heap", true), ("stack", false)] {
            let memory = [Mapping { kind, bytes: "12345678".into() }];
            assert_eq!(passes(|report| report_finds(node, &memory, &secrets, report)), expected, "{kind}");
        }
    }
}
