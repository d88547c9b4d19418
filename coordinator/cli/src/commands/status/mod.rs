//! `warifu status`: the health of the cluster.

mod comparison;
mod coordinators;
mod line;
mod nodes;
mod output;
mod report;
mod runbooks;
mod summary;
#[cfg(test)]
pub(crate) mod tests;

use serde_json::Value;
use warifu_client::connection::ConnectionError;

use self::report::Report;
use crate::args::{ConnectionArgs, TrustArgs};
use crate::console::Console;

/// Prints the status. Returns true if signing is possible through one of the coordinators.
pub(crate) async fn run(
    trust: &TrustArgs,
    connection: &ConnectionArgs,
    console: Console,
) -> Result<bool, ConnectionError> {
    let report = Report::gather(trust, connection, console).await?;
    console.data(&output::Json::of(&report), || output::text(&report));
    summary::reserves(&report).iter().for_each(|line| console.warn(line.to_string()));
    Ok(report.can_sign())
}

/// Returns what `--json` prints.
pub(crate) async fn json(
    trust: &TrustArgs,
    connection: &ConnectionArgs,
    console: Console,
) -> Result<Value, ConnectionError> {
    Ok(output::json(&Report::gather(trust, connection, console).await?))
}
