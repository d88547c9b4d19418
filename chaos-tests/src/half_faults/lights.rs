//! The lights of a cluster: `/readyz` of every node and coordinator, as a monitor reads it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::{join, join_all};
use tokio::time::{Instant, timeout};
use warifu_coordinator::config::Config;
use warifu_protocol::NodeId;
use warifu_testkit::http;
use warifu_trial::cluster::{LoadGenerator, LocalCluster};

const INTERVAL: Duration = Duration::from_secs(1);
/// A page that takes longer counts as silent.
const PAGE_DEADLINE: Duration = Duration::from_secs(3);

/// What one page said.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Light {
    Ready(String),
    NotReady(String),
    Silent,
}

/// All lights at one instant.
#[derive(Debug, Clone)]
pub(crate) struct Reading {
    pub(crate) at: Instant,
    pub(crate) nodes: BTreeMap<NodeId, Light>,
    pub(crate) coordinators: Vec<Light>,
}

/// Where the pages are.
#[derive(Debug, Clone)]
pub(crate) struct Lights {
    nodes: BTreeMap<NodeId, SocketAddr>,
    coordinators: Vec<SocketAddr>,
}

impl Light {
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Ready(text) | Self::NotReady(text) => text,
            Self::Silent => "",
        }
    }

    /// Whether a coordinator says that documents fail.
    pub(crate) const fn denies_signing(&self) -> bool {
        matches!(self, Self::NotReady(_))
    }

    /// Whether a coordinator says that logins fail. Its status code is about documents alone.
    pub(crate) fn denies_logins(&self) -> bool {
        self.text().contains("no logins:") || (self.denies_signing() && !self.text().contains("logins are possible"))
    }

    pub(crate) fn is_green(&self) -> bool {
        matches!(self, Self::Ready(_)) && !self.denies_logins()
    }

    async fn read(address: SocketAddr) -> Self {
        // Without `verbose`, a ready coordinator keeps its warnings about single nodes to itself.
        match timeout(PAGE_DEADLINE, http::get(address, "/readyz?verbose=1")).await {
            Ok(Ok(page)) if page.status == 200 => Self::Ready(page.body),
            Ok(Ok(page)) => Self::NotReady(page.body),
            Ok(Err(_)) | Err(_) => Self::Silent,
        }
    }
}

impl Reading {
    /// Describes each light that is not green.
    pub(crate) fn complaints(&self) -> Vec<String> {
        let nodes = self.nodes.iter().map(|(node, light)| (format!("node {node}"), light));
        let coordinators =
            (1..).zip(&self.coordinators).map(|(number, light)| (format!("coordinator {number}"), light));
        let describe = |(name, light): (String, &Light)| {
            let reason = light.text().lines().find(|line| *line != "ready");
            format!("{name}: {}", reason.unwrap_or("its page does not respond"))
        };
        nodes.chain(coordinators).filter(|(_, light)| !light.is_green()).map(describe).collect()
    }
}

impl Lights {
    pub(crate) fn of(cluster: &LocalCluster) -> anyhow::Result<Self> {
        let entries = cluster.genesis().body().nodes.iter();
        let nodes = entries.filter_map(|entry| Some((entry.id, cluster.node_http(entry.id)?))).collect();
        let mut coordinators = Vec::new();
        for directory in (0..).map_while(|place| cluster.coordinator_directory(place)) {
            coordinators.push(Config::load(&directory.join("config.toml"))?.metrics);
        }
        Ok(Self { nodes, coordinators })
    }

    pub(crate) async fn read(&self) -> Reading {
        let at = Instant::now();
        let nodes = join_all(self.nodes.values().copied().map(Light::read));
        let coordinators = join_all(self.coordinators.iter().copied().map(Light::read));
        let (nodes, coordinators) = join(nodes, coordinators).await;
        Reading { at, nodes: self.nodes.keys().copied().zip(nodes).collect(), coordinators }
    }

    /// Reads all lights once a second, until the watch is finished.
    pub(crate) fn watch(&self) -> Watch {
        let lights = self.clone();
        Watch(LoadGenerator::open_loop(INTERVAL, move || {
            let lights = lights.clone();
            Some(async move { lights.read().await })
        }))
    }
}

#[derive(Debug)]
pub(crate) struct Watch(LoadGenerator<Reading>);

impl Watch {
    /// Returns the readings, the oldest first.
    pub(crate) async fn finish(self) -> anyhow::Result<Vec<Reading>> {
        self.0.stop();
        let mut readings: Vec<Reading> = self.0.join().await?.into_iter().map(|call| call.outcome).collect();
        readings.sort_by_key(|reading| reading.at);
        Ok(readings)
    }
}
