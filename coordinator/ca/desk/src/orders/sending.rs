//! Sending approved orders straight to the nodes, and having the sites prove what has become of them.

use std::time::{Duration, Instant};

use futures::future::join_all;
use warifu_api::{ApiClient, OrderAnswer};
use warifu_client::error::ErrorKind;
use warifu_pages::text;
use warifu_protocol::wire::Applied;
use warifu_protocol::{CeremonyId, OrderCommand};

use super::conversion::{ConversionFault, is_unfinished};
use super::detour::send_to_current_cluster;
use super::error::OrderError;
use super::file::OrderFile;
use super::journals::report_journals;
use super::plan::{Attachment, OrderPlan};
use super::resumption::caveat_after;
use super::send::repeat_stop;
use super::stop::{SentStop, StopVerifier, StopWait, await_stops, confirm_journals};
use crate::facts::Sites;
use crate::progress::{Activity, Counter, Progress, Silent};

/// Requests in flight at once: enough to share the nodes' disk writes, and few beside signing.
pub(crate) const AT_ONCE: usize = 8;

/// How the orders of a plan follow each other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    /// Each order waits for the one before it, and a failure ends the run. Adjacent stops are waited for together.
    InSequence,
    /// Adjacent orders of one kind are sent concurrently, and all stops are waited for at the end. The run ends early
    /// only if the cluster is unavailable.
    Together,
}

/// An order that a coordinator has accepted.
pub(crate) struct Sent {
    /// The response, without the coordinator's unverified report of a stop.
    answer: OrderAnswer,
    pub(crate) stop: Option<SentStop>,
    /// The reason not to call it done: the sites do not confirm it, or it has not had its effect.
    pub(crate) doubt: Option<OrderError>,
}

impl Sent {
    async fn verify(
        verifier: &mut StopVerifier<'_>,
        order: &OrderFile,
        answer: Result<OrderAnswer, OrderError>,
    ) -> Result<Self, OrderError> {
        let mut answer = answer?;
        let claimed = answer.stop.take();
        let stop = if order.0.body.command.is_stopping() { Some(verifier.verify(order, claimed).await?) } else { None };
        Ok(Self { answer, stop, doubt: None })
    }

    /// Returns the response, with the verified receipts if the order is a stop.
    pub(crate) fn into_answer(self, progress: &dyn Progress) -> Result<OrderAnswer, OrderError> {
        match (self.doubt, self.stop) {
            (Some(doubt), _) => Err(doubt),
            (None, Some(stop)) => stop.into_answer(self.answer, progress),
            (None, None) => Ok(self.answer),
        }
    }
}

impl OrderPlan {
    /// Sends the orders, and returns their results in sequence. Orders beyond the last result were not sent. The sites
    /// have signed for each result without a doubt: a stop with receipts, any other order with facts.
    pub(crate) async fn send_and_confirm(
        &self,
        sites: &Sites,
        pace: Pace,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Vec<Result<Sent, OrderError>> {
        let mut results = self.send_each(sites, pace, wait, progress).await;
        let _activity =
            Activity::start(progress, &text!("拠点の確認を待っています", "waiting for the sites to confirm"));
        let mut accepted = Vec::new();
        for (order, result) in self.orders.iter().zip(&mut results) {
            accepted.extend(result.as_mut().ok().map(|sent| (order, sent)));
        }
        for (place, error) in self.unconfirmed(sites, &Vec::from_iter(accepted.iter().map(|one| one.0))).await {
            accepted[place].1.doubt.get_or_insert_with(|| error.into());
        }
        accepted.retain(|(_, sent)| sent.doubt.is_none());
        report_journals(sites, &Vec::from_iter(accepted.iter().map(|one| one.0)), progress).await;
        for (order, sent) in accepted {
            sent.doubt = missing_effect(sites, order, progress).await;
        }
        results
    }

    /// As [`Self::send_and_confirm`], but the caller must have the sites confirm the orders that are no stops.
    pub(crate) async fn send_each(
        &self,
        sites: &Sites,
        pace: Pace,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Vec<Result<Sent, OrderError>> {
        let send = |sites: Sites| Box::pin(async move { self.send_in_turn(&sites, pace, wait, progress).await });
        match self.orders.iter().find(|order| order.0.body.command.is_stopping()) {
            Some(stop) => Box::pin(send_to_current_cluster(sites, stop.0.body.cluster, send)).await,
            None => send(sites.clone()).await,
        }
    }

    async fn send_in_turn(
        &self,
        sites: &Sites,
        pace: Pace,
        wait: StopWait,
        progress: &dyn Progress,
    ) -> Vec<Result<Sent, OrderError>> {
        let is_together = pace == Pace::Together;
        let kinds = self.orders.chunk_by(|one, other| one.0.body.command.kind() == other.0.body.command.kind());
        let parts: Vec<_> = kinds.flat_map(|kind| kind.chunks(if is_together { AT_ONCE } else { 1 })).collect();
        let mut counter = (is_together && !parts.is_empty())
            .then(|| Counter::start(progress, text!("指示を送りました", "orders sent"), self.orders.len()));
        let (mut verifier, mut awaited) = (StopVerifier::new(sites), 0);
        let mut results: Vec<Result<Sent, OrderError>> = Vec::new();
        for part in parts {
            let previous = results.last().and_then(|last| Some(&last.as_ref().ok()?.answer.applied));
            let calls: Vec<_> =
                part.iter().map(|order| self.send_after(previous, sites, order, pace, progress)).collect();
            let answers = join_all(calls).await;
            let is_unavailable =
                answers.iter().all(|answer| answer.as_ref().is_err_and(|error| error.kind() == ErrorKind::Unknown));
            for (order, answer) in part.iter().zip(answers) {
                results.push(Sent::verify(&mut verifier, order, answer).await);
            }
            if let Some(counter) = &mut counter {
                counter.add(part.len());
            }
            let next = self.orders.get(results.len());
            let is_next_a_stop = next.is_some_and(|next| next.0.body.command.is_stopping());
            let goes_on = match results.last() {
                _ if is_together => next.is_some() && !is_unavailable,
                // A site that is away must not keep the next stop from the others.
                Some(Ok(last)) => last.stop.is_some() && is_next_a_stop,
                // The stop has left, and so must the next one.
                Some(Err(OrderError::StopUncounted { .. })) if is_next_a_stop => true,
                Some(Err(_)) | None => break,
            };
            if goes_on {
                continue;
            }
            let stops = stops_of(&mut results[awaited..]);
            if wait == StopWait::UntilDone && !stops.is_empty() {
                await_stops(sites, stops, progress).await;
            }
            confirm_journals(sites, stops_of(&mut results[awaited..]), progress).await;
            if is_unavailable
                || results[awaited..].iter().flatten().flat_map(|sent| &sent.stop).any(SentStop::has_failed)
            {
                break;
            }
            awaited = results.len();
        }
        results
    }

    async fn send_after(
        &self,
        previous: Option<&Applied>,
        sites: &Sites,
        order: &OrderFile,
        pace: Pace,
        progress: &dyn Progress,
    ) -> Result<OrderAnswer, OrderError> {
        // Only a stop leaves a machine that could not verify the result.
        if !order.0.body.command.is_stopping() {
            sites.required_trust()?;
        }
        if self.repeated.contains(&order.0.body.id) {
            return Ok(repeat_stop(sites.client(), order).await?);
        }
        let progress = match pace {
            Pace::Together => &Silent,
            Pace::InSequence => {
                // Ceremonies that queue behind each other would run out of time.
                if let (Some(Applied::CeremonyStarted(ceremony)), Attachment::None) = (previous, self.attachment()) {
                    await_keys(sites.client(), *ceremony, progress).await?;
                }
                progress
            }
        };
        self.send(sites, order, progress).await
    }
}

/// Says why an order that the sites have applied has not done what it is for.
async fn missing_effect(sites: &Sites, order: &OrderFile, progress: &dyn Progress) -> Option<OrderError> {
    if is_unfinished(sites, order).await {
        return Some(ConversionFault::Unfinished.into());
    }
    let caveat = caveat_after(sites, order).await;
    if caveat.is_none() && matches!(order.0.body.command, OrderCommand::Resume { .. }) {
        progress.note(&text!("ログインし直すと、署名できます。", "she can sign once she has logged in again"));
    }
    caveat.map(OrderError::Ineffective)
}

fn stops_of(results: &mut [Result<Sent, OrderError>]) -> Vec<&mut SentStop> {
    results.iter_mut().flatten().filter_map(|sent| sent.stop.as_mut()).collect()
}

/// Waits until a ceremony has finished. Failed queries are retried until the deadline.
async fn await_keys(client: &ApiClient, ceremony: CeremonyId, progress: &dyn Progress) -> Result<(), OrderError> {
    let _activity = Activity::start(
        progress,
        &text!("前の指示の鍵を生成しています", "the nodes are generating the keys of the previous order"),
    );
    let until = Instant::now() + KEYS_DEADLINE;
    loop {
        match client.ceremony(ceremony).await {
            Ok(view) if view.failed => return Err(OrderError::KeysNotMade { ceremony }),
            Ok(view) if view.done => break,
            Err(error) if Instant::now() >= until => return Err(error.into()),
            Ok(_) | Err(_) => tokio::time::sleep(KEYS_PAUSE).await,
        }
    }
    Ok(())
}

/// Longer than an election and a restart take. A ceremony always finishes, because the cluster abandons it after
/// several attempts.
const KEYS_DEADLINE: Duration = Duration::from_secs(120);
const KEYS_PAUSE: Duration = Duration::from_millis(500);
