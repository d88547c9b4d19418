//! The failures of requests in Japanese, by their code.

use warifu_api::{ApiError, Problem, ProblemCode};

use crate::explain::Explain;

impl Explain for ApiError {
    fn japanese(&self) -> Option<String> {
        Some(match self {
            Self::Problem(problem) => return problem.japanese(),
            Self::Url { url } => {
                format!("「{url}」は https://ホスト:ポート の形ではありません。設定を直してください。")
            }
            Self::Tls { .. } => "クライアント証明書か、その鍵を使用できません。設定を確認してください。".to_owned(),
            Self::Unreachable { url, .. } if self.was_never_sent() => {
                format!("コーディネーター（{url}）に接続できません。ネットワークを確認してください。")
            }
            Self::Unreachable { url, .. } | Self::Deadline { url, .. } => {
                format!("コーディネーター（{url}）から応答がありません。{UNKNOWN}")
            }
            Self::Unexpected { status, .. } => format!("コーディネーターの応答（{status}）を解釈できません。{UNKNOWN}"),
        })
    }
}

impl Explain for Problem {
    fn japanese(&self) -> Option<String> {
        use ProblemCode as Code;

        let text = match self.known_code()? {
            Code::OutcomeUnknown | Code::Internal => UNKNOWN,
            Code::Busy | Code::RateLimited => "混み合っています。少し待ってから、もう一度操作してください。",
            Code::SignersUnavailable | Code::InboxUnavailable | Code::NodesDisagree => {
                "必要な数の拠点から一致した応答がありません。続く場合は、システムの運用者に連絡してください。"
            }
            Code::Unauthenticated | Code::WrongRole => {
                "このクライアント証明書では実行できません。システムの運用者に連絡してください。"
            }
            Code::ApprovalsMissing => "承認が足りません。ほかの担当者に承認を依頼してください。",
            Code::ConsentsMissing => "拠点の同意が足りません。各拠点の管理者に同意を依頼してください。",
            Code::OfficerUnknown => "承認した担当者が名簿にありません。",
            Code::OfficerRole => "この役割では承認できない指示です。",
            Code::OrderExpired => "指示の有効期限が過ぎています。作り直してください。",
            Code::OrderReplayed => "この指示は、すでに実行されています。",
            Code::ObjectVersionMoved => {
                "指示の作成後に対象が変更されました。現在の状態を確認して、作り直してください。"
            }
            Code::CredentialUnknown | Code::HolderUnknown => "この加入者は登録されていません。",
            Code::CredentialState => "加入者の現在の状態では実行できません。状態を確認してください。",
            Code::CredentialInCeremony => "この鍵は別の処理の途中です。終わってから、もう一度操作してください。",
            Code::HolderHasCredential => "この加入者には、廃棄されていない鍵がすでにあります。",
            Code::CardRevoked => "このカードは失効しています。",
            Code::CardBoundAlready => "このカードは、すでにひも付けられています。",
            Code::CardUnbound => "このカードは、この加入者にひも付けられていません。",
            Code::BoundCardNeeded => {
                "2 枚目以降のカードには、ひも付け済みのカードの署名か、予告付きのひも付けが必要です。"
            }
            Code::CrlMissing | Code::CrlStale => {
                "認証局の CRL がないか、古くなっています。新しい CRL を登録してください。"
            }
            Code::CrlOlder => "同じか、より新しい CRL が登録済みです。",
            Code::FacilityUnknown => "この施設は登録されていません。",
            Code::FacilityExists => "この施設は登録済みです。",
            Code::TerminalUnknown => "この端末は、その施設に登録されていません。",
            Code::TerminalExists => "この端末は登録済みです。",
            Code::LogVersionUnused => "この機能は、すべての拠点のソフトウェアを更新すると使えます。",
            _ => return None,
        };
        Some(format!("{text}（{}）", self.code()))
    }
}

const UNKNOWN: &str = "実行されたかどうかは不明です。現在の状態を確認してから、もう一度操作してください。";
