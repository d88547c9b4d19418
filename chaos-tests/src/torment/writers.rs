//! Clients that write to the log. Each submits its own order to one node after another until one returns the result.
//! Their final knowledge is compared with the disks.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use warifu_client::clock::now;
use warifu_desk::orders::OrderFile;
use warifu_protocol::transport::{PeerClient, PeerEntry, PeerId, PeerRoster, Role, TlsIdentity};
use warifu_protocol::wire::{OrderCall, OrderReply};
use warifu_protocol::{ClusterRecord, Command, Name, NodeEntry, ObjectVersion, OrderCommand, OrderId, Refusal};
use warifu_testkit::proxy::Party;
use warifu_testkit::{Dice, SeedTree};
use warifu_trial::cluster::Officers;

use super::cluster::{COORDINATORS, Cluster};
use super::oracle::Oracle;
use crate::fixture::{Fixture, reopen_officers};

/// Time for one call: a client that waited for a lost leader would find no other.
const CALL_DEADLINE: Duration = Duration::from_secs(3);
/// Pause before the next try.
const RETRY: Duration = Duration::from_millis(50);
/// Longer than any run: an order that ended would be refused for that alone.
const ORDER_LIFE_MILLIS: u64 = 24 * 3_600_000;

#[derive(Debug, Clone)]
pub(super) struct Write {
    pub(super) order: OrderId,
    pub(super) facility: Name,
    /// Whether somebody said that it is in the log and was applied. If not, it may come into the log at any time.
    pub(super) is_acknowledged: bool,
}

/// The running clients.
pub(super) struct Writers {
    stop: watch::Sender<bool>,
    running: JoinSet<anyhow::Result<()>>,
}

struct Writer {
    cluster: ClusterRecord,
    officers: Arc<Officers>,
    peers: PeerClient,
    dice: Dice,
    oracle: Oracle,
}

impl Writers {
    /// Begins, with so many clients, which call over the lines of coordinators.
    pub(super) fn start(tormented: &Cluster, count: u8, pause: Duration, seeds: SeedTree) -> anyhow::Result<Self> {
        let Cluster { fixture: Fixture { cluster, .. }, mesh, oracle, .. } = tormented;
        let (stop, stopped) = watch::channel(false);
        let mut running = JoinSet::new();
        let entries = &cluster.genesis().body().nodes;
        let officers = Arc::new(reopen_officers(cluster)?);
        for number in 0..count {
            let place = number % COORDINATORS;
            let directory =
                cluster.coordinator_directory(place.into()).context("as many coordinators as were founded")?;
            let identity = TlsIdentity::load(&directory.join("identity.pem"), &directory.join("identity.key"))?;
            let addresses = mesh.addresses_for(Party::Coordinator(place));
            let peer = |entry: &NodeEntry| {
                let address = addresses.get(&entry.id).map(ToString::to_string).unwrap_or_default();
                (PeerId::Node(entry.id), PeerEntry { spki: entry.tls_spki, address })
            };
            let roster = PeerRoster::new(cluster.genesis().cluster(), entries.iter().map(peer).collect());
            let writer = Writer {
                cluster: ClusterRecord::founded(cluster.genesis()),
                officers: Arc::clone(&officers),
                peers: PeerClient::new(&identity, Arc::new(roster) as _)?,
                dice: seeds.rng("writer", number.into()),
                oracle: oracle.clone(),
            };
            running.spawn(writer.run(pause, stopped.clone()));
        }
        Ok(Self { stop, running })
    }

    /// Begins no more writes, and waits so long until each client knows what became of its last. Whether all knew.
    pub(super) async fn finish(mut self, deadline: Duration) -> anyhow::Result<bool> {
        let _ = self.stop.send(true);
        let all = async {
            while let Some(ended) = self.running.join_next().await {
                ended.context("a client panicked")??;
            }
            anyhow::Ok(())
        };
        tokio::time::timeout(deadline, all).await.map_or(Ok(false), |ended| ended.map(|()| true))
    }
}

impl Writer {
    async fn run(mut self, pause: Duration, stopped: watch::Receiver<bool>) -> anyhow::Result<()> {
        while !*stopped.borrow() {
            let facility: Name = format!("lines-{}", hex::encode(self.dice.bytes::<8>())).parse()?;
            let command = OrderCommand::EnrolFacility { facility: facility.clone() };
            let id = OrderId::new(self.dice.bytes());
            let mut order =
                OrderFile::draft_as(id, self.cluster.cluster, command, ObjectVersion(0), now(), ORDER_LIFE_MILLIS);
            for officer in self.officers.approvers(&self.cluster, order.0.body.command.class()) {
                order.approve(officer, now())?;
            }
            let place = {
                let writes = &mut self.oracle.lock().writes;
                writes.push(Write { order: id, facility, is_acknowledged: false });
                writes.len() - 1
            };
            match self.written(Command::Order(order.0)).await? {
                Ok(()) => self.oracle.lock().writes[place].is_acknowledged = true,
                Err(refusal) => self.oracle.lock().broken.push(format!("order {id} was refused: {refusal}")),
            }
            sleep(pause).await;
        }
        Ok(())
    }

    /// Asks until somebody knows.
    async fn written(&mut self, command: Command) -> anyhow::Result<Result<(), Refusal>> {
        let call = postcard::to_vec(&OrderCall::Propose(Box::new(command)))?;
        let mut is_first = true;
        loop {
            let node = self.dice.pick(&self.cluster.nodes).context("there are nodes")?.id;
            let reply = self.peers.call(node, Role::Order, &call, CALL_DEADLINE).await;
            let reply = reply.ok().map(|reply| postcard::from_bytes::<OrderReply>(&reply)).transpose()?;
            if let Some(OrderReply::Verdict(verdict)) = reply {
                return Ok(match verdict.outcome {
                    // An earlier try came into the log, and nobody could say so.
                    Err(Refusal::OrderReplayed) if !is_first => Ok(()),
                    outcome => outcome.map(drop),
                });
            }
            is_first = false;
            sleep(RETRY).await;
        }
    }
}
