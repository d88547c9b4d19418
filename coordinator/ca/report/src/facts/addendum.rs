//! The facts that the format `warifu-report-v4` adds.

use serde::{Deserialize, Serialize};
use warifu_protocol::SpkiHash;

use super::renewals::Switch;
use super::stops::Stops;
use super::whole::Binding;

/// Only stored reports lack this.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Addendum {
    pub scope: Scope,
    pub stops: Stops,
    /// The next keys of all time that were generated and then cancelled.
    pub cancelled_keys: u64,
    /// Those of them that had shares in the period, each dated by its cancellation.
    pub cancellations: Vec<Switch>,
    /// The cards that were announced in the period, and were cancelled or still wait. They are not among the bindings.
    pub announced_cards: Vec<Binding>,
    /// The bindings with a notice period of which it is unknown whether they took effect.
    pub unconfirmed_bindings: u64,
    /// Exactly the form without names has this.
    pub withheld: Option<Withheld>,
}

/// Whom a report is about, and what it tells of them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Scope {
    /// The keys of the one CA whose holders it covers. Without any, it covers all holders.
    pub issuers: Vec<Issuer>,
    /// The credentials that a CA's report leaves out because they have no readable certificate, and so no CA.
    pub uncertified: u64,
    /// Those that it leaves out because a CA of the same name, but with another key, has certified them.
    pub under_other_keys: u64,
    pub without_names: bool,
}

impl Scope {
    /// Returns the words that follow the period in a terminal. They are empty for the whole report.
    #[must_use]
    pub fn described(&self) -> String {
        let named = |issuer: &Issuer| format!("{} (key {:.12})", issuer.subject, issuer.key.to_string());
        let issuers = Vec::from_iter(self.issuers.iter().map(named)).join(" and ");
        let limit = if issuers.is_empty() { issuers } else { format!(", for the holders of {issuers}") };
        format!("{limit}{}", if self.without_names { ", without names" } else { "" })
    }
}

/// One generation of an issuing CA.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Issuer {
    pub subject: String,
    pub key: SpkiHash,
}

/// The numbers of rows that the form without names leaves out.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Withheld {
    pub bindings: u64,
    /// Those of the bindings that name an application.
    pub applications: u64,
    pub announced_cards: u64,
    pub handovers: u64,
    pub revocations: u64,
    pub destructions: u64,
    /// `None` if they could not be read.
    pub listings: Option<u64>,
    /// This and the following are `None` if the registry could not be read.
    pub switches: Option<u64>,
    pub cancellations: Option<u64>,
    pub owed_revocations: Option<u64>,
}
