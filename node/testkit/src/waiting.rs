//! Waiting for conditions in real processes.

use std::time::{Duration, Instant};

use anyhow::Context as _;

/// Several elections and a ceremony on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);
/// A look may cost as much as a pause, so pauses grow to this part of the time waited.
const PAUSE_PART: u32 = 8;
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The time limit and the pace of a polling loop.
///
/// Most tests need only [`until`] or [`eventually`]. This type serves a loop that has its own limit, or that blocks.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    since: Instant,
    limit: Duration,
    interval: Option<Duration>,
}

impl Wait {
    /// Starts the clock.
    pub fn at_most(limit: Duration) -> Self {
        Self { since: Instant::now(), limit, interval: None }
    }

    /// Gives all pauses one length.
    #[must_use]
    pub const fn every(self, interval: Duration) -> Self {
        Self { interval: Some(interval), ..self }
    }

    pub fn elapsed(self) -> Duration {
        self.since.elapsed()
    }

    /// Sleeps until the next look, or fails if the time is up.
    pub async fn pause(self) -> anyhow::Result<()> {
        let pause = self.next_pause()?;
        tokio::time::sleep(pause).await;
        Ok(())
    }

    /// Blocks the thread until the next look, or fails if the time is up.
    pub fn block(self) -> anyhow::Result<()> {
        self.next_pause().map(std::thread::sleep)
    }

    /// Blocks the thread until there is something, or fails if the time is up.
    pub fn block_until<T>(self, what: &str, look: &mut dyn FnMut() -> Option<T>) -> anyhow::Result<T> {
        loop {
            if let Some(found) = look() {
                return Ok(found);
            }
            self.block().with_context(|| format!("not in time: {what}"))?;
        }
    }

    fn next_pause(self) -> anyhow::Result<Duration> {
        anyhow::ensure!(self.elapsed() < self.limit, "the limit of {:?} has passed", self.limit);
        Ok(self.interval.unwrap_or_else(|| (self.elapsed() / PAUSE_PART).clamp(PAUSE_MIN, PAUSE_MAX)))
    }
}

/// Looks until it succeeds.
///
/// # Errors
/// The last one, after two minutes.
pub async fn eventually<T>(mut look: impl AsyncFnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let wait = Wait::at_most(PATIENCE);
    loop {
        let error = match look().await {
            Ok(found) => return Ok(found),
            Err(error) => error,
        };
        if wait.pause().await.is_err() {
            return Err(error);
        }
    }
}

/// Looks until there is something.
///
/// # Errors
/// The first that a look gives, or after two minutes.
pub async fn until_some<T>(what: &str, mut look: impl AsyncFnMut() -> anyhow::Result<Option<T>>) -> anyhow::Result<T> {
    eventually(async || look().await.transpose().ok_or_else(|| anyhow::anyhow!("not in time: {what}"))).await?
}

/// Looks until it is so. Who does not answer is asked again.
///
/// # Errors
/// After two minutes.
pub async fn until(what: &str, mut is_so: impl AsyncFnMut() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let look = async || if is_so().await? { Ok(()) } else { anyhow::bail!("the condition is still false") };
    eventually(look).await.with_context(|| format!("not in time: {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_wait_fails_only_when_its_time_is_up() {
        for (limit, succeeds) in [(Duration::ZERO, false), (Duration::MAX, true)] {
            let wait = Wait::at_most(limit).every(Duration::ZERO);
            let mut looks = [None, Some(())].into_iter();
            assert_eq!(wait.block_until("the second look", &mut || looks.next().flatten()).is_ok(), succeeds);
            assert_eq!(wait.pause().await.is_ok(), succeeds);
        }
    }
}
