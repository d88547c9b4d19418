//! The criteria K1 to K9, for key custody.

use std::collections::BTreeSet;

use warifu_pages::{Text, text};
use warifu_protocol::limits::NONCE_LIFE_MILLIS;

use super::finding::{Findings, Number, Outcome, listed};
use super::{renewal, strictness};
use crate::facts::{Ending, EndingKind, Facts, IncidentKind, KeyOrigin, Keys};
use crate::time::{duration, japan_time};

/// Counts the keys of one origin, with the next, former and cancelled ones.
fn of_origin(facts: &Facts, keys: &Keys, origin: KeyOrigin) -> u64 {
    let cancelled = if origin == KeyOrigin::Generated { renewal::cancelled_keys(facts) } else { 0 };
    keys.of_origin(origin) + facts.renewals().map_or(0, |renewals| renewals.of_origin(origin)) + cancelled
}

pub(super) fn origin(facts: &Facts, found: &mut Findings) {
    let Some(keys) = found.keys(facts) else { return };
    let [generated, dealt, imported] = [KeyOrigin::Generated, KeyOrigin::Dealt, KeyOrigin::Imported]
        .map(|origin| Number(of_origin(facts, keys, origin)));
    found.pass(text!(
        "登録簿に記録された鍵の由来: 拠点による分散生成 {generated} 件、認証局のツールで生成して分割 {dealt} 件、既存の鍵のインポート {imported} 件。",
        "The registry records the origin of each key: {generated} generated jointly by the sites, {dealt} generated and dealt by the CA's tool, {imported} imported."
    ));
    renewal::origin(facts, found);
    if keys.generated_rsa > 0 {
        let (all, proved) = (Number(keys.generated_rsa), Number(keys.proved_origins));
        found.check(proved.0 == all.0, text!(
            "分散生成と記録された RSA 鍵 {all} 件のうち、全拠点が署名した生成証明を検証できたもの: {proved} 件。",
            "Of {all} RSA keys that are recorded as generated, {proved} have a valid proof of origin, signed by all their sites."
        ));
        found.note(text!(
            "この RSA 鍵の生成方式は FIPS 186 の方式ではなく、外部の審査を受けていない。",
            "The method that generated these RSA keys is not that of FIPS 186, and has had no external review."
        ));
    }
    if dealt.0 + imported.0 > 0 {
        let single = Number(keys.without_dual_control);
        found.check(
            single.0 == 0,
            text!(
                "分割またはインポートした鍵のうち、承認者が 2 名未満のもの: {single} 件。",
                "Dealt or imported keys that fewer than two officers approved: {single}."
            ),
        );
        found.attest(text!(
            "これらの鍵は一度、完全な形で存在した。鍵は管理された端末でのみ扱い、複製は残していない。",
            "These keys once existed whole. They were handled only on a controlled machine, and no copy was kept."
        ));
    }
}

pub(super) fn imports(facts: &Facts, found: &mut Findings) {
    let Some(keys) = found.keys(facts) else { return };
    let imported = Number(of_origin(facts, keys, KeyOrigin::Imported));
    if imported.0 == 0 {
        found.pass(text!("外部からインポートした鍵はない。", "No key was imported."));
        return;
    }
    found.note(text!(
        "インポートした鍵: {imported} 件。記録から承認者は分かるが、鍵の送り主は証明できない。",
        "Imported keys: {imported}. The records name the approving officers, but do not prove who sent the keys."
    ));
    found.attest(text!(
        "インポートした鍵は、すべて信頼できる認証局から受領した。",
        "Every imported key came from a trusted CA."
    ));
}

pub(super) fn transport(facts: &Facts, found: &mut Findings) {
    let nodes = &facts.cluster.nodes;
    let sites = Number::of(nodes);
    let sealing = Number::of(nodes.iter().map(|node| node.sealing_key.as_slice()).collect::<BTreeSet<_>>());
    let tls = Number::of(nodes.iter().map(|node| node.tls_spki).collect::<BTreeSet<_>>());
    found.check(sealing.0 == sites.0 && tls.0 == sites.0, text!(
        "シェアの宛先は、署名付きの構成情報にある {sites} 拠点である。互いに異なる暗号化鍵（X25519 と ML-KEM-768）: {sealing} 個、TLS 鍵: {tls} 個。",
        "Shares go to the {sites} sites of the signed roster. Distinct encryption keys (X25519 and ML-KEM-768): {sealing}; distinct TLS keys: {tls}."
    ));
    if found.keys(facts).is_some_and(|keys| of_origin(facts, keys, KeyOrigin::Imported) > 0) {
        found.attest(text!(
            "インポートした鍵は、分割する端末に届くまでの間も保護されていた。",
            "Imported keys were protected on their way to the dealing machine."
        ));
    }
}

pub(super) fn storage(facts: &Facts, found: &mut Findings) {
    found.need_sites(facts);
    let threshold = facts.cluster.threshold.0;
    let in_token = Number::of(facts.statuses().filter(|(_, status)| status.kek_in_token));
    let in_file = Number::of(facts.statuses().filter(|(_, status)| !status.kek_in_token));
    let places = text!(
        "シェアを暗号化する鍵（KEK）の保管先: PKCS#11 トークン {in_token} 拠点、ファイル {in_file} 拠点。鍵の復元には {threshold} 拠点のシェアが必要である。",
        "Sites whose key-encryption key (KEK) is in a PKCS#11 token: {in_token}; in a file: {in_file}. A key can be rebuilt from the shares of {threshold} sites."
    );
    let are_files_enough = in_file.0 >= threshold.into();
    found.add(if are_files_enough || !facts.unheard().is_empty() { Outcome::Note } else { Outcome::Passed }, places);
    if are_files_enough {
        found.attest(text!(
            "各拠点は KEK のファイルをデータとは別に保護しており、{threshold} 拠点のファイルに触れられる者はいない。",
            "Each site protects its KEK file apart from its data, and nobody has access to the files of {threshold} sites."
        ));
    }
    strictness::kind_of_cluster(facts, found);
    consent_rule(facts, found);
    strictness::replacements(facts, found);
    let Some(refresh) = &facts.refresh else {
        found.unknown(text!("シェアの更新状況を読み取れなかった。", "The progress of refreshes could not be read."));
        return;
    };
    let (due, blocking) = (Number(refresh.due), Number::of(&refresh.waits_for));
    found.check(blocking.0 == 0, text!(
        "コーディネーターの報告によると、シェアの更新を待つ鍵は {due} 件、更新を妨げている拠点は {blocking} か所である。更新が済むまで、古いシェアは有効なままである。",
        "As the coordinator reports, keys due for a refresh: {due}; sites that block it: {blocking}. Old shares stay valid until their refresh."
    ));
}

fn consent_rule(facts: &Facts, found: &mut Findings) {
    let threshold = facts.cluster.threshold.0;
    match facts.replacements_need_consent {
        Some(true) => found.pass(text!(
            "報告書の作成時点で、ストアの交換には {threshold} 拠点の同意が必要である。",
            "When this report was prepared, replacing a store needed the consent of {threshold} sites."
        )),
        Some(false) => found.fail(text!(
            "ストアの交換に拠点の同意が不要であるため、セキュリティ責任者 2 名がすべての鍵を集められる。全拠点のノードを更新する必要がある。",
            "Replacing a store needs no consent of sites, so two security officers can collect every key. All sites must upgrade their nodes."
        )),
        None => found.unknown(text!(
            "ストアの交換に拠点の同意が必要かどうかを読み取れなかった。この規則がなければ、セキュリティ責任者 2 名がすべての鍵を集められる。",
            "Whether replacing a store needs the consent of sites could not be read. Without that rule, two security officers can collect every key."
        )),
    }
}

pub(super) fn module(facts: &Facts, found: &mut Findings) {
    found.fail(text!(
        "Warifu はシェアを通常のサーバーのメモリー上で使用する。認証を受けたモジュールの中では署名しない。",
        "Warifu uses shares in the memory of ordinary servers. It does not sign inside a certified module."
    ));
    let (sites, threshold) = (Number::of(&facts.sites), facts.cluster.threshold.0);
    found.note(text!(
        "代わりに鍵を {sites} 拠点に分割しており、{threshold} 拠点未満では署名も鍵の復元もできない。",
        "Instead, each key is split over {sites} sites, and fewer than {threshold} can neither sign nor learn it."
    ));
}

pub(super) fn one_key(facts: &Facts, found: &mut Findings) {
    let Some(keys) = found.keys(facts) else { return };
    let [live, holders, repeated, unreadable] =
        [keys.live(), keys.repeated_holders, keys.repeated_keys, keys.unreadable_certificates].map(Number);
    found.check(holders.0 == 0 && repeated.0 == 0, text!(
        "廃棄されていない鍵: {live} 件。同じ加入者の二つ目の鍵: {holders} 件。他の鍵と公開鍵が同じ証明書: {repeated} 件。",
        "Keys that are not destroyed: {live}. Second keys of a holder: {holders}. Certificates for another credential's key: {repeated}."
    ));
    renewal::one_key(facts, found);
    if unreadable.0 > 0 {
        found.unknown(text!(
            "読み取れない証明書: {unreadable} 件。",
            "Certificates that cannot be parsed: {unreadable}."
        ));
    }
}

pub(super) fn copies(facts: &Facts, found: &mut Findings) {
    found.need_logs(facts);
    let [backups, restores] =
        [IncidentKind::BackedUp, IncidentKind::Restored].map(|kind| Number(facts.incidents_of(&[kind])));
    found.note(text!(
        "期間内に書き出したシェアのバックアップファイル: {backups} 件（1 回の実行で最大 2 件）、復元: {restores} 回。",
        "Backup files of shares written in the period, up to two in a run: {backups}; restores: {restores}."
    ));
    for line in facts.recovery_status.iter().flat_map(|status| status.lines(facts.prepared_at)) {
        found.note(line);
    }
    if let Some(backups) = &facts.backups {
        let (drilled, all) = (backups.drills.len(), facts.cluster.nodes.len());
        found.note(match backups.drills.values().min().copied().map(japan_time) {
            Some(at) => text!(
                "{all} 拠点のうち {drilled} 拠点が、{at} 以降に復旧訓練の成功を記録した。",
                "{drilled} of {all} sites have recorded a successful recovery drill since {at}."
            ),
            None => text!("復旧訓練を記録した拠点はない。", "No site has recorded a recovery drill."),
        });
    }
    found.note(text!(
        "Warifu は二人目を強制も記録もしない。どちらの操作も管理者一人で実行できる。",
        "Warifu neither requires nor records a second person: one administrator can do either."
    ));
    found.attest(text!(
        "各拠点はバックアップと復元に二人の立会いを義務付けており、ディスクや仮想マシンの複製は作っていない。",
        "Each site requires two persons for a backup or a restore, and makes no copies of disks or virtual machines."
    ));
}

pub(super) fn revocation(facts: &Facts, found: &mut Findings) {
    found.need_logs(facts);
    let revocations = endings(facts, EndingKind::Revocation);
    let (all, open) = (Number::of(&revocations), unfinished(&revocations));
    if all.0 == 0 {
        found.note(text!(
            "読み取った記録に、担当者の指示による鍵の永久停止はない。",
            "The records that were read have no revocation by an officer's order."
        ));
    } else {
        found.add(
            outcome_of(facts, open),
            text!(
                "担当者の指示による鍵の永久停止: {all} 件。必要な数の受領証がそろっていないもの: {open} 件。",
                "Revocations by order in the period: {all}. Those without enough receipts: {open}."
            ),
        );
        if let Some(Text { ja, en }) = slowest(&revocations) {
            let drain = NONCE_LIFE_MILLIS / 1000;
            found.note(text!(
                "受領証がそろうまでの最長時間: {ja}。その {drain} 秒後には、開始済みの署名も完了できなくなる。",
                "Longest time until enough receipts: {en}. Signatures already begun cannot finish {drain} s later."
            ));
        }
    }
    if !facts.endings.is_empty() {
        let late = Number(facts.endings.iter().map(|ending| ending.late_signatures).sum());
        found.check(
            late.0 == 0,
            text!(
                "拠点が受領証を発行した後に行った部分署名: {late} 件。",
                "Partial signatures that a site issued after its receipt: {late}."
            ),
        );
    }
    listings(facts, found);
    renewal::revocation(facts, found);
    crls(facts, found);
}

fn unread_listings() -> Text {
    text!("CRL による証明書の失効を読み取れなかった。", "Revocations by CRL could not be read.")
}

fn listings(facts: &Facts, found: &mut Findings) {
    let Some(listings) = facts.listings() else {
        return found.unknown(unread_listings());
    };
    let (all, later) = (Number::of(listings), Number(listings.iter().map(|one| one.later_documents).sum()));
    found.check(later.0 == 0, text!("認証局の CRL による証明書の失効: {all} 件。失効日以降に署名された文書: {later} 件。", "Certificates revoked by a CRL in the period: {all}. Documents signed after their date of revocation: {later}."));
    if let Some(Text { ja, en }) =
        listings.iter().filter_map(|one| Some(one.at?.0.saturating_sub(one.revoked_at?.0))).max().map(duration)
    {
        found.note(text!(
            "失効日から、CRL が届いて鍵が止まるまでの最長時間: {ja}。",
            "Longest time from that date until the CRL stopped the key: {en}."
        ));
    }
    let undated = Number::of(listings.iter().filter(|one| one.revoked_at.is_none()));
    if undated.0 > 0 {
        found.unknown(text!(
            "現在の CRL に載っておらず、失効日が分からないもの: {undated} 件。",
            "Those whose date no active CRL has any longer: {undated}."
        ));
    }
}

/// Checks that the active CRLs are fresh.
pub(super) fn crls(facts: &Facts, found: &mut Findings) {
    let Some(crls) = facts.crls else {
        found.unknown(text!("失効リストを読み取れなかった。", "The CRLs could not be read."));
        return;
    };
    let (active, stale) = (Number(crls.active), Number(crls.stale));
    let until = crls.fresh_until.map_or_else(|| "—".to_owned(), japan_time);
    found.check(
        active.0 > 0 && stale.0 == 0,
        text!(
            "使用中の失効リスト（CRL）: {active} 件、うち期限切れ {stale} 件。最も早い期限: {until}。",
            "Active CRLs: {active}, of which stale: {stale}. The earliest is fresh until {until}."
        ),
    );
}

pub(super) fn destruction(facts: &Facts, found: &mut Findings) {
    found.need_logs(facts);
    let destructions = endings(facts, EndingKind::Destruction);
    let (all, open) = (Number::of(&destructions), unfinished(&destructions));
    if all.0 == 0 && renewal::switches(facts).is_empty() && renewal::cancellations(facts).is_empty() {
        found.note(text!("期間内に廃棄した鍵はない。", "No key was destroyed in the period."));
    } else if all.0 > 0 {
        found.add(
            if open.0 == 0 { Outcome::Passed } else { Outcome::Note },
            text!(
                "期間内の廃棄: {all} 件。全拠点の廃棄証明がそろっていないもの: {open} 件。",
                "Destructions in the period: {all}. Those without a destruction receipt from every site: {open}."
            ),
        );
    }
    let waiting = destructions.iter().filter(|ending| ending.took_millis().is_none());
    found.deadlines(facts, &text!("廃棄", "Destructions"), waiting.filter_map(|ending| ending.due()));
    if let Some(Text { ja, en }) = slowest(&destructions) {
        found.note(text!(
            "全拠点で廃棄を終えるまでの最長時間: {ja}。",
            "Longest time until every site had finished: {en}."
        ));
    }
    renewal::destruction(facts, found);
    if let Some(keys) = found.keys(facts) {
        let [unscheduled, scheduled, expired] =
            [keys.destruction_unscheduled, keys.destruction_scheduled, keys.expired].map(Number);
        found.check(unscheduled.0 == 0, text!(
            "永久停止済みで、廃棄の予定がないか予定を過ぎた鍵: {unscheduled} 件。廃棄予定の鍵: {scheduled} 件。",
            "Revoked keys whose destruction is unscheduled or overdue: {unscheduled}. Scheduled for destruction: {scheduled}."
        ));
        if expired.0 > 0 {
            found.attest(text!(
                "証明書の有効期間が過ぎた鍵（{expired} 件）は、更新または廃棄の手続中である。",
                "The keys whose certificate has expired ({expired}) are being renewed or destroyed."
            ));
        }
    }
    if facts.listings().is_none() {
        found.unknown(unread_listings());
    }
    if let Some(listed) = facts.supplement.as_ref().map(|more| Number(more.listed_keys)).filter(|count| count.0 > 0) {
        found.fail(text!("証明書が CRL で失効した後、新しい証明書も廃棄の予定もない鍵: {listed} 件。", "Keys whose certificate a CRL has revoked, and that are neither certified again nor revoked by order: {listed}."));
    }
    let other_keys = renewal::switches(facts).iter().chain(renewal::cancellations(facts));
    let erasures =
        destructions.iter().flat_map(|ending| &ending.erasures).chain(other_keys.flat_map(|key| &key.erasures));
    let unproved =
        listed(erasures.filter(|erasure| !erasure.proved).map(|erasure| erasure.node).collect::<BTreeSet<_>>());
    if !unproved.is_empty() {
        found.attest(text!(
            "消去を証明できないファイル形式の KEK（拠点 {unproved}）は、古い世代の複製を残していない。",
            "No copy remains of the old KEK files, whose erasure cannot be proved (sites: {unproved})."
        ));
    }
    found.attest(text!(
        "廃棄した鍵を含むバックアップや、交換したディスクは残っていない。",
        "No backup or replaced disk that contains a destroyed key remains."
    ));
}

fn endings(facts: &Facts, kind: EndingKind) -> Vec<&Ending> {
    facts.endings.iter().filter(|ending| ending.kind == kind).collect()
}

fn unfinished(endings: &[&Ending]) -> Number {
    Number::of(endings.iter().filter(|ending| ending.took_millis().is_none()))
}

fn slowest(endings: &[&Ending]) -> Option<Text> {
    endings.iter().filter_map(|ending| ending.took_millis()).max().map(duration)
}

/// A missing receipt may be in a log that was not read.
fn outcome_of(facts: &Facts, unfinished: Number) -> Outcome {
    match unfinished.0 {
        0 => Outcome::Passed,
        _ if facts.has_every_log() => Outcome::Failed,
        _ => Outcome::Unknown,
    }
}
