//! The words of a stop's reason, and of the withdrawal of a mark.

use super::Description;
use crate::language::{Text, text};
use crate::stop_reason::{CompromiseEntry, LeakedKey, OrderedReason, StopReason};
use crate::{CredentialId, Sha256};

pub(super) fn with_reason(stop: Description, reason: OrderedReason) -> Description {
    let Text { ja, en } = StopReason::from(reason).text();
    let stop = stop.fact(text!("理由：{ja}", "reason: {en}"));
    let OrderedReason::Leak(key) = reason else { return stop };
    let Text { ja, en } = match key {
        LeakedKey::Key(key) => text!("鍵 {key} ", "key {key}"),
        LeakedKey::InUseAt(at) => text!("{at} に使用中の鍵", "the key that was in use at {at}"),
    };
    stop.fact(text!(
        "{ja}を、漏えいした鍵として記録します。この鍵は二度と署名できず、加入者には次の鍵が必要になります。",
        "{en} is MARKED AS LEAKED: it never signs again, and the holder needs a next key"
    ))
}

pub(super) fn withdrawal(credential: CredentialId, key: Sha256, entries: &[CompromiseEntry]) -> Description {
    Description::new(text!(
        "この加入者の鍵の漏えいの記録を、誤りとして撤回します。",
        "WITHDRAW THE MARK of a leaked key of credential {credential} as mistaken",
    ))
    .fact(text!("鍵：{key}", "key {key}"))
    .facts(entries.iter().map(CompromiseEntry::serial_digits).map(|serial| {
        text!(
            "CRL の項目（シリアル番号 {serial}、失効理由 keyCompromise）も、誤りとして扱います。",
            "the CRL's entry for serial number {serial}, with the reason keyCompromise, counts as mistaken too"
        )
    }))
    .fact(text!(
        "署名は再開されませんが、この鍵は再び証明書の登録と再開ができるようになります。漏えいしていないことを確認してください。",
        "this resumes nothing, but the key can be certified and resumed again: make sure that it has not leaked",
    ))
}
