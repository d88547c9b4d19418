//! The failures of requests in Japanese, by their code.

use warifu_api::{ApiError, Problem};
use warifu_protocol::Refusal;

use crate::explain::Explain;

impl Explain for ApiError {
    fn japanese(&self) -> String {
        match self {
            Self::Problem(problem) => problem.japanese(),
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
        }
    }
}

impl Explain for Problem {
    fn japanese(&self) -> String {
        explain(self.code())
    }
}

impl Explain for Refusal {
    fn japanese(&self) -> String {
        explain(&self.code())
    }
}

/// Explains the code of a problem or refusal in Japanese.
#[must_use]
pub fn explain(code: &str) -> String {
    format!("{}（{code}）", known(code).unwrap_or("不明なエラーです。運用担当者に連絡してください。"))
}

fn known(code: &str) -> Option<&'static str> {
    Some(match code {
        "outcome-unknown" | "internal" => UNKNOWN,
        "busy" | "rate-limited" => "混み合っています。少し待ってから、もう一度操作してください。",
        "signers-unavailable" | "inbox-unavailable" | "nodes-disagree" => {
            "必要な数の拠点から一致した応答がありません。続く場合は、運用担当者に連絡してください。"
        }
        "unauthenticated" | "wrong-role" | "facility-not-yours" => {
            "このクライアント証明書では実行できません。運用担当者に連絡してください。"
        }
        "api-version" | "log-version-unused" | "program-outdated" => {
            "この機能には、拠点かコーディネーターの更新が必要です。運用担当者に連絡してください。"
        }
        "body-too-large" | "too-large" | "document-too-large" => {
            "件数かサイズが上限を超えています。分けて送るか、不要なものを減らしてください。"
        }
        "body-too-slow" => "送信に時間がかかりすぎました。ネットワークを確認するか、分けて送ってください。",
        "malformed"
        | "media-type"
        | "method-not-allowed"
        | "not-found"
        | "digest-mismatch"
        | "ocsp-unsupported"
        | "signing-time-fraction"
        | "not-stopping" => "送信内容の形式が正しくありません。運用担当者に連絡してください。",
        "wrong-cluster" => "別のクラスター宛てです。ジェネシスと接続先を確認してください。",
        "signature-invalid" => "署名が正しくありません。登録されている鍵で署名し直してください。",
        "next-key-exists" => "次の鍵がすでにあります。その証明書を登録するか、先に取り消してください。",
        "next-key-not-backed-up" => {
            "次の鍵がまだバックアップされていません。各拠点のバックアップ後に切り替えられます。"
        }
        "next-key-not-generated" => "次の鍵はまだ生成されていません。生成をお待ちください。",
        "next-key-unknown" => "この鍵は加入者の次の鍵ではありません。加入者の鍵を確認し直してください。",
        "key-leaked" => {
            "この鍵は漏えいした鍵として記録されており、二度と使えません。次の鍵に切り替えてください。記録が誤りの場合は、セキュリティ責任者 2 名が撤回できます。"
        }
        "licence-taken" => {
            "この証明書の資格（種別と登録番号）は、ほかの加入者が現在または過去に使っています。理由を確認したうえで、セキュリティ責任者 2 名も承認してください。"
        }
        "licences-unread" => {
            "鍵の規則の変更後、拠点が加入者の資格を読み込んでいます。しばらくしてから、もう一度実行してください。"
        }
        "key-rule-forbids" => "鍵の規則により禁止されています。全拠点が共同で生成する RSA 鍵を選んでください。",
        "revocation-incomplete" => "永久停止の承認が足りず、署名は止まっていません。すぐに一時停止してください。",
        "approvals-missing" => "承認が足りません。ほかの担当者に承認を依頼してください。",
        "approval-duplicate" => "同じ担当者が 2 回承認しています。指示を作り直してください。",
        "consents-missing" => "拠点の同意が足りません。各拠点の管理者に同意を依頼してください。",
        "consent-unneeded" | "consent-duplicate" | "consent-foreign" => {
            "拠点の同意が、この指示と合いません。指示を作り直してください。"
        }
        "officer-unknown" => "承認した担当者が構成情報にありません。現在の担当者で指示を作り直してください。",
        "officer-role" | "decision-unauthorized" => "この役割では承認できません。権限のある担当者に依頼してください。",
        "order-expired" => "指示の有効期限が過ぎています。作り直してください。",
        "order-life-too-long" => "指示の有効期間が長すぎます。パソコンの時計を確認して、作り直してください。",
        "order-lost" => "この指示は、クラスターの復旧で失われました。新しい指示を作成してください。",
        "order-replayed" => "この指示は、すでに実行されています。",
        "object-version-moved" => "指示の作成後に対象が変更されました。現在の状態を確認して、作り直してください。",
        "inbox-refused" => "承認箱がこの操作を受け付けません。あなたの役割と、指示の状態や件数を確認してください。",
        "holds-too-many" => "拠点が停止を受け付けず、署名が続くおそれがあります。すぐに運用担当者に連絡してください。",
        "credential-exists" => "この鍵の ID は使用済みです。登録済みでなければ、指示を作り直してください。",
        "stop-unknown" => "この停止の記録が見つかりません。もう一度停止してください。",
        "credential-unknown" | "holder-unknown" => "この加入者は登録されていません。ID を確認してください。",
        "holder-has-credential" => "この加入者には、鍵がすでにあります。加入者のページを確認してください。",
        "credential-state" => "加入者の現在の状態では実行できません。状態を確認してください。",
        "credential-in-ceremony" | "credential-moved" | "certificate-moved" | "packet-pending" => {
            "この鍵は別の処理の途中です。終わってから、もう一度操作してください。"
        }
        "stopped" => "停止されているため、署名できません。加入者の履歴を確認してください。",
        "certificate-refused" => {
            "この証明書は登録できません。加入者の CSR から、信頼する認証局が発行したものか確認してください。"
        }
        "certificate-revoked" => {
            "加入者の証明書は失効しています。新しい証明書を登録してください。証明書または中間認証局の保留が原因の場合は、解除後に、ルート認証局と中間認証局の CRL を登録し、一時停止中なら再開してください。"
        }
        "certificate-not-valid" => "加入者の証明書は有効期間外です。現在有効な証明書を登録してください。",
        "card-refused" => {
            "このカードは受け付けられません。有効期限と発行元、申請が却下されていないかを確認してください。"
        }
        "card-revoked" => "このカードは失効しています。別のカードを使ってください。",
        "card-signature-invalid" => "カードの署名が正しくありません。カードを読み取り直してください。",
        "card-bound-already" => "このカードは、すでにひも付けられています。",
        "card-unbound" | "card-unknown" => "このカードは、この加入者にひも付けられていません。",
        "card-subject-mismatch" => "カードの名義が加入者と異なります。本人のカードを使ってください。",
        "card-suspended" => "このカードは一時停止中です。再開するか、別のカードを使ってください。",
        "card-pending" => "このカードのひも付けは予告期間中です。発効までお待ちください。",
        "bound-card-needed" => "2 枚目以降のカードには、ひも付け済みのカードの署名か、予告付きのひも付けが必要です。",
        "crl-missing" | "crl-stale" => "認証局の CRL がないか、古くなっています。新しい CRL を登録してください。",
        "ocsp-missing" => {
            "カードの失効状態を OCSP で確認できません。もう一度操作し、続く場合は運用担当者に連絡してください。"
        }
        "ocsp-refused" => "OCSP の応答を受け付けられません。詳細を運用担当者に伝えてください。",
        "crl-older" => {
            "同じか、より新しい CRL が登録済みです。これが最新の CRL であれば、より大きい番号での再発行を認証局に依頼してください。"
        }
        "crl-refused" | "crl-chunk-unexpected" => "この CRL は登録できません。認証局から取得し直してください。",
        "facility-unknown" => "この施設は登録されていません。ID を直すか、先に施設を登録してください。",
        "client-exists" => {
            "この名前のクライアントは許可済みか、復旧により使えません。先に削除するか、別の名前にしてください。"
        }
        "client-key-used" => {
            "この TLS 鍵は、別の名前で許可されたことがあります。その名前か、新しい鍵を使ってください。"
        }
        "client-unknown" => "この名前と役割のクライアントはありません。クライアントの一覧を確認してください。",
        "facility-exists" => "この施設は登録済みです。",
        "terminal-unknown" => "この端末は、その施設に登録されていません。",
        "terminal-exists" => "この端末は登録済みです。",
        "key-algorithm" => "鍵の種類は Ed25519 か P-256 にしてください。",
        "key-refused" | "key-used" => {
            "この鍵は条件を満たさないか、使われたことがあります。新しい鍵を生成してください。"
        }
        "import-refused" | "packet-refused" | "dealing-refused" | "dealing-over" | "dealing-unknown" => {
            "鍵を配布できませんでした。全拠点の稼働を確認して、やり直してください。"
        }
        "roster-refused" | "policy-refused" | "anchors-refused" => {
            "変更後の構成が条件を満たしません。担当者の変更なら、鍵の重複がないか確認し、\
             後任を先に追加してください。それ以外は、詳細を運用担当者に伝えてください。"
        }
        "node-unknown" => "このノードは構成情報にありません。番号を確認してください。",
        "quorum-lost" | "membership-pending" | "refresh-pending" => {
            "前回のノードの変更が終わっていません。完了してから、もう一度操作してください。"
        }
        "shares-lost" => "署名に必要なシェアが足りなくなる鍵があります。先に運用担当者へ修復を依頼してください。",
        "refresh-not-due" => "この鍵のシェアは、まだ更新の時期ではありません。",
        "session-unknown" | "session-closed" | "session-not-valid" => "このセッションは終了しているか、存在しません。",
        "sessions-too-many" => "セッションの数が上限に達しています。不要なものを終了してください。",
        "statement-times" | "signing-time-skew" | "decision-expired" => {
            "時刻が合わないか、時間切れです。パソコンの時計を確認して、もう一度操作してください。"
        }
        "session-signatures" | "statement-used" | "seq-out-of-range" | "seq-used" | "request-signature-invalid" => {
            "このログインでは署名できません。ログインし直してください。"
        }
        "role-missing" => "この資格では、この文書に署名できません。",
        "document-kind" | "document-refused" | "document-signed" => {
            "この文書には署名できません。内容を確認してください。"
        }
        "prescription-unverified" => "処方箋の署名を確認できません。署名されたままの処方箋を使ってください。",
        "application-unknown" | "application-ambiguous" => "申請を特定できません。申請の一覧から開き直してください。",
        "application-closed" => "この申請は、すでに完了しているか、却下されています。",
        "check-needed" => "この申請には人の確認が必要です。申請を開き直して、確認した内容を入力してください。",
        "unavailable" => "登録局は現在処理できません。少し待ってやり直し、続く場合は運用担当者に連絡してください。",
        "key-unusable"
        | "signer-set"
        | "commitments-changed"
        | "commitments-invalid"
        | "node-unconfirmed"
        | "clock-behind"
        | "audit-unavailable"
        | "share-missing"
        | "share-damaged"
        | "holders-too-few"
        | "node-store-changed"
        | "node-rolled-back" => "拠点に障害があります。運用担当者に連絡してください。",
        "ceremony-unknown"
        | "ceremony-step"
        | "ceremony-participant"
        | "ceremony-duplicate"
        | "ceremony-packages"
        | "ceremony-not-overdue"
        | "accusation-unfounded"
        | "share-not-missing"
        | "share-not-held"
        | "shares-not-wanted"
        | "shares-word-number" => {
            "拠点間の処理が食い違いました。もう一度操作し、続く場合は運用担当者に連絡してください。"
        }
        _ => return None,
    })
}

const UNKNOWN: &str = "実行されたかどうかは不明です。現在の状態を確認してから、もう一度操作してください。";

#[cfg(test)]
mod tests {

    use warifu_api::ProblemCode;

    use super::*;

    #[test]
    fn every_code_has_a_japanese_text() {
        let mut codes = warifu_testkit::variants::<Refusal>();
        codes.extend(
            ProblemCode::OF_COORDINATOR.iter().chain(ProblemCode::OF_REGISTRAR).map(|code| code.as_str().to_owned()),
        );
        codes.retain(|code| known(code).is_none());
        assert!(codes.is_empty(), "{codes:?}");
    }
}
