//! The delivery of a plan. This file decides whether an order goes straight to the nodes or waits in the inbox, and
//! when a suspension is sent in place of a revocation.

mod joining;

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};

use warifu_api::ProblemCode;
use warifu_client::keys::OfficerKey;
use warifu_pages::text;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CommandClass, OrderCommand, OrderId};

use self::joining::waiting_ends;
pub(crate) use self::joining::{IfUnlisted, REMAINING_MILLIS_MIN, join_waiting, waiting_enrolments};
use crate::Progress;
use crate::inbox::{Inbox, Item, Suspensions};
use crate::orders::{
    Attachment, Desk, OrderError, OrderFile, OrderPlan, Outcome, Pace, Request, Sent, StopWait, SubmitError,
};

/// What becomes of an order that the officers who are present cannot complete.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IfIncomplete {
    /// It is sent all the same, and the nodes refuse it. A revocation is an exception: it is asked for as by
    /// [`Self::AskOthers`], because its holder must be suspended meanwhile.
    Fail,
    /// It waits in the inbox.
    Post,
    /// It waits in the inbox, even if the role of its poster cannot approve it.
    AskOthers,
}

/// The officers who are present, and have read a plan. A key that is passed by value is dropped once it has signed.
pub struct Approvers<Key = OfficerKey> {
    /// The first officer posts the orders that must wait. For a revocation, it is the first who may suspend.
    pub keys: Vec<Key>,
    pub if_incomplete: IfIncomplete,
}

/// What has become of a plan.
pub enum Delivered {
    /// Its orders were sent to the nodes. The plan has their approvals, so that it can be submitted again.
    Submitted(Box<OrderPlan>, Result<Vec<Outcome>, Box<SubmitError>>),
    /// Its orders went to the inbox, which has applied those that are complete.
    Posted(Vec<Item>),
}

/// The result of each order of a plan.
pub(crate) struct Delivery {
    /// The orders that went straight to the nodes, and the results of those that were sent.
    pub(crate) direct: OrderPlan,
    pub(crate) sent: Vec<Result<Sent, OrderError>>,
    /// The orders that went to the inbox, and their items.
    pub(crate) posted: Vec<OrderFile>,
    pub(crate) items: Result<Vec<Item>, OrderError>,
    /// The identifier of each suspension that was sent in place of a revocation.
    pub(crate) replaced: BTreeMap<OrderId, OrderId>,
}

impl IfIncomplete {
    fn for_orders(self, orders: &[OrderFile]) -> Self {
        if self == Self::Fail && orders.iter().any(OrderFile::is_revocation) { Self::AskOthers } else { self }
    }
}

impl Desk {
    /// Drafts one plan for requests that this many officers are about to approve. If they are too few, the plan joins
    /// equal orders that wait in the inbox. Only the first request may have an attachment.
    pub async fn propose(
        &self,
        requests: Vec<Request>,
        (officers, if_incomplete): (usize, IfIncomplete),
        progress: &dyn Progress,
    ) -> Result<OrderPlan, OrderError> {
        let mut plan = OrderPlan::new(Vec::new(), Attachment::None);
        for request in requests {
            let part = Box::pin(self.plan(request, progress)).await?;
            plan.orders.extend(part.orders);
            if matches!(plan.attachment, Attachment::None) {
                plan.attachment = part.attachment;
            }
        }
        Box::pin(self.check_resumptions(&plan.orders, progress)).await?;
        let may_post = officers > 0 && if_incomplete.for_orders(&plan.orders) != IfIncomplete::Fail;
        let will_wait =
            |order: &OrderFile| self.approvals_needed(order) > officers || order.0.body.command.class().needs_consent();
        if may_post && plan.orders.iter().any(will_wait) {
            Box::pin(join_waiting(self, &mut plan.orders, IfUnlisted::PostAnew)).await?;
        }
        Ok(plan)
    }

    /// Refuses to resume a credential that is not suspended. The order names the version in which the sites show that, so
    /// it could never be applied. Warns if another officer has asked for the credential's end.
    async fn check_resumptions(&self, orders: &[OrderFile], progress: &dyn Progress) -> Result<(), OrderError> {
        for OrderFile(order, _) in orders {
            let (OrderCommand::Resume { credential }, Ok(sites)) = (&order.body.command, self.sites()) else {
                continue;
            };
            if let Some(row) = sites.by_id_at_once(&[*credential]).await.get(credential)
                && row.version == order.body.object_version
                && row.state != CredentialState::Suspended
            {
                return Err(OrderError::NotSuspended { state: row.state });
            }
            for reference in waiting_ends(self, *credential).await {
                progress.warn(&text!(
                    "この加入者の永久停止または廃棄（{reference}）が、承認箱で承認を待っています。再開すると、再び署名できるようになります。",
                    "the revocation or destruction {reference} of this credential waits in the inbox, and a resumption lets it \
                     sign again meanwhile: read it first with `warifu officer inbox show {reference}`"
                ));
            }
        }
        Ok(())
    }

    /// Adds the officers' approvals to a plan, and submits it or lets it wait in the inbox. An officer who is the dealer of
    /// its keys deals them if the plan is complete.
    ///
    /// # Errors
    /// If an officer cannot approve the plan, or the inbox does not take it.
    pub async fn deliver(
        &self,
        plan: OrderPlan,
        approvers: Approvers<impl Borrow<OfficerKey>>,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Result<Delivered, OrderError> {
        let delivery = Box::pin(self.deliver_at(Pace::InSequence, plan, approvers, wait, progress)).await?;
        if !delivery.posted.is_empty() {
            return delivery.items.map(Delivered::Posted);
        }
        if !delivery.replaced.is_empty() {
            progress.note(&text!(
                "すでに永久停止されているため、一時停止の受領証で確認します。",
                "the credential is revoked already, so the receipts are those of a suspension"
            ));
        }
        let outcomes = delivery.direct.outcomes(delivery.sent, progress).map_err(Box::new);
        Ok(Delivered::Submitted(Box::new(delivery.direct), outcomes))
    }

    /// As [`Self::deliver`], with the result of each order. It fails only if nothing was sent.
    pub(crate) async fn deliver_at(
        &self,
        pace: Pace,
        mut plan: OrderPlan,
        Approvers { mut keys, if_incomplete }: Approvers<impl Borrow<OfficerKey>>,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Result<Delivery, OrderError> {
        let (inbox, if_incomplete) = (Inbox::of(self)?, if_incomplete.for_orders(&plan.orders));
        self.approve_with(&inbox, &mut plan.orders, &keys, if_incomplete)?;
        // The poster of a revocation signs its suspension too, so her role must allow that.
        if plan.orders.iter().any(OrderFile::is_revocation) {
            keys.sort_by_key(|key| !self.cluster.role_approves(key.borrow().officer().role, CommandClass::Suspend));
        }

        let (mut replaced, mut posted, mut post) = (BTreeMap::new(), Vec::new(), None);
        if let Some(poster) = keys.first().map(Borrow::borrow).filter(|_| if_incomplete != IfIncomplete::Fail) {
            replaced = self.replace_ended_revocations(&inbox, &mut plan, poster).await;
            posted = self.take_waiting(&inbox, &mut plan.orders, pace).await;
            post = (!posted.is_empty()).then(|| inbox.sign_post(&posted, poster));
        }

        // A key stays open only while it may have more to sign.
        let suspends = plan.orders.iter().any(OrderFile::is_revocation) && !keys.is_empty();
        let suspender = suspends.then(|| keys.remove(0));
        keys.retain(|key| posted.iter().any(|order| order.is_dealt_by(&key.borrow().officer().id)));

        let items = match post {
            None => Ok(Vec::new()),
            Some(Ok(submission)) => Box::pin(inbox.send_and_deal(submission, keys, wait, progress)).await,
            Some(Err(error)) => Err(error),
        };
        let mut sent = Box::pin(plan.send_and_confirm(inbox.sites(), pace, wait, progress)).await;
        if let Some(key) = suspender {
            sent = Box::pin(self.suspend_instead(&inbox, plan.orders.iter().zip(sent).collect(), key, wait, progress))
                .await;
        }
        Ok(Delivery { direct: plan, sent, posted, items, replaced })
    }

    /// Adds each officer's approval to the orders that her role can approve. Her role must fit one of them, unless she only
    /// asks others.
    fn approve_with(
        &self,
        inbox: &Inbox,
        orders: &mut [OrderFile],
        keys: &[impl Borrow<OfficerKey>],
        if_incomplete: IfIncomplete,
    ) -> Result<(), OrderError> {
        let (asks_others, mut seen) = (if_incomplete == IfIncomplete::AskOthers, BTreeSet::new());
        for (place, key) in keys.iter().map(Borrow::borrow).enumerate() {
            let officer = key.officer();
            if !seen.insert(&officer.id) {
                return Err(OrderError::ApprovedAlready { officer: officer.id.clone() });
            }
            // An administrator may not use the inbox, but a CRL with her approval does not go there.
            let loads_crls = self.cluster.role_approves(officer.role, CommandClass::UpdateCrl)
                && orders.iter().all(|order| order.0.body.command.class() == CommandClass::UpdateCrl);
            if asks_others && !loads_crls {
                inbox.check_member(key)?;
            }
            let (mut wrong_role, mut is_accepted) = (None, asks_others && place == 0);
            for order in orders.iter_mut() {
                match self.approve_one(order, key) {
                    // An order that was joined in the inbox may have her approval.
                    Ok(()) | Err(OrderError::ApprovedAlready { .. }) => is_accepted = true,
                    Err(error @ OrderError::OfficerRole { .. }) => wrong_role = Some(error),
                    Err(error) => return Err(error),
                }
            }
            wrong_role.filter(|_| !is_accepted).map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    /// Removes the orders that must wait in the inbox, and returns them. Orders in sequence depend on each other, so they
    /// all go there if one does.
    async fn take_waiting(&self, inbox: &Inbox, orders: &mut Vec<OrderFile>, pace: Pace) -> Vec<OrderFile> {
        // Without facts no switch is held back, and the nodes refuse those that come before their backup.
        let switched = Vec::from_iter(orders.iter().filter_map(OrderFile::switched));
        let rows = inbox.sites().keys(&switched).await.unwrap_or_default();
        let must_wait = |order: &OrderFile| {
            let command = &order.0.body.command;
            let switched = order.switched().and_then(|credential| rows.get(&credential));
            // New keys are dealt from the inbox, and a new store waits there for the sites' consents.
            !self.is_complete(order)
                || matches!(command, OrderCommand::NewRsaKeys { .. })
                || command.replaces_store()
                || switched.is_some_and(|row| row.is_next_backed_up == Some(false))
        };
        let all_wait = pace == Pace::InSequence && orders.iter().any(must_wait);
        orders.extract_if(.., |order| all_wait || must_wait(order)).collect()
    }

    /// One officer cannot repeat a revocation. If the sites sign that its credential has ended, a suspension takes its
    /// place, so that the result still rests on receipts.
    async fn replace_ended_revocations(
        &self,
        inbox: &Inbox,
        plan: &mut OrderPlan,
        key: &OfficerKey,
    ) -> BTreeMap<OrderId, OrderId> {
        let credentials = Vec::from_iter(plan.orders.iter().filter_map(|order| self.to_suspend(order)));
        let rows = inbox.sites().by_id_at_once(&credentials).await;
        let mut replaced = BTreeMap::new();
        for order in &mut plan.orders {
            if let Some(row) = self.to_suspend(order).and_then(|credential| rows.get(&credential))
                && matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed)
                && let Ok(Some(suspension)) = self.suspension(order, key)
            {
                replaced.insert(order.0.body.id, suspension.0.body.id);
                plan.repeated.insert(suspension.0.body.id);
                *order = suspension;
            }
        }
        replaced
    }

    /// Suspends the credential of each revocation for which the nodes want more approvals than this desk knew of. That
    /// happens after a conversion or a change of policy that it could not fetch.
    async fn suspend_instead(
        &self,
        inbox: &Inbox,
        results: Vec<(&OrderFile, Result<Sent, OrderError>)>,
        key: impl Borrow<OfficerKey>,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Vec<Result<Sent, OrderError>> {
        let mut suspensions = Suspensions::default();
        for (order, result) in &results {
            if let Err(OrderError::Api(error)) = result
                && error.is(ProblemCode::RevocationIncomplete)
            {
                suspensions.add(self, order, key.borrow());
            }
        }
        drop(key);
        if !suspensions.is_empty() {
            progress.warn(&text!(
                "永久停止には承認が足りないため、代わりに一時停止を送ります。",
                "NOT REVOKED: the nodes need more approvals, so a suspension is sent instead"
            ));
        }
        let mut caveats = suspensions.send(inbox.sites(), wait, progress).await;
        let mut explain = |order: &OrderFile, error: OrderError| match caveats.remove(&order.0.body.digest()) {
            Some(caveat) => OrderError::RevocationNotPosted { caveat, source: error.into() },
            None => error,
        };
        results.into_iter().map(|(order, result)| result.map_err(|error| explain(order, error))).collect()
    }
}
