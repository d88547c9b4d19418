//! The approval and submission of a batch.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use futures::future::join_all;
use warifu_api::retry::patiently;
use warifu_api::{ApiClient, ApiError, ProblemCode, StopReport, StopReportState};
use warifu_client::error::ErrorKind;
use warifu_client::keys::OfficerKey;
use warifu_core::describe;
use warifu_pages::Explain as _;
use warifu_pages::Text;
use warifu_protocol::{OrderId, StopCommand};

use super::draft::Repeat;
use super::error::BatchError;
use super::line::{Line, Report, Status};
use super::reason::Reason;
use crate::facts::{Claim, Sites};
use crate::orders::{
    Attachment, OrderError, OrderFile, STOP_DEADLINE, SentStop, StopVerifier, approvals_text, send_order, stop_text,
};
use crate::progress::Activity;
use crate::receipts::ReceiptsFile;
use crate::{Desk, Plan, Progress, StopWait};

/// Requests in flight at once: enough to share the nodes' disk writes, and few beside signing.
pub(super) const AT_ONCE: usize = 8;

/// A planned batch.
#[derive(Debug)]
pub struct Batch {
    pub lines: Vec<Line>,
    /// The orders of the planned lines.
    pub plan: Plan,
    /// A description of the list's format, if the batch has a list.
    pub reading: Option<String>,
    pub(super) repeats: Vec<Repeat>,
    /// The status of each order that is settled, with the reason.
    pub(super) results: BTreeMap<OrderId, (Status, Text)>,
}

impl Batch {
    /// Counts the lines with a status.
    #[must_use]
    pub fn count(&self, status: Status) -> usize {
        self.lines.iter().filter(|line| line.status == status).count()
    }

    /// Describes the orders that an approval signs, from the orders alone.
    #[must_use]
    pub fn descriptions(&self) -> Vec<String> {
        self.plan.orders().iter().flat_map(|order| describe::order(&order.0.body)).collect()
    }

    /// Adds an officer's approval to every order that the officer's role may approve.
    ///
    /// # Errors
    /// As [`Desk::approve`]. The role is an error only if it fits no order.
    pub fn approve(&mut self, desk: &Desk, key: &OfficerKey) -> Result<(), OrderError> {
        let (mut orders, mut unfit, mut fits_any) = (Vec::new(), None, false);
        for order in self.plan.orders() {
            let mut one = Plan::new(vec![order.clone()], Attachment::None);
            match desk.approve(&mut one, key) {
                Ok(()) | Err(OrderError::ApprovedAlready { .. }) => fits_any = true,
                Err(error @ OrderError::OfficerRole { .. }) => unfit = Some(error),
                Err(error) => return Err(error),
            }
            orders.extend_from_slice(one.orders());
        }
        self.plan = Plan::new(orders, Attachment::None);
        unfit.filter(|_| !fits_any).map_or(Ok(()), Err)
    }

    /// Submits the orders that [`Self::post_incomplete`] has not taken, and then waits for all stops together. A refused order does
    /// not affect the others. If the cluster becomes unavailable, the remaining orders are not sent.
    ///
    /// # Errors
    /// Only if nothing was sent. Every later failure is in the report.
    pub async fn run(self, desk: &Desk, wait: StopWait, progress: &dyn Progress) -> Result<Report, BatchError> {
        let sites = desk.sites()?;
        let Self { mut lines, plan, mut results, repeats, .. } = self;
        let mut ready = Vec::new();
        for order in plan.orders() {
            let id = order.0.body.id;
            if results.contains_key(&id) {
                continue;
            }
            match desk.cluster.check_approvals(&order.0, order.0.body.command.class()) {
                Ok(()) => ready.push(order),
                Err(refusal) => {
                    results.insert(
                        id,
                        (
                            Status::Failed,
                            Text::untranslated(format!("{refusal}; it has {}", approvals_text(&desk.cluster, order))),
                        ),
                    );
                }
            }
        }
        let repeated = repeats.iter().filter_map(|repeat| lines[repeat.line].orders.first().copied()).collect();
        let mut stops = send_all(sites, &ready, &repeated, &mut results, progress).await;
        if wait == StopWait::UntilDone {
            await_stops(sites, &mut stops, progress).await;
        }
        let mut receipts = Vec::new();
        for (order, SentStop { report, .. }) in stops {
            let result = match (report.state, wait) {
                (StopReportState::Done, _) => (Status::Done, Text::default()),
                (StopReportState::Draining, StopWait::No) => (Status::Done, Text::untranslated(stop_text(&report))),
                (StopReportState::Draining | StopReportState::Incomplete, _) => {
                    (Status::Unknown, Text::untranslated(stop_text(&report)))
                }
            };
            results.insert(order.0.body.id, result);
            receipts.push(ReceiptsFile {
                stop: StopCommand::Order(order.0.clone()),
                receipts: report.receipts,
                gone: report.gone,
            });
        }
        ready.retain(|order| matches!(results.get(&order.0.body.id), Some((Status::Done, _))));
        for (place, error) in plan.unconfirmed(sites, &ready).await {
            results.insert(ready[place].0.body.id, (Status::Unknown, error.text()));
        }
        lines.iter_mut().for_each(|line| conclude(line, &results));
        conclude_repeats(sites, repeats, &mut lines).await;
        Ok(Report { lines, receipts })
    }
}

/// Marks the lines that only repeated a stop, once the sites have confirmed their reasons.
async fn conclude_repeats(sites: &Sites, repeats: Vec<Repeat>, lines: &mut [Line]) {
    let (mut places, mut claims) = (Vec::new(), Vec::new());
    for Repeat { line, recorded } in repeats {
        if lines[line].status == Status::Done && lines[line].orders.len() == 1 {
            lines[line].status = Status::AlreadyDone;
            claims.extend(recorded.map(Claim::Noted));
            places.resize(claims.len(), line);
        }
    }
    for (claim, error) in sites.unconfirmed(&claims).await {
        let line = &mut lines[places[claim]];
        (line.status, line.detail) = (Status::Unknown, Reason::NotRecorded { reason: error.text() }.text());
    }
}

/// Gives a line the status of its least successful order.
pub(super) fn conclude(line: &mut Line, results: &BTreeMap<OrderId, (Status, Text)>) {
    let not_sent = (Status::NotSent, Text::default());
    let own: Vec<_> = line.orders.iter().map(|order| results.get(order).unwrap_or(&not_sent)).collect();
    let Some((status, reason)) = own.iter().rev().max_by_key(|(status, _)| *status) else { return };
    line.status = *status;
    if *status != Status::Done && own[0].0 == Status::Done {
        line.detail = Reason::NotRecorded { reason: reason.clone() }.text();
    } else if !reason.en.is_empty() {
        line.detail.clone_from(reason);
    }
}

/// Sends the orders, one kind after the other, and returns the reports of the stops.
async fn send_all<'a>(
    sites: &Sites,
    orders: &[&'a OrderFile],
    repeated: &BTreeSet<OrderId>,
    results: &mut BTreeMap<OrderId, (Status, Text)>,
    progress: &dyn Progress,
) -> Vec<(&'a OrderFile, SentStop)> {
    let mut verifier = StopVerifier::new(sites);
    let (mut counter, mut stops) = (Counter::start(progress, "orders sent", orders.len()), Vec::new());
    let kinds: Vec<&[&OrderFile]> =
        orders.chunk_by(|one, other| one.0.body.command.kind() == other.0.body.command.kind()).collect();
    let parts: Vec<&[&OrderFile]> = kinds.into_iter().flat_map(|kind| kind.chunks(AT_ONCE)).collect();
    for part in parts {
        let calls: Vec<_> =
            part.iter().map(|order| send(sites.client(), order, repeated.contains(&order.0.body.id))).collect();
        let answers = join_all(calls).await;
        let mut is_available = false;
        for (order, answer) in part.iter().zip(answers) {
            is_available |= !answer.as_ref().is_err_and(|error| ErrorKind::of_api(error) == ErrorKind::Unknown);
            let sent = match answer {
                Ok(claimed) if order.0.body.command.is_stopping() => {
                    verifier.verify(order, claimed).await.map(|stop| stops.push((*order, stop)))
                }
                answer => answer.map(drop).map_err(OrderError::from),
            };
            let result = match sent {
                Ok(()) => (Status::Done, Text::default()),
                Err(error) if error.kind() == ErrorKind::Unknown => (Status::Unknown, error.text()),
                Err(error) => (Status::Failed, error.text()),
            };
            results.insert(order.0.body.id, result);
        }
        counter.add(part.len());
        if !is_available {
            break;
        }
    }
    stops
}

async fn send(client: &ApiClient, order: &OrderFile, is_repeat: bool) -> Result<Option<StopReport>, ApiError> {
    match send_order(client, order).await {
        // The log refuses to stop a credential that has ended, but the nodes give receipts.
        Err(ApiError::Problem(problem)) if is_repeat && problem.is(ProblemCode::CredentialState) => {
            let stop = StopCommand::Order(order.0.clone()).id();
            match patiently(|| client.stop(stop)).await {
                Ok(report) if !report.receipts.is_empty() => Ok(Some(report)),
                Ok(_) | Err(_) => Err(ApiError::Problem(problem)),
            }
        }
        answer => Ok(answer?.stop),
    }
}

/// The stops began together, so the others are complete or nearly so once the first is.
async fn await_stops(sites: &Sites, stops: &mut [(&OrderFile, SentStop)], progress: &dyn Progress) {
    let until = Instant::now() + STOP_DEADLINE;
    let mut counter =
        Counter::start(progress, "stops complete; signatures that had begun expire within 30 s", stops.len());
    for (_, stop) in stops {
        // The report of a stop whose wait fails stays incomplete or draining.
        if let Err(OrderError::Api(ApiError::Unreachable { .. } | ApiError::Deadline { .. })) =
            stop.wait(sites, until, |_| {}).await
        {
            return;
        }
        counter.add(1);
    }
}

/// An activity that counts its items.
pub(super) struct Counter<'a> {
    progress: &'a dyn Progress,
    activity: Activity<'a>,
    what: &'static str,
    done: usize,
    total: usize,
}

impl<'a> Counter<'a> {
    pub(super) fn start(progress: &'a dyn Progress, what: &'static str, total: usize) -> Self {
        let mut counter = Self { progress, activity: Activity::start(progress, what), what, done: 0, total };
        counter.add(0);
        counter
    }

    pub(super) fn add(&mut self, items: usize) {
        self.done += items;
        self.activity.update(&format!("{} of {} {}", self.done, self.total, self.what));
        self.progress.count(self.done, self.total);
    }
}
