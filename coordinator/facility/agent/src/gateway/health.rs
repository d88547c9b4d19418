//! `/readyz`, `/healthz` and `/metrics`, which are served on a separate address.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use parking_lot::Mutex;
use warifu_api::ApiClient;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::terminal::{TerminalError, check_clock, clock_ahead, suite_refuses_clock};
use warifu_daemon::health;
use warifu_https::Validity;
use warifu_protocol::UnixMillis;

use super::state::Gateway;

/// The gateway's readiness.
pub(super) struct Health {
    /// The reasons that the cluster's last status gave, or that the gateway is starting or stopping.
    cluster: Mutex<Vec<String>>,
    /// The chain of the HTTPS certificate.
    chain: Mutex<Vec<Validity>>,
}

impl Health {
    pub(super) fn new() -> Self {
        let cluster = Mutex::new(vec!["the gateway has not heard from a coordinator yet".to_owned()]);
        Self { cluster, chain: Mutex::default() }
    }

    pub(super) fn set_chain(&self, chain: Vec<Validity>) {
        *self.chain.lock() = chain;
    }

    /// Returns the reasons why the gateway cannot sign, of which there are none while it is ready.
    fn reasons(&self, now: UnixMillis) -> Vec<String> {
        let mut reasons = self.cluster.lock().clone();
        reasons.extend(self.chain.lock().iter().filter_map(|validity| validity.why_not_ready("gateway", now)));
        reasons
    }

    /// Asks the coordinators for the cluster's status, forever. Probes read the last answer, and so never wait.
    pub(super) async fn follow(self: Arc<Self>, coordinators: ApiClient, skew_millis_max: u64) {
        loop {
            let reasons = match coordinators.status().await {
                Ok(status) => {
                    let for_rsa =
                        clock_ahead(&status, now()).filter(|ahead| suite_refuses_clock(Some("rsa-2048"), *ahead));
                    let offset = match check_clock(&status, now(), skew_millis_max) {
                        Err(TerminalError::Clock { ahead_millis }) => Some(ahead_millis),
                        _ => for_rsa,
                    };
                    let clock = offset.map(|millis| {
                        format!("the gateway's clock differs from the nodes' by {} s", millis.abs() / 1000)
                    });
                    status.reasons.into_iter().chain(clock).collect()
                }
                Err(error) => vec![chain(&error)],
            };
            let is_ready = reasons.is_empty();
            if std::mem::replace(&mut *self.cluster.lock(), reasons.clone()).is_empty() != is_ready {
                tracing::info!(is_ready, reasons = reasons.join("; "), "the gateway's readiness has changed");
            }
            tokio::time::sleep(if is_ready { READY_PAUSE } else { UNREADY_PAUSE }).await;
        }
    }

    pub(super) fn stop(&self) {
        *self.cluster.lock() = vec!["the gateway is stopping".to_owned()];
    }
}

pub(super) fn routes(gateway: Arc<Gateway>, health: Arc<Health>) -> Router {
    let own = Arc::clone(&health);
    let ready = move || std::future::ready(health::readiness(&own.reasons(now()), &[]));
    let metrics = move || {
        let is_ready = health.reasons(now()).is_empty();
        let text = gateway.metrics.render(is_ready, gateway.facilities.values().map(|facility| &*facility.agent));
        std::future::ready(health::metrics(text))
    };
    health::pages(get(ready), get(metrics))
}

/// Interval of the status requests while the gateway is ready.
const READY_PAUSE: Duration = Duration::from_secs(5);
/// Their interval otherwise, so that a recovery shows soon.
const UNREADY_PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_is_ready_only_while_its_certificate_is_valid() {
        let (health, subject) = (Health::new(), "CN=gateway".to_owned());
        health.cluster.lock().clear();
        health.set_chain(vec![Validity { subject, not_before: UnixMillis(1), not_after: UnixMillis(2) }]);
        let [early, valid, late] = [0, 2, 3].map(|now| health.reasons(UnixMillis(now)).concat());
        assert!(early.contains("not valid before") && valid.is_empty() && late.contains("expired"), "{early} {late}");
    }
}
