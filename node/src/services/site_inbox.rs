//! The inbox as a site's administrator sees it: the orders that need the consent of sites.

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use warifu_core::registry::{LoggedConsents, Registry as _, inbox_page, logged_consents};
use warifu_protocol::{
    ClusterRecord, Command, Endorsement, InboxCommand, InboxEntry, InboxQuery, InboxSelection, InboxState, Name,
    NodeId, Note, Objection, Order, Reference, Sha256, SiteDeclining,
};

use super::consent::{ConsentService, Given};
use crate::base::blocking;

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
pub(crate) async fn answer(consent: &ConsentService, request: InboxRequest) -> anyhow::Result<Vec<SiteItem>> {
    let log = |command| consent.orders.log_for_administrator(Command::Inbox(command));
    let digest = match request {
        InboxRequest::List => return Ok(without_orders(items(consent, InboxSelection::Open).await?)),
        InboxRequest::Consent { order } => {
            if let Given::ForOrder(given) = consent.give(&waiting(consent, order).await?).await? {
                log(InboxCommand::Endorse(vec![Endorsement { order, approvals: Vec::new(), consents: vec![given] }]))
                    .await?;
            }
            order
        }
        InboxRequest::Decline { order, reason } => {
            waiting(consent, order).await?;
            log(InboxCommand::Object(consent.context.identity.sign(SiteDeclining { order, reason }))).await?;
            order
        }
    };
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
        let view = consent.context.state.view()?;
        let cluster = view.cluster()?;
        let (mut query, mut found) = (InboxQuery { select, from: 0 }, Vec::new());
        loop {
            let mut page = inbox_page(&view, &query)?;
            consent.orders.mark_vetoed(&mut page);
            for entry in page.entries {
                let logged = entry.order.as_ref().map(|order| logged_consents(&view, order)).transpose()?.flatten();
                found.extend(item(&consent, &cluster, entry, logged));
            }
            let Some(next) = page.next else { return anyhow::Ok(found) };
            query.from = next;
        }
    };
    blocking::run(read).await?
}

/// Other orders are left out: they may contain cards' certificates, which only officers may read.
fn item(
    consent: &ConsentService,
    cluster: &ClusterRecord,
    entry: InboxEntry,
    logged: Option<LoggedConsents>,
) -> Option<(SiteItem, Order)> {
    let order = entry.order.filter(|order| order.body.command.class().needs_consent() || logged.is_some())?;
    let is_waiting = entry.state == InboxState::Waiting;
    let (description, can_consent) = match is_waiting.then(|| consent.preview(&order)) {
        Some(Ok(lines)) => (lines, true),
        Some(Err(error)) => ([order.body.describe(), vec![error.to_string()]].concat(), false),
        None => (order.body.describe(), false),
    };
    let (consented_by, consents_missing) = match logged {
        Some(LoggedConsents { sites, .. }) => {
            let missing = cluster.threshold.0.saturating_sub(sites.len() as u8);
            (sites, if entry.state.is_open() { missing } else { 0 })
        }
        None => (order.consents.iter().map(|given| given.node).collect(), cluster.consents_missing(&order)),
    };
    let item = SiteItem {
        reference: Reference::of(entry.digest),
        digest: entry.digest,
        state: entry.state,
        waits_for_this_site: can_consent && consents_missing > 0,
        description,
        posted_by: entry.posted_by.map(|poster| poster.officer),
        approved_by: entry.approved_by,
        consented_by,
        consents_missing,
        objections: entry.objections,
        until: entry.not_after.to_string(),
    };
    Some((item, order))
}

fn without_orders(items: Vec<(SiteItem, Order)>) -> Vec<SiteItem> {
    items.into_iter().map(|(item, _)| item).collect()
}
