//! The approval and submission of a batch.

use std::collections::BTreeMap;

use warifu_api::StopReportState;
use warifu_client::error::ErrorKind;
use warifu_client::keys::OfficerKey;
use warifu_core::describe;
use warifu_pages::{Explain as _, Text};
use warifu_protocol::{OrderId, StopCommand};

use super::draft::Repeat;
use super::error::BatchError;
use super::line::{Line, Report, Status};
use super::reason::Reason;
use crate::facts::{Claim, Sites};
use crate::orders::{Attachment, OrderError, Pace, Sent, SentStop, approvals_text, stop_text};
use crate::receipts::ReceiptsFile;
use crate::{Desk, OrderPlan, Progress, StopWait};

/// A planned batch.
#[derive(Debug)]
pub struct Batch {
    pub lines: Vec<Line>,
    /// The orders of the planned lines.
    pub plan: OrderPlan,
    /// A description of the list's format, if the batch has a list.
    pub reading: Option<String>,
    pub(super) repeats: Vec<Repeat>,
    /// The status of each order that is settled, with the reason.
    pub(super) results: BTreeMap<OrderId, (Status, Text)>,
}

impl Batch {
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
            let mut one = OrderPlan::new(vec![order.clone()], Attachment::None);
            match desk.approve(&mut one, key) {
                Ok(()) | Err(OrderError::ApprovedAlready { .. }) => fits_any = true,
                Err(error @ OrderError::OfficerRole { .. }) => unfit = Some(error),
                Err(error) => return Err(error),
            }
            orders.extend_from_slice(one.orders());
        }
        self.plan = OrderPlan::new(orders, Attachment::None);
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
            match desk.check_approvals(order) {
                Ok(()) => ready.push(order.clone()),
                Err(refusal) => {
                    results.insert(
                        id,
                        (
                            Status::Failed,
                            Text::new(
                                refusal.japanese(),
                                format!("{refusal}; it has {}", approvals_text(&desk.cluster, order)),
                            ),
                        ),
                    );
                }
            }
        }
        let repeated = repeats.iter().filter_map(|repeat| lines[repeat.line].orders.first().copied()).collect();
        let plan = OrderPlan::new(ready, Attachment::None);
        let sent = plan.deliver(sites, Pace::Together { repeated: &repeated }, wait, progress).await;
        let (mut done, mut receipts) = (Vec::new(), Vec::new());
        for (order, sent) in plan.orders().iter().zip(sent) {
            let result = result_of(&sent, wait);
            done.extend((result.0 == Status::Done).then_some(order));
            results.insert(order.0.body.id, result);
            if let Ok(Sent { stop: Some(SentStop { report, .. }), .. }) = sent {
                let stop = StopCommand::Order(order.0.clone());
                receipts.push(ReceiptsFile { stop, receipts: report.receipts, gone: report.gone });
            }
        }
        for (place, error) in plan.unconfirmed(sites, &done).await {
            results.insert(done[place].0.body.id, (Status::Unknown, error.text()));
        }
        lines.iter_mut().for_each(|line| conclude(line, &results));
        conclude_repeats(sites, repeats, &mut lines).await;
        done.retain(|order| !repeated.contains(&order.0.body.id));
        crate::orders::report_journals(sites, &done, progress).await;
        Ok(Report { lines, receipts })
    }
}

/// Returns the status of an order that was sent. The report of a stop whose wait failed is still incomplete or draining.
fn result_of(sent: &Result<Sent, OrderError>, wait: StopWait) -> (Status, Text) {
    if let Some(fault) = sent.as_ref().ok().and_then(|sent| sent.stop.as_ref()?.journal_fault()) {
        return (Status::Unknown, fault);
    }
    match sent {
        Ok(Sent { stop: Some(SentStop { report, .. }), .. }) if report.state != StopReportState::Done => {
            let is_enough = report.state == StopReportState::Draining && wait == StopWait::No;
            (if is_enough { Status::Done } else { Status::Unknown }, stop_text(report))
        }
        Ok(_) => (Status::Done, Text::default()),
        Err(error) if error.kind() == ErrorKind::Unknown => (Status::Unknown, error.text()),
        Err(error) => (Status::Failed, error.text()),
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
