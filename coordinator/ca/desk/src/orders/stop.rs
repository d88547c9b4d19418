//! Waiting until a stop is complete. Only receipts that verify on this machine count.

use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use warifu_api::retry::patiently;
use warifu_api::{ApiError, MissingReceipt, OrderAnswer, ProblemCode, StopReport, StopReportState};
use warifu_client::clock::now;
use warifu_coordinator_core::{StopProgress, StopRules, StopState};
use warifu_core::recovery::JournalEntry;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::{ClusterRecord, NodeId, RosterChain, Sha256, StopCommand, StopKind};

use super::error::{OrderError, joined};
use super::faults::{ReceiptFault, RequestFault};
use super::file::OrderFile;
use super::journals::await_journals;
use crate::facts::{FactsError, Sites};
use crate::progress::{Counter, Progress};

/// The wait after an order that stops a credential, card, session or terminal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StopWait {
    /// Waits until no signature that began before the stop can be completed.
    UntilDone,
    /// Returns with the receipts of the first response.
    No,
}

/// Verifies the stops that were sent. It fetches the roster once, and only after the first of them is on its way.
pub(super) struct StopVerifier<'a> {
    sites: &'a Sites,
    roster: Option<Arc<CountedRoster>>,
}

/// The chain under which the stops of one submission are counted.
struct CountedRoster {
    chain: RosterChain,
    remembered: Once,
}

/// A stop that was sent.
pub(crate) struct SentStop {
    /// The state that the verified receipts prove.
    pub(crate) report: StopReport,
    counted: StopProgress,
    roster: Arc<CountedRoster>,
    /// The error that ended the wait.
    failure: Option<OrderError>,
    /// The nodes that do not confirm that their journals have it, if too few do.
    unjournalled: Vec<NodeId>,
}

impl<'a> StopVerifier<'a> {
    pub(super) const fn new(sites: &'a Sites) -> Self {
        Self { sites, roster: None }
    }

    /// Verifies a coordinator's report. If that proves too little, an order is sent to the other coordinators too.
    ///
    /// # Errors
    /// [`OrderError::StopUnproved`] if the coordinator claims more than all receipts prove.
    pub(super) async fn verify(
        &mut self,
        OrderFile(order, _): &OrderFile,
        claimed: Option<StopReport>,
    ) -> Result<SentStop, OrderError> {
        let client = self.sites.client();
        let roster = self.roster().await.map_err(|source| OrderError::StopUncounted { source })?;
        let mut counted = roster.counter(StopCommand::Order(order.clone()))?;
        let is_admitted = claimed.as_ref().is_some_and(|report| report.state == StopReportState::Incomplete);
        let mut report = claimed.map(|claimed| recount(&mut counted, claimed));
        let holds = |report: &StopReport| report.state != StopReportState::Incomplete;
        for other in client.each().into_iter().skip(1) {
            if !report.as_ref().is_some_and(holds)
                && let Ok(OrderAnswer { stop: Some(claimed), .. }) = patiently(|| other.order(order)).await
                && holds(report.insert(recount(&mut counted, claimed)))
            {
                client.prefer(&other);
            }
        }
        match report {
            Some(report) if is_admitted || holds(&report) => Ok(SentStop::new(self.sites, report, counted, roster)),
            report => Err(unproved(self.sites, report.as_ref())),
        }
    }

    async fn roster(&mut self) -> Result<Arc<CountedRoster>, FactsError> {
        let roster = match self.roster.take() {
            Some(known) => known,
            None => Arc::new(CountedRoster { chain: self.sites.roster_for_receipts().await?, remembered: Once::new() }),
        };
        Ok(Arc::clone(self.roster.insert(roster)))
    }
}

impl CountedRoster {
    fn counter(&self, stop: StopCommand) -> Result<StopProgress, RequestFault> {
        StopProgress::new(StopRules::of(self.chain.cluster()), stop).ok_or(RequestFault::NoStop)
    }
}

/// Fetches the report of an earlier stop, with the receipts that verify. Also returns the roster that they verify under.
pub async fn stop_report(sites: &Sites, stop: &StopCommand) -> Result<(StopReport, ClusterRecord), OrderError> {
    let roster = StopVerifier::new(sites).roster().await?;
    let claimed = sites.client().stop(stop.id()).await?;
    let mut sent = SentStop::new(sites, claimed.clone(), roster.counter(stop.clone())?, roster);
    sent.update(sites, claimed)?;
    Ok((sent.report, sent.roster.chain.cluster().clone()))
}

/// Waits until the stops are complete. They began together, so the others are complete or nearly so once the first is.
pub(super) async fn await_stops(sites: &Sites, stops: Vec<&mut SentStop>, progress: &dyn Progress) {
    let (until, total) = (Instant::now() + STOP_DEADLINE, stops.len());
    let mut counter = Counter::start(
        progress,
        text!(
            "停止が完了。開始済みの署名は、最長 30 秒間は完了することがあります",
            "stops complete; signatures that had begun expire within 30 s"
        ),
        total,
    );
    let show = |report: &StopReport| {
        if total == 1 {
            progress.activity(Some(&stop_text(report)));
        }
    };
    let mut is_site_away = false;
    for stop in stops {
        // Each further query would wait for the same site.
        if is_site_away && stop.report.state == StopReportState::Incomplete {
            continue;
        }
        show(&stop.report);
        stop.failure = stop.wait(sites, until, show).await.err();
        if let Some(OrderError::Api(ApiError::Unreachable { .. } | ApiError::Deadline { .. })) = stop.failure {
            return;
        }
        is_site_away |= stop.report.state == StopReportState::Incomplete;
        counter.add(1);
    }
}

/// Waits until the stops that have enough receipts are in enough journals too.
pub(super) async fn confirm_journals(sites: &Sites, stops: Vec<&mut SentStop>, progress: &dyn Progress) {
    let in_force = stops.into_iter().filter(|stop| !stop.has_failed());
    let (digests, stops): (Vec<_>, Vec<_>) = in_force.filter_map(|stop| Some((stop.to_journal()?, stop))).unzip();
    let Some(roster) = stops.first().map(|stop| Arc::clone(&stop.roster)) else { return };
    let lacking = Box::pin(await_journals(sites, roster.chain.cluster(), &digests, progress)).await;
    stops.into_iter().zip(lacking).for_each(|(stop, nodes)| stop.unjournalled = nodes);
}

impl SentStop {
    fn new(sites: &Sites, report: StopReport, counted: StopProgress, roster: Arc<CountedRoster>) -> Self {
        let sent = Self { report, counted, roster, failure: None, unjournalled: Vec::new() };
        sent.remember_roster(sites);
        sent
    }

    /// Has the machine remember the chain, once enough receipts verify under it.
    fn remember_roster(&self, sites: &Sites) {
        let Self { counted, roster, .. } = self;
        if !matches!(counted.state(now()), StopState::Incomplete) {
            roster.remembered.call_once(|| {
                let signers = Vec::from_iter(counted.receipts().iter().map(|receipt| receipt.node));
                sites.remember_receipts(&roster.chain, &signers);
            });
        }
    }

    /// Returns true if [`Self::into_answer`] fails.
    pub(super) fn has_failed(&self) -> bool {
        self.failure.is_some() || self.report.state == StopReportState::Incomplete || !self.unjournalled.is_empty()
    }

    /// Returns the digest of the order, unless a recovery ends its object anyway.
    fn to_journal(&self) -> Option<Sha256> {
        let StopCommand::Order(order) = self.counted.stop() else { return None };
        JournalEntry::outlasts_recovery(&order.body.command).then(|| order.body.digest())
    }

    /// Says why a recovery could undo the stop, if it could.
    pub(crate) fn journal_fault(&self) -> Option<Text> {
        (!self.unjournalled.is_empty()).then(|| self.unjournalled_error().text())
    }

    fn unjournalled_error(&self) -> OrderError {
        OrderError::StopUnjournalled { nodes: self.unjournalled.clone(), report: Box::new(self.report.clone()) }
    }

    /// Notes the state of the stop, and returns `answer` with the latest receipts.
    ///
    /// # Errors
    /// The error that ended the wait, [`OrderError::StopIncomplete`] when receipts are missing, or
    /// [`OrderError::StopUnjournalled`] when journals are.
    pub(super) fn into_answer(self, answer: OrderAnswer, progress: &dyn Progress) -> Result<OrderAnswer, OrderError> {
        if let Some(error) = self.failure {
            return Err(error);
        }
        if !self.unjournalled.is_empty() {
            return Err(self.unjournalled_error());
        }
        progress.note(&stop_text(&self.report));
        let (state, missing) = (self.report.state, reasons(&self.report));
        let answer = OrderAnswer { stop: Some(self.report), ..answer };
        if state == StopReportState::Incomplete {
            return Err(OrderError::StopIncomplete { missing, answer: Box::new(answer) });
        }
        Ok(answer)
    }

    /// Updates the report until the stop is complete or `until` has passed. The first query is immediate and is made even
    /// after `until`, because a stop that was sent long before may be over already.
    async fn wait(&mut self, sites: &Sites, until: Instant, updated: impl Fn(&StopReport)) -> Result<(), OrderError> {
        let (stop, mut pause) = (self.report.stop, Duration::ZERO);
        while !is_over(&self.report) && (pause.is_zero() || Instant::now() < until) {
            tokio::time::sleep(std::mem::replace(&mut pause, STOP_PAUSE)).await;
            match patiently(|| sites.client().stop(stop)).await {
                Ok(claimed) => self.update(sites, claimed)?,
                // The coordinator or the nodes may be restarting.
                Err(error)
                    if Instant::now() < until && (error.is_transient() || error.is(ProblemCode::StopUnknown)) => {}
                Err(error) => return Err(error.into()),
            }
            updated(&self.report);
        }
        Ok(())
    }

    fn update(&mut self, sites: &Sites, claimed: StopReport) -> Result<(), OrderError> {
        let is_admitted = claimed.state == StopReportState::Incomplete;
        self.report = recount(&mut self.counted, claimed);
        self.remember_roster(sites);
        let is_true = is_admitted || self.report.state != StopReportState::Incomplete;
        if is_true { Ok(()) } else { Err(unproved(sites, Some(&self.report))) }
    }
}

/// Returns true if waiting adds nothing. A destruction also waits for every node's word that its shares are gone. If none
/// has given it by the end of the stop, that comes only with the next daily point.
fn is_over(report: &StopReport) -> bool {
    let is_attested = report.gone.len() == report.receipts.len() + report.missing.len();
    let is_deferred = report.gone.is_empty();
    report.state == StopReportState::Done && (report.kind != StopKind::Destroy || is_attested || is_deferred)
}

/// Adds the valid receipts of a coordinator's report, and returns the report that all receipts so far prove.
fn recount(counted: &mut StopProgress, claimed: StopReport) -> StopReport {
    claimed.missing.into_iter().for_each(|missing| counted.failed(missing.node, missing.reason));
    claimed.receipts.into_iter().for_each(|receipt| counted.receipt(now(), receipt.node, receipt));
    claimed.gone.into_iter().for_each(|gone| counted.gone(gone.node, gone));
    let (state, until) = match counted.state(now()) {
        StopState::Incomplete => (StopReportState::Incomplete, None),
        // This machine's clock may be ahead, so the coordinator's must agree.
        StopState::Done { since } if claimed.state == StopReportState::Done => (StopReportState::Done, Some(since)),
        StopState::Draining { until } | StopState::Done { since: until } => (StopReportState::Draining, Some(until)),
    };
    let ((object, kind), quorum) = (counted.target(), counted.quorum());
    StopReport {
        stop: counted.stop().id(),
        object,
        kind,
        state,
        until,
        needed: quorum.needed() as u64,
        liars: quorum.liars,
        receipts: counted.receipts(),
        missing: counted.missing().into_iter().map(|(node, reason)| MissingReceipt { node, reason }).collect(),
        logged: claimed.logged,
        gone: counted.all_gone(),
    }
}

fn unproved(sites: &Sites, report: Option<&StopReport>) -> OrderError {
    let mut faults = report.map_or_else(|| vec![ReceiptFault::NoReceipts], reasons);
    faults.extend(sites.recalled().map(|path| ReceiptFault::RememberedGenesis { path: path.to_owned() }));
    OrderError::StopUnproved { url: sites.client().url().to_owned(), faults }
}

fn reasons(report: &StopReport) -> Vec<ReceiptFault> {
    report.missing.iter().cloned().map(ReceiptFault::Missing).collect()
}

/// Describes the state of a stop in one line.
#[must_use]
pub fn stop_text(report: &StopReport) -> Text {
    let (Text { ja, en }, reach) = (state_text(report), reach_text(report));
    if report.missing.is_empty() { Text { ja, en } } else { Text::new(ja + &reach.ja, format!("{en}; {}", reach.en)) }
}

/// Says where a stop is in force, who is unheard, and how many dishonest sites it bears meanwhile.
pub(super) fn reach_text(report: &StopReport) -> Text {
    let unheard = joined(&Vec::from_iter(report.missing.iter().map(|missing| missing.node)), ", ");
    let heard = joined(&Vec::from_iter(report.receipts.iter().map(|receipt| receipt.node)), ", ");
    if heard.is_empty() {
        return text!("どのノードからも受領証がありません。", "no node has given a receipt; missing: nodes {unheard}");
    }
    let Text { ja, en } = match (report.receipts.len() as u64 + u64::from(report.liars.max(1)))
        .checked_sub(report.needed)
    {
        None => text!("残りのノードだけで署名できます。", "the others are enough to sign"),
        Some(0) => {
            text!("1 拠点でも不正があれば、署名できます。", "it bears no dishonest site: one would be enough to sign")
        }
        Some(count) => text!("不正な拠点が {count} つまでなら、署名できません。", "it bears {count} dishonest site(s)"),
    };
    text!(
        "ノード {heard} では停止済みで、ノード {unheard} の受領証がありません。{ja}",
        "in force at nodes {heard}; missing: nodes {unheard}; {en}"
    )
}

fn state_text(report: &StopReport) -> Text {
    let object = &report.object;
    let given = format!("receipts: {} given, {} needed (f = {})", report.receipts.len(), report.needed, report.liars);
    match (report.state, report.until) {
        (StopReportState::Done, _) if report.kind == StopKind::Destroy && report.gone.len() < report.receipts.len() => {
            text!(
                "停止が完了しました。各拠点の廃棄証明は、バックアップの更新後（通常は 2 日以内）にそろいます。",
                "done: {object} can no longer sign; {given}; the sites attest the destruction after their next backups, usually within two days"
            )
        }
        (StopReportState::Done, _) => {
            text!("停止が完了しました。", "done: {object} can no longer sign; {given}")
        }
        (StopReportState::Draining, Some(until)) => {
            text!(
                "新しい署名は止まりました。開始済みの署名は、最長 30 秒間は完了することがあります。",
                "draining until {until}: {object} cannot start a new signature; {given}"
            )
        }
        (StopReportState::Draining | StopReportState::Incomplete, _) => {
            text!("停止は未完了で、まだ署名できるおそれがあります。", "incomplete: {object} may still sign; {given}")
        }
    }
}

/// Longer than a nonce lives, with time for nodes that are slow to respond.
const STOP_DEADLINE: Duration = Duration::from_secs(60);
const STOP_PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use warifu_protocol::{CredentialId, StopId, StopObject};

    use super::*;

    #[test]
    fn a_destruction_waits_for_the_stop_but_not_for_the_daily_point() {
        let done = StopReport {
            stop: StopId::new([1; 32]),
            object: StopObject::Credential(CredentialId::new([1; 16])),
            kind: StopKind::Destroy,
            state: StopReportState::Done,
            until: None,
            needed: 0,
            liars: 0,
            receipts: Vec::new(),
            missing: vec![MissingReceipt { node: warifu_testkit::node(1), reason: String::new() }],
            logged: None,
            gone: Vec::new(),
        };
        assert!(is_over(&done));
        assert!(!is_over(&StopReport { state: StopReportState::Draining, ..done }));
    }
}
