//! The results of the latest checks of an application.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_pages::{Text, messages, text};
use warifu_protocol::directory::HolderRow;
use warifu_protocol::stop_reason::StopReason;
use warifu_protocol::{Blob, CredentialId, UnixMillis};

use crate::doubt::Doubt;
use crate::refusal::{Reason, Refusal};

/// What the registrar has found out about an application since it was handed in.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Findings {
    /// The holder who has the applicant's number, as she was before the acceptance.
    pub existing: Option<HolderRow>,
    pub hold: Option<Hold>,
    /// The parts of a refused application that are not withdrawn yet.
    pub leftovers: Vec<Leftover>,
    /// The reason why the CA's certificate has not arrived.
    pub ca_problem: Option<String>,
    /// The dossier's `problem` in Japanese.
    pub problem_ja: Option<String>,
    /// The key that a renewal certifies, if the registrar's settings ask for next keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<RenewedKey>,
    /// True once the card was seen bound or pending during a renewal, which may then last for weeks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub had_card: bool,
    /// The cluster's latest recovery before the application was done, which cannot have undone it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier_recovery: Option<UnixMillis>,
    /// It stays at any stage, until a CRL lists it or it expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unused: Option<UnusedCertificate>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revocation: Option<EarlierRevocation>,
    /// True if she has a handover for this card, but gave no code.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_handover_code: bool,
}

/// The latest revocation of a credential with the applicant's licence.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct EarlierRevocation {
    pub credential: CredentialId,
    pub at: UnixMillis,
    pub reason: StopReason,
}

impl EarlierRevocation {
    #[must_use]
    pub fn text(self) -> Text {
        let (day, Text { ja, en }) = (self.at.format_in_japan("%Y-%m-%d"), self.reason.text());
        let credential = self.credential;
        text!(
            "以前の鍵（{credential}）は、{day} に永久停止されました。理由：{ja}",
            "her credential {credential} was revoked on {day}, for the reason: {en}"
        )
    }
}

/// The certificate of a next key that was cancelled or lost. The cluster never had it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct UnusedCertificate {
    pub certificate: Blob,
    pub intermediates: Vec<Blob>,
    /// The time at which the registrar saw that the key had ended.
    pub since: UnixMillis,
}

impl Findings {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The reason why the latest checks allow no further step.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Hold {
    /// A check failed.
    Failed(Refusal),
    /// These doubts have arisen since the acceptance.
    Doubts(Vec<Doubt>),
    /// A check could not be made, for this reason.
    Unchecked(String),
}

impl Hold {
    #[must_use]
    pub fn text(&self) -> Text {
        match self {
            Self::Failed(Refusal { reason: Reason::ApplicationOpen, .. }) => text!(
                "この方の以前の申請が残っています。先にそちらを却下し、取り消しを終えてから受理してください。",
                "her earlier application is still open; refuse that one and finish its refusal, then accept this one"
            ),
            Self::Failed(refusal) => {
                let (ja, en) = (refusal.japanese(), refusal.english());
                text!(
                    "再確認を通過しませんでした。申請を却下してください。理由：{ja}",
                    "a check now fails, so an officer must refuse the application: {en}"
                )
            }
            Self::Doubts(doubts) => {
                let Text { ja, en } = Doubt::all_texts(doubts);
                text!(
                    "受理後に確認が必要な点が生じました（{ja}）。確認して受理し直すか、却下してください。",
                    "a person must check it again, and then accept or refuse it: {en}"
                )
            }
            Self::Unchecked(reason) => text!(
                "照会先を利用できないため、再確認を保留しています。続く場合は運用担当者に連絡してください。",
                "it waits because a check cannot be made: {reason}"
            ),
        }
    }
}

messages! {
    /// Something that a refused application began.
    #[derive(Serialize, Deserialize, ToSchema)]
    #[serde(rename_all = "kebab-case")]
    pub enum Leftover {
        Unknown =>
            "取り消す必要のあるものを、拠点に確認できていません。",
            "the sites have not yet shown what must be withdrawn";
        Order =>
            "この申請の指示が承認箱に残っています。その指示を承認できる担当者が、処理を進めてください。",
            "an order for it is in the inbox, so an officer who can approve that order must continue";
        Binding =>
            "カードのひも付けがまだ無効になっていません。オペレーターが処理を進めてください。",
            "its binding is not void yet, so an operator must continue";
        Card =>
            "申請者のカードが有効か、発効待ちです。ただちにオペレーターが処理を進めてください。",
            "ITS CARD IS BOUND OR PENDING, so an operator must continue at once";
        SuspendedCard =>
            "一時停止したカードのひも付けを解除するため、オペレーターが処理を進めてください。",
            "its suspended card must be unbound, so operators must continue";
        Key =>
            "鍵を廃棄するため、セキュリティ責任者が処理を進めるか、廃棄の指示を出してください。",
            "its key must be destroyed, so security officers must continue, or order that themselves";
        Name { earlier: String } =>
            "加入者の氏名を「{earlier}」に戻してください。",
            "operators must give the holder her earlier name again: {earlier}";
        Certificate { serial: String } =>
            "認証局で証明書（シリアル番号 {serial}）を失効させ、その CRL を登録してください。",
            "the CA must revoke the certificate with serial number {serial}, and an operator must load that CRL";
    }
}

impl Leftover {
    /// Says that a refusal is unfinished, and who must do what.
    #[must_use]
    pub fn all_texts(all: &[Self]) -> Text {
        let (ja, en): (String, Vec<_>) =
            all.iter().map(warifu_pages::Explain::text).map(|text| (text.ja, text.en)).unzip();
        Text::new(format!("却下は完了していません。{ja}"), format!("the refusal is unfinished: {}", en.join("; ")))
    }
}

messages! {
    /// The reason why a login with the application's card would fail.
    #[derive(Serialize, Deserialize, ToSchema)]
    #[serde(rename_all = "kebab-case")]
    pub enum Hindrance {
        CredentialSuspended => "署名できません（鍵が一時停止中です）", "cannot sign: the credential is suspended";
        CredentialEnded => "署名できません（鍵が永久停止または廃棄されています）", "cannot sign: the credential is revoked or destroyed";
        CertificateEnded => "署名できません（証明書の期限が切れています）", "cannot sign: the certificate has expired";
        CardStopped => "このカードでは署名できません（一時停止中か、ひも付けが解除されたか、クラスターの復旧で失われました）", "cannot sign with this card: it is suspended or unbound, or its binding was lost in a recovery";
        CardEnded => "このカードでは署名できません（失効しているか、期限切れです）", "cannot sign with this card: it is revoked or has expired";
        CrlStale => "署名できません（カードの CRL が更新されていません）", "cannot sign: the cluster has no fresh CRL for the card";
        Unknown => "現在署名できるかどうかは確認できません", "it is unknown whether a login would work now";
    }
}

messages! {
    /// The key that a renewal certifies.
    #[derive(Serialize, Deserialize, ToSchema)]
    #[serde(rename_all = "kebab-case")]
    pub enum RenewedKey {
        Next =>
            "次の鍵に切り替えます。それまでは現在の鍵で署名できます。",
            "she gets a next key, and keeps the present one until the switch";
        PresentNearEnd =>
            "証明書の期限が迫っており、次の鍵が間に合わないため、現在の鍵の証明書を更新します。",
            "the PRESENT key is certified again, because her certificate ends before a next key is sure to be ready";
        PresentAfterCancellation =>
            "次の鍵が取り消されたか失われたため、現在の鍵の証明書を更新します。",
            "the PRESENT key is certified again, because her next key was cancelled or lost";
    }
}

impl RenewedKey {
    /// Returns true if the holder keeps her key.
    #[must_use]
    pub const fn is_fallback(&self) -> bool {
        !matches!(self, Self::Next)
    }
}

/// The time from which the card of an open application can sign.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Outlook {
    /// The end of its notice period.
    From(UnixMillis),
    /// The card that made the handover has neither expired nor been listed as superseded yet.
    AfterOldCard,
    /// It can sign already, and only the new certificate is missing.
    Now,
}

impl Outlook {
    #[must_use]
    pub fn text(self) -> Text {
        match self {
            Self::From(at) => {
                // The minute is rounded up, so that a login at the stated time works.
                let at = at.plus(59_999).format_in_japan("%Y-%m-%d %H:%M");
                text!("このカードは {at} から使えます。", "This card can be used from {at} JST.")
            }
            Self::AfterOldCard => text!(
                "更新前のカードの失効情報を待っています。通常は、更新の翌日までに届きます。",
                "It waits until the old card is reported as renewed, which usually happens within a day of the renewal."
            ),
            Self::Now => text!(
                "新しい証明書を待つ間も、このカードで署名できます。",
                "This card can sign while the new certificate is prepared."
            ),
        }
    }
}
