//! The tables of sites, officers, pinned CAs, their changes, and alarms.

use maud::{Markup, html};
use warifu_protocol::{AnchorKind, NodeId, OfficerRole};

use super::bits::{both, heading, names, nodes, number, role, table, text, time};
use super::formats::{duration, hex, plain};
use crate::facts::{Facts, Incident, IncidentKind, Site};

pub(in crate::page) const ALARMS: [IncidentKind; 4] =
    [IncidentKind::Alarm, IncidentKind::LogBroken, IncidentKind::SnapshotForged, IncidentKind::ShareDamaged];

pub(in crate::page) const INCIDENT_COLUMNS: [[&str; 2]; 4] =
    [["日時", "Time"], ["拠点とログの位置", "Site and position"], ["種類", "Kind"], ["内容", "Details"]];

/// Shows a site's number and address.
type SiteName = fn(NodeId, &str) -> Markup;

pub(super) fn tables(facts: &Facts) -> Markup {
    let incidents = |alarms| {
        let chosen = facts.incidents.iter().filter(|incident| ALARMS.contains(&incident.kind) == alarms);
        table(&INCIDENT_COLUMNS, chosen.map(incident_row))
    };
    html! {
        (cluster(facts, "副署済み", "変更と命令", |node, address| html! { b { (node.get()) } " " (address) }))
        (heading("アラーム", "Alarms"))
        (incidents(true))
        (heading("バックアップ、復元、記録の消去", "Backups, restores, and erasures of records"))
        (incidents(false))
    }
}

/// Shows the sites, officers, CAs and their changes. `cosigned` and `change` are the Japanese heads of two columns.
pub(in crate::page) fn cluster(facts: &Facts, cosigned: &str, change: &str, name: SiteName) -> Markup {
    let roles = [OfficerRole::SecurityOfficer, OfficerRole::Operator, OfficerRole::Auditor, OfficerRole::Administrator];
    // The stored reports have no row for a role that did not exist.
    let assessors =
        facts.cluster.officers.iter().map(|officer| officer.role).find(|role| *role == OfficerRole::Assessor);
    let officers = roles.into_iter().chain(assessors).map(|listed| {
        let officers = facts.cluster.officers.iter().filter(|officer| officer.role == listed);
        html! { td.inline { (role(listed)) } td { (names(officers.map(|officer| &officer.id))) } }
    });
    let anchors = facts.anchors.iter().map(|anchor| {
        let purpose = match anchor.kind {
            AnchorKind::HpkiSigning => both("HPKI 署名用", "HPKI signing"),
            AnchorKind::HpkiAuthentication => both("HPKI カード", "HPKI cards"),
            AnchorKind::JpkiUserAuthentication => both("マイナンバーカード", "My Number Cards"),
            AnchorKind::ApplicantJpki | AnchorKind::ApplicantHpki => both("申請者", "Applicants"),
        };
        html! {
            td.word { (purpose) }
            td.long {
                (plain(&anchor.subject))
                @if let Some(source) = &anchor.source { p { (both("失効情報:", "Source of status:")) " " (text(source)) } }
            }
            td { (time(anchor.not_after)) }
        }
    });
    let changes = facts.changes.iter().map(|change| {
        html! {
            td { @match change.at { Some(at) => (time(at)), None => (both("記録なし", "Not recorded")) } }
            td.long { @for difference in &change.differences { p { (text(difference)) } } code.id { (hex(change.order)) } }
            td { (names(&change.officers)) }
            td { (nodes(&change.consents)) }
        }
    });
    let site_columns = [
        ["拠点", "Site"],
        ["版", "Version"],
        ["KEK の保管先", "KEK"],
        ["時計のずれ", "Clock offset"],
        ["ログの件数", "Log entries"],
        [cosigned, "Cosigned"],
        ["アーカイブの検査", "Archive checked"],
    ];
    html! {
        (heading("拠点（作成時点）", "Sites, at preparation"))
        (table(&site_columns, facts.sites.iter().map(|heard| site(facts, heard, name))))
        (heading("担当者（作成時点）", "Officers, at preparation"))
        (table(&[["役割", "Role"], ["担当者", "Officers"]], officers))
        (heading("信頼する認証局", "Pinned CAs"))
        (table(&[["用途", "Purpose"], ["名称", "Subject"], ["有効期限", "Expires"]], anchors))
        (heading("拠点・担当者・ポリシーの変更", "Changes of sites, officers and policy"))
        (table(&[["日時", "Time"], [change, "Change and order"], ["承認者", "Officers"], ["同意した拠点", "Consenting sites"]], changes))
    }
}

fn site(facts: &Facts, site: &Site, name: SiteName) -> Markup {
    let address = facts.cluster.node(site.node).map(|node| plain(&node.address));
    html! {
        td {
            (name(site.node, &address.unwrap_or_default()))
            @for problem in site.status.iter().flat_map(|status| status.alarm.iter().chain(&status.archive_problems)) {
                p.long.not-met { (plain(problem)) }
            }
        }
        @if let Some(status) = &site.status {
            td { (plain(&status.version)) }
            td.word { @if status.kek_in_token { "PKCS#11" } @else { (both("ファイル", "file")) } }
            td.number {
                @if status.clock_offset_millis < 0 { "−" }
                (duration(status.clock_offset_millis.unsigned_abs())[1])
            }
            (number(status.entries))
            @match status.cosigned {
                Some(size) => (number(size)),
                None => td.not-met { (both("なし", "None")) },
            }
            td { @match status.archive_checked_at { Some(at) => (time(at)), None => (both("未実施", "Not yet")) } }
        } @else {
            td.inline.not-met colspan="6" { (both("状態を確認できなかった", "Not heard")) }
        }
    }
}

pub(in crate::page) fn incident_row(incident: &Incident) -> Markup {
    let kind = match incident.kind {
        IncidentKind::Alarm => both("アラーム", "Alarm"),
        IncidentKind::LogBroken => both("ログの不整合", "Broken log"),
        IncidentKind::SnapshotForged => both("スナップショットの偽造", "Forged snapshot"),
        IncidentKind::ShareDamaged => both("シェアの破損", "Damaged share"),
        IncidentKind::BackedUp => both("バックアップ", "Backup"),
        IncidentKind::Restored => both("復元", "Restore"),
        IncidentKind::Erased => both("記録の消去", "Erasure"),
    };
    html! {
        td { (time(incident.at)) }
        td.word { b { (incident.node.get()) } " #" (incident.position) }
        td.word { (kind) }
        td.long { (plain(&incident.detail)) }
    }
}
