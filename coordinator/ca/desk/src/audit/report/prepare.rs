//! The steps of preparing a report.

use warifu_client::clock::now;
use warifu_protocol::UnixMillis;
use warifu_protocol::audit_query::BUCKET_MILLIS_MIN;
use warifu_report::facts::{Anchor, Facts, Source, cluster_changes};
use warifu_report::{Period, SignedReport};

use super::error::ReportError;
use super::events::RosterHistory;
use super::reader::Reader;
use super::{endings, events, sample, state};
use crate::audit::Auditor;
use crate::progress::{Activity, Progress};

/// Reads the facts of a period and judges the criteria. The period is extended to whole minutes, and ends now at the
/// latest. A site that is not heard is no error: the report names it, and [`Progress::warn`] does too.
pub async fn prepare(auditor: &Auditor, period: Period, progress: &dyn Progress) -> Result<SignedReport, ReportError> {
    let prepared_at = now();
    if period.from >= prepared_at {
        return Err(ReportError::Future { from: period.from });
    }
    let to = UnixMillis(period.to.min(prepared_at).0.next_multiple_of(BUCKET_MILLIS_MIN)).min(prepared_at);
    let period = Period { from: period.from.minus(period.from.0 % BUCKET_MILLIS_MIN), to };
    let reader = Reader::new(auditor, period);

    let step = Activity::start(progress, "reading alarms and orders");
    let incidents = events::incidents(&reader).await?;
    let history = RosterHistory::read(&reader).await?;
    let bindings = events::bindings(&reader).await?;
    let endings = endings::read(&reader, &history, &step).await?;
    step.update("counting signatures");
    let activity = events::activity(&reader).await?;
    step.update("verifying a sample of signatures");
    let sample = sample::check(&reader, &history, &activity).await?;
    step.update("asking the sites");
    let sites = state::sites(&reader).await?;
    let (crls, refresh) = (state::crls(auditor, progress).await?, state::refresh(auditor).await);
    let replacements_need_consent = state::replacements_need_consent(auditor).await;
    let backups = state::backups(auditor).await;
    let keys = state::keys(auditor, &step, progress).await?;
    drop(step);

    let gaps = reader.into_gaps();
    for gap in &gaps {
        progress.warn(&gap.node.map_or_else(|| gap.reason.clone(), |node| format!("node {node}: {}", gap.reason)));
    }
    let (cluster, orders) = (auditor.cluster(), auditor.roster_orders());
    let facts = Facts {
        period,
        prepared_at,
        source: if auditor.is_live() { Source::Cluster } else { Source::Archives },
        cluster: cluster.clone(),
        anchors: Anchor::all_of(cluster),
        sites,
        gaps,
        keys,
        crls,
        refresh,
        replacements_need_consent,
        backups,
        bindings,
        endings,
        changes: cluster_changes(history.records, orders, &history.times, period),
        incidents,
        activity,
        sample,
    };
    Ok(SignedReport::new(facts, orders.to_vec()))
}

/// The console prepares reports on another thread.
const _: fn(&Auditor, Period) = |auditor, period| {
    let _: &dyn Send = &prepare(auditor, period, &crate::Silent);
};
