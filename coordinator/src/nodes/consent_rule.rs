//! Caches whether replacing a store needs the consent of t sites, for the status.

use std::sync::Arc;

use tokio::time::sleep;
use warifu_protocol::wire::{Read, View};

use super::fleet::Nodes;
use crate::limits::CONSENT_RULE_EVERY;

/// Asks until the rule holds, which it then does for good.
pub(super) async fn keep_consent_rule(nodes: Arc<Nodes>) {
    loop {
        if let Ok(Some(View::ConsentRule(rule))) = nodes.read(&Read::ConsentRule).await
            && nodes.consent_rule.lock().insert(rule).holds
        {
            return;
        }
        sleep(CONSENT_RULE_EVERY).await;
    }
}
