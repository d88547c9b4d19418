//! Messages for causes that share an error code but need a different remedy than its default message gives.

use warifu_client::card::CardError;

/// A message in Japanese and in English.
pub(crate) type Message = (&'static str, &'static str);

pub(crate) const SESSION_USED_UP: Message = (
    "1回のログインで署名できる件数に達しました。カードを置いて、もう一度ログインしてください。",
    "This login has no signatures left. Put the card on the reader and log in again.",
);

pub(crate) const CARD_OF_ANOTHER: Message = (
    "このカードは別の方のものです。暗証番号は送信されていません。この加入者のカードを置いてください。",
    "This card belongs to someone else. The PIN was not sent to it. Put this signer's own card on the reader.",
);

pub(crate) const GATEWAY_CLOCK: Message = (
    "ゲートウェイの時計が合っていません。管理者に連絡してください。",
    "The gateway's clock is wrong. Contact your administrator.",
);

pub(crate) const fn of_card(error: &CardError) -> Option<Message> {
    Some(match error {
        CardError::NoModule { .. } => (
            "カード用のソフトウェア（PKCS#11モジュール）を読み込めません。インストールされているか確認してください。",
            "The card's software (its PKCS#11 module) cannot be loaded. Check that it is installed.",
        ),
        CardError::Token { .. } | CardError::UnsupportedMechanism { .. } => (
            "カードまたはカード用のソフトウェアでエラーが発生しました。カードを置き直してください。",
            "The card or its software failed. Take the card off the reader and put it back.",
        ),
        CardError::SeveralTokens { .. } => (
            "カードが複数見つかりました。使うカードだけを置いてください。",
            "Several cards were found. Remove all but the one that you want to use.",
        ),
        CardError::TokenRemoved { .. } => (
            "カードが途中で外れました。カードを置き直してください。",
            "The card was removed too early. Put it back on the reader.",
        ),
        CardError::Busy { .. } => (
            "カードを他のプログラムが使用中です。少し待ってから、もう一度お試しください。",
            "Another program is using the card. Try again in a moment.",
        ),
        CardError::Cancelled => ("暗証番号の入力が取り消されました。", "The PIN entry was cancelled."),
        CardError::PinNotReady => (
            "カードの暗証番号の設定または変更が必要です。発行元に連絡してください。",
            "The card's PIN must be set or changed first. Contact the card's issuer.",
        ),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorBody;

    #[test]
    fn a_missing_module_is_not_called_a_missing_card_and_keeps_its_code() {
        let source = cryptoki::error::Error::NotSupported;
        let module = ErrorBody::from(&CardError::NoModule { path: "missing.so".into(), source });
        let card = ErrorBody::from(&CardError::NoToken { wanted: String::new(), present: String::new() });
        assert_eq!((&module.code, module.retry), (&card.code, card.retry));
        assert!(module.en.contains("PKCS#11 module") && module.ja.contains("ソフトウェア"), "{module:?}");
        assert!(card.en.starts_with("No card was found"), "{card:?}");
    }
}
