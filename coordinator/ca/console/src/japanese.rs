//! Renders an order's [`Description`] in Japanese, with what the console knows about its holders.

use std::collections::BTreeMap;

use warifu_core::coordinator_reserve;
use warifu_core::describe::{Certificates, consequences};
use warifu_core::officer_reserve::shortages_after;
use warifu_desk::inbox::Item;
use warifu_desk::orders::{HolderLookup, OrderFile};
use warifu_pages::{Language, Text, notes};
use warifu_protocol::description::{CertificateFacts, Description, KnownHolder, Sources};
use warifu_protocol::{Blob, ClusterRecord, CredentialId, Enrolment, Note, Policy, SessionId, Statement};
use warifu_report::facts::policy_settings;

use crate::widgets::joined;
use crate::words;

/// Names an item of the inbox in a list.
pub(crate) fn title(item: &Item) -> Text {
    let japanese = item.order.as_ref().map(|order| Description::of(&order.0.body.command, &Notes).headline.ja);
    Text { ja: japanese.unwrap_or_default(), en: item.title.clone() }
}

/// The only source that a headline needs.
struct Notes;

impl Sources for Notes {
    fn japanese_note(&self, note: &Note) -> String {
        notes::shown(Language::Japanese, note.as_str())
    }
}

/// The Japanese counterpart of a [`Review`](warifu_desk::orders::Review).
pub(crate) struct Reading {
    pub(crate) description: Vec<String>,
    pub(crate) changes: Vec<String>,
    pub(crate) warnings: Vec<String>,
}

/// Describes the orders of one page.
pub(crate) struct Reader<'a> {
    cluster: &'a ClusterRecord,
    lookup: &'a HolderLookup,
    enrolled: BTreeMap<CredentialId, &'a Enrolment>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(cluster: &'a ClusterRecord, lookup: &'a HolderLookup, orders: &'a [OrderFile]) -> Self {
        let enrolments = orders.iter().filter_map(|order| order.0.body.command.ordered_keys()).flatten();
        Self { cluster, lookup, enrolled: enrolments.map(|one| (one.credential, one)).collect() }
    }

    pub(crate) fn read(&self, OrderFile(order, named): &OrderFile) -> Reading {
        let command = &order.body.command;
        let described = Description::of(command, self);
        let mut description = described.lines(Language::Japanese);
        let short = shortages_after(self.cluster, command);
        let mut warnings =
            Vec::from_iter(short.into_iter().map(|one| format!("この指示の後は、{}", words::shortage(one).ja)));
        if coordinator_reserve::warning_after(self.cluster, command).is_some() {
            warnings.push(
                "この指示の後は、予備のコーディネーターがありません。残る 1 台が止まると、誰も署名できません。"
                    .to_owned(),
            );
        }
        warnings.extend(described.japanese_warnings());
        if let Some(credential) = command.credential() {
            let row = self.lookup.row(credential);
            // Otherwise the heading has the holder, on the sites' word.
            if !matches!(row, Some((_, true))) {
                description.push(format!("・クレデンシャル：{credential}"));
                description.extend(
                    named
                        .iter()
                        .map(|named| format!("・指示が指名する加入者：{} {}", named.holder, joined(&named.subject))),
                );
            }
            if let (Some(named), Some((row, _))) = (named, row)
                && named.holder != row.holder
            {
                warnings.push(format!(
                    "指示は {} を指名していますが、鍵は {} のものです。理由が分かるまで承認しないでください。",
                    named.holder, row.holder
                ));
            }
        }
        description.push(order.body.describe_expiry().ja);
        let mut changes = described.changes(Language::Japanese);
        changes.extend(consequences(self.cluster, &order.body, Language::Japanese));
        Reading { description, changes, warnings }
    }
}

impl Sources for Reader<'_> {
    fn cluster(&self) -> Option<&ClusterRecord> {
        Some(self.cluster)
    }

    fn certificate(&self, der: &Blob) -> Option<Result<CertificateFacts, String>> {
        Certificates.certificate(der)
    }

    fn holder(&self, credential: CredentialId) -> Option<KnownHolder<'_>> {
        match self.lookup.row(credential) {
            Some((row, true)) => Some(KnownHolder::Signed(row)),
            Some((row, false)) => Some(KnownHolder::Unsigned(row)),
            None => self.enrolled.get(&credential).copied().map(KnownHolder::Enrolling),
        }
    }

    fn session(&self, session: SessionId) -> Option<&Statement> {
        self.lookup.session(session)
    }

    fn japanese_note(&self, note: &Note) -> String {
        Notes.japanese_note(note)
    }

    fn japanese_licence(&self, role: &str) -> String {
        words::licence(Language::Japanese, role).to_owned()
    }

    fn japanese_settings(&self, policy: &Policy) -> Vec<String> {
        policy_settings(policy).iter().map(|(name, value)| format!("{}：{}", name.ja, value.ja)).collect()
    }
}
