//! What a person's page shows beside her record. A part that cannot be read is named, and hides no other.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;
use warifu_api::{ApiClient, CredentialEvent};
use warifu_pages::{Text, text};
use warifu_pki::folding::is_same_name;
use warifu_protocol::CredentialId;

use crate::directory::{HolderRow, Search, find_all};
use crate::inbox::{Inbox, Item, Scope};
use crate::orders::Desk;

const PART_DEADLINE: Duration = Duration::from_secs(5);
/// Matches of a name or number that are compared with hers.
const MATCHES_MAX: usize = 200;

/// Her orders, history and namesakes. They are only shown, so a coordinator's word is enough.
#[derive(Debug, Default)]
pub struct Related {
    pub open_orders: Vec<Item>,
    /// Other holders with her number or name. Nothing links two identifiers, so a person must tell whether one is hers.
    pub similar: Vec<HolderRow>,
    /// The oldest event first.
    pub history: Vec<CredentialEvent>,
    /// The parts that are missing.
    pub gaps: Vec<Text>,
}

impl Related {
    /// Reads them for a holder with these credentials, the oldest first.
    pub async fn ask(desk: &Desk, client: &ApiClient, row: &HolderRow, credentials: &[CredentialId]) -> Self {
        let (open_orders, similar) =
            tokio::join!(in_time(open_orders(desk, credentials)), in_time(similar(client, row)));
        let mut gaps = Vec::new();
        if open_orders.is_none() {
            gaps.push(text!(
                "承認箱を読めないため、処理中の指示は未確認です。",
                "NOT CHECKED: her open orders. The inbox cannot be read."
            ));
        }
        if similar.is_none() {
            gaps.push(text!(
                "検索できないため、番号か氏名が同じ別の ID は未確認です。",
                "NOT CHECKED: other identifiers with her number or name. The search failed."
            ));
        }
        let mut history = Vec::new();
        for credential in credentials {
            match in_time(async { client.history(*credential).await.ok() }).await {
                Some(events) => history.extend(events),
                None => gaps.push(text!(
                    "クレデンシャル {credential} の履歴を読めないため、その分は表示していません。",
                    "The history of credential {credential} cannot be read, and is missing below."
                )),
            }
        }
        Self { open_orders: open_orders.unwrap_or_default(), similar: similar.unwrap_or_default(), history, gaps }
    }
}

async fn in_time<T>(part: impl Future<Output = Option<T>>) -> Option<T> {
    timeout(PART_DEADLINE, part).await.ok()?
}

async fn open_orders(desk: &Desk, credentials: &[CredentialId]) -> Option<Vec<Item>> {
    let inbox = Inbox::open(desk).await.ok()?;
    let mut items = inbox.list(Scope::Open).await.ok()?;
    items.retain(|item| item.credentials().iter().any(|one| credentials.contains(one)));
    Some(items)
}

async fn similar(client: &ApiClient, her: &HolderRow) -> Option<Vec<HolderRow>> {
    let number = her.subject.serial_number();
    let is_alike = |other: &HolderRow| {
        other.subject.serial_number().trim_start_matches('0') == number.trim_start_matches('0')
            || is_same_name(other.name(), her.name())
    };
    // Bare digits would match parts of longer numbers.
    let whole =
        if number.bytes().all(|byte| byte.is_ascii_digit()) { format!("第{number}号") } else { number.to_owned() };
    let mut found = BTreeMap::new();
    for text in [whole, her.name().to_owned()] {
        let page = find_all(client, &Search { text, ..Search::default() }, MATCHES_MAX).await.ok()?;
        found.extend(page.holders.into_iter().filter(is_alike).map(|other| (other.holder.clone(), other)));
    }
    found.remove(&her.holder);
    Some(found.into_values().collect())
}
