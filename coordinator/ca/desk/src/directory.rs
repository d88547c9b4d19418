//! Searches and lists, with their columns for tables and CSV files.

use warifu_api::ApiClient;
pub use warifu_facts::directory::*;
use warifu_protocol::{AuthenticatorKind, Blob, UnixMillis};
use warifu_report::japan_time;
use warifu_sheet::to_csv;

/// As [`find`], with conditions on the keys. Without any, the nodes need not read them.
pub async fn find_filtered(
    client: &ApiClient,
    search: &Search,
    filter: &KeyFilter,
    after: Option<Blob>,
    limit: u16,
) -> Result<HolderPage, DirectoryError> {
    if *filter == KeyFilter::default() {
        return find(client, search, after, limit).await;
    }
    find_keys(client, search, filter, after, limit).await.map(holders_of)
}

/// As [`find_all`], with the conditions of [`find_filtered`].
pub async fn find_all_filtered(
    client: &ApiClient,
    search: &Search,
    filter: &KeyFilter,
    limit: usize,
) -> Result<HolderPage, DirectoryError> {
    if *filter == KeyFilter::default() {
        return find_all(client, search, limit).await;
    }
    find_all_keys(client, search, filter, limit).await.map(holders_of)
}

fn holders_of(KeysPage { rows, total, next }: KeysPage) -> HolderPage {
    HolderPage { holders: rows.into_iter().map(|row| row.holder).collect(), total, next }
}

/// A row of a list.
pub trait Tabular {
    /// The names of the columns. The lists that batches read use the same names.
    const HEADER: &'static [&'static str];

    /// Returns one cell for each column. The cells are not escaped.
    fn cells(&self) -> Vec<String>;
}

/// Returns the rows as a CSV file that Excel opens.
#[must_use]
pub fn csv<T: Tabular>(rows: &[T]) -> Vec<u8> {
    to_csv(T::HEADER, rows.iter().map(T::cells))
}

fn text(value: Option<&String>) -> String {
    value.cloned().unwrap_or_default()
}

impl Tabular for HolderRow {
    const HEADER: &'static [&'static str] = &[
        "holder",
        "kanji",
        "kana",
        "common_name",
        "serial_number",
        "state",
        "suite",
        "ends_jst",
        "cards",
        "credential",
    ];

    fn cells(&self) -> Vec<String> {
        vec![
            self.holder.to_string(),
            text(self.kanji.as_ref()),
            text(self.kana.as_ref()),
            self.subject.common_name().to_owned(),
            self.subject.serial_number().to_owned(),
            self.state.to_string(),
            text(self.suite.as_ref()),
            self.certificate_ends.map(japan_time).unwrap_or_default(),
            self.cards.len().to_string(),
            self.credential.to_string(),
        ]
    }
}

impl Tabular for SessionRow {
    const HEADER: &'static [&'static str] = &[
        "holder",
        "kanji",
        "common_name",
        "facility",
        "facility_name",
        "terminal",
        "terminal_name",
        "opened_jst",
        "ends_jst",
        "session",
    ];

    fn cells(&self) -> Vec<String> {
        vec![
            self.person.holder.to_string(),
            text(self.person.kanji.as_ref()),
            self.person.common_name.clone(),
            self.facility.to_string(),
            text(self.facility_name.as_ref()),
            self.terminal.to_string(),
            text(self.terminal_name.as_ref()),
            japan_time(self.not_before),
            japan_time(self.not_after),
            self.session.to_string(),
        ]
    }
}

impl Tabular for FacilityRow {
    const HEADER: &'static [&'static str] = &["facility", "name", "state", "ended_jst"];

    fn cells(&self) -> Vec<String> {
        let state = if self.ended_at.is_some() { "ended" } else { "enrolled" };
        let ended = self.ended_at.map(japan_time).unwrap_or_default();
        vec![self.facility.to_string(), text(self.name.as_ref()), state.to_owned(), ended]
    }
}

impl Tabular for TerminalRow {
    const HEADER: &'static [&'static str] = &["facility", "facility_name", "terminal", "name", "state", "public_key"];

    fn cells(&self) -> Vec<String> {
        let state = match (self.retired, self.facility_ended) {
            (true, _) => "retired",
            (false, true) => "facility ended",
            (false, false) => "enrolled",
        };
        vec![
            self.facility.to_string(),
            text(self.facility_name.as_ref()),
            self.terminal.to_string(),
            text(self.name.as_ref()),
            state.to_owned(),
            self.key.to_string(),
        ]
    }
}

impl Tabular for PendingRow {
    const HEADER: &'static [&'static str] =
        &["holder", "kanji", "common_name", "kind", "effective_jst", "card", "order"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.person.holder.to_string(),
            text(self.person.kanji.as_ref()),
            self.person.common_name.clone(),
            card_kind(self.kind).to_owned(),
            japan_time(self.effective_at),
            self.card.to_string(),
            self.order.to_string(),
        ]
    }
}

impl Tabular for CardRow {
    const HEADER: &'static [&'static str] =
        &["holder", "kanji", "common_name", "kind", "ends_jst", "state", "spare_card", "card"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.person.holder.to_string(),
            text(self.person.kanji.as_ref()),
            self.person.common_name.clone(),
            card_kind(self.status.kind).to_owned(),
            self.status.ends.map(japan_time).unwrap_or_default(),
            CardState::of(Some(&self.status), warifu_client::clock::now()).to_string(),
            if self.has_spare { "yes" } else { "no" }.to_owned(),
            self.status.card.to_string(),
        ]
    }
}

warifu_pages::messages! {
    /// The validity of a card's certificate.
    pub enum CardState {
        Revoked => "失効", "revoked";
        Expired => "期限切れ", "expired";
        Unknown => "有効性は未確認", "validity unknown";
        EndsSoon => "要更新", "ends soon";
        Valid => "有効", "valid";
    }
}

impl CardState {
    #[must_use]
    pub fn of(status: Option<&CardStatus>, now: UnixMillis) -> Self {
        match status {
            Some(card) if card.is_revoked => Self::Revoked,
            Some(card) if card.has_ended(now) => Self::Expired,
            Some(card) if card.has_ended(now.plus(CARD_NOTICE_MILLIS)) => Self::EndsSoon,
            Some(card) if card.ends.is_some() && card.crl_fresh_until >= Some(now) => Self::Valid,
            Some(_) | None => Self::Unknown,
        }
    }
}

pub(crate) const fn card_kind(kind: AuthenticatorKind) -> &'static str {
    match kind {
        AuthenticatorKind::MyNumberCard => "My Number Card",
        AuthenticatorKind::HpkiCard => "HPKI card",
    }
}
