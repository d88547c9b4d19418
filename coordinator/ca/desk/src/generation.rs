//! What officers learn of RSA keys that the sites generate: their progress, and then their origin.

use warifu_api::{CredentialView, GenerationAnswer, StatusAnswer};
use warifu_client::clock::now;
use warifu_core::origin::can_generate;
use warifu_pages::{Explain as _, Text, messages};
use warifu_protocol::generation::{GenerationStatus, WaitingKeys};
use warifu_protocol::{NodeId, Origin, Reference, Sha256};
use warifu_report::{duration, japan_time};
use warifu_threshold::Suite;
use warifu_threshold::rsa::KeyState;

use crate::directory::CredentialRef;
use crate::facts::{Assessment, FactsError, Provenance, Sites};

/// Begins the version of a program that cannot generate a key together with this one.
const OLDER_PROGRAM: &str = "0.5.";
/// Ten years. A longer estimate is a node's mistake, and would not be a date.
const ESTIMATE_SECONDS_MAX: u64 = 10 * 365 * 24 * 60 * 60;

messages! {
    /// A statement about the queue.
    pub enum QueueNote {
        Counts { generated: usize, queued: usize } =>
            "拠点での RSA 鍵生成: 生成済み {generated} 本、待機中 {queued} 本。",
            "RSA keys generated at the sites: {generated} so far, {queued} in the queue";
        Running { batches: usize } =>
            "次の鍵を生成中です（候補の探索 {batches} 回目）。",
            "the next key is being generated: batch {batches} of candidates";
        Estimate { left: Text, at: String } =>
            "最近の生成の速さでは、あと約 {left}（{at}）で待機中の鍵がそろいます。署名が多い間は遅くなります。",
            "at the pace of the latest keys, the queue is done in about {left}, at {at} JST; signing slows it down";
        NoEstimate =>
            "完了の見込みはまだありません。見込みには、生成済みの鍵が 4 本必要です。",
            "there is no estimate of the queue's end yet; it needs the times of four generated keys";
        Refreshes =>
            "シェアの更新を優先しています（鍵 1 本につき最長 5 分）。",
            "due refreshes go first, for at most five minutes before each key";
        Upgrade =>
            "待機中の鍵は、全拠点のノードの更新を待っています。更新が終わると、生成は自動的に再開します。",
            "queued keys wait for the upgrade, and are generated once every node has started the new program";
        UpgradeSuspects { nodes: String } =>
            "ノード {nodes} は、更新の完了を待っています。故障ではありません。",
            "node(s) {nodes} wait for the upgrade, which is no fault of theirs";
        Away { nodes: String } =>
            "鍵の生成には全拠点が必要です。ノード {nodes} の復帰を待っています。",
            "key generation needs every site, and waits for node(s) {nodes}";
        Void { count: usize, cause: &'static str, nodes: String } =>
            "鍵の生成が {count} 回続けて無効になりました（直近の原因: {cause}、関係するノード: {nodes}）。",
            "{count} attempt(s) in a row to generate a key were void; the last has the cause `{cause}` and involves node(s) {nodes}";
        Paused { seconds: usize } =>
            "次の試行は {seconds} 秒後です。",
            "the next attempt starts in {seconds} s";
        LastAttempts { failed: usize } =>
            "待機中の鍵の 1 本が {failed} 回失敗しました。8 回でその鍵を取り消します。",
            "a key of the queue has failed {failed} times, and is abandoned after 8";
        Abandoned { count: usize } =>
            "{count} 本の鍵を生成せずに取り消しました。該当する加入者の登録、または次の鍵の指示をやり直してください。",
            "{count} ordered key(s) were recently abandoned: enrol their holders or order their next keys again, unless that is done";
        Unapproved { count: usize, reference: String } =>
            "ノードが変わったため、{count} 本の鍵が再承認を待っています。承認箱で {reference} を承認してください。",
            "{count} ordered key(s) wait for a new approval, because the nodes changed: approve {reference} in the inbox";
        Stranded { count: usize } =>
            "{count} 本の鍵が、鍵を生成できる構成情報への変更を待っています。変更のあと、承認箱で再承認してください。",
            "{count} ordered key(s) wait for a roster that can generate them, and then for a new approval in the inbox";
        TooFewSites { needed: usize } =>
            "現在の構成情報では、拠点で RSA 鍵を生成できません。{needed} 拠点になるまで拠点を追加してください。",
            "this roster cannot generate RSA keys: add sites until there are {needed}";
        TooLarge =>
            "現在の構成情報では、拠点で RSA 鍵を生成できません。上限は、しきい値 3 で 11 拠点、しきい値 4 で 8 拠点です。",
            "this roster cannot generate RSA keys: the largest that can are 3 of 11 and 4 of 8";
        Unknown =>
            "鍵の生成状況を報告するノードがありません。",
            "no node reports on key generation";
    }
}

impl QueueNote {
    /// Describes the queue, the keys that wait for a new approval, and a roster that cannot generate.
    #[must_use]
    pub fn of_cluster(cluster: &StatusAnswer, queue: &GenerationAnswer, roster: &Assessment) -> Vec<Self> {
        let awaits_upgrade = roster.is_generation_upgraded.map_or_else(|| are_programs_mixed(cluster), |is| !is);
        let nodes = Vec::from_iter(cluster.nodes.iter().map(|one| one.node));
        let mut notes = Vec::from_iter(Self::of_roster(cluster.threshold, &nodes));
        notes.extend(queue.status.iter().flat_map(|status| Self::all_of(status, awaits_upgrade)));
        notes.extend(queue.seconds_left.filter(|_| !awaits_upgrade).map(|seconds| {
            let millis = seconds.min(ESTIMATE_SECONDS_MAX) * 1000;
            Self::Estimate { left: duration(millis), at: japan_time(now().plus(millis)) }
        }));
        let is_running = queue.status.as_ref().is_some_and(GenerationStatus::is_running) && !awaits_upgrade;
        notes.extend((is_running && queue.seconds_left.is_none()).then_some(Self::NoEstimate));
        notes.extend(roster.waiting_keys.and_then(Self::of_waiting));
        notes
    }

    pub(crate) fn of_roster(threshold: u8, nodes: &[NodeId]) -> Option<Self> {
        if can_generate(threshold, nodes) {
            return None;
        }
        let is_enough = |count: &u8| can_generate(threshold, &Vec::from_iter((1..=*count).filter_map(NodeId::new)));
        let needed = (nodes.len() as u8..=NodeId::MAX).find(is_enough);
        Some(needed.map_or(Self::TooLarge, |needed| Self::TooFewSites { needed: needed.into() }))
    }

    pub(crate) fn of_waiting(keys: WaitingKeys) -> Option<Self> {
        let count = keys.count as usize;
        let unapproved = |batch| Self::Unapproved { count, reference: Reference::of(batch).to_string() };
        (count > 0).then(|| keys.batch.map_or(Self::Stranded { count }, unapproved))
    }

    fn all_of(status: &GenerationStatus, awaits_upgrade: bool) -> Vec<Self> {
        let mut notes = vec![Self::Counts { generated: status.generated as usize, queued: status.queued as usize }];
        if status.queued > 0 && awaits_upgrade {
            notes.extend(Self::obstacles_in(status, true));
        } else if status.queued > 0 {
            notes.extend(
                status
                    .batches
                    .filter(|_| status.away.is_empty())
                    .map(|batches| Self::Running { batches: batches.max(1) as usize }),
            );
            notes.extend(status.waits_for_refreshes.then_some(Self::Refreshes));
            notes.extend(Self::obstacles_in(status, false));
            let pause = status.void.as_ref().and_then(|void| void.paused_until.0.checked_sub(now().0));
            notes.extend(pause.map(|millis| Self::Paused { seconds: millis.div_ceil(1000) as usize }));
            notes.extend(
                (status.failed_attempts > 1).then(|| Self::LastAttempts { failed: status.failed_attempts.into() }),
            );
        }
        notes.extend(status.abandoned.map(|keys| Self::Abandoned { count: keys.count as usize }));
        notes
    }

    /// Returns the reasons to doubt that the sites would generate a key now.
    pub async fn obstacles(status: Option<&GenerationStatus>, sites: &Sites) -> Vec<Self> {
        let Some(status) = status else { return vec![Self::Unknown] };
        let awaits_upgrade = match sites.is_generation_upgraded().await {
            Some(is_upgraded) => !is_upgraded,
            None => sites.client().status().await.is_ok_and(|cluster| are_programs_mixed(&cluster)),
        };
        Self::obstacles_in(status, awaits_upgrade)
    }

    fn obstacles_in(status: &GenerationStatus, awaits_upgrade: bool) -> Vec<Self> {
        let away = (!status.away.is_empty()).then(|| Self::Away { nodes: listed(&status.away) });
        let void = status.void.as_ref().filter(|void| status.queued > 0 || now() < void.paused_until).map(|void| {
            let nodes =
                listed(if void.suspects.is_empty() { std::slice::from_ref(&void.reported_by) } else { &void.suspects });
            if awaits_upgrade && void.cause.is_absence() {
                Self::UpgradeSuspects { nodes }
            } else {
                Self::Void { count: void.count as usize, cause: void.cause.as_str(), nodes }
            }
        });
        awaits_upgrade.then_some(Self::Upgrade).into_iter().chain(away).chain(void).collect()
    }

    /// Returns true if a person should look into it.
    #[must_use]
    pub const fn is_warning(&self) -> bool {
        !matches!(
            self,
            Self::Counts { .. }
                | Self::Running { .. }
                | Self::Estimate { .. }
                | Self::NoEstimate
                | Self::Refreshes
                | Self::UpgradeSuspects { .. }
                | Self::Paused { .. }
        )
    }
}

/// Returns true if some nodes are upgraded and others are not. The log's version cannot tell that early in an upgrade,
/// because it takes t upgraded nodes and an upgraded coordinator to learn it.
fn are_programs_mixed(cluster: &StatusAnswer) -> bool {
    let statuses = cluster.nodes.iter().filter_map(|one| one.status.as_ref());
    let are_older = Vec::from_iter(statuses.map(|status| status.version.starts_with(OLDER_PROGRAM)));
    are_older.contains(&true) && are_older.contains(&false)
}

messages! {
    /// The origin of a key that a coordinator shows as generated by the sites.
    pub enum OriginNote {
        Pending =>
            "鍵はまだありません",
            "none has been generated";
        Proved { nodes: String } =>
            "ノード {nodes} が共同で生成（生成証明を検証済み）",
            "generated jointly by nodes {nodes}; its proof of origin is verified, so the complete private key never existed";
        Contradicted =>
            "コーディネーターは共同生成と報告していますが、拠点の署名と一致しません。セキュリティ責任者に報告してください",
            "NOT GENERATED: the sites contradict the coordinator, so report it to the security officers";
        Unproved { reason: Text } =>
            "共同生成と報告されていますが、未検証です。{reason}",
            "reported as generated, but NOT VERIFIED: {reason}";
    }
}

impl OriginNote {
    /// Verifies the origin of a key that is shown as generated. Returns `None` for a dealt, imported or Ed25519 key.
    pub(crate) async fn of(view: &CredentialView, sites: &Sites) -> Option<Self> {
        if view.origin != Origin::Generated {
            return None;
        }
        let Some(package) = &view.public_key_package else { return Some(Self::Pending) };
        let Ok(public) = KeyState::decode(package.as_slice()) else {
            return (Suite::of(package.as_slice()) != Some(Suite::Ed25519)).then_some(Self::Contradicted);
        };
        let key = Sha256::new(public.key().id().0);
        let verify = async {
            let row = sites.credential(&CredentialRef::Credential(view.credential)).await?;
            Ok::<_, FactsError>(match sites.check_origin(&row).await?.provenance {
                Provenance::Generated(nodes) if row.key == Some(key) && row.holder == view.holder => {
                    Self::Proved { nodes: listed(&nodes) }
                }
                _ => Self::Contradicted,
            })
        };
        Some(verify.await.unwrap_or_else(|error| Self::Unproved { reason: error.text() }))
    }
}

fn listed(nodes: &[NodeId]) -> String {
    Vec::from_iter(nodes.iter().map(ToString::to_string)).join(", ")
}
