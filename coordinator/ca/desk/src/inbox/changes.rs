//! Posting, approving and declining orders.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use warifu_api::retry::until_known;
use warifu_client::clock::now;
use warifu_client::error::ErrorKind;
use warifu_client::keys::OfficerKey;
use warifu_pages::{Text, text};
use warifu_protocol::limits::{INBOX_COMMAND_ORDERS_MAX, LOG_ENTRY_BYTES_MAX};
use warifu_protocol::{
    CommandClass, Declining, Endorsement, InboxCommand, InboxState, Name, Note, OrderCommand, Posting, Reference,
    Sha256, batch_of,
};

use super::Caveat;
use super::item::Item;
use super::reads::Inbox;
use super::suspensions::Suspensions;
use crate::facts::Claim;
use crate::orders::resumption::caveat_after;
use crate::orders::{Attachment, OrderError, OrderFile, OrderPlan, Pace, RequestFault, StopWait, runs_by_itself};
use crate::progress::{Activity, Progress, Silent};

/// The time for the cluster to make some progress with the orders: longer than an election.
const PROGRESS_DEADLINE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(100);
/// Orders that are polled while the nodes are behind. Every node tries out each complete order that it is asked for.
const POLLED_MIN: usize = 4;
/// Bytes of one command's orders in their signed form, which is larger than their form in the log.
const COMMAND_BYTES: usize = LOG_ENTRY_BYTES_MAX / 2;

/// Signed changes to the inbox. Sending them needs no key.
#[derive(Clone, Debug, Default)]
pub(crate) struct InboxSubmission {
    commands: Vec<InboxCommand>,
    /// Complete stops, which go straight to the nodes because that needs no leader and yields receipts.
    stops: Vec<OrderFile>,
    suspensions: Suspensions,
    expected: Vec<Expected>,
}

/// An order that a change is for.
#[derive(Clone, Debug)]
struct Expected {
    digest: Sha256,
    /// The state that shows that the change has arrived.
    arrival: Arrival,
    /// The order as the officer read it. A coordinator could leave it out later.
    order: Option<OrderFile>,
}

impl Expected {
    /// Returns what the sites must show if the coordinator's item is true. An item that reports a failure needs nothing.
    fn claims(&self, item: &Item) -> Vec<Claim> {
        let (order, body) = (self.digest, self.order.as_ref().map(|order| &order.0.body));
        match (&item.state, &self.arrival) {
            (InboxState::Done { .. }, _) => done_claims(order, self.order.as_ref()),
            (InboxState::Expired, Arrival::Ended) if body.is_some_and(|body| body.not_after < now()) => Vec::new(),
            (_, Arrival::Ended) => vec![Claim::Declined(order)],
            (InboxState::Dealing { .. }, _) => vec![Claim::Applied(order)],
            // Nobody looks at it again, so it must rest there with every approval that it had here.
            (state, _) if runs_by_itself(state) => {
                let approvals = self.order.iter().flat_map(|order| &order.0.approvals);
                vec![Claim::Posted { order, approved_by: approvals.map(|one| one.officer.clone()).collect() }]
            }
            (InboxState::Waiting | InboxState::Submitting | InboxState::NeedsFiles, arrival) => {
                let mut approved_by = item.approved_by.clone();
                if let Arrival::ApprovedBy(officer) = arrival
                    && !item.missing.is_empty()
                {
                    approved_by.push(officer.clone());
                }
                vec![Claim::Posted { order, approved_by }]
            }
            _ => Vec::new(),
        }
    }
}

/// Returns what the sites must show for an item that is done.
pub(super) fn done_claims(digest: Sha256, order: Option<&OrderFile>) -> Vec<Claim> {
    let mut claims = vec![Claim::Applied(digest)];
    if let Some(OrderCommand::NewRsaKeys { enrolments, .. }) = order.map(|order| &order.0.body.command) {
        claims.extend(enrolments.iter().map(|one| Claim::HasKey { credential: one.credential, key: None }));
    }
    claims
}

#[derive(Clone, Debug)]
enum Arrival {
    Listed,
    ApprovedBy(Name),
    Ended,
}

impl Arrival {
    fn is_shown_by(&self, item: &Item) -> bool {
        match self {
            Self::Listed => true,
            Self::ApprovedBy(officer) => item.approved_by.contains(officer) || item.state != InboxState::Waiting,
            Self::Ended => !item.state.is_open(),
        }
    }
}

impl Inbox {
    /// Posts orders as one batch, with the approval of this officer if her role can give one.
    pub async fn post(
        &self,
        orders: &[OrderFile],
        officer: &OfficerKey,
        progress: &dyn Progress,
    ) -> Result<Vec<Item>, OrderError> {
        self.send(self.sign_post(orders, officer)?, StopWait::UntilDone, progress).await
    }

    /// Approves the orders that the items hold.
    pub async fn approve(
        &self,
        items: &[Item],
        officer: &OfficerKey,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Result<Vec<Item>, OrderError> {
        self.send(self.sign_approval(items, officer)?, wait, progress).await
    }

    /// As [`Self::post`], and then deals the keys that wait for this officer. Otherwise her key is dropped once it has signed.
    pub async fn post_and_deal(
        &self,
        orders: &[OrderFile],
        officer: OfficerKey,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Result<Vec<Item>, OrderError> {
        self.send_and_deal(self.sign_post(orders, &officer)?, vec![officer], wait, progress).await
    }

    /// As [`Self::post_and_deal`], for [`Self::approve`].
    pub async fn approve_and_deal(
        &self,
        items: &[Item],
        officer: OfficerKey,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Result<Vec<Item>, OrderError> {
        self.send_and_deal(self.sign_approval(items, &officer)?, vec![officer], wait, progress).await
    }

    /// Declines orders, and returns them as they are afterwards. An order that was applied meanwhile stays done.
    pub async fn decline(&self, items: &[Item], officer: &OfficerKey, reason: &Note) -> Result<Vec<Item>, OrderError> {
        self.check_member(officer)?;
        let digests: Vec<Sha256> = items.iter().map(|item| item.digest).collect();
        let mut commands = Vec::new();
        for orders in digests.chunks(INBOX_COMMAND_ORDERS_MAX) {
            let by = officer.sign_declining(self.desk.cluster.cluster, orders, reason)?;
            commands.push(InboxCommand::Decline(Declining { orders: orders.to_vec(), reason: reason.clone(), by }));
        }
        let expected = items
            .iter()
            .map(|item| Expected { digest: item.digest, arrival: Arrival::Ended, order: item.order.clone() })
            .collect();
        self.send(InboxSubmission { commands, expected, ..InboxSubmission::default() }, StopWait::No, &Silent).await
    }

    /// Signs orders as one batch, and adds the officer's approval to those that the officer's role can approve. The
    /// officer must have read them.
    pub(crate) fn sign_post(&self, orders: &[OrderFile], officer: &OfficerKey) -> Result<InboxSubmission, OrderError> {
        self.check_member(officer)?;
        let entry = officer.officer();
        let digests: Vec<Sha256> = orders.iter().map(|order| order.0.body.digest()).collect();
        let batch = batch_of(&digests);
        let mut submission = InboxSubmission::default();
        let mut bytes = 0;
        for (order, digest) in orders.iter().zip(digests) {
            self.desk.check_command(&order.0.body.command)?;
            let approves = self.desk.cluster.role_approves(entry.role, order.0.body.command.class());
            let has_approved = order.0.approvals.iter().any(|approval| approval.officer == entry.id);
            let order = if approves && !has_approved { self.approved(order, officer)? } else { order.clone() };
            if self.is_complete_stop(&order) {
                submission.stops.push(order.clone());
            }
            if self.desk.to_suspend(&order).is_some() {
                submission.suspensions.add(&self.desk, &order, officer);
            }
            let arrival = if approves { Arrival::ApprovedBy(entry.id.clone()) } else { Arrival::Listed };
            submission.expected.push(Expected { digest, arrival, order: Some(order.clone()) });
            let size = order.0.body.message().len();
            let posting = Posting { order: order.0, batch, by: officer.sign_posting(digest, batch)? };
            match submission.commands.last_mut() {
                Some(InboxCommand::Post(postings))
                    if postings.len() < INBOX_COMMAND_ORDERS_MAX && bytes + size <= COMMAND_BYTES =>
                {
                    postings.push(posting);
                    bytes += size;
                }
                Some(_) | None => {
                    submission.commands.push(InboxCommand::Post(vec![posting]));
                    bytes = size;
                }
            }
        }
        Ok(submission)
    }

    /// Signs exactly the orders that the items hold; nothing is fetched. The officer must have read them.
    ///
    /// # Errors
    /// [`OrderError::NotWaiting`] if [`Item::may_approve`] is false for one of them.
    fn sign_approval(&self, items: &[Item], officer: &OfficerKey) -> Result<InboxSubmission, OrderError> {
        self.check_member(officer)?;
        let entry = officer.officer();
        let (mut endorsements, mut stops, mut expected) = (Vec::new(), Vec::new(), Vec::new());
        let mut suspensions = Suspensions::default();
        for item in items {
            let Some(order) = item.order.as_ref().filter(|_| item.may_approve(entry)) else {
                let (reference, officer) = (Reference::of(item.digest), entry.id.clone());
                return Err(OrderError::NotWaiting { reference, officer, status: item.order_status().into() });
            };
            let order = self.approved(order, officer)?;
            if self.desk.to_suspend(&order).is_some() {
                suspensions.add(&self.desk, &order, officer);
            }
            let digest = order.0.body.digest();
            expected.push(Expected {
                digest,
                arrival: Arrival::ApprovedBy(entry.id.clone()),
                order: Some(order.clone()),
            });
            if self.is_complete_stop(&order) {
                stops.push(order);
            } else {
                let approvals = order.0.approvals.into_iter().filter(|approval| approval.officer == entry.id).collect();
                endorsements.push(Endorsement { order: digest, approvals, consents: Vec::new() });
            }
        }
        let commands = endorsements.chunks(INBOX_COMMAND_ORDERS_MAX).map(|part| InboxCommand::Endorse(part.to_vec()));
        Ok(InboxSubmission { commands: commands.collect(), stops, suspensions, expected })
    }

    /// Sends signed changes, and waits until the sites confirm them and have applied the orders that are complete. Returns
    /// an item for each order. The call is safe to repeat.
    ///
    /// In a strict cluster, a revocation that still lacks approvals suspends its credential, and its item has a [`Caveat`].
    pub(crate) async fn send(
        &self,
        mut submission: InboxSubmission,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Result<Vec<Item>, OrderError> {
        // The inbox needs a leader, for which a suspension must not wait.
        let suspending = std::mem::take(&mut submission.suspensions).send(&self.sites, wait, progress);
        let changing = self.send_changes(submission, wait, progress);
        let (mut caveats, changed) = futures::future::join(Box::pin(suspending), Box::pin(changing)).await;
        let mut items = changed.map_err(|error| match Caveat::worst(caveats.values()) {
            Some(caveat) => OrderError::RevocationNotPosted { caveat, source: error.into() },
            None => error,
        })?;
        for item in items.iter_mut().filter(|item| !matches!(item.state, InboxState::Done { .. })) {
            item.caveat = caveats.remove(&item.digest).or_else(|| item.caveat.take());
        }
        for item in items.iter_mut().filter(|item| matches!(item.state, InboxState::Done { .. })) {
            if let Some(order) = &item.order {
                item.caveat = caveat_after(&self.sites, order).await;
            }
        }
        self.mark_unfinished(&mut items).await;
        Ok(items)
    }

    /// As [`Self::send`], and then deals the keys that wait for these officers. The other officers' keys are dropped first.
    pub(crate) async fn send_and_deal(
        &self,
        submission: InboxSubmission,
        mut keys: Vec<impl Borrow<OfficerKey>>,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Result<Vec<Item>, OrderError> {
        let orders = || submission.expected.iter().flat_map(|one| &one.order);
        keys.retain(|key| orders().any(|order| order.is_dealt_by(&key.borrow().officer().id)));
        let mut items = self.send(submission, wait, progress).await?;
        for key in keys {
            if items.iter().any(|item| item.may_deal(key.borrow().officer())) {
                items = Box::pin(self.deal(&items, key.borrow(), progress)).await?;
            }
        }
        Ok(items)
    }

    async fn send_changes(
        &self,
        InboxSubmission { commands, stops, expected, .. }: InboxSubmission,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Result<Vec<Item>, OrderError> {
        let activity = Activity::start(progress, &text!("承認箱へ送っています", "sending to the inbox"));
        for (sent, command) in commands.iter().enumerate() {
            activity.update(&Text::new(
                "承認箱へ送っています",
                format!("sending part {} of {} to the inbox", sent + 1, commands.len()),
            ));
            until_known(|| self.sites.client().change_inbox(command)).await?;
        }
        drop(activity);
        self.stop(&stops, wait, progress).await?;
        let mut items = self.settle(&expected, progress).await?;
        // A coordinator could leave the order of a conversion or resumption out, to have it called done.
        for (one, item) in expected.iter().zip(&mut items).filter(|(_, item)| item.order.is_none()) {
            item.order = one.order.clone().filter(|order| {
                let command = &order.0.body.command;
                command.conversion().is_some() || command.class() == CommandClass::Resume
            });
        }
        let proved: BTreeSet<Sha256> = stops.iter().map(|stop| stop.0.body.digest()).collect();
        let (mut claims, mut late_stops) = (Vec::new(), Vec::new());
        for (one, item) in expected.iter().zip(&items).filter(|(one, _)| !proved.contains(&one.digest)) {
            let is_done = matches!(item.state, InboxState::Done { .. }) && !matches!(one.arrival, Arrival::Ended);
            // Another officer's approval has completed the stop meanwhile.
            match item
                .order
                .as_ref()
                .or(one.order.as_ref())
                .filter(|order| is_done && order.0.body.command.is_stopping())
            {
                Some(stop) => late_stops.push(stop.clone()),
                None => claims.extend(one.claims(item)),
            }
        }
        self.stop(&late_stops, wait, progress).await?;
        self.sites.confirm(&claims).await?;
        let done = expected.iter().zip(&items).filter(|(_, item)| matches!(item.state, InboxState::Done { .. }));
        let done = Vec::from_iter(done.filter_map(|(one, item)| item.order.as_ref().or(one.order.as_ref())));
        crate::orders::report_journals(&self.sites, &done, progress).await;
        Ok(items)
    }

    /// Sends complete stops, and verifies their receipts. All of them begin before the first is waited for.
    async fn stop(&self, stops: &[OrderFile], wait: StopWait, progress: &dyn Progress) -> Result<(), OrderError> {
        let plan = OrderPlan::new(stops.to_vec(), Attachment::None);
        let sent = plan.send_each(&self.sites, Pace::Together, wait, progress).await;
        plan.outcomes(sent, progress).map(drop).map_err(|failure| failure.error)
    }

    async fn settle(&self, expected: &[Expected], progress: &dyn Progress) -> Result<Vec<Item>, OrderError> {
        let activity = Activity::start(progress, &text!("拠点の応答を待っています", "waiting for the nodes"));
        let arrivals: BTreeMap<Sha256, &Arrival> = expected.iter().map(|one| (one.digest, &one.arrival)).collect();
        let has_arrived = |item: &Item| arrivals.get(&item.digest).is_some_and(|arrival| arrival.is_shown_by(item));
        let mut pending: Vec<Sha256> = expected.iter().map(|one| one.digest).collect();
        let (mut latest, mut until) = (BTreeMap::new(), Instant::now() + PROGRESS_DEADLINE);
        // The nodes work in sequence, so only the oldest pending orders are polled.
        let mut polled = POLLED_MIN;
        while !pending.is_empty() {
            let oldest = &pending[..pending.len().min(polled)];
            let items = match self.find(oldest).await {
                Err(error) if error.kind() == ErrorKind::Unknown && Instant::now() < until => Vec::new(),
                found => found?,
            };
            // An order may be blocked only until one before it is applied.
            let settled: BTreeSet<Sha256> = items
                .iter()
                .take_while(|item| has_arrived(item) && item.state != InboxState::Submitting)
                .map(|item| item.digest)
                .collect();
            latest.extend(items.into_iter().map(|item| (item.digest, item)));
            let is_behind = settled.len() < oldest.len();
            polled = if is_behind { POLLED_MIN } else { (2 * polled).min(INBOX_COMMAND_ORDERS_MAX) };
            if !settled.is_empty() {
                pending.retain(|digest| !settled.contains(digest));
                activity.update(&Text::new(
                    "指示を適用しています",
                    format!("{} of {} orders", expected.len() - pending.len(), expected.len()),
                ));
                until = Instant::now() + PROGRESS_DEADLINE;
            } else if Instant::now() >= until {
                latest.extend(self.find(&pending).await?.into_iter().map(|item| (item.digest, item)));
                break;
            }
            if is_behind {
                tokio::time::sleep(PAUSE).await;
            }
        }
        let arrived = |one: &Expected| latest.get(&one.digest).filter(|item| has_arrived(item)).cloned();
        expected.iter().map(arrived).collect::<Option<_>>().ok_or(OrderError::InboxUnconfirmed)
    }

    fn approved(&self, order: &OrderFile, officer: &OfficerKey) -> Result<OrderFile, OrderError> {
        let mut order = order.clone();
        self.desk.approve_one(&mut order, officer)?;
        Ok(order)
    }

    fn is_complete_stop(&self, order: &OrderFile) -> bool {
        order.0.body.command.is_stopping() && self.is_complete(order)
    }

    /// Refuses an officer whose signatures the nodes would refuse.
    pub(crate) fn check_member(&self, key: &OfficerKey) -> Result<(), OrderError> {
        let officer = key.officer();
        if self.desk.cluster.officer(&officer.id) != Some(officer) && !self.desk.lacks_roster() {
            return Err(OrderError::NotAnOfficer { officer: officer.id.clone() });
        }
        if self.desk.cluster.only_loads_crls(officer.role) {
            return Err(RequestFault::Administrator { officer: officer.id.clone() }.into());
        }
        if officer.role.only_reads() {
            return Err(RequestFault::Reader { officer: officer.id.clone(), role: officer.role }.into());
        }
        Ok(())
    }
}
