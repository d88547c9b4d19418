//! The rows of the duties for which the sites have signed.

use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::credential_history::{CredentialHistory, DueRow, Duty};
use warifu_protocol::stop_reason::{CredentialStop, StopReason, StopRecord};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{ClusterRecord, CommandClass, UnixMillis};

use super::row::{Party, Row, Step, Target, Urgency};
use super::topic::Topic;
use crate::crl_block::CrlBlock;
use crate::directory::CARD_NOTICE_MILLIS;
use crate::renewal::{KeyNote, OwedRevocation};

/// Returns the row of one holder's duty.
pub(super) fn row(
    duty: Duty,
    DueRow { at, history }: &DueRow,
    reasons: Option<&StopRecord>,
    cluster: &ClusterRecord,
    now: UnixMillis,
) -> Row {
    let holder = &history.keys.holder;
    let block = CrlBlock::of(history, at.0 == 0, now).filter(|_| duty == Duty::CertificateEnd);
    let suspension = reasons.filter(|_| duty == Duty::Suspension);
    let after_leak = reasons.and_then(|reasons| step_after_leak(duty, history, reasons));
    let is_after_leak = after_leak.is_some();
    let (step, owed) = after_leak.unwrap_or_else(|| next_step(duty, history, block.as_ref()));
    let at = (at.0 > 0).then_some(*at);
    let mut details = Vec::new();
    let leaked = history.leaked_since().filter(|_| matches!(duty, Duty::CertificateEnd | Duty::NextKey));
    let (since, due) = match duty {
        // She cannot sign until she has a next key.
        _ if leaked.is_some() => (leaked, leaked),
        _ if is_after_leak => (at, Some(now)),
        Duty::FirstCertificate | Duty::Rename | Duty::Suspension | Duty::NoCard => (at, None),
        Duty::NextKey => (at, holder.certificate_ends.filter(|end| *end < now.plus(CARD_NOTICE_MILLIS))),
        Duty::Destruction => (history.ended_at, history.destroy_at),
        Duty::Revocation => {
            let all = OwedRevocation::of(history, reasons, now);
            details.extend(all.iter().map(OwedRevocation::text));
            if !history.unrecorded_certificates.is_empty() {
                details.push(text!(
                    "これより前の証明書もあります。そのシリアル番号は、認証局で確認してください。",
                    "she has earlier certificates too, whose serial numbers only the CA knows"
                ));
            }
            (None, all.iter().map(|one| one.due).min())
        }
        Duty::CertificateEnd | Duty::CardEnd | Duty::CardUnknown | Duty::Binding => (None, at),
    };
    let leak = leaked.map(|_| {
        text!(
            "鍵が漏えいしたため（keyCompromise）、次の鍵に切り替えるまで署名できません。",
            "her key has leaked (keyCompromise), so she cannot sign until she has switched to a next key"
        )
    });
    details.extend(leak.or_else(|| block.map(|block| block.text())).or_else(|| remark(duty, at, now)));
    details.extend(suspension.iter().flat_map(|reasons| KeyNote::of_stops(holder, reasons)).map(|note| note.text()));
    let by = match step {
        Step::Certificate | Step::Switch | Step::Installation => {
            Party::approving(cluster, &[CommandClass::InstallCertificate])
        }
        Step::NextKey => Party::approving(cluster, &[CommandClass::NextKey]),
        Step::Destruction if history.destroy_at.is_none() => Party::approving(cluster, &[CommandClass::Destroy]),
        Step::Destruction | Step::Generation | Step::Binding => Party::Nobody,
        Step::Backup => Party::Administrators,
        Step::Revocation | Step::Hold => Party::Ca,
        Step::Resumption => Party::approving(cluster, &[CommandClass::Resume]),
        Step::Retirement => Party::approving(cluster, &[CommandClass::Revoke]),
        Step::Card | Step::Suspension => Party::Holder,
    };
    Row {
        topic: Topic::Holders(duty),
        target: Target::Holder(holder.credential, step),
        person: Some((holder.holder.clone(), holder.name().to_owned())),
        owed,
        details,
        by,
        since,
        due,
        is_ready: false,
        urgency: if leaked.is_some() || is_after_leak { Urgency::Holder } else { Urgency::Other },
        caution: None,
    }
}

/// Returns those who must act on a duty, as far as that is known without reading the holder.
pub(super) const fn party_of(duty: Duty) -> Party {
    match duty {
        Duty::Revocation => Party::Ca,
        Duty::NoCard | Duty::CardEnd | Duty::CardUnknown => Party::Holder,
        Duty::Binding => Party::Nobody,
        _ => Party::Unknown,
    }
}

/// A suspension for a leak is not the holder's to end: officers owe its last step.
fn step_after_leak(duty: Duty, history: &CredentialHistory, reasons: &StopRecord) -> Option<(Step, Text)> {
    // Only a certified key can have a next one.
    if duty == Duty::FirstCertificate && reasons.marked_since(history.keys.holder.key).is_some() {
        let owed = text!("漏えいした鍵の永久停止と、加入者の再登録", "Revoke the leaked key, and enrol her again");
        return Some((Step::Retirement, owed));
    }
    if duty != Duty::Suspension {
        return None;
    }
    if reasons.open_entries().next().is_some() {
        return Some((Step::Resumption, text!("漏えいした鍵の特定", "Find out which key has leaked")));
    }
    let former = history.keys.keys.former.last().map(|former| former.key);
    let is_for_leak = reasons.reason_for(CredentialStop::Suspend) == StopReason::Leak;
    (is_for_leak && reasons.marked_since(former).is_some())
        .then(|| (Step::Resumption, text!("新しい鍵での再開", "Resume her with the new key")))
}

fn next_step(duty: Duty, history: &CredentialHistory, block: Option<&CrlBlock>) -> (Step, Text) {
    let keys = &history.keys;
    match duty {
        Duty::FirstCertificate if keys.holder.state == CredentialState::Generating => {
            (Step::Generation, text!("鍵の生成", "Generate the key"))
        }
        Duty::FirstCertificate => (Step::Certificate, text!("最初の証明書の登録", "Install the first certificate")),
        Duty::Rename => {
            (Step::Certificate, text!("新しい氏名の証明書の登録", "Install a certificate with the new name"))
        }
        Duty::CertificateEnd | Duty::NextKey => match keys.keys.next.map(|next| next.generated) {
            None if history.leaked_since().is_some() => {
                (Step::NextKey, text!("漏えいした鍵の交換", "Replace the leaked key"))
            }
            None => match block {
                None | Some(CrlBlock::Listed) => (Step::NextKey, text!("証明書の更新", "Renew the certificate")),
                Some(CrlBlock::Held) => (Step::Hold, text!("保留の解除か失効", "Lift the hold, or revoke")),
                Some(CrlBlock::NoLongerListed) => {
                    (Step::Resumption, text!("保留後の再開か証明書の更新", "Resume after a hold, or renew"))
                }
                Some(CrlBlock::CaListed) => {
                    (Step::NextKey, text!("CRL の登録か証明書の更新", "Load the CRL of her CA, or renew"))
                }
            },
            Some(None) => (Step::Generation, text!("次の鍵の生成", "Generate the next key")),
            Some(Some(_)) if keys.is_next_backed_up == Some(false) => {
                (Step::Backup, text!("次の鍵のバックアップ", "Back up the next key"))
            }
            Some(Some(_)) => (Step::Switch, text!("次の鍵への切り替え", "Switch to the next key")),
        },
        Duty::Revocation => (Step::Revocation, text!("証明書の失効", "Revoke the certificate")),
        Duty::Destruction => (Step::Destruction, text!("鍵の廃棄", "Destroy the key")),
        Duty::NoCard if keys.holder.pending_cards.is_empty() => {
            (Step::Card, text!("新しいカードでの申請", "Apply with a new card"))
        }
        Duty::CardEnd | Duty::CardUnknown => (Step::Card, text!("カードの更新", "Renew the card")),
        Duty::NoCard | Duty::Binding => {
            (Step::Binding, text!("カードの予告期間中", "Wait for the card's notice period"))
        }
        Duty::Suspension => (Step::Suspension, text!("再開か利用終了の申し出", "Ask to resume or to retire")),
    }
}

fn remark(duty: Duty, at: Option<UnixMillis>, now: UnixMillis) -> Option<Text> {
    Some(match (duty, at) {
        (Duty::CertificateEnd, None) => CrlBlock::Listed.text(),
        (Duty::NoCard, _) => {
            text!("使えるカードがないため、署名できません。", "she has no usable card, so she cannot sign")
        }
        (Duty::CardEnd, _) if at < Some(now) => text!(
            "証明書が失効したか期限切れのカードがあります。更新しない場合は、ひも付けを解除してください。",
            "one of her cards is revoked or has expired; unbind it if it is not to be renewed"
        ),
        (Duty::CardEnd, Some(_)) => text!(
            "マイナンバーカードは、更新の前に引き継ぎコードを作るよう伝えてください。",
            "tell her to make a handover code before she renews a My Number Card"
        ),
        (Duty::Suspension, _) => text!("担当者が一時停止しました。", "officers have suspended her"),
        _ => return None,
    })
}
