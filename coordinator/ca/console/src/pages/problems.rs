//! What is wrong with the cluster, and the runbook for each problem.

use std::collections::BTreeSet;

use warifu_api::{ActiveCrl, NodeReport, StatusAnswer};
use warifu_core::{coordinator_reserve, officer_reserve};
use warifu_pages::Text;
use warifu_pki::{CrlIssuers, KeyCrls, pinned_cas};
use warifu_protocol::health::LAG_MILLIS_MAX;
use warifu_protocol::{ClusterRecord, UnixMillis};

use super::runbooks::TRIAGE;
use crate::widgets::{Tone, joined};

/// One thing that needs attention.
pub(super) struct Problem {
    pub(super) tone: Tone,
    pub(super) text: Text,
    /// The cluster's own words.
    pub(super) details: Vec<String>,
    pub(super) runbook: &'static str,
}

/// The CRLs of one key of a CA.
pub(super) struct CrlAge {
    pub(super) issuer: String,
    pub(super) lists: usize,
    /// The issue time of the list that goes stale first, and that time. Absent for a pinned key without a CRL.
    pub(super) issued: Option<UnixMillis>,
    pub(super) fresh_until: Option<UnixMillis>,
}

impl CrlAge {
    /// Groups the CRLs by CA, the one that goes stale first at the top.
    pub(super) fn of(cluster: &ClusterRecord, crls: &[ActiveCrl], now: UnixMillis) -> Vec<Self> {
        let known = crls.iter().map(|crl| crl.known(Some(&cluster.policy)));
        let issuers = CrlIssuers::new(&pinned_cas(cluster), known, now);
        let age = |(_, of_key): (_, &KeyCrls)| {
            let times = of_key.first_to_end().map(|first| (crls[first.position].this_update, first.fresh_until));
            let (issued, fresh_until) = times.unzip();
            Self { issuer: of_key.name.clone(), lists: of_key.lists.len(), issued, fresh_until }
        };
        let mut ages: Vec<Self> = issuers.keys().map(age).collect();
        ages.sort_by(|one, other| (one.fresh_until, &one.issuer).cmp(&(other.fresh_until, &other.issuer)));
        ages
    }

    pub(super) fn tone(&self, now: UnixMillis) -> Tone {
        match self.fresh_until {
            None => Tone::Bad,
            Some(end) if end < now => Tone::Bad,
            Some(end) if end < now.plus(CRL_NOTICE_MILLIS) => Tone::Warning,
            _ => Tone::Good,
        }
    }
}

/// Returns a node's state, and its runbook if it has a problem.
pub(super) fn node_state(report: &NodeReport) -> (Text, Option<&'static str>) {
    let (japanese, english, runbook) = match &report.status {
        None => ("応答なし", "Unreachable", Some("node-unconfirmed")),
        Some(_) if report.excluded => ("除外中", "Excluded", Some("culprit-named")),
        Some(_) if report.clock_wrong == Some(true) => ("時刻ずれ", "Wrong clock", Some("clock-behind")),
        Some(_) if report.lag_millis.is_some_and(|lag| lag >= LAG_MILLIS_MAX) => {
            ("ログ遅延", "Lagging", Some("no-leader"))
        }
        Some(status) if !status.confirmed => ("未確認", "Not confirmed", Some("node-unconfirmed")),
        Some(_) if !report.usable => ("署名停止中", "Not signing", Some(TRIAGE)),
        Some(_) => ("正常", "Ready", None),
    };
    (Text::new(japanese, english), runbook)
}

/// Lists the problems, the worst first.
pub(super) fn problems(
    cluster: &ClusterRecord,
    status: &StatusAnswer,
    crls: &[CrlAge],
    now: UnixMillis,
) -> Vec<Problem> {
    let mut found = Vec::new();
    let mut add = |tone, japanese: &str, english: &str, details: Vec<String>, runbook| {
        if !details.is_empty() {
            found.push(Problem { tone, text: Text::new(japanese, english), details, runbook });
        }
    };
    add(Tone::Bad, "署名できません", "Signing is not possible", status.reasons.clone(), TRIAGE);
    let logins = status.login_reasons.iter().filter(|reason| !status.reasons.contains(reason)).cloned();
    add(Tone::Bad, "ログインできません", "Logins are not possible", logins.collect(), TRIAGE);
    add(
        Tone::Bad,
        "一部の加入者が拒否されています",
        "Some holders are refused",
        status.refused_to_some.clone(),
        TRIAGE,
    );
    let (missing, loaded): (Vec<_>, Vec<_>) = crls.iter().partition(|age| age.lists == 0);
    let missing = missing.iter().map(|age| age.issuer.clone()).collect();
    add(Tone::Bad, "CRL が登録されていない認証局があります", "A pinned CA has no CRL", missing, "crl-stale");
    let issuers = |tone| loaded.iter().filter(|age| age.tone(now) == tone).map(|age| age.issuer.clone()).collect();
    add(Tone::Bad, "CRL が古くなっています", "CRLs are stale", issuers(Tone::Bad), "crl-stale");
    add(Tone::Warning, "CRL がまもなく古くなります", "CRLs will be stale soon", issuers(Tone::Warning), "crl-stale");
    let suites = status.suites.iter().filter(|suite| suite.keys != Some(0) && suite.reserve == 0);
    let suites = suites.map(ToString::to_string).collect();
    add(
        Tone::Warning,
        "これ以上ノードを失えない鍵があります",
        "Some keys have no node to spare",
        suites,
        "keys-cannot-sign",
    );
    let mut remarks = BTreeSet::new();
    for report in &status.nodes {
        let reasons = report.status.iter().flat_map(|status| &status.reasons).chain(&report.unreachable).cloned();
        let (node, (state, runbook)) = (report.node, node_state(report));
        match runbook {
            Some(runbook) => {
                let details =
                    [format!("node {node}: {}", state.en.to_lowercase())].into_iter().chain(reasons).collect();
                let (japanese, english) =
                    (format!("ノード {node}: {}", state.ja), format!("Node {node} needs attention"));
                add(Tone::Warning, &japanese, &english, details, runbook);
            }
            None => remarks.extend(reasons),
        }
    }
    let blocking = status.refresh.iter().filter(|refresh| !refresh.waits_for.is_empty());
    let blocking = blocking.map(|refresh| format!("it waits for node {}", joined(&refresh.waits_for))).collect();
    add(
        Tone::Warning,
        "RSA 鍵のシェア更新が止まっています",
        "The refresh of RSA keys is stalled",
        blocking,
        "rsa-refresh-stalled",
    );
    let warnings = status.warnings.iter().cloned().chain(remarks).collect();
    add(Tone::Warning, "クラスターからの警告", "The cluster has warnings", warnings, TRIAGE);
    let reserve = officer_reserve::warnings(&cluster.policy, &cluster.officers);
    add(Tone::Info, "予備の担当者がいない役割があります", "A role has no officer to spare", reserve, "officer-key");
    let reserve = Vec::from_iter(coordinator_reserve::warning(cluster.coordinators.len()));
    add(
        Tone::Info,
        "予備のコーディネーターがありません",
        "There is no coordinator to spare",
        reserve,
        "new-coordinator",
    );
    found
}

/// Says in Japanese what desk staff can do about a problem. The runbooks are for operations staff, and in English.
pub(super) fn remedy(runbook: &str) -> &'static str {
    match runbook {
        "crl-stale" => "下の表で発行者を確認し、新しい CRL を登録してください。",
        "officer-key" => "「担当者」のページで、その役割の担当者を追加してください。",
        _ => "運用担当者に連絡し、次の詳細を伝えてください。",
    }
}

/// CRLs are fetched every six hours, so with this much left at least one fetch has failed.
const CRL_NOTICE_MILLIS: u64 = 12 * 60 * 60 * 1000;

#[cfg(test)]
mod tests {
    use warifu_protocol::card_status::{Source, StatusSource};
    use warifu_protocol::limits::CRL_ABANDONED_MILLIS;
    use warifu_protocol::{AnchorKind, ClusterId, Sha256};
    use warifu_testkit::{Ca, NOW, cluster_record};

    use super::*;

    #[test]
    fn old_crl_is_shown_as_stale_only_if_a_card_needs_it() {
        let cards = Ca::named(AnchorKind::JpkiUserAuthentication, "Cards");
        let mut cluster = ClusterRecord { anchors: vec![cards.anchor()], ..cluster_record(ClusterId::new([1; 32])) };
        let crl = |this_update: UnixMillis, needed| ActiveCrl {
            issuer: "CN=Cards".to_owned(),
            issuer_key: cards.spki(),
            points: Vec::new(),
            number: "1".to_owned(),
            hash: Sha256::new([1; 32]),
            this_update,
            next_update: this_update.plus(2 * CRL_NOTICE_MILLIS),
            revoked: 0,
            needed,
        };
        let long_ago = NOW.minus(2 * CRL_ABANDONED_MILLIS);
        let shown = |cluster: &ClusterRecord, needed| {
            let ages = CrlAge::of(cluster, &[crl(NOW, false), crl(long_ago, needed)], NOW);
            Vec::from_iter(ages.iter().map(|age| (age.lists, age.issued, age.tone(NOW) == Tone::Bad)))
        };
        assert_eq!(shown(&cluster, false), [(1, Some(NOW), false)]);
        assert_eq!(shown(&cluster, true), [(2, Some(long_ago), true)]);
        let successor = cards.under(2, "Cards", |_| {});
        let anchors = vec![cards.anchor(), successor.anchor()];
        assert_eq!(
            shown(&ClusterRecord { anchors, ..cluster.clone() }, false),
            [(0, None, true), (1, Some(NOW), false)]
        );
        cluster.status_sources =
            vec![StatusSource { ca: cards.spki(), source: Source::Ocsp { responders: Vec::new() } }];
        assert_eq!(shown(&cluster, true), []);
    }
}
