//! The sites, keys and CRLs at the time of preparation. Copies of archives have none of them.

use std::collections::{BTreeMap, BTreeSet};

use warifu_client::clock::now;
use warifu_core::audit::open_cosigned;
use warifu_pages::text;
use warifu_pki::Certificate;
use warifu_protocol::audit_query::{AuditCall, AuditReply, KeyHistory, SiteFacts};
use warifu_protocol::backup::Backups;
use warifu_protocol::generation::PROOFS_ASKED_MAX;
use warifu_protocol::health::{RefreshProgress, clock_offset_millis};
use warifu_protocol::limits::CRLS_MAX;
use warifu_protocol::recovery_status::RecoveryStatus;
use warifu_protocol::renewal::{CredentialKeys, KeyHandle};
use warifu_protocol::wire::{CredentialView, CrlDetails, CrlPlace, Read, View};
use warifu_protocol::{CredentialEvent, CredentialId, LogId, Origin, Retention, Sha256};
use warifu_report::facts::{KeyCensus, Keys, RetentionYears, Site, SiteStatus};
use warifu_threshold::rsa::KeyState;

use super::reader::{Reader, shortened, unheard};
use super::scope::Members;
use crate::audit::auditor::OwnedKey;
use crate::audit::{AuditError, Auditor};
use crate::progress::{Activity, Progress};

/// Problems of one archive that the report lists.
const PROBLEMS_MAX: usize = 5;

/// Returns the sites, and each one's record of retention.
pub(super) async fn sites(reader: &Reader<'_>) -> Result<(Vec<Site>, Vec<Retention>), AuditError> {
    let auditor = reader.auditor;
    let mut sites: Vec<_> = auditor.cluster().node_ids().into_iter().map(|node| Site { node, status: None }).collect();
    if !auditor.is_live() {
        return Ok((sites, Vec::new()));
    }
    let sent = now();
    let answers = auditor.facts().await?;
    let received = now();
    for (node, reason) in &answers.unheard {
        reader.note(Some(*node), unheard(reason));
    }
    for site in &mut sites {
        let Some((_, facts)) = answers.heard.iter().find(|(node, _)| *node == site.node) else { continue };
        let cosigned = cosigned(auditor, auditor.cluster().log_of(site.node), facts).await;
        let (archive, rule) = (&facts.archive, facts.retention.rule);
        let problems = archive.failure.iter().chain(&archive.damage).take(PROBLEMS_MAX);
        let accused = facts.witnessed.iter().filter(|witnessed| witnessed.broken.is_some());
        site.status = Some(SiteStatus {
            version: shortened(&facts.version),
            clock_offset_millis: clock_offset_millis(facts.now, sent, received),
            kek_in_token: facts.kek == "pkcs11",
            alarm: facts.alarm.as_deref().map(shortened),
            entries: archive.entries,
            cosigned,
            accuses: accused.map(|witnessed| witnessed.log.node).collect(),
            archive_problems: problems.map(|problem| shortened(problem)).collect(),
            segments: archive.segments,
            archive_checked_at: archive.checked_at,
            records_missing: archive.skipped,
            entries_before_records: archive.records_since.unwrap_or(0),
            retention: RetentionYears { logs: rule.log_years, cards: rule.card_years },
        });
    }
    Ok((sites, answers.heard.into_iter().map(|(_, facts)| facts.retention).collect()))
}

/// Has a log cosigned up to its present end, and returns that size if the cosignatures verify.
async fn cosigned(auditor: &Auditor, log: LogId, facts: &SiteFacts) -> Option<u64> {
    let size = facts.archive.entries;
    let proofs = auditor.prove(log, &[size.checked_sub(1)?]).await.ok()?;
    let opened = open_cosigned(&proofs.note, auditor.cluster()).ok()?;
    (opened.log == log && opened.checkpoint.size >= size).then_some(size)
}

pub(super) async fn refresh(auditor: &Auditor) -> Option<RefreshProgress> {
    auditor.api()?.status().await.ok()?.refresh
}

/// Returns nothing if the sites do not answer alike, which must not fail the report.
pub(super) async fn replacements_need_consent(auditor: &Auditor) -> Option<bool> {
    // A conversion proves less than a genesis, because its order may never have been applied.
    if auditor.genesis().body().is_strict() {
        return Some(true);
    }
    let view = auditor.agreed_view(Read::ConsentRule).await.ok()??;
    if let View::ConsentRule(rule) = view { Some(rule.holds) } else { None }
}

/// As [`replacements_need_consent`].
pub(super) async fn backups(auditor: &Auditor) -> Option<Backups> {
    let view = auditor.agreed_view(Read::Backups).await.ok()??;
    if let View::Backups(backups) = view { Some(backups) } else { None }
}

/// Returns nothing for copies of archives, and an unknown status if the sites do not answer alike.
pub(super) async fn recovery_status(auditor: &Auditor) -> Option<RecoveryStatus> {
    match auditor.agreed_view(Read::RecoveryStatus).await {
        Ok(Some(View::RecoveryStatus(status))) => Some(status),
        _ => auditor.is_live().then(RecoveryStatus::default),
    }
}

pub(super) async fn crls(auditor: &Auditor, progress: &dyn Progress) -> Result<Option<Vec<CrlDetails>>, AuditError> {
    let mut crls = Vec::new();
    let mut after = None;
    while crls.len() <= CRLS_MAX as usize {
        let Some(View::CrlsAfter(page)) = auditor.agreed_view(Read::CrlsAfter(after)).await? else {
            warn_of_disagreement(auditor, progress);
            break;
        };
        let Some(last) = page.last() else { return Ok(Some(crls)) };
        after = Some(last.place);
        crls.extend(page);
    }
    Ok(None)
}

/// Returns the stale CRLs that cards need. Sites of the release before cannot say which.
pub(super) async fn needed_crls(auditor: &Auditor, crls: &[CrlDetails]) -> BTreeSet<CrlPlace> {
    let policy = &auditor.cluster().policy;
    let is_stale = |crl: &CrlDetails| policy.crl_fresh_until(crl.view.this_update, crl.view.next_update) < now();
    if crls.iter().any(is_stale)
        && let Ok(Some(View::CrlsNeeded(places))) = auditor.agreed_view(Read::CrlsNeeded).await
    {
        return places.into_iter().collect();
    }
    BTreeSet::new()
}

/// Returns nothing if the sites do not answer alike.
pub(super) async fn histories(auditor: &Auditor) -> Option<BTreeMap<CredentialId, KeyHistory>> {
    let mut all = BTreeMap::new();
    loop {
        let AuditReply::Histories(page) =
            auditor.agreed(&AuditCall::Histories { after: all.keys().next_back().copied() }).await.ok()??
        else {
            return None;
        };
        if page.is_empty() {
            return Some(all);
        }
        all.extend(page.into_iter().map(|history| (history.credential, history)));
    }
}

/// Returns one credential's history, or nothing if the sites do not answer alike.
pub(super) async fn history(auditor: &Auditor, credential: CredentialId) -> Option<Vec<CredentialEvent>> {
    let view = auditor.agreed_view(Read::History(credential)).await.ok()??;
    if let View::History(events) = view { Some(events) } else { None }
}

/// A credential of the registry.
#[derive(Clone, Copy)]
pub(super) struct Visited<'a> {
    pub(super) view: &'a CredentialView,
    pub(super) certificate: Option<&'a Certificate>,
    pub(super) keys: &'a CredentialKeys,
    /// True if the credential, and so its key in use, belongs to the report.
    pub(super) is_own: bool,
    /// Those of its other keys that do.
    pub(super) own_keys: &'a CredentialKeys,
}

/// Finds the members and counts their keys. It shows every credential to `visit`.
pub(super) async fn keys(
    auditor: &Auditor,
    members: &mut Members<'_>,
    mut visit: impl FnMut(Visited<'_>),
    step: &Activity<'_>,
    progress: &dyn Progress,
) -> Result<Option<Keys>, AuditError> {
    let read = async |after| auditor.agreed(&AuditCall::Keys { after }).await;
    let (mut census, mut reply, mut count) = (KeyCensus::default(), read(None).await?, 0);
    let (mut generated_rsa, mut proved_origins) = (0, 0);
    loop {
        step.update(&text!("鍵を読み込んでいます（{count} 本）", "reading keys: {count}"));
        let Some(AuditReply::Keys(page)) = reply else {
            warn_of_disagreement(auditor, progress);
            return Ok(None);
        };
        let Some((last, _)) = page.last() else {
            return Ok(Some(Keys { generated_rsa, proved_origins, ..census.finish() }));
        };
        count += page.len();
        let look_at_page = async {
            // The next call must have left before this task is busy with the page.
            tokio::task::yield_now().await;
            let mut generated = Vec::new();
            for (view, keys) in &page {
                let certificate = view.certificate.as_ref().and_then(|der| Certificate::parse(der.as_slice()).ok());
                let certificate = certificate.as_ref();
                let own_keys = &members.add(view, certificate, keys);
                let is_own = members.has(view.credential);
                if is_own {
                    census.add(view, certificate, now());
                } else {
                    census.add_other(view, certificate);
                }
                own_keys.former.iter().for_each(|former| census.add_former(former));
                visit(Visited { view, certificate, keys, is_own, own_keys });
                generated.extend(generated_keys(view, is_own, own_keys));
            }
            generated_rsa += generated.len() as u64;
            for part in generated.chunks(PROOFS_ASKED_MAX) {
                let asked = BTreeMap::from_iter(part.iter().copied());
                proved_origins += auditor.origin_proofs(asked).await.len() as u64;
            }
        };
        reply = futures::join!(read(Some(last.credential)), look_at_page).0?;
    }
}

/// Returns a credential's RSA keys that the registry shows as generated: the one in use, and the next, cancelled and
/// former ones.
fn generated_keys<'a>(
    view: &'a CredentialView,
    with_key_in_use: bool,
    keys: &CredentialKeys,
) -> Vec<(KeyHandle, OwnedKey<'a>)> {
    let package = view.public_key_package.as_ref().filter(|_| with_key_in_use && view.origin == Origin::Generated);
    let public = package.and_then(|package| KeyState::decode(package.as_slice()).ok());
    let in_use = public.map(|public| (keys.in_use, Sha256::new(public.key().id().0)));
    let next = keys.next.iter().chain(&keys.cancelled).filter_map(|next| Some((next.handle, next.generated?.key)));
    let former = keys.former.iter().filter(|former| former.origin == Origin::Generated && former.bits.is_some());
    let owned = |(handle, key)| (handle, OwnedKey { credential: view.credential, holder: Some(&view.holder), key });
    former.map(|former| (former.handle, former.key)).chain(in_use).chain(next).map(owned).collect()
}

/// Copies of archives have no registry, so they get no warning.
fn warn_of_disagreement(auditor: &Auditor, progress: &dyn Progress) {
    if !auditor.is_live() {
        return;
    }
    let needed = auditor.cluster().liars + 1;
    progress.warn(&text!(
        "同じ回答をするノードが {needed} に満たず、登録内容を読めません。",
        "the registry cannot be read: fewer than {needed} nodes give the same answer"
    ));
}
