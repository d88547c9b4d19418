//! The criteria A1 to A5, which apply to custody and to remote signing.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pages::{Text, text};
use warifu_protocol::key_directory::RSA_2048_ENDS;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CommandClass, OfficerRole, Period};

use super::finding::{Findings, Number, Outcome, listed};
use super::{renewal, strictness};
use crate::facts::{Facts, IncidentKind};
use crate::time::{DAY, duration};

/// The orders that give somebody the use of a key, end a key, or change the rules.
const CRITICAL: [CommandClass; 9] = [
    CommandClass::BindFirst,
    CommandClass::BindFurther,
    CommandClass::BindWithNotice,
    CommandClass::Import,
    CommandClass::Destroy,
    CommandClass::Repair,
    CommandClass::Roster,
    CommandClass::Policy,
    CommandClass::Anchors,
];
/// The years for which records must outlive a certificate.
const YEARS_AFTER_CERTIFICATE: u64 = 7;

pub(super) fn roles(facts: &Facts, found: &mut Findings) {
    let (officers, policy) = (&facts.cluster.officers, &facts.cluster.policy);
    let [security, operators, auditors] = [OfficerRole::SecurityOfficer, OfficerRole::Operator, OfficerRole::Auditor]
        .map(|role| Number::of(officers.iter().filter(|officer| officer.role == role)));
    found.check(security.0 > 0 && operators.0 > 0 && auditors.0 > 0, text!(
        "それぞれ 1 名以上が必要な役割: セキュリティ責任者 {security} 名、オペレーター {operators} 名、監査者 {auditors} 名。",
        "Each of these roles needs a member. Security officers: {security}; operators: {operators}; auditors: {auditors}."
    ));
    let fewest = CRITICAL.map(|class| policy.approvals_for(class).count).into_iter().min().unwrap_or(0);
    let by_auditors =
        Number::of(CommandClass::ALL.iter().filter(|class| policy.approvals_for(**class).role == OfficerRole::Auditor));
    found.check(fewest >= 2 && by_auditors.0 == 0, text!(
        "カードの登録、鍵のインポートと廃棄、構成情報・ポリシー・認証局の変更に必要な承認者: {fewest} 名以上。監査者が承認できる指示: {by_auditors} 種類。",
        "Binding a card, importing or destroying a key, and changing the roster, policy or CAs need at least {fewest} officers. Kinds of order that auditors can approve: {by_auditors}."
    ));
    strictness::rules(facts, found);
    let has_unattended_key =
        facts.cluster.only_loads_crls(OfficerRole::Administrator) && strictness::has_administrator(&facts.cluster);
    let Text { ja, en } = if has_unattended_key {
        text!("CRL の更新しかできない管理者は除く。", " Administrators, who can only load CRLs, are excepted.")
    } else {
        Text::default()
    };
    found.attest(text!(
        "構成情報の担当者はすべて別人であり、各自の鍵を本人だけが管理している。{ja}",
        "The officers in the roster are different persons, and each alone controls their key.{en}"
    ));
}

pub(super) fn audit(facts: &Facts, found: &mut Findings) {
    found.need_sites(facts);
    found.need_logs(facts);
    let retired = listed(BTreeSet::from_iter(
        facts.supplement.iter().flat_map(|more| &more.retired_logs).filter_map(|gap| gap.node),
    ));
    if !retired.is_empty() {
        found.unknown(text!(
            "交換または除外されたストアのログが欠けているのは、拠点 {retired}。",
            "Sites whose retired store's log is not whole for the period: {retired}."
        ));
    }
    erasures(facts, found, Period::of(facts.period.from));
    let heard = Number::of(facts.statuses());
    let entries = Number(facts.statuses().fold(0, |sum, (_, status)| status.entries.saturating_add(sum)));
    if heard.0 > 0 {
        let cosigned = Number::of(facts.statuses().filter(|(_, status)| status.cosigned.is_some()));
        found.check(cosigned.0 == heard.0, text!(
            "応答した {heard} 拠点（記録 {entries} 件）のうち、他の拠点が連署したチェックポイントを検証できた拠点: {cosigned} か所。",
            "Sites heard: {heard}, with {entries} entries. Those with a verified checkpoint that other sites cosigned: {cosigned}."
        ));
        let damaged = Number::of(facts.statuses().filter(|(_, status)| !status.archive_problems.is_empty()));
        found.check(
            damaged.0 == 0,
            text!(
                "アーカイブの破損、欠落または書込み障害を報告した拠点: {damaged} か所。",
                "Sites that report a damaged, incomplete or failing archive: {damaged}."
            ),
        );
    }
    let unchecked = facts.statuses().filter(|(_, status)| status.segments > 0 && status.archive_checked_at.is_none());
    let unchecked = listed(unchecked.map(|(node, _)| node));
    if !unchecked.is_empty() {
        found.unknown(text!(
            "起動後にアーカイブの検査を終えていないのは、拠点 {unchecked}。",
            "Sites that have not finished checking their archive since they started: {unchecked}."
        ));
    }
    let reports = Number(facts.incidents_of(&[IncidentKind::LogBroken]));
    let accused: BTreeSet<_> = facts.statuses().flat_map(|(_, status)| &status.accuses).collect();
    found.check(
        reports.0 == 0,
        text!(
            "期間内に報告された、ログの書換えまたは切詰め: {reports} 件。",
            "Reports of a rewritten or cut log in the period: {reports}."
        ),
    );
    if !accused.is_empty() {
        let accused = listed(accused);
        found.fail(text!(
            "連署済みの内容とログが続いていないのは、拠点 {accused}。",
            "Sites whose log does not continue what was cosigned: {accused}."
        ));
    }
}

/// Fails if records of the period were not kept, or if those of the month `needed_from` or a later one are erased.
fn erasures(facts: &Facts, found: &mut Findings, needed_from: Period) {
    let Some(retained) = facts.supplement.as_ref().map(|more| more.retained) else { return };
    if let Some(through) = retained.erased_through.filter(|through| *through >= needed_from) {
        found.fail(text!(
            "{through} までの記録が消去されており、当時の署名は証明できない。",
            "Records through {through} are erased, so signatures of that time cannot be proved."
        ));
    }
    if retained.has_dropped_cards {
        found.fail(text!(
            "期間の一部で、カードの証明書を保存しない設定になっていた。",
            "During a part of the period, the rule kept no cards' certificates."
        ));
    }
}

pub(super) fn retention(facts: &Facts, found: &mut Findings) {
    found.need_sites(facts);
    let logs = facts.statuses().map(|(_, status)| status.retention.logs).min();
    let cards = facts.statuses().map(|(_, status)| status.retention.cards).min();
    if let (Some(keys), Some(logs), Some(cards)) = (found.keys(facts), logs, cards) {
        // A record from a certificate's first day must last through its validity, and then seven years.
        let validity = keys.longest_certificate_millis.div_ceil(366 * DAY);
        let needed = validity + YEARS_AFTER_CERTIFICATE;
        erasures(facts, found, Period::of(facts.prepared_at.minus(needed * (365 * DAY + DAY / 4))));
        found.check(u64::from(logs) >= needed, text!(
            "ログの保存期間: {logs} 年。必要な期間: {needed} 年（証明書の最長の有効期間 {validity} 年に 7 年を加えたもの）。",
            "Years for which logs are kept: {logs}. Years needed: {needed} (the longest certificate's {validity}, plus 7)."
        ));
        found.check(
            u64::from(cards) >= needed,
            text!(
                "カードの証明書を含む記録（ログインとカードの登録）の保存期間: {cards} 年。",
                "Years for which records with a card's certificate (logins and bindings) are kept: {cards}."
            ),
        );
    }
    if let Some(missing) = facts.statuses().map(|(_, status)| status.records_missing).max().map(Number) {
        found.check(
            missing.0 == 0,
            text!(
                "指示やログインの原本のうち、拠点に保存されていないもの: 最大 {missing} 件。",
                "Most records of orders and logins that any one site lacks: {missing}."
            ),
        );
    }
    let upgraded =
        listed(facts.statuses().filter(|(_, status)| status.entries_before_records > 0).map(|(node, _)| node));
    if !upgraded.is_empty() {
        found.note(text!(
            "旧版が記録したログを持つのは、拠点 {upgraded}。旧版は原本を保存しなかったため、当時の署名の証拠は不完全である。",
            "Sites with entries of an earlier release: {upgraded}. It kept no records, so evidence for its signatures is incomplete."
        ));
    }
    found.attest(text!(
        "各拠点はアーカイブとその鍵を別々の場所に複製しており、複製を定期的に検査している。",
        "Each site copies its archive and its archive keys to separate places, and checks the copies regularly."
    ));
}

pub(super) fn algorithms(facts: &Facts, found: &mut Findings) {
    found.need_sites(facts);
    if let Some(offset) = facts.statuses().map(|(_, status)| status.clock_offset_millis.unsigned_abs()).max() {
        let limit = facts.cluster.policy.clock_skew_millis_max;
        let (Text { ja, en }, Text { ja: limit_ja, en: limit_en }) = (duration(offset), duration(limit));
        found.check(
            offset <= limit,
            text!(
                "作成端末の時計に対する拠点の時計のずれ: 最大 {ja}（許容値 {limit_ja}）。",
                "Largest offset of a site's clock from the preparer's: {en} (the policy allows {limit_en})."
            ),
        );
    }
    if let Some(keys) = found.keys(facts) {
        let usable = keys.groups.iter().filter(|group| group.state < CredentialState::Revoked);
        let mut suites = BTreeMap::<&str, u64>::new();
        for (suite, count) in usable.filter_map(|group| Some((group.suite.as_deref()?, group.keys))) {
            *suites.entry(suite).or_default() += count;
        }
        if !suites.is_empty() {
            let names = listed(suites.iter().map(|(suite, count)| format!("{suite} ({})", Number(*count))));
            found.note(text!(
                "使用中の署名方式と鍵の数: {names}。",
                "Signature suites in use, with their numbers of keys: {names}."
            ));
        }
        if suites.contains_key("rsa-2048") {
            found.add(
                if facts.prepared_at < RSA_2048_ENDS { Outcome::Note } else { Outcome::Failed },
                text!(
                    "RSA-2048 で新たに署名できるのは 2030 年末までである。",
                    "RSA-2048 may make new signatures only until the end of 2030."
                ),
            );
        }
    }
    renewal::past_2030(facts, found);
    found.attest(text!(
        "運用規程は署名方式、しきい値、シェアの更新方針を公開している。各拠点の時計は UTC に同期している。",
        "The practice statement publishes the suites, the threshold and the refresh policy. Each site's clock is synchronized with UTC."
    ));
}

pub(super) fn operations(facts: &Facts, found: &mut Findings) {
    found.need_logs(facts);
    let (alarms, starts) = (Number(facts.incidents_of(&IncidentKind::ALARMS)), Number(facts.activity.starts));
    found.note(text!(
        "期間内のアラーム: {alarms} 件。ノードの起動: {starts} 回。",
        "Alarms in the period: {alarms}. Starts of nodes: {starts}."
    ));
    let alarmed = listed(facts.statuses().filter(|(_, status)| status.alarm.is_some()).map(|(node, _)| node));
    if !alarmed.is_empty() {
        found.fail(text!(
            "アラームが解除されていないのは、拠点 {alarmed}。",
            "Sites with an unresolved alarm: {alarmed}."
        ));
    }
    leaks(facts, found);
    found.attest(text!(
        "各拠点は互いに独立して運用され、入退室と要員を管理している。すべてのアラームとインシデントを調査し、記録した。",
        "The sites are operated independently, and control their premises and staff. Every alarm and incident was investigated and recorded."
    ));
}

fn leaks(facts: &Facts, found: &mut Findings) {
    let Some(more) = facts.addendum() else { return };
    match more.stops.leaks.as_ref().map(Number::of) {
        None => {
            found.unknown(text!("鍵の漏えいの記録を読み取れなかった。", "The marks of leaked keys could not be read."))
        }
        Some(Number(0)) => {
            found.note(text!("期間内に漏えいの記録はない。", "No key was marked as leaked in the period."))
        }
        Some(count) => found.attest(text!(
            "鍵の漏えい（{count} 件、第 5 部を参照）は、すべてインシデントとして調査し、加入者に知らせた。",
            "Every leak of a key ({count}, see Part 5) was investigated as an incident, and its holder was told."
        )),
    }
}
