//! The facts that the format `warifu-report-v2` adds.

use serde::{Deserialize, Serialize};
use warifu_pages::{Text, text};
use warifu_protocol::card_status::StatusSource;
use warifu_protocol::{
    CertificateHash, Name, NodeId, OrderId, Period as Month, Retention, RetentionOrder, RosterNames, UnixMillis,
};

use super::addendum::Addendum;
use super::changes::ClusterChange;
use super::renewals::Renewals;
use super::roster::StrictRoster;
use super::whole::Holder;
use crate::time::Period;

/// A report of the first format has none of these.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Supplement {
    /// The cluster's name in its genesis.
    pub service: String,
    /// The facts' `gaps`, in both languages.
    pub gaps: Vec<Unread>,
    /// The gaps in the logs of stores that have left. The other logs have every signature and command of that time.
    pub retired_logs: Vec<Unread>,
    /// `None` if the keys' histories could not be read. The number of refreshed keys is then unknown too.
    pub listings: Option<Vec<Listing>>,
    /// Suspended keys whose certificate a CRL has listed.
    pub listed_keys: u64,
    pub retained: Retained,
    /// The most sites that the roster had in the period.
    pub sites_max: usize,
    /// Exactly the report of a strict cluster has this, and with it the third format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strict: Option<StrictRoster>,
    /// This needs the third format too. Only stored reports lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewals: Option<Renewals>,
    /// A part of the cluster's record that its JSON omits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub status_sources: Vec<StatusSource>,
    /// Another such part.
    #[serde(default, skip_serializing_if = "RosterNames::is_empty")]
    pub names: RosterNames,
    /// Exactly the fourth format has this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addendum: Option<Addendum>,
}

/// A reason why entries may be missing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Unread {
    pub node: Option<NodeId>,
    pub reason: Text,
}

/// A certificate that its CA has revoked by a CRL.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Listing {
    pub holder: Holder,
    pub certificate: CertificateHash,
    /// The time at which the cluster got the CRL, and stopped the key. `None` if an order had ended the key before.
    pub at: Option<UnixMillis>,
    /// The date of revocation, if an active CRL still has it.
    pub revoked_at: Option<UnixMillis>,
    /// Documents that got a partial signature under this certificate from that date on. After a compromise, those under
    /// any certificate of its key count.
    pub later_documents: u64,
}

/// The records that no longer exist.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Retained {
    /// The latest month of which an order has erased entries or cards' certificates.
    pub erased_through: Option<Month>,
    /// True if the rule kept no cards' certificates during a part of the period.
    pub has_dropped_cards: bool,
}

/// An applied order about retention.
#[derive(Clone, Debug)]
pub struct RetentionChange {
    pub at: UnixMillis,
    pub id: OrderId,
    pub officers: Vec<Name>,
    pub consents: Vec<NodeId>,
    pub order: RetentionOrder,
}

impl Retained {
    /// `sites` has each site's record, and `orders` those up to the end of the period, in sequence.
    #[must_use]
    pub fn of(sites: &[Retention], orders: &[RetentionChange], period: Period) -> Self {
        let erased = sites
            .iter()
            .flat_map(|site| site.cards_erased.iter().map(|erasure| erasure.through).chain(site.log_erased_through));
        let mut has_dropped_cards = false;
        for RetentionChange { at, order, .. } in orders {
            if let RetentionOrder::Set { rule } = order {
                has_dropped_cards = !rule.keeps_cards() || (has_dropped_cards && *at > period.from);
            }
        }
        Self { erased_through: erased.max(), has_dropped_cards }
    }
}

impl From<&RetentionChange> for ClusterChange {
    fn from(change: &RetentionChange) -> Self {
        let difference = match change.order {
            RetentionOrder::Set { rule } => {
                let (logs, cards) = (rule.log_years, rule.card_years);
                text!(
                    "保存期間をログ {logs} 年、カードの証明書 {cards} 年に変更",
                    "Retention set to {logs} years for logs, and {cards} for cards' certificates"
                )
            }
            RetentionOrder::EraseCards { through } => {
                text!("{through} までのカードの証明書を消去", "Cards' certificates through {through} erased")
            }
            RetentionOrder::EraseLog { through } => {
                text!("{through} までのログを消去", "Logs through {through} erased")
            }
        };
        let RetentionChange { at, id, officers, consents, .. } = change.clone();
        Self { at: Some(at), order: id, officers, consents, differences: vec![difference] }
    }
}
