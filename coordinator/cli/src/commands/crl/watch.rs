//! `warifu crl watch`: fetching CRLs periodically.

use std::time::Duration;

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
        let mut failures = 0;
        loop {
            let pause = match fetch(sources, order, console).await {
                Ok(()) => {
                    failures = 0;
                    every
                }
                Err(error) => {
                    console.error(chain(&error));
                    error.hint().into_iter().for_each(|hint| console.hint(hint));
                    failures += 1;
                    retry_pause(failures).min(every)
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

/// Returns the pause after `failures` consecutive failed rounds.
fn retry_pause(failures: u32) -> Duration {
    RETRY_MIN.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1)))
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
    fn failed_rounds_are_tried_again_ever_later_and_the_pause_never_overflows() {
        let pauses: Vec<u64> = (1..=4).map(|failures| retry_pause(failures).as_secs()).collect();
        assert_eq!(pauses, [5, 10, 20, 40]);
        assert!(retry_pause(u32::MAX) >= Duration::from_secs(EVERY_SECONDS_MAX));
    }
}
