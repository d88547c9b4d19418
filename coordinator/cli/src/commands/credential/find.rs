//! `warifu credential find`.

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use serde::Serialize;
use warifu_desk::directory::{HolderRow, Search, find_all};
use warifu_protocol::UnixMillis;
use warifu_protocol::wire::CredentialState;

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
    #[arg(long, value_parser = ["rsa", "rsa-2048", "rsa-3072", "rsa-4096", "ed25519"])]
    suite: Option<String>,
    /// Show only certificates that end before this day in Japan (2027-04-01) or within this many days (30d)
    #[arg(long, value_name = "DATE", value_parser = start_time)]
    ends_before: Option<UnixMillis>,
    /// Show only credentials that have no usable card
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

/// The JSON output.
#[derive(Serialize)]
struct Found<'a> {
    holders: &'a [HolderRow],
    total: u64,
}

pub(super) async fn find(args: FindArgs, console: Console) -> Result<(), CommandError> {
    let FindArgs { words, states, suite, ends_before, without_card, limit, rows, connection } = args;
    let search = Search { text: words.join(" "), states, suite, ends_before, without_card };
    let default = if rows.csv || console.is_json() { usize::MAX } else { TABLE_ROWS };
    let page = find_all(&connection.client()?, &search, limit.map_or(default, |limit| limit as usize)).await?;
    let footer = match page.next {
        Some(_) => format!(
            "{} of {} found are shown: narrow the search, or pass --limit or --csv",
            page.holders.len(),
            page.total
        ),
        None => format!("{} found", page.holders.len()),
    };
    rows.print_with(&page.holders, &Found { holders: &page.holders, total: page.total }, &footer, console)
}

fn state(name: String) -> Result<CredentialState, serde_json::Error> {
    serde_json::from_value(name.into())
}

const STATES: [&str; 7] = ["generating", "generated", "certified", "active", "suspended", "revoked", "destroyed"];
const TABLE_ROWS: usize = 100;
