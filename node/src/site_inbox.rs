//! The inbox as a site's administrator sees it: the orders that need the consent of sites.

use std::sync::Arc;

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use warifu_core::registry::{Registry as _, inbox_page};
use warifu_protocol::wire::{OrderReply, Verdict};
use warifu_protocol::{
    ClusterRecord, Command, Endorsement, InboxCommand, InboxEntry, InboxQuery, InboxSelection, InboxState, Name,
    NodeId, Note, Objection, Order, Reference, Refusal, Sha256, SiteDeclining,
};

use crate::consent::ConsentService;
use crate::service::OrderService;

/// An administrator's request about the inbox. Each is answered with the orders that it is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum InboxRequest {
    /// Lists the open orders that need the consent of sites.
    List,
    /// Adds this site's consent to the order with this digest.
    Consent { order: Sha256 },
    /// Records why this site does not consent.
    Decline { order: Sha256, reason: Note },
}

/// An order that needs the consent of sites.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteItem {
    pub reference: Reference,
    pub digest: Sha256,
    pub state: InboxState,
    /// True if more consents are needed, and this site can give one.
    pub waits_for_this_site: bool,
    /// The order in words, with its changes to the cluster if this site can consent to it.
    pub description: Vec<String>,
    pub posted_by: Option<Name>,
    pub approved_by: Vec<Name>,
    pub consented_by: Vec<NodeId>,
    pub consents_missing: u8,
    pub objections: Vec<Objection>,
    /// The expiry of the order, for people.
    pub until: String,
}

/// Answers a request.
///
/// # Errors
/// When the state cannot be read, the node would refuse the order, or the log does not take the change.
pub(crate) async fn answer(
    consent: &ConsentService,
    orders: &Arc<OrderService>,
    request: InboxRequest,
) -> anyhow::Result<Vec<SiteItem>> {
    let (digest, command) = match request {
        InboxRequest::List => return Ok(without_orders(items(consent, InboxSelection::Open).await?)),
        InboxRequest::Consent { order: digest } => {
            let consents = vec![consent.give(&waiting(consent, digest).await?).await?];
            (digest, InboxCommand::Endorse(vec![Endorsement { order: digest, approvals: Vec::new(), consents }]))
        }
        InboxRequest::Decline { order, reason } => {
            waiting(consent, order).await?;
            (order, InboxCommand::Object(consent.identity.sign(SiteDeclining { order, reason })))
        }
    };
    match orders.propose(Command::Inbox(command)).await {
        OrderReply::Verdict(Verdict { outcome: Ok(_) | Err(Refusal::OrderReplayed), .. }) => {}
        OrderReply::Verdict(Verdict { outcome: Err(refusal), .. }) => return Err(refusal.into()),
        OrderReply::Unknown { reason } => bail!("the outcome is unknown ({reason}); list the inbox, and try again"),
        _ => bail!("the log sent an unexpected response"),
    }
    Ok(without_orders(items(consent, InboxSelection::Orders(vec![digest])).await?))
}

/// Returns an order that still takes consents.
async fn waiting(consent: &ConsentService, digest: Sha256) -> anyhow::Result<Order> {
    let found = items(consent, InboxSelection::Orders(vec![digest])).await?.pop();
    let (item, order) = found.context("the inbox has no such order that needs the consent of sites")?;
    anyhow::ensure!(item.state == InboxState::Waiting, "the order takes no more consents: it is {}", item.state.word());
    Ok(order)
}

async fn items(consent: &ConsentService, select: InboxSelection) -> anyhow::Result<Vec<(SiteItem, Order)>> {
    let consent = consent.clone();
    let read = move || {
        let view = consent.state.view()?;
        let cluster = view.cluster()?;
        let (mut query, mut found) = (InboxQuery { select, from: 0 }, Vec::new());
        loop {
            let page = inbox_page(&view, &query)?;
            found.extend(page.entries.into_iter().filter_map(|entry| item(&consent, &cluster, entry)));
            let Some(next) = page.next else { return anyhow::Ok(found) };
            query.from = next;
        }
    };
    crate::blocking::run(read).await?
}

/// Other orders are left out: they may contain cards' certificates, which only officers may read.
fn item(consent: &ConsentService, cluster: &ClusterRecord, entry: InboxEntry) -> Option<(SiteItem, Order)> {
    let order = entry.order.filter(|order| order.body.command.class().needs_consent())?;
    let is_waiting = entry.state == InboxState::Waiting;
    let (description, can_consent) = match is_waiting.then(|| consent.preview(&order)) {
        Some(Ok(lines)) => (lines, true),
        Some(Err(error)) => ([order.body.describe(), vec![error.to_string()]].concat(), false),
        None => (order.body.describe(), false),
    };
    let consents_missing = cluster.consents_missing(&order);
    let item = SiteItem {
        reference: Reference::of(entry.digest),
        digest: entry.digest,
        state: entry.state,
        waits_for_this_site: can_consent && consents_missing > 0,
        description,
        posted_by: entry.posted_by.map(|poster| poster.officer),
        approved_by: entry.approved_by,
        consented_by: order.consents.iter().map(|given| given.node).collect(),
        consents_missing,
        objections: entry.objections,
        until: entry.not_after.to_string(),
    };
    Some((item, order))
}

fn without_orders(items: Vec<(SiteItem, Order)>) -> Vec<SiteItem> {
    items.into_iter().map(|(item, _)| item).collect()
}
