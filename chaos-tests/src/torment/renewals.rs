//! The switch and the handover that meet a round's fault.

use std::time::Duration;

use anyhow::Context as _;
use tokio::time::sleep;
use warifu_client::error::chain;
use warifu_desk::{Desk, Request};
use warifu_protocol::OrderCommand;
use warifu_protocol::handover::HandoverState;
use warifu_testkit::Wait;
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::Officers;

use super::cluster::Cluster;
use super::oracle::Oracle;
use crate::fixture::reopen_officers;
use crate::renewal::prepare_switch;

const CALL_DEADLINE: Duration = Duration::from_secs(10);
/// Longer than any fault keeps the log from taking an order.
const ORDER_DEADLINE: Duration = Duration::from_secs(300);
const RETRY: Duration = Duration::from_millis(300);

/// Two prepared orders, each with its delay after the fault begins.
pub(super) struct Renewals {
    /// A desk of their own, because the fault has the cluster meanwhile.
    desk: Desk,
    officers: Officers,
    oracle: Oracle,
    orders: [(Duration, OrderCommand); 2],
}

impl Renewals {
    /// Returns `None` in a run without renewals.
    pub(super) async fn prepare(cluster: &mut Cluster) -> anyhow::Result<Option<Self>> {
        let Some(cardholder) = &mut cluster.cardholder else { return Ok(None) };
        let local = &cluster.fixture.cluster;
        let binding = cardholder.prepare_binding(local).await?;
        let next = local.order_next_key(cluster.fixture.doctor.credential, KeySize::Rsa2048).await?;
        cluster.oracle.lock().ordered.push(next.key);
        let switch = prepare_switch(local, &next).await?;
        let longest = cluster.hold.as_millis() as u64;
        let orders = [switch, binding].map(|command| (Duration::from_millis(cluster.dice.below(longest)), command));
        let (desk, officers) = (local.desk(CALL_DEADLINE), reopen_officers(local)?);
        Ok(Some(Self { desk, officers, oracle: cluster.oracle.clone(), orders }))
    }

    /// Submits both, and says how that went.
    pub(super) async fn submit(&self) -> anyhow::Result<String> {
        let [switch, binding] = &self.orders;
        let (switches, bindings) = tokio::try_join!(self.submit_one(switch), self.submit_one(binding))?;
        Ok(format!("the key was switched at try {switches}, and the card handed over at try {bindings}"))
    }

    /// Gives an order until it is acknowledged, or the sites show it. Returns the tries.
    async fn submit_one(&self, (delay, command): &(Duration, OrderCommand)) -> anyhow::Result<u32> {
        sleep(*delay).await;
        let (wait, mut tries) = (Wait::at_most(ORDER_DEADLINE).every(RETRY), 1);
        while let Err(error) = Box::pin(self.officers.carry_out(&self.desk, Request::order(command.clone()))).await {
            if self.is_shown(command).await.unwrap_or(false) {
                break;
            }
            wait.pause().await.with_context(|| format!("{} is not applied: {}", command.kind(), chain(&error)))?;
            tries += 1;
        }
        self.oracle.lock().renewed.push(command.clone());
        Ok(tries)
    }

    async fn is_shown(&self, command: &OrderCommand) -> anyhow::Result<bool> {
        let sites = self.desk.sites()?;
        if let OrderCommand::SwitchKey { credential, key, .. } = command {
            return Ok(sites.keys_of(*credential).await?.keys.in_use == *key);
        }
        let OrderCommand::BindByHandover { binding, handover, .. } = command else { return Ok(false) };
        let shown = sites.handovers(&[binding.credential]).await?;
        Ok(shown
            .iter()
            .filter_map(|all| all.with_key(&handover.key))
            .any(|one| matches!(one.state, HandoverState::Used { .. })))
    }
}
