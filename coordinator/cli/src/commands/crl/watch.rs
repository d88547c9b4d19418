//! `warifu crl watch`: fetching CRLs periodically.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use warifu_client::error::chain;
use warifu_client::interrupt::interrupted;

use super::fetch::{SourceArgs, fetch};
use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;
use crate::hints::Hint as _;

#[derive(clap::Args, Debug)]
pub(crate) struct WatchArgs {
    #[command(flatten)]
    sources: SourceArgs,
    /// Interval between fetches in seconds, with 10% random jitter
    #[arg(long, value_name = "SECONDS", default_value_t = EVERY_SECONDS, value_parser = clap::value_parser!(u64).range(EVERY_SECONDS_MIN..=EVERY_SECONDS_MAX))]
    every: u64,
    #[command(flatten)]
    order: Box<OrderArgs>,
}

/// Fetches in rounds until Ctrl-C or SIGTERM. A failed round is reported and retried early.
///
/// Fails at the start without `--approve-with` and `--yes`, or if the genesis cannot be read.
pub(super) async fn watch(args: &WatchArgs, console: Console) -> Result<(), CommandError> {
    let WatchArgs { sources, every, order } = args;
    if order.approve_with.is_empty() || !order.yes {
        let reason = "`crl watch` runs unattended: pass --approve-with and --yes".to_owned();
        return Err(CommandError::Usage(reason));
    }
    order.desk()?;
    let every = Duration::from_secs(*every);
    let rounds = async {
        let mut pauses = retry_pauses(every);
        loop {
            let pause = match fetch(sources, order, console).await {
                Ok(()) => {
                    pauses = retry_pauses(every);
                    every
                }
                Err(error) => {
                    console.error(chain(&error));
                    error.hint().into_iter().for_each(|hint| console.hint(hint));
                    pauses.next().unwrap_or(every)
                }
            };
            tokio::time::sleep(pause.mul_f64(0.9 + 0.2 * rand::random::<f64>())).await;
        }
    };
    tokio::select! {
        () = rounds => Ok(()),
        () = interrupted() => Ok(()),
    }
}

/// Returns the pauses after consecutive failed rounds.
fn retry_pauses(every: Duration) -> impl Iterator<Item = Duration> {
    ExponentialBuilder::new().with_min_delay(RETRY_MIN).with_max_delay(every).without_max_times().build()
}

/// Four times a day: CAs issue CRLs daily, so two missed rounds still leave time to act.
const EVERY_SECONDS: u64 = 6 * 60 * 60;
/// More often would only load a CA that publishes daily.
const EVERY_SECONDS_MIN: u64 = 10;
/// A longer interval would miss a daily CRL.
const EVERY_SECONDS_MAX: u64 = 24 * 60 * 60;
/// The pause after the first failed round. It doubles up to the normal interval.
const RETRY_MIN: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_pause_doubles_up_to_the_interval() {
        let pauses = || retry_pauses(Duration::from_secs(EVERY_SECONDS_MAX)).map(|pause| pause.as_secs());
        assert_eq!(Vec::from_iter(pauses().take(4)), [5, 10, 20, 40]);
        assert_eq!(pauses().nth(10_000), Some(EVERY_SECONDS_MAX));
    }
}
