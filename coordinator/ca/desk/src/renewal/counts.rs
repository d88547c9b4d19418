//! The numbers of keys in the status and on the console's overview.

use std::time::Duration;

use warifu_api::ApiClient;
use warifu_pages::messages;
use warifu_protocol::key_directory::KeyCounts;

use crate::directory::key_counts;

/// The status is most wanted when the nodes are slow, so it goes on without the numbers after this time.
const COUNTS_DEADLINE: Duration = Duration::from_secs(2);

messages! {
    /// A statement about all holders' keys.
    pub enum CountNote {
        Suites { counts: String, once_whole: usize } =>
            "種類別の鍵の本数：{counts}（うちインポートまたは配布 {once_whole} 本）",
            "keys by size: {counts} ({once_whole} imported or dealt)";
        Next { queued: usize, generated: usize } =>
            "次の鍵：生成待ち {queued} 本、証明書待ち {generated} 本",
            "next keys: {queued} in the queue, {generated} waiting for a certificate";
        Past2030 { count: usize } =>
            "RSA-2048 の証明書 {count} 枚が、CRYPTREC が署名の期限とする 2030 年末より後まで有効です。",
            "{count} RSA-2048 certificate(s) run past 2030, when CRYPTREC ends such signatures";
        Revocations { count: usize } =>
            "加入者 {count} 名の、使用を終えた鍵の証明書を、認証局で失効させる必要があります。",
            "the CA must still revoke the certificate of an ended key of {count} holder(s)";
    }
}

impl CountNote {
    #[must_use]
    pub fn all_of(keys: &KeyCounts) -> Vec<Self> {
        let counts = Vec::from_iter(keys.suites.iter().map(|(suite, count)| format!("{count} × {suite}"))).join(", ");
        let queued = keys.next_queued as usize;
        let generated = keys.next_generated as usize;
        let notes = [
            (!keys.suites.is_empty(), Self::Suites { counts, once_whole: keys.once_whole as usize }),
            (queued > 0 || generated > 0, Self::Next { queued, generated }),
            (keys.past_2030 > 0, Self::Past2030 { count: keys.past_2030 as usize }),
            (keys.owing_revocation > 0, Self::Revocations { count: keys.owing_revocation as usize }),
        ];
        notes.into_iter().filter_map(|(applies, note)| applies.then_some(note)).collect()
    }
}

/// Returns a coordinator's numbers, if it has them promptly and this client may read them.
pub async fn counts_to_show(client: &ApiClient) -> Option<KeyCounts> {
    tokio::time::timeout(COUNTS_DEADLINE, key_counts(client)).await.ok()?.ok()
}
