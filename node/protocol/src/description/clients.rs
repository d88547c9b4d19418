//! The words of an order about a client.

use super::Description;
use crate::clients::{ClientAction, ClientChange};
use crate::language::{Text, text};

/// Facilities on one line of a description.
const FACILITIES_PER_LINE: usize = 8;

pub(super) fn change(ClientChange { client, action }: &ClientChange) -> Description {
    let count = action.facilities().len();
    let description = match action {
        ClientAction::Admit { role, key, .. } => {
            let Text { ja, en } = role.text();
            Description::new(text!("クライアント {client} の接続を許可します。", "ADMIT CLIENT {client}"))
                .fact(text!("役割：{ja}", "with the role {en}"))
                .fact(text!("TLS 鍵のハッシュ：{key}", "with the TLS key {key}"))
        }
        ClientAction::AddFacilities { .. } => Description::new(text!(
            "プラットフォーム {client} の担当に {count} 施設を追加します。",
            "ADD {count} FACILITY(IES) to platform {client}",
        )),
        ClientAction::WithdrawFacilities { .. } => Description::new(text!(
            "プラットフォーム {client} の担当から {count} 施設を外します。その施設は、このプラットフォームでは署名できなくなります。",
            "WITHDRAW {count} FACILITY(IES) from platform {client}; they can no longer sign through it",
        )),
        ClientAction::Remove { role } => {
            let Text { ja, en } = role.text();
            Description::new(text!(
                "クライアント {client} を削除します。以後は接続できません。",
                "REMOVE CLIENT {client}; it can no longer connect",
            ))
            .fact(text!("役割：{ja}", "with the role {en}"))
            .fact(text!(
                "設定ファイルにも同じ鍵がある場合は、運用担当者にそこからも削除してもらってください。",
                "if a configuration file lists its key too, have it deleted there",
            ))
        }
    };
    description.facts(action.facilities().chunks(FACILITIES_PER_LINE).map(|line| {
        let line = Vec::from_iter(line.iter().map(ToString::to_string)).join(", ");
        text!("施設：{line}", "facilities: {line}")
    }))
}
