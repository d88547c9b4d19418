//! The points of an application that only a person can settle.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_pages::Text;

/// A point that a person must check before the application is accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Doubt {
    SubstituteCharacters,
    NameDiffers,
    LatinNameDiffers,
    BirthDateStated,
    BirthDateDiffers,
    RegistrationDateDiffers,
    RoleDiffers,
    LicenceUnclear,
    HolderUncertain,
    CredentialSuspended,
    NumberDiffers,
    Namesake,
    NewName,
    SubjectTaken,
    SignerRevoked,
    LicenceDenied,
    FormerCard,
    KeyLeaked,
    RevokedBefore,
}

impl Doubt {
    /// Describes several points in one line.
    #[must_use]
    pub fn all_texts(doubts: &[Self]) -> Text {
        let (japanese, english): (Vec<_>, Vec<_>) = doubts.iter().map(|doubt| doubt.texts()).unzip();
        Text::new(japanese.join("、"), english.join("; "))
    }

    /// Describes the point in Japanese and in English.
    #[must_use]
    pub const fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::SubstituteCharacters => {
                ("証明書の氏名に代替文字があります", "the certificate's name has substitute characters")
            }
            Self::NameDiffers => (
                "申請書・証明書・資格名簿の氏名が一致しません",
                "the names in application, certificate and register differ",
            ),
            Self::LatinNameDiffers => {
                ("ローマ字氏名が既存の証明書と異なります", "the Latin name differs from the holder's HPKI certificate")
            }
            Self::BirthDateStated => ("生年月日は本人の申告です", "the birth date is only the applicant's statement"),
            Self::BirthDateDiffers => {
                ("申告された生年月日が証明書と異なります", "the stated birth date differs from the certificate")
            }
            Self::RegistrationDateDiffers => {
                ("登録年月日が資格名簿と異なります", "the registration date differs from the register")
            }
            Self::RoleDiffers => ("HPKI 証明書にこの資格がありません", "the HPKI certificate lacks this licence"),
            Self::LicenceUnclear => ("資格名簿で資格を確認できていません", "no register has confirmed the licence"),
            Self::HolderUncertain => (
                "既存の加入者と番号が一致しますが、同一人物かどうか確認できません",
                "the holder with this number may be another person: she has no certificate that shows its licence, or no name in kanji",
            ),
            Self::NumberDiffers => (
                "HPKI の証明書またはカードの番号が、申請された登録番号と異なります",
                "the number in the HPKI certificate or card is not the stated registration number",
            ),
            Self::Namesake => (
                "資格名簿に、氏名と生年月日が同じ別の方がいます",
                "the register has another person with this name and birth date",
            ),
            Self::NewName => (
                "既存の加入者と氏名が異なります（受理すると、その加入者の氏名を変更します）",
                "the holder with this number has another name, and an acceptance RENAMES her",
            ),
            Self::SubjectTaken => (
                "別の加入者の証明書に、同じローマ字氏名と番号があります",
                "another holder has the same Latin name and number in her subject",
            ),
            Self::LicenceDenied => (
                "現在の資格名簿では、この登録番号は該当なしか、別人のものです",
                "the register now lacks this number, or has it for another person",
            ),
            Self::FormerCard => (
                "紛失などでひも付けを解除したカードによる申請です（本人の手元にあるか確認してください）",
                "IT WAS MADE WITH A CARD THAT WAS UNBOUND, as after a loss: ask the holder whether she has it",
            ),
            Self::SignerRevoked => {
                ("署名用電子証明書が受理後に失効しました", "the signature certificate was revoked after the acceptance")
            }
            Self::KeyLeaked => (
                "既存の鍵は漏えいしています（keyCompromise）。証明書は次の鍵にのみ発行されます",
                "her present key HAS LEAKED (keyCompromise), so only a next key can be certified",
            ),
            Self::RevokedBefore => {
                ("この方の以前の鍵は永久停止されています", "an earlier credential of hers WAS REVOKED")
            }
            Self::CredentialSuspended => {
                ("既存の鍵またはカードは停止中です", "the credential or this card is suspended")
            }
        }
    }
}
