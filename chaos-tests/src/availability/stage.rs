//! The cluster of one row, with the means for that row's fault and no others.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use warifu_protocol::NodeId;
use warifu_testkit::Wait;
use warifu_testkit::proxy::Mesh;
use warifu_trial::cluster::LocalCluster;

use super::rows::Fault;
use crate::fixture::{Fixture, NODES, THRESHOLD};
use crate::half_faults::{ClientLink, Lights, Machine};
use crate::nodes::founders;
use crate::torment::lay;

pub(super) const COORDINATORS: u8 = 2;
/// Time for all lights to turn green after a start, on a busy machine.
const GREEN_DEADLINE: Duration = Duration::from_secs(90);

pub(super) struct Stage {
    pub(super) fixture: Fixture,
    pub(super) lights: Lights,
    machines: BTreeMap<NodeId, Machine>,
    pub(super) mesh: Option<Mesh>,
    /// The link of the first coordinator.
    pub(super) client_link: Option<ClientLink>,
}

impl Stage {
    /// Starts a cluster whose nodes keep journals, and whose doctor has an RSA key.
    pub(super) async fn set(directory: &Path, program: &Path, fault: Option<Fault>) -> anyhow::Result<Self> {
        std::fs::create_dir(directory)?;
        let options = Fixture::options(&directory.join("cluster"), program, NODES, THRESHOLD);
        let mut cluster = Fixture::found_with(options, COORDINATORS).await?;
        let (mut machines, mut mesh, mut client_link) = (BTreeMap::new(), None, None);
        match fault {
            Some(Fault::LeaderDisk(_) | Fault::FollowerDisk(_) | Fault::Clocks) => {
                machines = Machine::for_each_node(&cluster, &Machine::build_library(directory)?)?;
            }
            Some(Fault::CoordinatorWithoutNodes) => mesh = Some(lay(&mut cluster, COORDINATORS, None, 0).await?),
            Some(Fault::CoordinatorWithoutClients) => client_link = Some(ClientLink::lay(&cluster, 0).await?),
            Some(Fault::Restarts | Fault::BusyMachine) | None => {}
        }
        if machines.is_empty() {
            cluster.keep_journals()?;
        }
        for (node, machine) in &machines {
            cluster.set_node_environment(*node, machine.environment(Vec::new()));
        }
        let lights = Lights::of(&cluster)?;
        let mut fixture = Fixture::open(cluster).await?;
        fixture.take_rsa_doctor().await?;
        let stage = Self { fixture, lights, machines, mesh, client_link };
        stage.until_green().await?;
        Ok(stage)
    }

    pub(super) const fn cluster(&self) -> &LocalCluster {
        &self.fixture.cluster
    }

    pub(super) fn nodes(&self) -> Vec<NodeId> {
        founders(self.cluster())
    }

    pub(super) fn machine(&self, node: NodeId) -> anyhow::Result<&Machine> {
        self.machines.get(&node).context("this row's nodes have no machines")
    }

    pub(super) async fn until_green(&self) -> anyhow::Result<()> {
        let wait = Wait::at_most(GREEN_DEADLINE);
        loop {
            let complaints = self.lights.read().await.complaints();
            if complaints.is_empty() {
                return Ok(());
            }
            wait.pause().await.with_context(|| complaints.join("; "))?;
        }
    }
}
