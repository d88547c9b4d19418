//! Findings, and the rules for facts that could not be read.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use warifu_pages::{Text, grouped, text};
use warifu_protocol::{NodeId, UnixMillis};

use crate::facts::{Facts, Keys};
use crate::time::japan_time;

/// One thing that was found for a criterion.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Finding {
    pub outcome: Outcome,
    pub text: Text,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// A check succeeded.
    Passed,
    /// A check failed.
    Failed,
    /// The data for a check could not be read. This never counts as passed.
    Unknown,
    /// The text is a statement that only a person can confirm.
    ToAttest,
    /// The text informs and decides nothing.
    Note,
}

/// Displays a count with commas between thousands.
#[derive(Clone, Copy)]
pub(super) struct Number(pub(super) u64);

impl Number {
    pub(super) fn of<T>(items: impl IntoIterator<Item = T>) -> Self {
        Self(items.into_iter().count() as u64)
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&grouped(self.0))
    }
}

pub(super) fn listed<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// The findings for one criterion.
#[derive(Default)]
pub(super) struct Findings(pub(super) Vec<Finding>);

impl Findings {
    pub(super) fn add(&mut self, outcome: Outcome, text: Text) {
        self.0.push(Finding { outcome, text });
    }

    pub(super) fn check(&mut self, holds: bool, text: Text) {
        self.add(if holds { Outcome::Passed } else { Outcome::Failed }, text);
    }

    pub(super) fn pass(&mut self, text: Text) {
        self.add(Outcome::Passed, text);
    }

    pub(super) fn fail(&mut self, text: Text) {
        self.add(Outcome::Failed, text);
    }

    pub(super) fn unknown(&mut self, text: Text) {
        self.add(Outcome::Unknown, text);
    }

    pub(super) fn attest(&mut self, text: Text) {
        self.add(Outcome::ToAttest, text);
    }

    pub(super) fn note(&mut self, text: Text) {
        self.add(Outcome::Note, text);
    }

    /// Judges what is still owed by its deadlines. A person attests what is due, and what is overdue fails.
    pub(super) fn deadlines(&mut self, facts: &Facts, Text { ja, en }: &Text, all: impl Iterator<Item = UnixMillis>) {
        let (overdue, due): (Vec<_>, Vec<_>) = all.partition(|deadline| *deadline <= facts.prepared_at);
        // The exact time would tie a report without names to one entry of the public CRL.
        let shown =
            |at: UnixMillis| if facts.is_without_names() { at.format_in_japan("%Y-%m-%d") } else { japan_time(at) };
        if let Some(first) = overdue.iter().copied().min().map(shown) {
            let count = Number::of(&overdue);
            // What seems to be missing may be in a log or CRL that was not read.
            let is_certain = facts.has_every_log() && facts.crls.is_some();
            self.add(
                if is_certain { Outcome::Failed } else { Outcome::Unknown },
                text!(
                    "期限を過ぎた{ja}: {count} 件（最も早い期限は {first}）。",
                    "{en} that are overdue: {count}, the first since {first}."
                ),
            );
        }
        if let Some(first) = due.iter().copied().min().map(shown) {
            let count = Number::of(&due);
            self.attest(text!(
                "期限内の{ja} {count} 件は、手続中である（最も早い期限は {first}）。",
                "{en} that are under way: {count}, the first due by {first}."
            ));
        }
    }

    /// Returns the keys, or records that they are unknown.
    pub(super) fn keys<'a>(&mut self, facts: &'a Facts) -> Option<&'a Keys> {
        if facts.keys.is_none() {
            self.unknown(text!("鍵の登録簿を読み取れなかった。", "The registry of keys could not be read."));
        }
        facts.keys.as_ref()
    }

    /// Records the sites that did not describe themselves.
    pub(super) fn need_sites(&mut self, facts: &Facts) {
        let unheard = listed(facts.unheard());
        if !unheard.is_empty() {
            self.unknown(text!("状態を確認できなかったのは、拠点 {unheard}。", "Sites not heard: {unheard}."));
        }
    }

    /// Records the logs that were not read in full.
    pub(super) fn need_logs(&mut self, facts: &Facts) {
        let nodes = listed(facts.gaps.iter().filter_map(|gap| gap.node).collect::<BTreeSet<NodeId>>());
        if !nodes.is_empty() {
            self.unknown(text!(
                "監査ログを全部は読み取れなかったのは、拠点 {nodes}。",
                "Sites whose audit log was not read in full: {nodes}."
            ));
        }
        if facts.gaps.iter().any(|gap| gap.node.is_none()) {
            self.unknown(text!("期間内の記録の一部を読み取っていない。", "Some entries of the period were not read."));
        }
    }
}
