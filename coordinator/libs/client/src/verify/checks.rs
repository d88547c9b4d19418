//! The four checks of a signature, and the warnings beside them.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_document::{CheckedData, Finding, Prescriber};
use warifu_protocol::UnixMillis;
use warifu_protocol::language::Text;

use super::times::fits_day_of_issue;
use super::waivers::Waiver;

/// The result of one check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    Passed,
    Failed,
    #[default]
    NotChecked,
    /// It could not be made, and the caller of `warifu verify` has waived it by name.
    Waived,
}

/// The checks of one signature. A check runs only if those that it builds on have passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, ToSchema)]
pub struct Checks {
    /// The certificate's key signed this content.
    pub signature: Check,
    /// The certificate was valid at the time of judgement, and chains to a trusted CA under the required policies.
    pub chain: Check,
    /// The certificate's licence allows this kind of document.
    pub role: Check,
    /// Fresh CRLs cover the chain, and no revocation affects this signature.
    pub revocation: Check,
}

impl Checks {
    pub(super) const fn by_name(self) -> [(Waiver, Check); 4] {
        [
            (Waiver::Signature, self.signature),
            (Waiver::Chain, self.chain),
            (Waiver::Role, self.role),
            (Waiver::Revocation, self.revocation),
        ]
    }
}

/// Something that the user should know, although it stops nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Warning {
    /// A stable code. Later releases may add codes.
    pub code: String,
    /// The message in Japanese.
    pub ja: String,
    /// The message in English.
    pub en: String,
}

/// The cause of a [`Warning`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Concern {
    IssuerUnknown,
    RevocationNotChecked,
    RevokedLater,
    Revoked,
    Unverified,
    WrongSignature,
    FormUnsupported,
    NoDoctor,
    SignerDiffers,
    FacilityDiffers,
    PharmacistDiffers,
    PharmacyDiffers,
    PrescriptionDiffers,
    PatientDiffers,
    NotCompared,
    NotDispensable,
    TestPolicy,
    ExpiredUnproven,
    RevokedUnproven,
    SigningTimeAhead,
    IssueDateDiffers,
    NotIssuedNow,
    PeriodEnded,
    DispensedEarly,
    TimestampUnverified,
}

impl Concern {
    /// Returns the code, and the message in Japanese and in English.
    #[must_use]
    pub const fn texts(self) -> [&'static str; 3] {
        match self {
            Self::IssuerUnknown => [
                "issuer-unknown",
                "医師の証明書は、信頼する認証局が発行したものと確認できません。",
                "The doctor's certificate does not chain to a trusted CA.",
            ],
            Self::RevocationNotChecked => [
                "revocation-not-checked",
                "証明書が失効していないか確認できませんでした。",
                "Revocation was not checked, because no fresh CRL covers the certificate.",
            ],
            Self::RevokedLater => [
                "revoked-later",
                "証明書は、署名の日時より後に、更新などの理由で失効しています。",
                "The certificate was revoked for a routine reason after the signature was made.",
            ],
            Self::TestPolicy => {
                ["test-policy", "テスト用の証明書で署名されています。", "The certificate is for tests only."]
            }
            Self::ExpiredUnproven => [
                "expired-unproven",
                "証明書の有効期限が切れています。期限内の署名であることを示す、交付日以降の検証済みタイムスタンプがありません。",
                "The certificate has expired, and no verified timestamp from the day of issue on shows that it signed before.",
            ],
            Self::RevokedUnproven => [
                "revoked-unproven",
                "証明書は失効しています。失効前の署名であることを示す、交付日以降の検証済みタイムスタンプがありません。",
                "The certificate is revoked, and no verified timestamp from the day of issue on shows that it signed before.",
            ],
            Self::SigningTimeAhead => [
                "signing-time-ahead",
                "署名日時が、タイムスタンプまたは検証の日時より後になっています。",
                "The claimed signing time is later than the timestamp or the time of verification.",
            ],
            Self::IssueDateDiffers => [
                "issue-date-differs",
                "署名日時が、処方箋の交付年月日（レコード51）と合いません。",
                "The claimed signing time does not fit the prescription's date of issue (record 51).",
            ],
            Self::NotIssuedNow => [
                "issue-date-differs",
                "交付年月日（レコード51）が、本日でも、その前の3日間でもありません。薬局で警告されるため、日付を確認してください。",
                "The day of issue (record 51) is neither today nor one of the three days before. Check it, because the pharmacy will be warned.",
            ],
            Self::PeriodEnded => [
                "period-ended",
                "処方箋の使用期間（レコード52の日まで。なければ交付の日を含めて4日間）が過ぎています。リフィルや分割調剤の2回目以降でなければ、処方医の確認が必要です。",
                "The prescription's period has ended: with the day in record 52, or else with its fourth day. Unless this is a refill or a later part of it, the doctor must be asked.",
            ],
            Self::DispensedEarly => [
                "dispensed-before-issue",
                "調剤年月日（レコード5）が、処方箋の交付年月日より前です。",
                "The day of dispensing (record 5) lies before the prescription's day of issue.",
            ],
            Self::TimestampUnverified => [
                "timestamp-unverified",
                "署名のタイムスタンプを検証できなかったため、その日時は使っていません。",
                "The signature's timestamp could not be verified, so its time was not used.",
            ],
            Self::Revoked => ["revoked", "医師の証明書は失効しています。", "The doctor's certificate is revoked."],
            Self::Unverified => [
                "prescription-unverified",
                "調剤情報に含まれる処方箋の医師の署名を確認できません。",
                "The doctor's signature on the prescription in this dispensing record cannot be verified.",
            ],
            Self::WrongSignature => [
                "prescription-unverified",
                "調剤情報に含まれる処方箋は、医師の署名がないか、署名と内容が一致しません。この確認は免除できません。",
                "The prescription in this dispensing record has no doctor's signature, or a wrong one. Nobody can waive that.",
            ],
            Self::FormUnsupported => [
                "prescription-unverified",
                "処方箋の署名は、検証できない形式です。内容が改ざんされていないことも、誰が署名したかも、確認できていません。",
                "The prescription's signature has a form that cannot be checked. Its content may have been altered, and anybody may have signed it.",
            ],
            Self::NoDoctor => [
                "prescription-unverified",
                "処方箋の署名者の証明書に、医師または歯科医師の資格がありません。",
                "The certificate that signed the prescription is not a doctor's or a dentist's.",
            ],
            Self::PharmacistDiffers => [
                "signer-differs",
                "調剤情報の薬剤師名（レコード15）が、署名者の氏名と異なります。",
                "The pharmacist in the dispensing data (record 15) is not the signer.",
            ],
            Self::PharmacyDiffers => [
                "facility-differs",
                "調剤情報の薬局コード（レコード11）が、この施設のものと異なります。",
                "The pharmacy in the dispensing data (record 11) is not this facility.",
            ],
            Self::SignerDiffers => [
                "signer-differs",
                "処方箋の医師名（レコード5）が、署名者の氏名と異なります。",
                "The doctor in the prescription (record 5) is not the signer.",
            ],
            Self::FacilityDiffers => [
                "facility-differs",
                "処方箋の医療機関コード（レコード1）が、この施設のものと異なります。",
                "The facility in the prescription (record 1) is not this facility.",
            ],
            Self::PrescriptionDiffers => [
                "prescription-differs",
                "調剤情報の処方箋ID（レコード7）が、含まれる処方箋のものと異なります。",
                "The prescription id in the dispensing data (record 7) is not that of the enclosed prescription.",
            ],
            Self::PatientDiffers => [
                "patient-differs",
                "調剤情報の患者の氏名または生年月日（レコード1）が、処方箋のものと異なります。",
                "The patient's name or date of birth in the dispensing data (record 1) is not that in the prescription.",
            ],
            Self::NotDispensable => [
                "not-dispensable",
                "この処方箋のXMLでは、薬局が有効な調剤情報を作れないおそれがあります。独自に加えた要素、名前空間、属性（xml:langなど）と「&#13;」を除くよう、システムの提供元に依頼してください。",
                "A pharmacy may be unable to make a valid dispensing record of this XML. Ask the software's vendor to remove its own elements, namespaces and attributes, such as xml:lang, and any &#13;.",
            ],
            Self::NotCompared => [
                "not-compared",
                "文書の署名者名、施設コードまたは患者を照合できませんでした。",
                "The signer, the facility or the patient in the document could not be compared.",
            ],
        }
    }
}

impl From<Concern> for Warning {
    fn from(concern: Concern) -> Self {
        let [code, ja, en] = concern.texts().map(str::to_owned);
        Self { code, ja, en }
    }
}

impl Warning {
    /// Returns the warnings of the check of a document's data, for whoever is about to sign it.
    #[must_use]
    pub fn of_data(CheckedData { doubts, prescriber }: &CheckedData, now: UnixMillis) -> Vec<Self> {
        let dates = prescriber.as_ref().and_then(|Prescriber { issued, end, .. }| {
            if issued.is_some_and(|day| !fits_day_of_issue(now, day)) {
                return Some(Concern::NotIssuedNow);
            }
            end.is_some_and(|end| end <= now).then_some(Concern::PeriodEnded)
        });
        let of_doubt = |Text { ja, en }| Self { code: "data-unusual".to_owned(), ja, en };
        dates.map(Self::from).into_iter().chain(doubts.iter().map(Finding::text).map(of_doubt)).collect()
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Passed => "passed",
            Self::Failed => "FAILED",
            Self::NotChecked => "not checked",
            Self::Waived => "WAIVED",
        })
    }
}
