//! `warifu audit retention` and `warifu audit erase`: the orders that say how long the nodes keep their records.

use warifu_protocol::{OrderCommand, Period, RetentionOrder, RetentionRule};

use crate::args::{OrderArgs, month};
use crate::console::Console;
use crate::error::{CommandError, Exit};

pub(super) const RETENTION_HELP: &str = "Needs two security officers and the consent of t sites. The rule sets \
    minimum times, and erases nothing by itself. Until an order sets it, both times are 12 years, or 10 in a \
    cluster that was founded before 0.6.0. \
    `warifu-node admin archive status` and `warifu audit report` show the current rule.\n\n\
    Example:\n  \
    warifu audit retention --log-years 12 --card-years 7 --genesis genesis.toml --order-out rule.json";

pub(super) const ERASE_HELP: &str = "Needs two security officers. The nodes refuse a month that the retention rule \
    still requires. An erasure cannot be undone. The daily backup follows it, but each site must delete the same \
    files from any further copies.\n\n\
    Examples:\n  \
    warifu audit erase --cards-through 2016-03 --genesis genesis.toml --approve-with so-1.key so-2.key\n  \
    warifu audit erase --log-through 2016-03 --genesis genesis.toml --order-out erase.json";

#[derive(clap::Args, Debug)]
pub(crate) struct RetentionArgs {
    /// Years for which the nodes keep the audit log, 1 to 100
    #[arg(long, value_name = "YEARS")]
    log_years: u8,

    /// Years for which they keep cards' certificates; with 0 they keep none, and evidence is incomplete
    #[arg(long, value_name = "YEARS")]
    card_years: u8,

    #[command(flatten)]
    order: OrderArgs,
}

#[derive(clap::Args, Debug)]
#[command(group(clap::ArgGroup::new("what").required(true).args(["cards_through", "log_through"])))]
pub(crate) struct EraseArgs {
    /// Erase cards' certificates up to and including this month (UTC), by destroying their archive keys
    #[arg(long, value_name = "YYYY-MM", value_parser = month)]
    cards_through: Option<Period>,

    /// Delete the audit log up to and including this month (UTC)
    #[arg(long, value_name = "YYYY-MM", value_parser = month)]
    log_through: Option<Period>,

    #[command(flatten)]
    order: OrderArgs,
}

pub(super) async fn set(args: &RetentionArgs, console: Console) -> Result<Exit, CommandError> {
    let rule = RetentionRule { log_years: args.log_years, card_years: args.card_years };
    rule.check().map_err(|refusal| CommandError::Usage(refusal.to_string()))?;
    args.order.order(OrderCommand::Retention(RetentionOrder::Set { rule }), console).await?;
    Ok(Exit::Done)
}

pub(super) async fn erase(args: &EraseArgs, console: Console) -> Result<Exit, CommandError> {
    let cards = args.cards_through.map(|through| RetentionOrder::EraseCards { through });
    let log = args.log_through.map(|through| RetentionOrder::EraseLog { through });
    let erasure = cards.or(log).expect("the parser requires one of the two");
    args.order.order(OrderCommand::Retention(erasure), console).await?;
    Ok(Exit::Done)
}
