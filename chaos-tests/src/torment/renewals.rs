//! The switch and the handover that meet a round's fault.

use std::time::Duration;

use tokio::time::sleep;
use warifu_protocol::OrderCommand;
use warifu_threshold::rsa::KeySize;

use super::cluster::Cluster;
use super::oracle::Oracle;
use crate::renewal::{PatientDesk, prepare_switch};

/// Two prepared orders, each with its delay after the fault begins.
pub(super) struct Renewals {
    desk: PatientDesk,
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
        Ok(Some(Self { desk: PatientDesk::of(local)?, oracle: cluster.oracle.clone(), orders }))
    }

    /// Submits both, and says how that went.
    pub(super) async fn submit(&self) -> anyhow::Result<String> {
        let [switch, binding] = &self.orders;
        let (switches, bindings) = tokio::try_join!(self.submit_one(switch), self.submit_one(binding))?;
        Ok(format!("the key was switched at try {switches}, and the card handed over at try {bindings}"))
    }

    async fn submit_one(&self, (delay, command): &(Duration, OrderCommand)) -> anyhow::Result<u32> {
        sleep(*delay).await;
        let tries = Box::pin(self.desk.insist(command)).await?;
        self.oracle.lock().renewed.push(command.clone());
        Ok(tries)
    }
}
