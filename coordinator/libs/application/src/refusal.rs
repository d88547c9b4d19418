//! The reasons for which an application is refused, in Japanese and English.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_pages::{Language, notes};

/// A refused application. No key is made for it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema, thiserror::Error)]
#[error("{}\n{}", self.english(), self.japanese())]
pub struct Refusal {
    pub reason: Reason,
    /// Details for the portal's staff, or the officer's own words.
    #[serde(rename = "particulars")]
    pub detail: Option<String>,
}

impl Refusal {
    /// Returns the refusal of an application that a recovery of the cluster has undone. Its reason is one with the same
    /// remedy.
    #[must_use]
    pub fn lost() -> Self {
        Reason::ApplicationExpired.because("lost in a recovery")
    }

    /// Returns the refusal of an application whose card officers have suspended.
    #[must_use]
    pub fn card_suspended() -> Self {
        Reason::CardRefused.because("it is suspended")
    }

    fn texts(&self) -> (&'static str, &'static str) {
        if *self == Self::card_suspended() {
            return (
                "このカードは、紛失の届け出などにより一時停止されています。新しいカードで申請するか、登録局にご連絡ください。",
                "The card was reported lost, or stopped for another reason. Apply with a new card, or ask the registration authority.",
            );
        }
        if *self != Self::lost() {
            return self.reason.texts();
        }
        (
            "署名サービスをバックアップから復旧したため、この申請の結果は失われました。申請し直してください。",
            "The signing service went back to a backup from before this application was finished. Apply again.",
        )
    }

    /// Returns the English text, with the detail and the code.
    #[must_use]
    pub fn english(&self) -> String {
        let detail = self.detail.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
        format!("{} ({}{detail})", self.texts().1, self.reason.code())
    }

    /// Returns the Japanese text, with the code and an officer's words.
    #[must_use]
    pub fn japanese(&self) -> String {
        let words = self.detail.as_ref().filter(|_| self.reason == Reason::RefusedByOfficer);
        let words = words.map(|text| format!(": {}", notes::shown(Language::Japanese, text))).unwrap_or_default();
        format!("{} ({}{words})", self.texts().0, self.reason.code())
    }
}

impl From<Reason> for Refusal {
    fn from(reason: Reason) -> Self {
        Self { reason, detail: None }
    }
}

macro_rules! reasons {
    ($($name:ident = $code:literal, $japanese:literal, $english:literal;)*) => {
        /// The reason for a refusal. Its code never changes.
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
        #[serde(rename_all = "kebab-case")]
        pub enum Reason {
            $($name,)*
        }

        impl Reason {
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            #[must_use]
            pub const fn code(self) -> &'static str {
                match self {
                    $(Self::$name => $code,)*
                }
            }

            /// Returns the text for the applicant, in Japanese and in English.
            #[must_use]
            pub const fn texts(self) -> (&'static str, &'static str) {
                match self {
                    $(Self::$name => ($japanese, $english),)*
                }
            }
        }
    };
}

reasons! {
    TooLarge = "too-large",
        "申請データが大きすぎます。署名済みの申請書だけを送ってください。",
        "The application is too large. Send only the signed application file.";
    CmsMalformed = "cms-malformed",
        "署名データ（CMS）を読み取れません。DER または PEM 形式のファイル全体を送ってください。",
        "The signature cannot be read. Send the whole CMS SignedData, in DER or PEM.";
    NestedTooDeeply = "nested-too-deeply",
        "署名データ（CMS）の入れ子が深すぎるか、要素が多すぎます。署名し直してください。",
        "The CMS is nested too deeply or has too many elements. Sign the application again.";
    ApplicationMissing = "application-missing",
        "分離署名に申請書が添えられていません。申請書も一緒に送ってください。",
        "The signature is detached. Send the application file with it.";
    SignerMissing = "signer-missing",
        "署名者は一人で、その証明書が署名データに含まれている必要があります。",
        "The CMS must have one signer and include the certificate of that signer.";
    WeakHash = "weak-hash",
        "SHA-1 と MD5 は使えません。SHA-256 以上で署名し直してください。",
        "SHA-1 and MD5 are not accepted. Sign again with SHA-256 or stronger.";
    AlgorithmUnsupported = "algorithm-unsupported",
        "この署名方式には対応していません。RSA（PKCS#1 v1.5）または ECDSA で署名してください。",
        "The signature algorithm is not supported. Sign with RSA (PKCS#1 v1.5) or ECDSA, and SHA-2.";
    ApplicationChanged = "application-changed",
        "申請書が署名と一致しません。署名後に変更されています。申請し直してください。",
        "The application does not match its signature: it was changed after signing. Apply again.";
    ApplicationMalformed = "application-malformed",
        "申請書の形式が正しくありません。申請し直してください。",
        "The signed file is not a valid application. Apply again.";
    AuthenticationKey = "authentication-key",
        "利用者証明用（認証用）の鍵で署名されています。署名用電子証明書で署名してください。",
        "An authentication key signed the application. Sign with the signature certificate.";
    CertificateForeign = "certificate-foreign",
        "署名に使われた証明書は、受付対象の認証局のものではありません。",
        "The signature certificate is not from an accepted CA.";
    CertificateExpired = "certificate-expired",
        "署名に使われた証明書は有効期間外です。証明書を更新してから申請してください。",
        "The signature certificate has expired or is not valid yet. Have it renewed, and apply again.";
    CertificateRevoked = "certificate-revoked",
        "署名に使われた証明書は失効しています。住所や氏名を変更した場合は、再発行を受けてから申請してください。",
        "The signature certificate is revoked, as happens after a change of name or address. Get a new one, and apply again.";
    WrongCluster = "wrong-cluster",
        "別のサービス（クラスター）宛ての申請です。申請先を確認してください。",
        "The application is for another cluster. Apply with the genesis of this one.";
    ApplicationExpired = "application-expired",
        "申請の日時が古すぎるか、未来の日時です。時計を確認して申請し直してください。",
        "The application is too old, or dated in the future. Check the clock, and apply again.";
    Replay = "replay",
        "ほかの申請の内容が使い回されています。新しく申請してください。",
        "The application reuses parts of another one. Make a new application.";
    BirthDateMissing = "birth-date-missing",
        "HPKI の証明書には生年月日がありません。生年月日を記入して申請してください。",
        "An HPKI certificate has no birth date. State it in the application.";
    CardRefused = "card-refused",
        "カードの利用者証明用（認証用）証明書またはその署名を受け付けられません。カードを確認してください。証明書が失効または期限切れの場合は、再発行を受けてから申請してください。",
        "The card's authentication certificate or its signature is not accepted. Check the card, and apply again.";
    CardInUse = "card-in-use",
        "このカードは、別の鍵か処理中の別の申請に使われています。1 枚のカードで使える鍵は 1 つです。2 つ目の資格は、HPKI カードなど別のカードで申請してください。お心当たりがなければ、登録局にご連絡ください。",
        "The card is used for another key, or in another open application. A card serves one key, so apply for a second licence with another card, such as an HPKI card. Otherwise ask the registration authority.";
    LicenceUnknown = "licence-unknown",
        "この登録番号は資格名簿にありません。資格と登録番号を確認してください。",
        "The licence register does not have this number. Check the licence and the registration number.";
    LicenceWithdrawn = "licence-withdrawn",
        "この資格は取り消されているか、停止中です。",
        "The licence is withdrawn or suspended.";
    LicenceOfAnother = "licence-of-another",
        "この登録番号は別の方のものです。登録番号を確認してください。",
        "The registration number belongs to another person. Check the number.";
    CredentialInUse = "credential-in-use",
        "申請書の鍵の識別子は既に使われています。識別子を指定せずに申請し直してください。",
        "The credential identifier is in use. Apply again without naming one.";
    HolderHasCredential = "holder-has-credential",
        "既に鍵をお持ちです。その鍵の識別子を指定して申請し直してください。",
        "The holder has a credential already. Apply again with its identifier.";
    CredentialRevoked = "credential-revoked",
        "お持ちの鍵は永久停止されています。認証局が鍵を廃棄した後に申請してください。",
        "The holder's credential is revoked. Apply again after the CA has destroyed its key.";
    ApplicationOpen = "application-open",
        "この方の別の申請を処理中です。その結果をお待ちください。",
        "Another application of this holder is in progress. Wait for its result.";
    RefusedByOfficer = "refused-by-officer",
        "審査の結果、申請は却下されました。",
        "An officer refused the application.";
    Replaced = "replaced",
        "この申請は、後から行われたご本人の申請に置き換えられました。新しい受付番号をお使いください。",
        "A later application of yours has replaced this one. Use the new receipt number.";
    WithdrawnByApplicant = "withdrawn-by-applicant",
        "この申請は取り下げられました。必要であれば、申請し直してください。",
        "The application was withdrawn. Apply again if you need to.";
    HandoverUnknown = "handover-unknown",
        "この引き継ぎコードは登録されていません。最後に発行したコードと、資格・登録番号を確認してください。コードなしでも申請できますが、予告期間がかかります。",
        "No handover of yours has this code. Check that it is your latest code, and check the licence and number. You can also apply without a code, which takes a notice period.";
    HandoverUsed = "handover-used",
        "この引き継ぎコードは使用済みです。更新したカードでログインしてください。お心当たりがなければ、ただちに登録局へご連絡ください。",
        "The handover code has been used. Log in with your renewed card. If you did not use the code, tell the registration authority at once.";
    HandoverVoid = "handover-void",
        "この引き継ぎは、期限切れ、取り消し、カードの紛失や一時停止などのため無効です。コードなしで申請してください。予告期間がかかります。",
        "The handover has expired or is void, as after the loss or suspension of its card. Apply without a code, which takes a notice period.";
}

impl Reason {
    /// Returns the refusal with this detail.
    #[must_use]
    pub fn because(self, detail: impl Into<String>) -> Refusal {
        Refusal { reason: self, detail: Some(detail.into()) }
    }
}
