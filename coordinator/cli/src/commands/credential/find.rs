//! `warifu credential find`.

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use serde::Serialize;
use warifu_desk::directory::{HolderRow, Search, drop_ended_cards, find_all_filtered};
use warifu_desk::person::left_out_by;
use warifu_protocol::key_directory::{KeyFilter, NextKeyStage, OriginKind};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, UnixMillis};

use crate::args::{ConnectionArgs, RowsArgs, start_time};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct FindArgs {
    /// Part of a holder ID, a serial number, or a name in Latin letters, kanji or kana; every word must match
    #[arg(value_name = "TEXT")]
    words: Vec<String>,
    /// Show only credentials in these states
    #[arg(long = "state", value_name = "STATE", value_delimiter = ',', value_parser = PossibleValuesParser::new(STATES).try_map(state))]
    states: Vec<CredentialState>,
    /// Show only keys of this type
    #[arg(long, value_parser = SUITES)]
    suite: Option<String>,
    /// Show only keys of this origin
    #[arg(long, value_enum)]
    origin: Option<KeyOrigin>,
    /// Show only credentials whose next key is at this stage
    #[arg(long, value_name = "STAGE", value_enum)]
    next_key: Option<Stage>,
    /// Show only RSA-2048 certificates that run past 2030
    #[arg(long)]
    past_2030: bool,
    /// Show only certificates that end before this day in Japan (2027-04-01) or within this many days (30d)
    #[arg(long, value_name = "DATE", value_parser = start_time)]
    ends_before: Option<UnixMillis>,
    /// Show only credentials whose cards are all unbound, suspended, revoked or expired
    #[arg(long)]
    without_card: bool,
    /// Maximum number of credentials to show; by default 100 in a table, and all in CSV or JSON
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    #[command(flatten)]
    rows: RowsArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug)]
pub(super) enum KeyOrigin {
    Generated,
    Imported,
    Dealt,
}

impl From<KeyOrigin> for OriginKind {
    fn from(origin: KeyOrigin) -> Self {
        match origin {
            KeyOrigin::Generated => Self::Generated,
            KeyOrigin::Imported => Self::Imported,
            KeyOrigin::Dealt => Self::Dealt,
        }
    }
}

#[derive(clap::ValueEnum, Clone, Copy, Debug)]
enum Stage {
    Absent,
    Queued,
    Generated,
}

/// The JSON output.
#[derive(Serialize)]
struct Found<'a> {
    holders: Vec<FoundHolder<'a>>,
    total: u64,
    /// What the search leaves out without being asked to.
    #[serde(skip_serializing_if = "Option::is_none")]
    left_out: Option<String>,
}

#[derive(Serialize)]
struct FoundHolder<'a> {
    #[serde(flatten)]
    row: &'a HolderRow,
    /// Those of the row's cards that are revoked or expired.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ended_cards: Vec<CertificateHash>,
}

pub(super) async fn find(args: FindArgs, console: Console) -> Result<(), CommandError> {
    let FindArgs {
        words,
        states,
        suite,
        origin,
        next_key,
        past_2030,
        ends_before,
        without_card,
        limit,
        rows,
        connection,
    } = args;
    let search = Search { text: words.join(" "), states, suite, ends_before, without_card };
    let default = if rows.csv || console.is_json() { usize::MAX } else { TABLE_ROWS };
    let limit = limit.map_or(default, |limit| limit as usize);
    let next = next_key.map(|stage| match stage {
        Stage::Absent => NextKeyStage::Absent,
        Stage::Queued => NextKeyStage::Queued,
        Stage::Generated => NextKeyStage::Generated,
    });
    let filter = KeyFilter { origin: origin.map(Into::into), next, past_2030, ..KeyFilter::default() };
    let client = connection.client()?;
    let mut page = find_all_filtered(&client, &search, &filter, limit).await?;
    let bound = page.holders.clone();
    drop_ended_cards(&client, &mut page.holders).await;
    // The JSON lists the bound cards, and the other forms count the usable ones.
    let holders = bound.iter().zip(&page.holders).map(|(row, usable)| {
        let ended_cards = row.cards.iter().copied().filter(|card| !usable.cards.contains(card)).collect();
        FoundHolder { row, ended_cards }
    });
    let footer = match page.next {
        Some(_) => format!(
            "{} of {} found are shown: narrow the search, or pass --limit or --csv",
            page.holders.len(),
            page.total
        ),
        None => format!("{} found", page.holders.len()),
    };
    let left_out = left_out_by(&search, &filter).map(|text| text.en);
    left_out.iter().for_each(|text| console.hint(format!("{text} (--state revoked,destroyed)")));
    rows.print_with(&page.holders, &Found { holders: holders.collect(), total: page.total, left_out }, &footer, console)
}

fn state(name: String) -> Result<CredentialState, serde_json::Error> {
    serde_json::from_value(name.into())
}

const STATES: [&str; 7] = ["generating", "generated", "certified", "active", "suspended", "revoked", "destroyed"];
pub(super) const SUITES: [&str; 5] = ["rsa", "rsa-2048", "rsa-3072", "rsa-4096", "ed25519"];
const TABLE_ROWS: usize = 100;
