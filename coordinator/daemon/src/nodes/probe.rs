//! Asks each node for its health once a second, and measures its clock and its lag.

use std::sync::Arc;

use tokio::time::{Instant, MissedTickBehavior, interval};
use warifu_coordinator_core::NodeNote;
use warifu_coordinator_core::readiness::{Meters, Probe};
use warifu_protocol::NodeId;
use warifu_protocol::health::{NodeHealth, clock_offset_millis};
use warifu_protocol::wire::{NodeStatus, OrderCall};

use super::fleet::Nodes;
use crate::clock::{micros_since, wall_now};
use crate::limits::{STATUS_EVERY, UPKEEP_CALL_DEADLINE};

pub(super) async fn keep_status(nodes: Arc<Nodes>, node: NodeId) {
    let mut every = interval(STATUS_EVERY);
    every.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut meters = Meters::default();
    loop {
        every.tick().await;
        let (started, sent) = (Instant::now(), wall_now());
        let probe = ask_health(&nodes, node).await.map_or_else(Probe::Failed, |health| {
            let offset = clock_offset_millis(health.status.now, sent, wall_now());
            meters.measure(health, offset, nodes.probes.lock().values(), nodes.facts.liars, nodes.clock.now())
        });
        {
            let fails_probes = nodes.fails_probes(node);
            let mut fleet = nodes.fleet.lock();
            if matches!(probe, Probe::Answered(_)) {
                fleet.status_answered(node, micros_since(started));
            }
            match probe.status() {
                Some(status) if status.confirmed && fails_probes => fleet.note(node, nodes.clock.now(), NodeNote::Slow),
                Some(status) if status.confirmed => fleet.ready(node),
                Some(_) => {
                    let millis = 2 * u64::try_from(STATUS_EVERY.as_millis()).unwrap_or(u64::MAX);
                    fleet.note(node, nodes.clock.now(), NodeNote::Unready { millis });
                }
                // It is asked for signature shares only where nobody else can give them.
                None => fleet.note(node, nodes.clock.now(), NodeNote::Slow),
            }
        }
        let before = nodes.probes.lock().insert(node, probe.clone());
        log_change(node, before.as_ref().and_then(Probe::status), &probe);
    }
}

async fn ask_health(nodes: &Nodes, node: NodeId) -> Result<NodeHealth, String> {
    let health: Box<NodeHealth> = nodes.ask_for(node, &OrderCall::Health, UPKEEP_CALL_DEADLINE).await?;
    if health.status.node != node || health.status.cluster != nodes.facts.cluster {
        return Err("it identifies itself as a different node, or as a node of a different cluster".to_owned());
    }
    Ok(*health)
}

fn log_change(node: NodeId, before: Option<&NodeStatus>, now: &Probe) {
    match (before, now.status(), now) {
        (Some(_), _, Probe::Failed(reason)) => tracing::warn!(%node, reason, "a node stopped responding"),
        (None, Some(status), _) => {
            tracing::info!(%node, confirmed = status.confirmed, boot = %status.boot, "a node is responding");
        }
        (Some(before), Some(status), _) if before.confirmed != status.confirmed => {
            tracing::info!(%node, confirmed = status.confirmed, reasons = ?status.reasons, "a node's confirmation changed");
        }
        _ => {}
    }
}
