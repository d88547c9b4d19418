//! The words for a [`RecoveryStatus`], which the status, the console, the report and an import share.

use std::collections::BTreeMap;

use super::japan_time;
use crate::backup::BackupFault;
use crate::language::{Text, text};
use crate::recovery_status::{Recoverable, RecoveryStatus};
use crate::{NodeId, UnixMillis};

impl RecoveryStatus {
    /// Returns the answer in words, and then what the sites must know or mend.
    #[must_use]
    pub fn lines(&self, now: UnixMillis) -> Vec<Text> {
        let mut lines = vec![self.headline()];
        if self.is_old(now) {
            lines.push(text!(
                "このバックアップは 2 日以上前のものです。各拠点でバックアップを取ってください。",
                "THAT POINT IS MORE THAN TWO DAYS OLD: the sites must back up."
            ));
        }
        let mut lacking = BTreeMap::<_, Vec<_>>::new();
        for site in &self.lacking {
            lacking.entry(site.reason).or_default().push(site.node);
        }
        lines.extend(lacking.iter().filter_map(|(reason, sites)| at_sites(sites, reason.text())));
        lines.extend(at_sites(&self.on_data_disk, BackupFault::OnDataDisk.text()));
        let token = text!(
            "復旧には、トークンまたはそのバックアップも必要です",
            "a recovery also needs the token, or the token's own backup"
        );
        lines.extend(at_sites(&self.needing_token, token));
        lines
    }

    fn headline(&self) -> Text {
        let at = self.recoverable_from.map(japan_time).unwrap_or_default();
        let (counted, needed) = (self.counted.len(), self.sites_needed);
        match self.state {
            Recoverable::Unknown => text!(
                "クラスターを復旧できるかどうかは、拠点の署名で確認できていません。",
                "It is UNKNOWN whether the cluster could be recovered: this machine has no signed answer from the sites."
            ),
            Recoverable::No => text!(
                "クラスターの復旧に必要なバックアップが足りません（有効な拠点 {counted}、必要数 {needed}）。",
                "A RECOVERY IS NOT ASSURED: the backups of {counted} site(s) count, and {needed} are needed."
            ),
            Recoverable::OnDataDisk => text!(
                "{at}（日本時間）のバックアップはデータ用ディスク上にあり、ディスクとともに失われます。",
                "The backups of {at} JST are on the data disk, and WOULD BE LOST WITH IT."
            ),
            Recoverable::Trial => text!(
                "{at}（日本時間）のバックアップは、試用向けの設定により、データ用ディスク上にあります。",
                "The backups of {at} JST are on the data disk, which a setting allows FOR TRIALS."
            ),
            Recoverable::Unchecked => text!(
                "{at}（日本時間）のバックアップは、保存先が未確認です。全拠点の更新後、次のバックアップで確認されます。",
                "The backups of {at} JST MAY BE on the data disk: the next backup checks that, once all sites are upgraded."
            ),
            Recoverable::SameMachines => text!(
                "{at}（日本時間）のバックアップを開くには、拠点のサーバーの TPM が必要です。サーバーを失った場合の復旧は保証されません。",
                "The backups of {at} JST open only with the TPMs of the sites' machines. A RECOVERY FROM LOST MACHINES IS NOT ASSURED."
            ),
            Recoverable::Yes => text!(
                "{at}（日本時間）のバックアップから、クラスターを復旧できます。",
                "The cluster can be recovered from the backups of {at} JST."
            ),
        }
    }
}

impl BackupFault {
    /// Returns the cause, and what the site's administrator does about it.
    #[must_use]
    pub fn text(self) -> Text {
        match self {
            Self::NotStored => text!(
                "バックアップポイントが未保存です。ジャーナルを設定した上で、バックアップを取ってください",
                "the backup point is not stored; back up, with `journal` set"
            ),
            Self::PointLost => text!(
                "バックアップポイントが使えなくなりました。各拠点で新しいバックアップを取ってください",
                "the backup point is no longer usable; the sites must store a new one"
            ),
            Self::NoJournal => text!(
                "ジャーナルがありません。設定してノードを再起動してください",
                "the node keeps no journal; set `journal`, and restart it"
            ),
            Self::JournalFailing => text!(
                "ジャーナルに書き込めません。保存先を確認してください",
                "the journal cannot be written; mount it, or free its disk"
            ),
            Self::FilesMissing => text!(
                "バックアップのファイルが欠けています。保存先を確認し、バックアップを取り直してください",
                "files of the last backup are missing or cut; check the mounts, and back up again"
            ),
            Self::KeysUnusable => text!(
                "保存した鍵が使えません。バックアップを取り直し、エラーを確認してください",
                "the saved keys are unusable; back up again, and read the error"
            ),
            Self::BackupFailed => text!(
                "前回のバックアップに失敗しました。取り直して、エラーを確認してください",
                "the last backup failed; back up again, and read the error"
            ),
            Self::OnDataDisk => text!(
                "バックアップ、鍵またはジャーナルがデータ用ディスク上にあります。別のストレージに移し、バックアップを取り直してください",
                "backups, saved keys or the journal are on the data disk; move them to other storage, and back up again"
            ),
            Self::Unchecked => text!(
                "バックアップの保存先が未確認です。バックアップを取り直してください",
                "no backup has checked on which disk the point is; back up again"
            ),
        }
    }
}

fn at_sites(sites: &[NodeId], Text { ja, en }: Text) -> Option<Text> {
    let sites = Vec::from_iter(sites.iter().map(ToString::to_string)).join(", ");
    (!sites.is_empty()).then(|| text!("拠点 {sites}：{ja}。", "Site {sites}: {en}."))
}
