//! The steps of preparing a report.

use warifu_client::clock::now;
use warifu_pages::{Text, text};
use warifu_pki::Certificate;
use warifu_protocol::UnixMillis;
use warifu_protocol::audit_query::BUCKET_MILLIS_MIN;
use warifu_protocol::description::legacy_notice;
use warifu_protocol::renewal::CredentialKeys;
use warifu_protocol::wire::{CredentialState, CredentialView};
use warifu_report::facts::{
    Anchor, Crls, Facts, Keys, LogGap, Renewals, Retained, RosterFacts, Source, StrictRoster, Supplement,
    cluster_changes,
};
use warifu_report::{Period, SignedReport};

use super::error::ReportError;
use super::events::RosterHistory;
use super::reader::Reader;
use super::{endings, events, listings, renewals, sample, state};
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

    let step = Activity::start(progress, &text!("アラームと指示を読み込んでいます", "reading alarms and orders"));
    let incidents = events::incidents(&reader).await?;
    let history = RosterHistory::read(&reader).await?;
    let mut bindings = events::bindings(&reader).await?;
    let mut endings = endings::read(&reader, &history, &step).await?;
    step.update(&text!("署名を数えています", "counting signatures"));
    let activity = events::activity(&reader).await?;
    step.update(&text!("署名の標本を検証しています", "verifying a sample of signatures"));
    let sample = sample::check(&reader, &history).await?;
    step.update(&text!("拠点に問い合わせています", "asking the sites"));
    let (sites, retentions) = state::sites(&reader).await?;
    let (crls, refresh) = (state::crls(auditor, progress).await?, state::refresh(auditor).await);
    let replacements_need_consent = state::replacements_need_consent(auditor).await;
    let backups = state::backups(auditor).await;
    let recovery_status = state::recovery_status(auditor).await;
    let mut registered = listings::Registered::default();
    let mut renewals = Renewals::default();
    let mut states = Vec::new();
    let visit = |view: &CredentialView, certificate: Option<&Certificate>, keys: &CredentialKeys| {
        renewals.add(view, certificate, keys, period, prepared_at);
        registered.add(view, certificate, keys);
        states.push((view.credential, view.state, certificate.map(Certificate::hash)));
    };
    let (histories, keys) = futures::join!(state::histories(auditor), state::keys(auditor, visit, &step, progress));
    let history_of = |credential| histories.as_ref()?.get(&credential);
    let (mut refreshed, mut listed_keys) = (0, 0);
    for (credential, state, certificate) in states {
        let Some(history) = history_of(credential) else { continue };
        refreshed += u64::from(history.is_refreshed && state != CredentialState::Destroyed);
        let is_listed = history.listed.iter().any(|(hash, _)| Some(*hash) == certificate);
        listed_keys += u64::from(is_listed && state == CredentialState::Suspended);
    }
    let keys = keys?.map(|keys| Keys { refreshed, ..keys });
    if keys.is_some()
        && let Some(owed) = renewals::owed_revocations(&reader, prepared_at).await
    {
        renewals.owed_revocations = owed;
    }
    let active = crls.as_deref().unwrap_or_default();
    let needed_crls = state::needed_crls(auditor, active).await;
    let dates = listings::dates(&reader, &registered, active, &mut renewals.owed_revocations).await?;
    endings::set_deadlines(&reader, &mut renewals.owed_revocations).await?;
    let listings = match &histories {
        Some(all) => Some(listings::read(&reader, all.values().collect(), &registered, &dates).await?),
        None => None,
    };
    renewals.handovers = renewals::handovers(&reader).await?;
    renewals.withdrawn_marks = renewals::withdrawn_marks(&reader).await?;
    renewals::attest(&reader, &history, &mut renewals.switches).await?;
    let holders = bindings.iter_mut().map(|one| &mut one.holder).chain(endings.iter_mut().map(|one| &mut one.holder));
    for holder in holders.chain(renewals.holders_mut()) {
        holder.name =
            holder.credential.and_then(history_of).map(|history| history.name.clone()).or_else(|| holder.name.take());
    }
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
    let facts = Facts {
        period,
        prepared_at,
        source: if auditor.is_live() { Source::Cluster } else { Source::Archives },
        cluster: cluster.clone(),
        anchors: Anchor::all_of(cluster),
        sites,
        gaps: gaps.iter().map(|gap| LogGap { node: gap.node, reason: gap.reason.en.clone() }).collect(),
        keys,
        crls: crls.map(|crls| Crls::of(&crls, &needed_crls, cluster, now())),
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
