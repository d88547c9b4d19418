//! Collects the sites' testimonies about signatures, and weighs them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use warifu_core::audit::open_cosigned;
use warifu_core::recovery::accepted_future;
use warifu_pages::{Text, text};
use warifu_protocol::audit_query::{AuditCall, AuditReply, ExaminedLog, KnownKey, Presence, Sought, Testimony};
use warifu_protocol::limits::{DAY_MILLIS, ORDER_MILLIS_MAX};
use warifu_protocol::{ClusterRecord, LogId, NodeId, NodeSigned, UnixMillis, chain_hash};

use super::flaw::{Flaw, refuted, require};
use crate::audit::revisions::Revisions;
use crate::audit::{AuditError, Auditor};
use crate::progress::{Activity, Progress};

/// The time for sites that are still reading their logs. They keep their progress.
const READING_DEADLINE: Duration = Duration::from_secs(120);

/// What the testimonies say about one signature.
pub(super) struct Weighed {
    /// The sites whose logs have it.
    pub(super) logged: BTreeSet<NodeId>,
    /// The stores that count, and show that they do not have it.
    pub(super) whole: Vec<LogId>,
    /// The other stores that count, each with the reason.
    pub(super) missing: Vec<Text>,
    /// The most that may be missing.
    pub(super) missing_max: Option<usize>,
    /// The key, or that the registry never had it, if that is the only answer of more than f sites.
    pub(super) key: Option<Option<KnownKey>>,
}

impl Weighed {
    /// `testimonies` are verified, and each is of another site.
    pub(super) fn of(
        revisions: &Revisions,
        testimonies: &[NodeSigned<Testimony>],
        place: usize,
        at: UnixMillis,
    ) -> Self {
        let cluster = revisions.latest();
        let logs = || testimonies.iter().flat_map(|one| &one.body.logs);
        let logged = logs().filter(|log| log.findings[place] == Presence::Logged).map(|log| log.log.node).collect();
        let (mut whole, mut missing) = (Vec::new(), Vec::new());
        for store in stores_around(revisions, at) {
            match lack(logs().find(|log| log.log == store).map(|log| log.findings[place])) {
                None => whole.push(store),
                Some(Text { ja, en }) => {
                    missing.push(Text::new(format!("{}（{ja}）", store_in_japanese(store)), format!("{store} ({en})")))
                }
            }
        }
        let keys = || testimonies.iter().map(|one| &one.body.keys[place]);
        let mut agreed = keys().filter(|key| keys().filter(|other| other == key).count() > cluster.liars.into());
        let key = agreed.next().filter(|first| agreed.all(|other| other == *first)).cloned();
        let missing_max = usize::from(cluster.threshold.0).checked_sub(1 + usize::from(cluster.liars.max(1)));
        Self { logged, whole, missing, missing_max, key }
    }

    pub(super) fn is_absent(&self) -> bool {
        self.logged.is_empty() && Some(self.missing.len()) <= self.missing_max
    }

    /// Says why no absence is stated.
    pub(super) fn doubt(&self) -> String {
        match self.logged.first() {
            Some(node) => format!("node {node} says that its log has the signature"),
            None => {
                format!("it could be in the log of {}", super::flaw::list(self.missing.iter().map(|text| &text.en)))
            }
        }
    }
}

pub(super) fn store_in_japanese(LogId { node, store }: LogId) -> String {
    if store == 0 { format!("拠点 {node}") } else { format!("拠点 {node} の {} 代目のストア", store + 1) }
}

fn lack(finding: Option<Presence>) -> Option<Text> {
    Some(match finding {
        Some(Presence::Absent) => return None,
        Some(Presence::Logged) => text!("署名の記録があります", "it has the signature"),
        None => text!(
            "応答がないか、古い版か、アーカイブが残っていません",
            "not heard, or retired without a restored archive"
        ),
        Some(Presence::TooEarly) => {
            text!(
                "署名の日時から間がありません",
                "the signing time is in the future, or less than the allowed clock skew ago"
            )
        }
        Some(Presence::Unread) => text!("ログを読み終えていません", "it is still reading; try again"),
        Some(Presence::Unconfirmed) => text!("状態が未確認です", "the node is not ready to sign"),
        Some(Presence::Unwitnessed) => text!("他の拠点の連署がありません", "no other site has cosigned it"),
        Some(Presence::Damaged) => text!("ログが破損しています", "a part of it is damaged"),
        Some(Presence::Erased) => text!("当時の記録は消去済みです", "the entries of that time were erased"),
        Some(Presence::CopyEnds) => text!("複製がその日時に達していません", "its copy ends too early"),
    })
}

/// Returns the stores that may have been in the roster within a day of a signature's period. The sites have applied
/// each order, so the log's time of that lies within the order's life. The stores of a log that was in
/// the future may have signed for any time up to then.
fn stores_around(revisions: &Revisions, at: UnixMillis) -> BTreeSet<LogId> {
    let reach = revisions.largest_skew_millis() + DAY_MILLIS;
    let expiry = |place: usize| revisions.orders().get(place).map(|order| order.body.not_after);
    let end = |place: usize| expiry(place).max(accepted_future(revisions.orders(), place));
    let was_in_force = |(place, _): &(usize, &ClusterRecord)| {
        place.checked_sub(1).and_then(expiry).is_none_or(|start| start.minus(ORDER_MILLIS_MAX) <= at.plus(reach))
            && end(*place).is_none_or(|end| end >= at.minus(reach))
    };
    let rosters = revisions.records.iter().enumerate().filter(was_in_force);
    rosters.flat_map(|(_, roster)| roster.node_ids().into_iter().map(|node| roster.log_of(node))).collect()
}

/// Checks that a site of the latest roster has signed a testimony about exactly these signatures.
pub(super) fn check_testimony(
    revisions: &Revisions,
    signed: &NodeSigned<Testimony>,
    sought: &[Sought],
) -> Result<(), Flaw> {
    let (cluster, node, body) = (revisions.latest(), signed.node, &signed.body);
    let must = |holds, otherwise: &str| require(holds, &format!("the testimony of node {node} {otherwise}"));
    must(
        cluster.node(node).is_some_and(|entry| signed.verify(cluster.cluster, &entry.identity).is_ok()),
        "has no valid signature",
    )?;
    must(body.chain == chain_hash(cluster.cluster, revisions.orders()), "is for another history of the roster")?;
    must(body.sought == sought && body.keys.len() == sought.len(), "is about another signature")?;
    must(body.margin_millis >= revisions.largest_skew_millis(), "is for too short a period")?;
    for ExaminedLog { log, checkpoint, findings, .. } in &body.logs {
        must(log.node == node && findings.len() == sought.len(), "speaks for another site")?;
        if findings.contains(&Presence::Absent) {
            let opened = open_cosigned(checkpoint.as_deref().unwrap_or_default(), cluster);
            must(
                opened.map_err(refuted(format!("the log of {log} cannot be trusted")))?.log == *log,
                "has the checkpoint of another log",
            )?;
        }
    }
    Ok(())
}

impl Auditor {
    /// Returns the valid testimonies of the sites.
    pub(super) async fn testimonies(
        &self,
        sought: &[Sought],
        progress: &dyn Progress,
    ) -> Result<Vec<NodeSigned<Testimony>>, AuditError> {
        let call = AuditCall::Examine { sought: sought.to_vec(), margin_millis: self.revisions.largest_skew_millis() };
        let (mut valid, mut asked, start) = (BTreeMap::new(), self.cluster().node_ids(), Instant::now());
        let _activity =
            Activity::start(progress, &text!("拠点がログを読んでいます", "the sites are reading their logs"));
        while !asked.is_empty() && start.elapsed() < READING_DEADLINE {
            let heard = self.call(&call, &std::mem::take(&mut asked)).await?.heard;
            for (node, reply) in heard {
                let AuditReply::Testimony(signed) = reply else { continue };
                match check_testimony(&self.revisions, &signed, sought) {
                    Err(Flaw::False(reason)) => progress.warn(&text!(
                        "ノード {node} の証言が正しくありません。セキュリティ責任者に報告してください。",
                        "{reason}"
                    )),
                    Err(Flaw::Missing(reason)) => {
                        progress.warn(&text!("ノード {node} の証言は使用できません。", "{reason}"))
                    }
                    Ok(()) if signed.node == node => {
                        asked.extend(
                            signed.body.logs.iter().any(|log| log.findings.contains(&Presence::Unread)).then_some(node),
                        );
                        valid.insert(node, *signed);
                    }
                    Ok(()) => {}
                }
            }
            let all = Vec::from_iter(valid.values().cloned());
            let mut weighed =
                sought.iter().enumerate().map(|(place, one)| Weighed::of(&self.revisions, &all, place, one.signed_at));
            if weighed.all(|one| one.logged.len() > self.cluster().liars.into()) {
                break;
            }
        }
        Ok(valid.into_values().collect())
    }
}
