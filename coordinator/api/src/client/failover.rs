//! Failover between coordinators, and the choice of the error that tells the truth about several attempts.

use std::pin::pin;
use std::time::Duration;

use http::StatusCode;
use serde_json::Value;

use crate::ApiError;

/// A successful response, or an error with the problem document as it was sent, if there was one.
pub(super) type Outcome = Result<(StatusCode, Value), Failure>;
pub(super) type Failure = (ApiError, Value);

/// Asks each coordinator until one succeeds or refuses, and also returns the index of that one. A response that
/// `read` rejects is a failure like any other.
pub(super) async fn ask_each<A, F: Future<Output = Outcome>>(
    indexes: impl Iterator<Item = usize>,
    ask: impl Fn(usize) -> F,
    read: fn((StatusCode, Value)) -> Result<A, Failure>,
) -> (Option<usize>, Result<A, Failure>) {
    let (mut failures, mut refused_by) = (Vec::new(), None);
    for index in indexes {
        let failure = match ask(index).await.and_then(read) {
            Err(failure) => failure,
            response => return (Some(index), response),
        };
        refused_by = (!failure.0.is_transient()).then_some(index);
        failures.push(failure);
        if refused_by.is_some() {
            break;
        }
    }
    (refused_by, Err(failures.into_iter().reduce(decisive).expect("a client has at least one coordinator")))
}

/// Awaits `first`, and also starts `second` if the connection is lost or stays silent for `silence`.
pub(super) async fn resend<A>(
    first: impl Future<Output = Result<A, Failure>>,
    silence: Duration,
    second: impl Future<Output = Result<A, Failure>>,
) -> Result<A, Failure> {
    let (mut first, mut second) = (pin!(first), pin!(second));
    match tokio::time::timeout(silence, &mut first).await {
        Ok(Err(lost @ (ApiError::Unreachable { .. }, _))) if !lost.0.was_never_sent() => {
            return second.await.map_err(|later| decisive(lost, later));
        }
        Ok(outcome) => return outcome,
        Err(_) => {}
    }
    // Even a refusal waits for the other attempt, which may have caused it.
    tokio::select! {
        outcome = &mut first => match outcome {
            Err((ApiError::Deadline { .. }, _)) | Ok(_) => outcome,
            Err(earlier) => second.await.map_err(|later| decisive(earlier, later)),
        },
        outcome = &mut second => match outcome {
            Ok(_) => outcome,
            Err(later) => first.await.map_err(|earlier| decisive(earlier, later)),
        },
    }
}

fn decisive(earlier: Failure, later: Failure) -> Failure {
    warifu_agent_core::failover::decisive(earlier, later, |(error, _)| error.severity())
}

#[cfg(test)]
mod tests {
    use warifu_protocol::Fault;

    use super::*;
    use crate::Problem;
    use crate::client::error::NOT_CONNECTED;

    /// Returns the outcome of this name, with the name as its body.
    async fn outcome(name: &str) -> Outcome {
        if name.starts_with("late ") {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let name = name.trim_start_matches("late ");
        let unreachable = |reason: &str| ApiError::Unreachable { url: String::new(), reason: reason.to_owned() };
        let problem = |status| ApiError::Problem(Box::new(Problem::new(status, name, Fault::Request, "")));
        let error = match name {
            "done" => return Ok((StatusCode::OK, name.into())),
            "silent" => std::future::pending().await,
            "down" => unreachable(NOT_CONNECTED),
            "lost" => unreachable("reset"),
            "busy" | "outcome-unknown" => problem(503),
            _ => problem(409),
        };
        Err((error, name.into()))
    }

    #[tokio::test]
    async fn failover_reports_what_all_attempts_show() {
        for (attempts, index, expected) in [
            (["down", "busy", "done"], Some(2), "done"),
            (["card-revoked", "done", "done"], Some(0), "card-revoked"),
            (["lost", "card-revoked", "done"], Some(1), "card-revoked"),
            (["down", "statement-used", "done"], Some(1), "statement-used"),
            (["lost", "statement-used", "done"], Some(1), "lost"),
            (["busy", "outcome-unknown", "order-replayed"], Some(2), "outcome-unknown"),
            (["busy", "lost", "down"], None, "lost"),
        ] {
            let (found, Ok((_, name)) | Err((_, name))) = ask_each(0..3, |index| outcome(attempts[index]), Ok).await;
            assert_eq!((found, name), (index, expected.into()), "{attempts:?}");
        }
    }

    #[tokio::test]
    async fn resent_login_is_never_reported_as_a_replay() {
        for (first, second, expected) in [
            ("lost", "statement-used", "lost"),
            ("late lost", "statement-used", "lost"),
            ("late done", "statement-used", "done"),
            ("lost", "down", "lost"),
            ("lost", "done", "done"),
            ("silent", "done", "done"),
            ("down", "done", "down"),
        ] {
            let (Ok((_, name)) | Err((_, name))) = resend(outcome(first), Duration::ZERO, outcome(second)).await;
            assert_eq!(name, expected, "{first}, {second}");
        }
    }
}
