//! The name, certificate or card that an order changed. An entry has only the order's hash, so its record is fetched.

use std::collections::BTreeMap;

use warifu_pages::{Text, text};
use warifu_pki::Certificate;
use warifu_protocol::audit_query::{Filter, PAGE_ROWS_MAX, Record, Records, kind_of};
use warifu_protocol::directory::Naming;
use warifu_protocol::{CertificateHash, CredentialId, Note, OrderCommand};

use super::auditor::Auditor;
use super::entries::{FoundEntry, kept_order};
use crate::progress::Silent;

const KINDS: [&str; 10] = [
    "credential-renamed",
    "names-recorded",
    "certificate-installed",
    "key-switched",
    "authenticator-bound",
    "authenticator-pending",
    "authenticator-handed-over",
    "authenticator-unbound",
    "authenticator-suspended",
    "authenticator-resumed",
];

impl Auditor {
    /// Adds the records of such orders to entries that are sorted by time. A holder's own card may read no records.
    pub(super) async fn add_orders(&self, filter: &Filter, entries: &mut [FoundEntry]) {
        let is_change = |found: &&mut FoundEntry| {
            let event = &found.entry.event;
            event.record().is_some() && KINDS.contains(&kind_of(event)) && found.labels.credential.is_some()
        };
        let wanted = Vec::from_iter(entries.iter_mut().filter(is_change));
        if wanted.is_empty() || (self.is_live() && !self.is_officers()) {
            return;
        }
        let is_found = |kind: &&str| wanted.iter().any(|found| kind_of(&found.entry.event) == *kind);
        let orders = Filter {
            from: wanted.first().map(|found| found.entry.at),
            to: wanted.last().map(|found| found.entry.at.plus(1)),
            kinds: KINDS.into_iter().filter(is_found).map(str::to_owned).collect(),
            ..filter.clone()
        };
        let answer = self.entries(&orders, Records::Include, PAGE_ROWS_MAX as usize, &Silent).await;
        let whole =
            answer.into_iter().flat_map(|found| found.entries).filter(|one| matches!(one.record, Record::Kept(_)));
        let records = BTreeMap::from_iter(whole.map(|one| (one.entry.event.record(), one.record)));
        for found in wanted {
            let missing = || Record::Missing { reason: "it was not read".to_owned() };
            found.record = records.get(&found.entry.event.record()).cloned().unwrap_or_else(missing);
        }
    }
}

/// Describes what the event of these entries changed for a credential, if its record was asked for.
pub(super) fn change(entries: &[&FoundEntry], credential: Option<CredentialId>) -> Option<Text> {
    let found = entries.iter().find(|found| found.record != Record::NotAsked)?;
    match kept_order(found) {
        Some(order) => of_order(&order.body.command, credential?),
        None => Some(text!("変更の内容は未確認（指示の原本を読めません）", "change unknown: its order was not read")),
    }
}

fn of_order(command: &OrderCommand, her: CredentialId) -> Option<Text> {
    let digits = |card: &CertificateHash| format!("{:.12}", card.to_string());
    let of_card = |card: String| text!("カード {card}", "card {card}");
    Some(match command {
        OrderCommand::Rename { subject, .. } => {
            let name = subject.common_name();
            let number = subject.serial_number();
            text!("変更後：{name}（登録番号 {number}）", "now {name}, number {number}")
        }
        OrderCommand::RecordNames { names, .. } => names.iter().rev().find_map(|naming| match naming {
            Naming::Holder { credential, kanji, kana } if *credential == her => {
                let names = Vec::from_iter(kanji.iter().chain(kana).map(Note::as_str)).join(" / ");
                Some(text!("変更後：{names}", "now {names}"))
            }
            _ => None,
        })?,
        OrderCommand::InstallCertificate { certificate, .. } | OrderCommand::SwitchKey { certificate, .. } => {
            let serial = hex::encode(Certificate::parse(certificate.as_slice()).ok()?.serial().as_bytes());
            text!("シリアル番号 {serial}", "serial {serial}")
        }
        OrderCommand::BindByHandover { binding, old_card, .. } => {
            of_card(format!("{} → {}", digits(old_card), digits(&binding.card)))
        }
        other => of_card(digits(&other.card()?)),
    })
}
