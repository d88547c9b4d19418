//! The errors of an officer's key in Japanese.

use warifu_pages::Explain;

use super::{LocalKeyError, OfficerKeyError};
use crate::card::{CardError, TriesLeft};

impl Explain for LocalKeyError {
    fn japanese(&self) -> String {
        match self {
            Self::Malformed { .. } | Self::Crypto { .. } => {
                "この鍵では署名できません。運用担当者に連絡してください。".to_owned()
            }
            Self::Token { .. } => "トークンが署名しませんでした。挿し直して、もう一度操作してください。".to_owned(),
        }
    }
}

impl Explain for OfficerKeyError {
    fn japanese(&self) -> String {
        match self {
            Self::File(error) => error.japanese(),
            Self::Key(error) => error.japanese(),
            Self::Passphrase { .. } | Self::Weak(_) => {
                "パスフレーズが違います。正しい場合は、鍵のファイルが改変されています。".to_owned()
            }
            Self::Token { source, .. } => of_token(source),
        }
    }
}

fn of_token(error: &CardError) -> String {
    match error {
        CardError::WrongPin { tries: TriesLeft::Exactly(tries) } => format!("PIN が違います。残り {tries} 回です。"),
        CardError::WrongPin { tries: TriesLeft::Last } => "PIN が違います。残り 1 回です。".to_owned(),
        CardError::WrongPin { tries: TriesLeft::Few } => "PIN が違います。残りの回数はわずかです。".to_owned(),
        CardError::WrongPin { tries: TriesLeft::Unknown } => {
            "PIN が違います。続けて間違えると、ロックされます。".to_owned()
        }
        CardError::Locked { .. } => "トークンはロックされています。セキュリティ責任者に連絡してください。".to_owned(),
        CardError::PinLength { .. } | CardError::PinShape { .. } | CardError::Pin(_) => {
            "PIN の形式が違います。トークンには送っていないため、残りの回数は減っていません。".to_owned()
        }
        CardError::PinNotReady => "先に、トークンの PIN を設定または変更してください。".to_owned(),
        CardError::NoToken { .. } | CardError::TokenRemoved { .. } => {
            "トークンが見つかりません。挿し直してください。".to_owned()
        }
        CardError::SeveralTokens { .. } => "トークンが複数あります。使うものだけを挿してください。".to_owned(),
        _ => "トークンか、そのソフトウェアを使用できません。運用担当者に連絡してください。".to_owned(),
    }
}
