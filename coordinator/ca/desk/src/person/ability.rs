//! Whether a holder can sign now, and if not, why and who must act.

use warifu_api::StatusAnswer;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::credential_history::CredentialHistory;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{ClusterRecord, CommandClass, UnixMillis};

use super::details::CredentialDetails;
use crate::crl_block::CrlBlock;
use crate::inbox::Item;
use crate::orders::resumption::obstacle;
use crate::work::{Party, turn_of_card};

/// The answer to the first question of whoever takes her call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ability {
    CanSign,
    /// Nobody must act if she has ended for good.
    Cannot {
        reason: Text,
        by: Option<Party>,
    },
    Unknown {
        reason: Text,
    },
}

impl CredentialDetails {
    /// Judges by what the sites have signed of her, and by a coordinator's `status` of the cluster and her `open_orders`.
    #[must_use]
    pub fn ability(
        &self,
        status: Option<&StatusAnswer>,
        open_orders: &[Item],
        cluster: &ClusterRecord,
        now: UnixMillis,
    ) -> Ability {
        let unknown = |reason| Ability::Unknown { reason };
        let Some(history) = self.person.as_ref().and_then(|person| person.history_of(self.credential.credential))
        else {
            return unknown(text!("拠点が応答しません。", "The sites do not answer."));
        };
        if let Some((reason, by)) = own_obstacle(history, open_orders, cluster, now) {
            return Ability::Cannot { reason, by };
        }
        match status {
            None => unknown(text!(
                "本人の側に問題はありませんが、クラスターの状態を取得できません。",
                "Nothing is wrong on her side, but no coordinator reports the cluster's status."
            )),
            Some(status) if !status.reasons.is_empty() || !status.login_reasons.is_empty() => Ability::Cannot {
                reason: text!(
                    "本人の側に問題はありませんが、クラスターが署名かログインを受け付けていません。概況を確認してください。",
                    "nothing is wrong on her side, but the cluster refuses signatures or logins; see the overview"
                ),
                by: Some(Party::Administrators),
            },
            Some(status) if !status.refused_to_some.is_empty() => unknown(text!(
                "本人の側に問題はありませんが、クラスターが一部の加入者を拒否しています。概況を確認してください。",
                "Nothing is wrong on her side, but the cluster refuses some holders. See the overview."
            )),
            Some(_) => Ability::CanSign,
        }
    }
}

fn own_obstacle(
    history: &CredentialHistory,
    open_orders: &[Item],
    cluster: &ClusterRecord,
    now: UnixMillis,
) -> Option<(Text, Option<Party>)> {
    let (holder, officers) = (&history.keys.holder, |class| Party::approving(cluster, &[class]));
    let renewers = || match history.keys.keys.next.map(|next| next.generated) {
        None => officers(CommandClass::NextKey),
        Some(None) => Party::Nobody,
        Some(Some(_)) if history.keys.is_next_backed_up == Some(false) => Party::Administrators,
        Some(Some(_)) => officers(CommandClass::InstallCertificate),
    };
    let (reason, by) = match holder.state {
        CredentialState::Revoked | CredentialState::Destroyed => return Some((obstacle(history, None, now)?, None)),
        CredentialState::Generating => {
            (text!("拠点が鍵を生成しています。", "the sites are generating her key"), Party::Nobody)
        }
        _ if holder.certificate.is_none() => (
            text!("証明書がまだ登録されていません。", "she has no certificate yet"),
            officers(CommandClass::InstallCertificate),
        ),
        _ if history.leaked_since().is_some() => {
            (text!("鍵が漏えいしたため、次の鍵が必要です。", "her key has leaked, so she needs a next key"), renewers())
        }
        _ if let Some(block) = CrlBlock::of(history, false, now) => {
            let by = match block {
                CrlBlock::Listed => renewers(),
                CrlBlock::Held => Party::Ca,
                CrlBlock::NoLongerListed => officers(CommandClass::Resume),
                CrlBlock::CaListed => officers(CommandClass::UpdateCrl),
            };
            (block.text(), by)
        }
        _ if holder.suspended_by_order => {
            (text!("担当者が一時停止しています。", "officers have suspended her"), officers(CommandClass::Resume))
        }
        _ => match obstacle(history, None, now)? {
            reason if holder.certificate_ends.is_none_or(|end| end < now) => (reason, renewers()),
            _ if !holder.pending_cards.is_empty() => (
                text!("カードの予告期間が終わるのを待っています。", "her card waits for the end of its notice period"),
                Party::Nobody,
            ),
            reason if !holder.suspended_cards.is_empty() => (reason, officers(CommandClass::Resume)),
            reason => (reason, turn_of_card(open_orders, cluster).unwrap_or(Party::Holder)),
        },
    };
    Some((reason, Some(by)))
}
