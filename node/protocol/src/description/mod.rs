//! What an officer or a site's administrator reads before approving an order.
//!
//! An order has one [`Description`]: a headline and a list of facts, each in Japanese and English. `orders.rs` writes it
//! for every kind of order, and the other modules word the parts that several kinds share.

mod certificates;
mod clients;
mod cluster;
mod fact;
mod holders;
mod legacy;
mod orders;
mod reasons;
mod recovery_status;
mod renewal;
mod sources;
mod status_sources;
mod strict;
pub mod terms;
#[cfg(test)]
mod tests;

pub use cluster::node_change;
pub use legacy::legacy_notice;
pub use orders::OrderKind;
pub use sources::{CertificateFacts, KnownHolder, NoSources, Sources};

use self::fact::{Fact, lines};
use crate::language::{Language, Text, text};
use crate::{ClusterRecord, OrderBody, OrderCommand, UnixMillis};

/// An order in words.
pub struct Description {
    /// What the order does.
    pub headline: Text,
    /// The consequence that an officer must not overlook. A page shows it once for all orders of a kind.
    pub caution: Option<Text>,
    facts: Vec<Fact>,
    certificates: Vec<Fact>,
    change: Option<Change>,
}

/// The part of the cluster that an order replaces.
struct Change {
    before: Vec<Fact>,
    after: Vec<Fact>,
    consequence: Option<Fact>,
}

impl Description {
    /// Describes an order. Nothing is verified here, because every node judges the order again.
    #[must_use]
    pub fn of(command: &OrderCommand, sources: &dyn Sources) -> Self {
        let certificates = certificates::facts(&command.spec().certificates, sources);
        Self { certificates, ..orders::describe(command, sources) }
    }

    /// Returns the headline and the facts, except those that [`Self::japanese_warnings`] sets apart.
    #[must_use]
    pub fn lines(&self, language: Language) -> Vec<String> {
        let facts = match language {
            Language::Japanese => {
                let listed = self.facts.iter().filter(|fact| !fact.is_warning);
                lines(listed.chain(&self.certificates), language)
            }
            Language::English => lines(self.certificates.iter().chain(&self.facts), language),
        };
        let bullet = language.pick("・", "  ");
        let mut lines = vec![self.headline.get(language).to_owned()];
        lines.extend(facts.iter().map(|line| format!("{bullet}{line}")));
        lines
    }

    /// Returns the facts that a Japanese page shows in a banner. The English has them among its lines.
    #[must_use]
    pub fn japanese_warnings(&self) -> Vec<String> {
        lines(self.facts.iter().filter(|fact| fact.is_warning), Language::Japanese)
    }

    /// Lists what the order removes from [`Sources::cluster`] and adds to it. The list is empty for other orders.
    #[must_use]
    pub fn changes(&self, language: Language) -> Vec<String> {
        let Some(change) = &self.change else { return Vec::new() };
        let before = lines(&change.before, language);
        let after = lines(&change.after, language);
        // A language that has no words for this part must not say that nothing changes.
        if before.is_empty() && after.is_empty() {
            return Vec::new();
        }
        let removed = language.pick("【削除】", "- ");
        let added = language.pick("【追加】", "+ ");
        let mut changes = Vec::new();
        changes.extend(before.iter().filter(|line| !after.contains(line)).map(|line| format!("{removed}{line}")));
        changes.extend(after.iter().filter(|line| !before.contains(line)).map(|line| format!("{added}{line}")));
        changes.extend(lines(&change.consequence, language));
        if changes.is_empty() {
            changes.push(language.pick("変更はありません。", "nothing changes").to_owned());
        }
        changes
    }

    const fn new(headline: Text) -> Self {
        Self { headline, caution: None, facts: Vec::new(), certificates: Vec::new(), change: None }
    }

    fn fact(mut self, fact: impl Into<Fact>) -> Self {
        self.facts.push(fact.into());
        self
    }

    fn facts(mut self, facts: impl IntoIterator<Item = impl Into<Fact>>) -> Self {
        self.facts.extend(facts.into_iter().map(Into::into));
        self
    }

    /// Adds a [`Fact::english_only`].
    fn english_only(self, line: impl Into<String>) -> Self {
        self.fact(Fact::english_only(line))
    }

    fn caution(self, caution: Text) -> Self {
        Self { caution: Some(caution), ..self }
    }

    /// Adds the order's change to the cluster, if the reader knows the cluster.
    fn change(self, sources: &dyn Sources, compare: impl FnOnce(&ClusterRecord) -> Change) -> Self {
        Self { change: sources.cluster().map(compare), ..self }
    }
}

impl Change {
    const fn new(before: Vec<Fact>, after: Vec<Fact>) -> Self {
        Self { before, after, consequence: None }
    }
}

impl OrderBody {
    /// The order in words, one fact a line: what an officer reads before the key is used.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        self.describe_with(&NoSources)
    }

    /// As [`Self::describe`], with what the sources add.
    #[must_use]
    pub fn describe_with(&self, sources: &dyn Sources) -> Vec<String> {
        let mut lines = Description::of(&self.command, sources).lines(Language::English);
        let (version, id) = self.references();
        lines.extend(version);
        lines.extend([self.describe_expiry().en, id]);
        lines
    }

    /// Says until when the order can be approved.
    #[must_use]
    pub fn describe_expiry(&self) -> Text {
        let not_after = self.not_after;
        let in_japan = japan_time(not_after);
        text!("承認の期限：{in_japan}", "valid until {not_after}")
    }

    /// Returns the lines of [`Self::describe`] that give the version that the order was written for, and its identifier.
    #[must_use]
    pub fn references(&self) -> (Option<String>, String) {
        let version = match self.dealing_roster() {
            Some(roster) => Some(format!("written for the nodes of roster version {roster}")),
            None if self.command.is_stopping() => None,
            None => Some(format!("written for object version {}", self.object_version.0)),
        };
        (version, format!("order {} in cluster {}", self.id, self.cluster))
    }
}

impl ClusterRecord {
    /// Describes the changes to the current cluster; empty for an order of another kind.
    #[must_use]
    pub fn describe_change(&self, command: &OrderCommand) -> Vec<String> {
        Description::of(command, self).changes(Language::English)
    }
}

fn japan_time(at: UnixMillis) -> String {
    at.format_in_japan("%Y-%m-%d %H:%M:%S")
}
