//! Reading whether a holder can sign after her resumption. The order lifts only the officers' own suspension.

use warifu_client::clock::now;
use warifu_client::error::ErrorKind;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::credential_history::CredentialHistory;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, CommandClass, UnixMillis};

use super::{Caveat, OrderFile};
use crate::crl_block::CrlBlock;
use crate::facts::Sites;

/// Returns a caveat if this applied order is a resumption, and the sites do not sign that it has worked.
pub(crate) async fn caveat_after(sites: &Sites, applied: &OrderFile) -> Option<Caveat> {
    let command = Some(&applied.0.body.command).filter(|command| command.class() == CommandClass::Resume)?;
    let (credential, card) = (command.credential()?, command.card());
    match Box::pin(sites.histories(&[credential])).await {
        Ok(histories) => {
            let reason = histories.first().map_or_else(|| Some(ended()), |history| obstacle(history, card, now()))?;
            Some(Caveat::CannotSign { reason, kind: ErrorKind::Refused })
        }
        Err(error) => Some(Caveat::CannotSign { reason: error.text(), kind: ErrorKind::Unknown }),
    }
}

/// Says why she cannot sign. If one card was resumed, only that card is judged.
pub(crate) fn obstacle(history: &CredentialHistory, resumed: Option<CertificateHash>, now: UnixMillis) -> Option<Text> {
    let holder = &history.keys.holder;
    let mut usable = history.cards.iter().filter(|one| holder.cards.contains(&one.card) && !one.has_ended(now));
    if let Some(resumed) = resumed {
        return (!usable.any(|one| one.card == resumed)).then(|| {
            text!(
                "このカードは、証明書が失効したか期限切れです。新しいカードをひも付けてください。",
                "this card's certificate is revoked or has expired: bind a new card"
            )
        });
    }
    if let Some(block) = CrlBlock::of(history, false, now) {
        return Some(block.text());
    }
    Some(match holder.state {
        CredentialState::Revoked | CredentialState::Destroyed => ended(),
        _ if holder.suspended_by_order => {
            text!("担当者がもう一度、一時停止しました。", "officers have suspended her again")
        }
        _ if holder.certificate_ends.is_none_or(|end| end < now) => {
            text!("有効な証明書がありません。証明書を更新してください。", "her certificate has expired: renew it")
        }
        CredentialState::Active if usable.next().is_some() => return None,
        _ => text!(
            "使えるカードがありません。カードを再開するか、新しいカードをひも付けてください。",
            "she has no usable card: resume one of hers, or bind a new one"
        ),
    })
}

fn ended() -> Text {
    text!("クレデンシャルは永久停止されています。", "her credential has ended")
}
