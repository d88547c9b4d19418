//! Reports the setting `replacements_need_consent` to the log.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use warifu_core::registry::consent_rule;
use warifu_protocol::since::REPLACEMENT_CONSENTS_SINCE;
use warifu_protocol::{Command, ConsentDemand};

use crate::service::{NodeContext, OrderService};

/// The interval at which the node checks whether it can report: short, so that a new cluster soon has the rule.
const TICK: Duration = Duration::from_millis(200);
/// The pause after a report, in which this node applies it. One that was lost is repeated then.
const RETRY: Duration = Duration::from_secs(5);

/// Works until this node's own state has the demand or the rule, or until `stop` says so.
pub(crate) async fn run(context: NodeContext, orders: Arc<OrderService>, mut stop: watch::Receiver<bool>) {
    let work = async {
        loop {
            tokio::time::sleep(TICK).await;
            if !context.gate.is_open() || context.current.log_version() < REPLACEMENT_CONSENTS_SINCE {
                continue;
            }
            let state = context.state.clone();
            let rule = crate::blocking::run(move || consent_rule(&state.view().ok()?).ok()).await.ok().flatten();
            if rule.is_some_and(|rule| rule.holds || rule.demanded_by.contains(&context.identity.node())) {
                return;
            }
            orders.propose(Command::ConsentDemanded(context.identity.sign(ConsentDemand {}))).await;
            tokio::time::sleep(RETRY).await;
        }
    };
    tokio::select! {
        () = work => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}
