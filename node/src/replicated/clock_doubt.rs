//! What a node does while it doubts its clock: it closes its gate, stores the doubt, and asks its peers for the time.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::future::join_all;
use tokio::sync::watch;
use warifu_core::site::{Doubt, JumpWatch};
use warifu_protocol::health::SteadyClock;
use warifu_protocol::wire::{OrderCall, OrderReply};
use warifu_protocol::{AuditEvent, NodeId, UnixMillis};

use super::context::NodeContext;
use super::peer_watch::{call, speaks_newest};
use crate::base::clock;

/// The pause between two looks. Until the next one, the node goes on by its earlier clock.
const TICK: Duration = Duration::from_millis(500);
/// The interval at which the running time is stored, and thus the most that a crash takes from it.
const RUNNING_TIME_INTERVAL: Duration = Duration::from_secs(300);
/// A confirmation holds for a time that was shown this long ago at most.
const CONFIRMATION_MILLIS_MAX: u64 = 600_000;

pub(crate) async fn run(context: NodeContext) {
    let (doubt, to_store) = watch::channel(None);
    tokio::select! {
        () = follow(&context, doubt) => {}
        () = store(&context, to_store) => {}
    }
}

async fn follow(context: &NodeContext, known: watch::Sender<Option<Doubt>>) {
    loop {
        let cluster = context.current.cluster();
        clock::with_jump_watch(|watch, _| watch.skew_millis = cluster.policy.clock_skew_millis_max);
        let doubt = clock::doubt();
        context.gate.doubt_clock(doubt.map(describe));
        if *known.borrow() != doubt {
            known.send_replace(doubt);
            match doubt {
                Some(doubt) => tracing::error!("{}", describe(doubt)),
                None => tracing::info!("this node trusts its clock again"),
            }
        }
        if doubt.is_some() {
            let answers = join_all(context.peer_ids().into_iter().map(|node| ask(context, node))).await;
            let peers = Vec::from_iter(answers.into_iter().flatten());
            clock::with_jump_watch(|watch, now| watch.hear(now, &peers, cluster.liars));
        }
        tokio::time::sleep(TICK).await;
    }
}

/// This is apart from [`follow`], which a hanging disk must not hold up.
async fn store(context: &NodeContext, mut doubt: watch::Receiver<Option<Doubt>>) {
    loop {
        if let Ok(Err(error)) = context.local.run_blocking(|local| local.store_clocks(clock::doubt())).await {
            tracing::error!(error = &error as &dyn std::error::Error, "cannot store the state of the clocks");
        }
        let _ = tokio::time::timeout(RUNNING_TIME_INTERVAL, doubt.changed()).await;
    }
}

async fn ask(context: &NodeContext, node: NodeId) -> Option<SteadyClock> {
    if !speaks_newest(context, node) {
        return None;
    }
    let OrderReply::Clock(clock) = call(context, node, &OrderCall::Clock).await? else { return None };
    clock
}

pub(crate) fn describe(Doubt { before, after, .. }: Doubt) -> String {
    format!("this node doubts its clock, which jumped from {before} to {after}: see runbooks/clock-doubted.md")
}

/// Returns the time that the administrator is asked to confirm, and what to read first.
pub(crate) fn preview() -> anyhow::Result<(UnixMillis, Vec<String>)> {
    let (doubt, now) = (clock::doubt().context("this node does not doubt its clock")?, clock::wall());
    let danger =
        "DANGER: if a majority of the sites confirms a time in the future, only a recovery brings the cluster back.";
    Ok((now, vec![describe(doubt), format!("Its clock now reads {now}."), danger.to_owned()]))
}

/// Ends the doubt on the administrator's word, once the audit log says so. `shown` is the time of [`preview`].
pub(crate) async fn confirm(context: &NodeContext, shown: UnixMillis) -> anyhow::Result<()> {
    let (now, _) = preview()?;
    ensure!(
        now.distance(shown) <= CONFIRMATION_MILLIS_MAX,
        "nothing is confirmed, because the clock now reads {now} and not {shown}: repeat the command"
    );
    let text = format!("the administrator has confirmed the time {now} after a jump of the clock");
    tracing::warn!("{text}");
    // The report lists an alarm as an incident.
    context.local.record_event(AuditEvent::Alarm { text }).await.context("cannot write the audit log")?;
    clock::with_jump_watch(JumpWatch::trust);
    context.gate.doubt_clock(None);
    Ok(())
}
