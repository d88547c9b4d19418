//! The readiness of the gateway and of each facility.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use futures::StreamExt as _;
use parking_lot::Mutex;
use tokio::task::block_in_place;
use warifu_api::{ApiClient, TerminalShown, TerminalsBody};
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::terminal::{TerminalError, check_clock, clock_ahead, suite_refuses_clock};
use warifu_https::Validity;
use warifu_protocol::directory::LOOKUP_KEYS_MAX;
use warifu_protocol::{Name, UnixMillis};

use super::tenants::Common;
use crate::shared::disk::probe;

/// What a coordinator says of a facility's terminal.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum TerminalStatus {
    Ready,
    Refused(String),
    Unknown(String),
}

impl TerminalStatus {
    pub(super) fn problem(self, facility: &Name) -> Option<String> {
        match self {
            Self::Ready => None,
            Self::Refused(problem) => Some(problem),
            Self::Unknown(reason) => Some(format!("facility {facility} was not checked: {reason}")),
        }
    }
}

/// The gateway's readiness.
pub(super) struct Health {
    /// The reasons that the cluster's last status gave, or that the gateway is starting.
    cluster: Mutex<Vec<String>>,
    /// The chain of the HTTPS certificate.
    chain: Mutex<Vec<Validity>>,
    disk: Mutex<Option<String>>,
    facilities: Mutex<BTreeMap<Name, TerminalStatus>>,
}

impl Health {
    pub(super) fn new() -> Self {
        let cluster = Mutex::new(vec!["the gateway has not heard from a coordinator yet".to_owned()]);
        Self { cluster, chain: Mutex::default(), disk: Mutex::default(), facilities: Mutex::default() }
    }

    pub(super) fn set_chain(&self, chain: Vec<Validity>) {
        *self.chain.lock() = chain;
    }

    pub(super) fn reasons(&self, now: UnixMillis) -> Vec<String> {
        let mut reasons = self.cluster.lock().clone();
        reasons.extend(self.chain.lock().iter().filter_map(|validity| validity.why_not_ready("gateway", now)));
        reasons.extend(self.disk.lock().clone());
        let facilities = self.facilities.lock();
        if !facilities.is_empty() && facilities.values().all(|status| matches!(status, TerminalStatus::Refused(_))) {
            reasons.push("the cluster refuses every facility".to_owned());
        }
        reasons
    }

    pub(super) fn problem_of(&self, facility: &Name) -> Option<String> {
        let status = self.facilities.lock().get(facility).cloned();
        status
            .unwrap_or_else(|| TerminalStatus::Unknown("no coordinator has answered yet".to_owned()))
            .problem(facility)
    }

    /// Watches the cluster, the facilities and the disk, forever. Probes read the last results, and so never wait.
    pub(super) async fn follow(&self, common: &Common, state: &Path) {
        let facilities = async {
            loop {
                let found = check_facilities(common).await;
                let before = std::mem::replace(&mut *self.facilities.lock(), found.clone());
                for (facility, status) in found.iter().filter(|(id, status)| before.get(id) != Some(status)) {
                    if let TerminalStatus::Refused(problem) = status {
                        tracing::warn!(%facility, problem, "a facility is not ready");
                    }
                }
                tokio::time::sleep(READY_PAUSE + CLIENT_PAUSE * common.terminals.len() as u32).await;
            }
        };
        let disk = async {
            loop {
                let failure = block_in_place(|| probe(state, PROBE_BYTES)).err().map(|error| chain(&error));
                let pause = if failure.is_none() { READY_PAUSE } else { UNREADY_PAUSE };
                *self.disk.lock() = failure;
                tokio::time::sleep(pause).await;
            }
        };
        tokio::join!(self.follow_cluster(common), facilities, disk);
    }

    async fn follow_cluster(&self, common: &Common) {
        loop {
            let reasons = match common.coordinators.prefer_ready().await {
                Ok(status) => {
                    let for_rsa =
                        clock_ahead(&status, now()).filter(|ahead| suite_refuses_clock(Some("rsa-2048"), *ahead));
                    let offset = match check_clock(&status, now(), common.roster.clock_skew_millis_max()) {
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
}

pub(super) async fn check_facilities(common: &Common) -> BTreeMap<Name, TerminalStatus> {
    let mut requests = Vec::new();
    for (client, terminals) in &common.terminals {
        for part in terminals.chunks(LOOKUP_KEYS_MAX) {
            requests.push(check_terminals(client, part));
        }
    }
    futures::stream::iter(requests).buffer_unordered(CHECKS_MAX).concat().await.into_iter().collect()
}

async fn check_terminals(client: &ApiClient, terminals: &[TerminalShown]) -> Vec<(Name, TerminalStatus)> {
    let answer = client.check_terminals(&TerminalsBody { terminals: terminals.to_vec() }).await;
    let status = |place: usize| match answer.as_ref().map(|answer| answer.problems.get(place)) {
        Ok(Some(problem)) => problem.clone().map_or(TerminalStatus::Ready, TerminalStatus::Refused),
        Ok(None) => TerminalStatus::Unknown("the coordinator left it out".to_owned()),
        Err(error) => TerminalStatus::Unknown(chain(error)),
    };
    terminals.iter().enumerate().map(|(place, shown)| (shown.facility.clone(), status(place))).collect()
}

/// One block, since it is written every few seconds.
const PROBE_BYTES: usize = 4096;
/// Concurrent requests about facilities.
const CHECKS_MAX: usize = 16;
/// Each client certificate needs a request of its own, so a gateway with many asks less often.
const CLIENT_PAUSE: Duration = Duration::from_millis(200);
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
