//! Joining an equal order that waits in the inbox, instead of posting a second one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warifu_client::clock::now;
use warifu_protocol::{
    CredentialId, Enrolment, Name, OrderBody, OrderCommand, OrderId, Reference, Sha256, StopKind, UnixMillis,
};

use crate::facts::Claim;
use crate::inbox::{Inbox, InboxState, Item, Scope};
use crate::orders::{Desk, OrderError, OrderFile, awaits_backup};

/// An order that ends sooner may expire while officers read it, so it is written again.
pub(crate) const REMAINING_MILLIS_MIN: u64 = 10 * 60 * 1000;
/// The time for which stops and single orders wait to learn of equal orders. After it they are posted anew.
const JOIN_PATIENCE: Duration = Duration::from_secs(5);

/// What becomes of a request if the inbox cannot be listed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfUnlisted {
    /// It goes on, because the inbox may still take its orders. A stop always does.
    PostAnew,
    /// It fails, because a repeated list could fill the inbox.
    Fail,
}

/// Replaces each order by an equal one that waits in the inbox, with its approvals. A request that is made again, by the
/// same officer or by the next, then adds nothing to the inbox. Returns the new identifier of each replaced order.
pub(crate) async fn join_waiting(
    desk: &Desk,
    orders: &mut [OrderFile],
    if_unlisted: IfUnlisted,
) -> Result<BTreeMap<OrderId, OrderId>, OrderError> {
    let mut may_wait = orders.iter().filter(|order| desk.approvals_needed(order) > 1 || order.switched().is_some());
    let Some(first) = may_wait.next() else { return Ok(BTreeMap::new()) };
    let equal = equal_orders(desk, orders);
    let mut waiting = if if_unlisted == IfUnlisted::PostAnew || first.0.body.command.is_stopping() {
        tokio::time::timeout(JOIN_PATIENCE, equal).await.ok().and_then(Result::ok).unwrap_or_default()
    } else {
        equal.await?
    };
    let mut replaced = BTreeMap::new();
    for order in orders {
        // Only the holder that a stop names keeps it from another's credential.
        let names = |equal: &OrderFile| order.1.as_ref().is_none_or(|holder| equal.0.body.names(holder));
        let fits =
            |equal: &OrderFile| names(equal) || !(equal.0.body.command.is_stopping() || equal.0.body.names_holder());
        let marks = |one: &OrderFile| one.0.body.command.leaked_key().is_some();
        let keeps_mark = |equal: &OrderFile| marks(equal) || !marks(order);
        if let Some(mut equal) = waiting.remove(&content(order)).filter(fits).filter(keeps_mark) {
            equal.1 = order.1.clone().filter(|holder| equal.0.body.names(holder));
            if equal.0.body == order.0.body {
                let mut more = std::mem::take(&mut order.0.approvals);
                more.retain(|approval| equal.0.approvals.iter().all(|known| known.officer != approval.officer));
                equal.0.approvals.extend(more);
            }
            replaced.insert(order.0.body.id, equal.0.body.id);
            *order = equal;
        }
    }
    Ok(replaced)
}

/// Returns the enrolments that officers have posted and that are still open, each with its order, by holder.
pub(crate) async fn waiting_enrolments(desk: &Desk) -> BTreeMap<Name, (Enrolment, Reference)> {
    let mut waiting = BTreeMap::new();
    for item in open_items(desk).await.into_iter().filter(|item| item.posted_by.is_some()) {
        for one in item.command().and_then(OrderCommand::ordered_keys).unwrap_or_default() {
            waiting.insert(one.holder.clone(), (one.clone(), Reference::of(item.digest)));
        }
    }
    waiting
}

/// Returns the open orders that would revoke or destroy this credential.
pub(super) async fn waiting_ends(desk: &Desk, credential: CredentialId) -> Vec<Reference> {
    let ends = |command: &OrderCommand| {
        command.credential() == Some(credential)
            && matches!(command.stops(), Some((_, StopKind::Revoke | StopKind::Destroy)))
    };
    let open = open_items(desk).await.into_iter();
    open.filter(|item| item.command().is_some_and(ends)).map(|item| Reference::of(item.digest)).collect()
}

/// Returns the open entries of the inbox, or none if it cannot be listed in time.
async fn open_items(desk: &Desk) -> Vec<Item> {
    let listed = tokio::time::timeout(JOIN_PATIENCE, async { Inbox::of(desk)?.list(Scope::Open).await }).await;
    listed.into_iter().flatten().flatten().collect()
}

/// Returns the orders in the inbox that have the content of one of these and can still be applied, by their content.
async fn equal_orders(desk: &Desk, orders: &[OrderFile]) -> Result<BTreeMap<Sha256, OrderFile>, OrderError> {
    let inbox = Inbox::of(desk)?;
    let (wanted, until) = (BTreeSet::from_iter(orders.iter().map(content)), now().plus(REMAINING_MILLIS_MIN));
    let mut equal: BTreeMap<Sha256, OrderFile> = (inbox.list(Scope::Open).await?.into_iter())
        .filter(|item| item.state == InboxState::Waiting || is_approved_switch(item))
        .filter(|item| item.not_after > until)
        .filter_map(|item| item.order)
        .filter(|order| order.0.body.dealing_roster().is_none_or(|roster| roster == desk.cluster.roster_version))
        .map(|order| (content(&order), order))
        .filter(|(content, _)| wanted.contains(content))
        .collect();

    // A coordinator could list an order that was applied earlier, and the sites would confirm it although nothing new
    // has happened. An object's version rules that out, and a revocation is final.
    let can_recur = |order: &OrderFile| order.0.body.command.versioned_object().is_none() && !order.is_revocation();
    let (contents, claims): (Vec<Sha256>, Vec<Claim>) = (equal.iter().filter(|(_, order)| can_recur(order)))
        .map(|(content, order)| (*content, Claim::Applied(order.0.body.digest())))
        .unzip();
    if !claims.is_empty() {
        for (content, is_applied) in contents.iter().zip(inbox.sites().check(&claims).await?) {
            if is_applied {
                equal.remove(content);
            }
        }
    }
    Ok(equal)
}

fn is_approved_switch(item: &Item) -> bool {
    item.order.as_ref().and_then(OrderFile::switched).is_some()
        && (awaits_backup(&item.state) || item.state == InboxState::Submitting)
}

/// The hash of an order without its identifier, its expiry, the random handles of its next keys, and the reason of a stop,
/// which the second officer need not repeat.
fn content(OrderFile(order, _): &OrderFile) -> Sha256 {
    let mut body = OrderBody { id: OrderId::new([0; OrderId::LEN]), not_after: UnixMillis(0), ..order.body.clone() };
    if let OrderCommand::GenerateNextKeys { keys, .. } = &mut body.command {
        keys.iter_mut().for_each(|one| one.key = one.credential);
    }
    if let Some((credential, stop)) = body.command.credential_stop() {
        body.command = stop.order(credential, None);
    }
    body.digest()
}
