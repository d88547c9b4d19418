//! The errors of orders in Japanese.

use warifu_pages::{Explain, Language, Localize as _, glossary};

use super::error::OrderError;
use super::faults::{DealingFault, RequestFault};

impl Explain for OrderError {
    fn japanese(&self) -> String {
        match self {
            Self::Facts(error) => error.japanese(),
            Self::Api(error) => error.japanese(),
            Self::Unfit(error) => error.japanese(),
            Self::Key(error) => error.japanese(),
            Self::Connection(error) => error.japanese(),
            Self::Conversion(fault) => fault.japanese(),
            Self::Renewal(fault) => fault.japanese(),
            Self::Unconverted(_) => warifu_facts::applications::Obstacle::Unconverted.japanese(),
            Self::MemoryUnprotected { .. } => "この端末では、鍵がスワップやコアダンプに残るおそれがあるため、完全な鍵を扱えません。\
                 端末の管理者に、スワップを無効にするか、メモリのロックを許可するよう依頼してください。\
                 試用の鍵に限り、WARIFU_ALLOW_UNPROTECTED_MEMORY=1 でこの確認を省略できます。".to_owned(),
            Self::KeyRuleForbids { rule } => format!(
                "鍵の規則「{rule}」により、この指示は禁止されています。全拠点が共同で生成する RSA 鍵を選ぶか、\
                 セキュリティ責任者に規則の変更を依頼してください。"
            ),
            Self::RevocationNotPosted { caveat, source } => format!(
                "{}承認箱に届いていないおそれがあるため、永久停止をもう一度起案してください。{}", caveat.japanese(), source.japanese()
            ),
            Self::WrongCluster { .. } => {
                "別のクラスター向けの指示です。ファイルとジェネシスを確認してください。".to_owned()
            }
            Self::ApprovedAlready { officer } => format!("{officer} は承認済みです。別の担当者の承認が必要です。"),
            Self::OfficerUnknown { officer } | Self::NotAnOfficer { officer } => {
                format!("{officer} は、この鍵と役割では構成情報にありません。")
            }
            Self::OfficerRole { officer, needed, .. } => {
                format!("{officer} は承認できません。{}の承認が必要です。", glossary::role(Language::Japanese, *needed))
            }
            Self::NotInInbox { reference } => format!("承認箱に {reference} はありません。"),
            Self::NotWaiting { officer, status, .. } => format!("{officer} の承認は不要です。{}", status.text().ja),
            Self::InboxFalse { .. } => {
                "承認箱の内容が正しくありません。セキュリティ責任者に報告し、別のコーディネーターを使ってください。"
                    .to_owned()
            }
            Self::InboxUnconfirmed => {
                "承認箱の変更を拠点で確認できません。承認箱を開き、足りない操作をやり直してください。".to_owned()
            }
            Self::RosterOutdated { .. } => {
                "構成情報が変わったため、鍵を配布していません。指示を作り直してください。".to_owned()
            }
            Self::RosterUnknown { .. } => {
                "この端末の構成情報が古くなっています。最新の構成情報でやり直してください。".to_owned()
            }
            Self::OneTimeKeysRefused { .. } => {
                "配布先を確認できないため、鍵を配布していません。セキュリティ責任者に報告し、\
                 別のコーディネーターを使ってください。"
                    .to_owned()
            }
            Self::Expired { .. } => "指示の有効期限が過ぎています。作り直してください。".to_owned(),
            Self::NotSuspended { state } => {
                format!("加入者の状態は「{}」です。再開できるのは、一時停止中の加入者だけです。", state.localize(Language::Japanese))
            }
            Self::SessionUnknown { .. } => "このセッションは登録されていません。セッションの一覧を開き直してください。".to_owned(),
            Self::Approved => "承認された指示は変更できません。作り直してください。".to_owned(),
            Self::AttachmentMissing(_)
            | Self::AttachmentUnexpected(_)
            | Self::AttachmentShared(_)
            | Self::KeysMissing { .. } => OTHER_FILES.to_owned(),
            Self::StopIncomplete { answer, .. } => format!(
                "停止は未完了です。{}すぐに運用担当者に連絡し、同じ操作をもう一度実行してください。",
                answer.stop.as_ref().map(super::stop::reach_text).unwrap_or_default().ja
            ),
            Self::StopUnjournalled { nodes, .. } => format!(
                "署名は止まりましたが、停止は未完了です。ノード {} のジャーナルに記録されたことを確認できないため、\
                 バックアップから復旧すると失われるおそれがあります。運用担当者に連絡し、同じ操作をもう一度実行してください。",
                super::error::joined(nodes, "、")
            ),
            Self::Ineffective(caveat) => caveat.japanese(),
            Self::StopUnproved { url, .. } => format!(
                "停止を確認できず、署名が続くおそれがあります。すぐに別のコーディネーターから停止し、\
                 {url} をセキュリティ責任者に報告してください。"
            ),
            Self::StopUncounted { source } => {
                format!("停止を送りましたが、確認できず、署名が続くおそれがあります。{}", source.japanese())
            }
            Self::ImportFailed { .. } => {
                "インポートは失敗し、取り消されました。最初からやり直してください。".to_owned()
            }
            Self::ImportIncomplete { .. } => {
                "インポートは完了していません。同じファイルをもう一度送ってください。".to_owned()
            }
            Self::KeysNotDealt { done, faults } => format!(
                "配布できた鍵は {done} 本です。残りは、同じ操作でやり直してください。{}",
                faults.first().map(Explain::japanese).unwrap_or_default()
            ),
            Self::RsaKeys(_) => {
                "RSA 鍵のファイルを使用できません。ファイルとパスフレーズを確認してください。".to_owned()
            }
            Self::KeysNotMade { .. } => {
                "鍵を生成できませんでした。全拠点の稼働を確認して、もう一度登録してください。".to_owned()
            }
            Self::NotAtSites(_) => "拠点で生成できるのは RSA-2048 と RSA-3072 の鍵で、\
                 しきい値 t に対して 2t − 1 以上の拠点（シェアは 64 個以下）が必要です。それ以外は、鍵の規則が許す場合に、生成者に担当者を選んでください。"
                .to_owned(),
            Self::KeysAbandoned { holder, count } => format!(
                "{holder} など {count} 名の鍵は、生成されずに取り消されました。必要ならもう一度登録してください。"
            ),
            Self::SiteAway { node } => format!(
                "RSA 鍵の配布には全拠点が必要ですが、ノード {node} が応答しません。運用担当者に連絡してください。"
            ),
            Self::KeysDelayed { left, reasons } => format!(
                "{left} 本の鍵が、生成を待っています。{}",
                String::from_iter(reasons.iter().map(Explain::japanese))
            ),
            Self::CrlsRefused { taken, refused } => format!(
                "CRL を {taken} 件登録し、{} 件は拒否されました。認証局から取得し直してください。",
                refused.len()
            ),
        }
    }
}

impl Explain for RequestFault {
    fn japanese(&self) -> String {
        match self {
            Self::Refused(refusal) => refusal.japanese(),
            Self::Application(refusal) => refusal.japanese(),
            Self::NodeExists { node } => format!("ノード {node} は、すでに構成情報にあります。"),
            Self::OfficerExists { officer } => {
                format!("{officer} は、すでに構成情報にあります。別の ID にしてください。")
            }
            Self::OnlyCoordinator { coordinator } => {
                format!("{coordinator} は唯一のコーディネーターです。先に、別の ID で新しいものを追加してください。")
            }
            Self::NoEntry(_) => "指定した対象は、現在の構成情報にありません。ページを開き直してください。".to_owned(),
            Self::CaKey { digits, found } => {
                format!(
                    "鍵の SHA-256 が {digits} で始まる認証局は {found} 件あります。1 件に決まるように指定してください。"
                )
            }
            Self::Reader { officer, role } => {
                format!("{officer} は{}のため、閲覧しかできません。", glossary::role(Language::Japanese, *role))
            }
            Self::Administrator { officer } => format!("{officer} は管理者のため、CRL の更新しかできません。"),
            Self::NoDealer { dealer } => {
                format!("{dealer} は鍵を配布できません。配布できるのは、新しい鍵を承認できる役割の担当者だけです。")
            }
            Self::ApprovalsOutdated { reference } => format!(
                "指示 {reference} の承認は、現在の構成情報とポリシーでは足りません。却下して、起案し直してください。"
            ),
            Self::DealingUnfinished => {
                "前回の配布が途中で止まっています。数分後に取り消されてから、やり直してください。".to_owned()
            }
            Self::NotInDealing { .. } | Self::Sites(_) | Self::Members(_) | Self::Packet(_) => {
                "この構成情報のノードには、鍵を配布できません。運用担当者に連絡してください。".to_owned()
            }
            Self::NoStop => "停止の指示ではないため、受領証はありません。".to_owned(),
            Self::NoBinding => "カードをひも付ける指示ではありません。".to_owned(),
            Self::Handover => "カードの引き継ぎは、氏名を照合するため、作業一覧の申請の行から承認してください。\
                 申請がなければ、この指示を却下してください。"
                .to_owned(),
            Self::OtherCrls | Self::OtherPackets => OTHER_FILES.to_owned(),
            Self::NoRosterVersion => "この指示には構成情報のバージョンがありません。起案し直してください。".to_owned(),
        }
    }
}

impl Explain for DealingFault {
    fn japanese(&self) -> String {
        match self {
            Self::Key { holder, error } => format!("加入者 {holder}：{}", error.japanese()),
            Self::NoOneTimeKey { node } => format!("ノード {node} の準備ができていません。"),
            Self::Api(error) => error.japanese(),
            Self::Stalled(status) => status.text().ja,
        }
    }
}

const OTHER_FILES: &str =
    "添付のファイルが指示と合いません。起案に使ったファイルを添えて、コマンドで 1 件ずつ送ってください。";
