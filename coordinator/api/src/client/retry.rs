//! Retries of requests that a busy cluster has refused for the moment, or has not confirmed.

use std::time::Duration;

use crate::{ApiError, ProblemCode};

/// Repeats a request while the coordinator says that this client is too fast, which a long list may well be.
pub async fn patiently<T, F: Future<Output = Result<T, ApiError>>>(request: impl Fn() -> F) -> Result<T, ApiError> {
    for _ in 0..RETRIES_MAX {
        match request().await {
            Err(error) if error.is(ProblemCode::RateLimited) || error.is(ProblemCode::Busy) => {}
            result => return result,
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    request().await
}

/// Repeats a change while the coordinator does not know its outcome. The log must apply the change only once. Giving up
/// costs the officer another approval, and a dealer the keys in her machine's memory.
pub async fn until_known<T, F: Future<Output = Result<T, ApiError>>>(change: impl Fn() -> F) -> Result<T, ApiError> {
    for _ in 0..UNKNOWN_REPEATS_MAX {
        match patiently(&change).await {
            Err(ApiError::Problem(problem)) if problem.is(ProblemCode::OutcomeUnknown) => {}
            result => return result,
        }
    }
    patiently(&change).await
}

/// Each attempt outlasts an election. After the last one, the outcome is reported as unknown.
const UNKNOWN_REPEATS_MAX: u32 = 3;
/// Enough for several concurrent requests under the lowest rate limit, one a second.
const RETRIES_MAX: u32 = 30;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use warifu_protocol::Fault;

    use super::*;
    use crate::Problem;

    #[tokio::test]
    async fn change_is_retried_only_while_outcome_unknown() {
        for (code, failures, expected) in
            [("outcome-unknown", 3, (true, 4)), ("outcome-unknown", 9, (false, 4)), ("order-replayed", 1, (false, 1))]
        {
            let sent = Cell::new(0);
            let change = || {
                sent.set(sent.get() + 1);
                let problem = Problem::new(503, code, Fault::Cluster, String::new());
                ready(if sent.get() > failures { Ok(()) } else { Err(ApiError::Problem(Box::new(problem))) })
            };
            let is_done = until_known(change).await.is_ok();
            assert_eq!((is_done, sent.get()), expected, "{code} {failures} times");
        }
    }
}
