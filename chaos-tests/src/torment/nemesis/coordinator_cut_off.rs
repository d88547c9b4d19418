//! A coordinator runs on, and is cut off on one side. Half of the documents still go to it first, and the other
//! coordinator must sign them.

use std::time::Duration;

use anyhow::Context as _;
use tokio::time::{Instant, sleep};
use warifu_testkit::Wait;
use warifu_testkit::proxy::Party;

use super::{Injection, lasting};
use crate::half_faults::{Light, Part};
use crate::torment::checker::Culprit;
use crate::torment::cluster::{COORDINATORS, Cluster};

/// Time for a coordinator to find the nodes again.
const READY_DEADLINE: Duration = Duration::from_secs(60);
/// Whether its datagrams to the nodes are lost, whether theirs to it are, and how that is told.
const CUTS: [(bool, bool, &str); 3] =
    [(true, true, "has no link to the nodes"), (true, false, "is heard by no node"), (false, true, "hears no node")];

/// It still serves HTTPS.
pub(super) async fn from_nodes(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let place = draw(cluster).await;
    let (loses_sent, loses_received, words) = *cluster.dice.pick(&CUTS).context("there are cuts")?;
    let (coordinator, nodes) = ([Party::Coordinator(place.try_into()?)], Cluster::parties(&cluster.taken.all));
    if loses_sent {
        cluster.cut(&coordinator, &nodes);
    }
    if loses_received {
        cluster.cut(&nodes, &coordinator);
    }
    let from = Instant::now();
    sleep(lasting(cluster)).await;
    let culprit = Culprit { part: Part::LinksOfCoordinator(place), from, until: Instant::now() };
    cluster.mesh.link_faults().clear();
    Ok(Injection { culprits: vec![culprit], ..until_ready(cluster, place, words).await? })
}

/// It still reaches the nodes, so no light can show this.
pub(super) async fn from_clients(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let place = draw(cluster).await;
    let link = cluster.client_links.get(place).context("each coordinator has a link to its clients")?;
    link.cut();
    sleep(lasting(cluster)).await;
    link.mend();
    until_ready(cluster, place, "is silent to its clients").await
}

/// Draws a coordinator, and lets the logins that are on their way to it end.
async fn draw(cluster: &mut Cluster) -> usize {
    let place = cluster.dice.below(COORDINATORS.into()) as usize;
    cluster.platform.distrust(Some(place));
    sleep(cluster.hold / 2).await;
    place
}

async fn until_ready(cluster: &Cluster, place: usize, words: &str) -> anyhow::Result<Injection> {
    let (wait, number) = (Wait::at_most(READY_DEADLINE), place + 1);
    while !cluster.lights.read().await.coordinators.get(place).is_some_and(Light::is_green) {
        wait.pause().await.with_context(|| format!("coordinator {number} is not ready after its links are mended"))?;
    }
    cluster.platform.distrust(None);
    Ok(Injection::of(1, format!("coordinator {number} {words}")).healed_after(wait.elapsed()))
}
