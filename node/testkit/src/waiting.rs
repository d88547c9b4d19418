//! Waiting for conditions in real processes.

use std::time::{Duration, Instant};

use anyhow::Context as _;

/// Several elections and a ceremony on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Looks until it succeeds.
///
/// # Errors
/// The last one, after two minutes.
pub async fn eventually<T>(mut look: impl AsyncFnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let since = Instant::now();
    loop {
        match look().await {
            Err(_) if since.elapsed() < PATIENCE => tokio::time::sleep(LOOK_EVERY).await,
            outcome => return outcome,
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
