//! Getting a stop to the recovered cluster, when the first coordinator serves the retired one.

use futures::future::{Either, join, maybe_done, select};
use warifu_protocol::ClusterId;

use crate::facts::{Recovered, Sites};

/// Runs `send`, and meanwhile compares the rosters of all coordinators and shows them the recovery plans. If the stops may
/// have gone to a retired cluster, it runs `send` again through the recovered one, and returns only that result.
pub(super) async fn send_to_current_cluster<T, F: Future<Output = T>>(
    sites: &Sites,
    cluster: ClusterId,
    send: impl Fn(Sites) -> F,
) -> T {
    sites.prefer_responding().await;
    let began_at = sites.client().url();
    let mut first = Box::pin(maybe_done(send(sites.clone())));
    let detour = match select(first.as_mut(), Box::pin(find_detour(sites, cluster, began_at))).await {
        Either::Left(((), detour)) => detour.await,
        Either::Right((detour, _)) => detour,
    };
    match detour {
        None => {
            first.as_mut().await;
            first.as_mut().take_output().expect("it was awaited")
        }
        Some(Recovered { coordinator, is_applied: true, .. }) => {
            // It would wait for nodes that the plans have stopped.
            drop(first);
            sites.client().prefer(&coordinator);
            send(sites.through(&coordinator)).await
        }
        // Either cluster may be the one in use, so both get the stops.
        Some(Recovered { coordinator, .. }) => join(first, send(sites.through(&coordinator))).await.1,
    }
}

/// Returns the coordinator that must get the stops too. After a known recovery, no receipt of a retired node counts anyway.
async fn find_detour(sites: &Sites, cluster: ClusterId, began_at: &str) -> Option<Recovered> {
    let survey = sites.survey(&sites.client().each(), cluster).await;
    // Without a genesis no roster is compared, and the stop itself says that it is not proved.
    for url in survey.unheard.difference(&survey.behind).filter(|_| sites.trust().is_some()) {
        sites.warn_once(format!(
            "NOT CHECKED whether the coordinator at {url} serves the same cluster: it gave no valid roster in time; its \
             operator should follow the runbook coordinator-down"
        ));
    }
    survey.recovered.filter(|recovered| recovered.is_news || survey.behind.contains(began_at))
}
