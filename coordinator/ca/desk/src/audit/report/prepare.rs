//! The steps of preparing a report.

use warifu_client::clock::now;
use warifu_pages::{Text, text};
use warifu_protocol::UnixMillis;
use warifu_protocol::audit_query::BUCKET_MILLIS_MIN;
use warifu_protocol::description::legacy_notice;
use warifu_report::facts::{
    Anchor, Crls, Facts, LogGap, Retained, RosterFacts, Source, StrictRoster, Supplement, cluster_changes,
};
use warifu_report::{Period, SignedReport};

use super::error::ReportError;
use super::events::RosterHistory;
use super::holders::{self, Holders};
use super::reader::Reader;
use super::scope::{Members, Selection};
use super::{events, sample, state};
use crate::audit::Auditor;
use crate::progress::{Activity, Progress};

/// As [`prepare_for`], for all holders and with their names.
pub async fn prepare(auditor: &Auditor, period: Period, progress: &dyn Progress) -> Result<SignedReport, ReportError> {
    prepare_for(auditor, period, &Selection::default(), progress).await
}

/// Reads the facts of a period and judges the criteria. The period is extended to whole minutes, and ends now at the
/// latest. A site that is not heard is no error: the report names it, and [`Progress::warn`] does too.
pub async fn prepare_for(
    auditor: &Auditor,
    period: Period,
    selection: &Selection,
    progress: &dyn Progress,
) -> Result<SignedReport, ReportError> {
    let prepared_at = now();
    if period.from >= prepared_at {
        return Err(ReportError::Future { from: period.from });
    }
    let to = UnixMillis(period.to.min(prepared_at).0.next_multiple_of(BUCKET_MILLIS_MIN)).min(prepared_at);
    let period = Period { from: period.from.minus(period.from.0 % BUCKET_MILLIS_MIN), to };
    let reader = Reader::new(auditor, period);

    let step = Activity::start(progress, &text!("アラームと指示を読み込んでいます", "reading alarms and orders"));
    let incidents = events::incidents(&reader).await?;
    let history = RosterHistory::read(&reader).await?;
    let crls = state::crls(auditor, progress).await?;
    let active = crls.as_deref().unwrap_or_default();
    let mut members = Members::new(selection);
    let holders = holders::read(&reader, &history, &mut members, active, prepared_at, &step, progress).await?;
    step.update(&text!("署名を数えています", "counting signatures"));
    let activity = events::activity(&reader).await?;
    step.update(&text!("署名の標本を検証しています", "verifying a sample of signatures"));
    let sample = sample::check(&reader, &history, &members).await?;
    step.update(&text!("拠点に問い合わせています", "asking the sites"));
    let (sites, retentions) = state::sites(&reader).await?;
    let refresh = state::refresh(auditor).await;
    let replacements_need_consent = state::replacements_need_consent(auditor).await;
    let backups = state::backups(auditor).await;
    let recovery_status = state::recovery_status(auditor).await;
    let needed_crls = state::needed_crls(auditor, active).await;
    let crls = crls.map(|mut crls| {
        members.keep_crls(&mut crls);
        Crls::of(&crls, &needed_crls, auditor.cluster(), now())
    });
    let retention_orders = events::retention_orders(&reader).await?;
    drop(step);
    let [gaps, retired_logs] = reader.into_gaps();
    for gap in gaps.iter().chain(&retired_logs) {
        let Text { ja, en } = &gap.reason;
        progress.warn(
            &gap.node.map_or_else(|| gap.reason.clone(), |node| text!("ノード {node}：{ja}", "node {node}: {en}")),
        );
    }
    let cluster = auditor.cluster();
    if !cluster.is_strict() {
        progress.warn(&legacy_notice(replacements_need_consent == Some(true)));
    }
    let chain = auditor.chain();
    let pin = (auditor.trust.has_own_pin() && auditor.trust.pinned().is_ok()).then_some(auditor.trust.pin);
    let mut changes = cluster_changes(history.records, chain, &history.times, period);
    changes.extend(retention_orders.iter().filter(|one| period.contains(one.at)).map(Into::into));
    changes.sort_by_key(|change| change.at);
    let in_force = history.at(period.from).revision()..=history.at(period.to).revision();
    let sites_max = history
        .records
        .iter()
        .filter(|one| in_force.contains(&one.revision()))
        .map(|one| one.nodes.len())
        .max()
        .unwrap_or_default();
    let (service, retained) =
        (auditor.genesis().body().name.to_string(), Retained::of(&retentions, &retention_orders, period));
    let Holders { keys, bindings, endings, listings, listed_keys, renewals, addendum } = holders;
    let facts = Facts {
        period,
        prepared_at,
        source: if auditor.is_live() { Source::Cluster } else { Source::Archives },
        cluster: cluster.clone(),
        anchors: Anchor::all_of(cluster),
        sites,
        gaps: gaps.iter().map(|gap| LogGap { node: gap.node, reason: gap.reason.en.clone() }).collect(),
        keys,
        crls,
        refresh,
        replacements_need_consent,
        backups,
        recovery_status,
        roster: RosterFacts::of(chain, &history.times, pin),
        bindings,
        endings,
        changes,
        incidents,
        activity,
        sample,
        supplement: Some(Supplement {
            service,
            gaps,
            retired_logs,
            listings,
            listed_keys,
            retained,
            sites_max,
            strict: StrictRoster::of(chain),
            renewals: Some(renewals),
            status_sources: cluster.status_sources.clone(),
            names: cluster.names.clone(),
            addendum: Some(addendum),
        }),
    };
    Ok(SignedReport::new(facts, chain.orders().to_vec()))
}

/// Returns the annex as a file that Excel opens.
#[must_use]
pub fn annex_csv(signed: &SignedReport) -> Vec<u8> {
    warifu_sheet::to_csv(&warifu_report::ANNEX_HEADER, signed.annex())
}

/// The console prepares reports on another thread.
const _: fn(&Auditor, Period) = |auditor, period| {
    let _: &dyn Send = &prepare(auditor, period, &crate::Silent);
};
