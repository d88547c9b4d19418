//! The delivery of a batch, and the result of each line.

use std::collections::BTreeMap;

use warifu_api::StopReportState;
use warifu_client::error::ErrorKind;
use warifu_core::describe;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::{OrderId, StopCommand};

use super::draft::Repeat;
use super::error::BatchError;
use super::line::{Line, Report, Status};
use super::reason::Reason;
use crate::delivery::{Approvers, Delivery};
use crate::facts::{Claim, Sites};
use crate::inbox::{Caveat, InboxState, Item, Reference};
use crate::lists::Reading;
use crate::orders::{OrderError, Pace, Sent, SentStop, awaits_backup, awaits_card_status, runs_by_itself, stop_text};
use crate::receipts::ReceiptsFile;
use crate::{Desk, OrderPlan, Progress, StopWait};

/// A planned batch.
#[derive(Debug)]
pub struct Batch {
    pub lines: Vec<Line>,
    /// The orders of the planned lines.
    pub plan: OrderPlan,
    /// Absent if the batch has no list.
    pub reading: Option<Reading>,
    pub(super) repeats: Vec<Repeat>,
}

impl Batch {
    /// Describes the orders that an approval signs, from the orders alone.
    #[must_use]
    pub fn descriptions(&self) -> Vec<String> {
        self.plan.orders().iter().flat_map(|order| describe::order(&order.0.body)).collect()
    }

    /// Delivers the orders as [`Desk::deliver`] does, but each by itself: a refused order does not affect the others, and
    /// all stops are waited for together. If the cluster becomes unavailable, the remaining orders are not sent.
    ///
    /// # Errors
    /// Only if nothing was sent. Every later failure is in the report.
    pub async fn run(
        self,
        desk: &Desk,
        approvers: Approvers,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Result<Report, BatchError> {
        let sites = desk.sites()?;
        let Self { mut lines, mut plan, repeats, reading } = self;
        plan.repeated = repeats.iter().filter_map(|repeat| lines[repeat.line].orders.first().copied()).collect();
        let Delivery { direct, sent, posted, items, replaced } =
            Box::pin(desk.deliver_at(Pace::Together, plan, approvers, wait, progress)).await?;
        Line::replace_orders(&mut lines, &replaced);

        // The id of an item that has ended is the coordinator's word, so the results are matched by position.
        let ids = posted.iter().map(|order| order.0.body.id);
        let mut results: BTreeMap<_, _> = match items {
            Ok(items) => ids.zip(&items).map(|(id, item)| (id, result_in_inbox(item))).collect(),
            Err(error) => ids.map(|id| (id, failure(&error))).collect(),
        };
        let mut receipts = Vec::new();
        for (order, sent) in direct.orders().iter().zip(sent) {
            results.insert(order.0.body.id, result_of(&sent, wait));
            if let Ok(Sent { stop: Some(SentStop { report, .. }), .. }) = sent {
                let stop = StopCommand::Order(order.0.clone());
                receipts.push(ReceiptsFile { stop, receipts: report.receipts, gone: report.gone });
            }
        }
        lines.iter_mut().for_each(|line| conclude(line, &results));
        conclude_repeats(sites, repeats, &mut lines).await;
        Ok(Report { lines, columns: reading, receipts })
    }
}

fn result_in_inbox(item: &Item) -> (Status, Text) {
    let status = match item.state {
        InboxState::Done { .. } => return (Status::Done, Text::default()),
        InboxState::Waiting | InboxState::Submitting => Status::InInbox,
        _ if awaits_backup(&item.state) => Status::AwaitsBackup,
        _ if awaits_card_status(&item.state) => Status::InInbox,
        _ if runs_by_itself(&item.state) => Status::AwaitsCrl,
        InboxState::Blocked { .. } => Status::Blocked,
        _ => Status::Failed,
    };
    let status = match &item.caveat {
        None => status,
        Some(Caveat::Suspended) => status.max(Status::Suspended),
        Some(caveat) if caveat.kind() == ErrorKind::Unknown => Status::Unknown,
        Some(_) => Status::Failed,
    };
    let (Text { ja, en }, reference) = (item.order_status().text(), Reference::of(item.batch));
    (status, text!("{ja}（参照番号 {reference}）", "{en} (reference {reference})"))
}

fn failure(error: &OrderError) -> (Status, Text) {
    (if error.kind() == ErrorKind::Unknown { Status::Unknown } else { Status::Failed }, error.text())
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
        Ok(Sent { doubt: Some(doubt), .. }) => (Status::Unknown, doubt.text()),
        Ok(_) => (Status::Done, Text::default()),
        Err(error) => failure(error),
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
