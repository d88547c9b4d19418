//! Rules for every kind of order. The console's `order_texts` pins the words themselves.

use std::collections::{BTreeMap, BTreeSet};

use warifu_testkit::{Officers, assert_each_variant, golden};

use super::*;
use crate::audit_query::is_kind;
use crate::{Blob, Command, LogEntry, Policy};

/// The released kinds whose golden sample has facts in one language only, with their number. It may only shrink.
const IN_ONE_LANGUAGE: &[(&str, usize)] = &[
    ("anchors-updated", 2),
    ("authenticator-bound", 3),
    ("authenticator-pending", 3),
    ("authenticator-resumed", 2),
    ("authenticator-suspended", 1),
    ("authenticator-unbound", 1),
    ("cards-erased", 1),
    ("certificate-installed", 1),
    ("credential-annotated", 2),
    ("credential-destroyed", 1),
    ("credential-renamed", 3),
    ("crl-set-announced", 2),
    ("enrol-at-sites", 1),
    ("facility-ended", 1),
    ("import-ordered", 4),
    ("log-erased", 1),
    ("minority-threshold-set", 3),
    ("new-keys-dealt", 1),
    ("policy-updated", 1),
    ("refresh-of-all-ordered", 1),
    ("retention-set", 1),
    ("roster-updated", 1),
    ("session-closed-by-order", 1),
    ("store-replaced", 4),
    ("terminal-retired", 1),
];

/// Sources that make a description include its certificates and changes.
struct Console(ClusterRecord);

impl Sources for Console {
    fn cluster(&self) -> Option<&ClusterRecord> {
        Some(&self.0)
    }

    fn certificate(&self, _: &Blob) -> Option<Result<CertificateFacts, String>> {
        Some(Err("it is a sample".to_owned()))
    }

    fn japanese_settings(&self, _: &Policy) -> Vec<String> {
        vec!["設定".to_owned()]
    }
}

fn commands() -> Vec<OrderCommand> {
    let commands = Vec::from_iter(golden::<LogEntry>().into_iter().filter_map(|entry| match entry.command {
        Command::Order(order) => Some(order.body.command),
        _ => None,
    }));
    assert_each_variant::<OrderCommand>(&commands, "");
    commands
}

fn founded() -> ClusterRecord {
    // The testkit's types are those of another build of this crate.
    let officers = Officers::default();
    let json = serde_json::to_string(&officers.sign_genesis(officers.genesis_body())).expect("JSON");
    ClusterRecord::founded(&crate::Genesis::new(serde_json::from_str(&json).expect("a genesis")).expect("valid"))
}

#[test]
fn every_new_fact_is_in_both_languages() {
    let sources = Console(founded());
    let mut found = BTreeMap::new();
    for command in commands() {
        let Description { mut facts, certificates, change, .. } = Description::of(&command, &sources);
        facts.extend(certificates);
        if let Some(Change { before, after, consequence }) = change {
            facts.extend(before.into_iter().chain(after).chain(consequence));
        }
        let count = facts.iter().filter(|fact| fact.japanese.is_empty() || fact.english.is_empty()).count();
        if count > 0 {
            let most = found.entry(command.kind()).or_default();
            *most = count.max(*most);
        }
    }
    assert_eq!(Vec::from_iter(found), IN_ONE_LANGUAGE, "write each new fact with `text!`");
}

#[test]
fn every_kind_is_searchable_with_title() {
    let kinds = BTreeSet::from_iter(commands().iter().map(OrderCommand::kind));
    assert_eq!(kinds, OrderKind::ALL.iter().map(|kind| kind.name()).collect());
    assert_eq!(kinds.iter().find(|kind| !is_kind(kind)), None);
}
