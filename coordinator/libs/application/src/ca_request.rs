//! What the registrar asks of the CA without an application.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_pages::{Text, text};
use warifu_pki::names_and_serial;
use warifu_protocol::{CertificateHash, CredentialId, Name, UnixMillis};

use crate::dossier::Issued;

/// A request to the CA whose result the cluster does not have yet. It is only the registrar's word.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CaRequest {
    pub credential: CredentialId,
    pub holder: Name,
    /// Her name in kanji, or else in Latin letters.
    pub name: String,
    /// The time at which the registrar first saw that it was due.
    pub since: UnixMillis,
    pub task: CaTask,
    /// The reason why the CA has not done it. The registrar goes on trying.
    pub problem: Option<CaProblem>,
}

/// The subject of a request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CaTask {
    /// A certificate for the next key with this handle. Once it is issued, it waits for its installation.
    Certificate { key: CredentialId, issued: Option<Issued> },
    /// That certificate was never installed, and its key is no longer the next. The CA must be told by hand to revoke it.
    Unused { key: CredentialId, issued: Issued },
    /// The revocation of a certificate. Once it is sent, it waits for the CA's CRL.
    Revocation { certificate: CertificateHash, serial: String, sent_at: Option<UnixMillis> },
}

/// The reason why a request is not carried out.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CaProblem {
    /// Neither her certificate nor an application of hers has the name that the cluster has now.
    OtherName,
    /// The register does not confirm her licence.
    Licence,
    /// The inbox does not have the order that revoked her.
    NoOrder,
    /// A check or the CA's command failed, for this reason.
    Failed(String),
}

/// A page of requests, oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CaRequestPage {
    pub requests: Vec<CaRequest>,
    /// The number on all pages.
    pub total: u64,
    /// The value of `after` for the next page.
    pub next: Option<i64>,
}

impl CaRequest {
    /// Returns the certificate that waits for its installation.
    #[must_use]
    pub const fn to_install(&self) -> Option<&Issued> {
        if let CaTask::Certificate { issued, .. } = &self.task { issued.as_ref() } else { None }
    }

    /// Says how far it is, and who must act.
    #[must_use]
    pub fn text(&self) -> Text {
        let (Text { ja, en }, problem) = (self.task.text(), self.problem.as_ref().map(CaProblem::text));
        match problem {
            Some(Text { ja: cause_ja, en: cause }) => text!("{ja}{cause_ja}", "{en}: {cause}"),
            None => Text { ja, en },
        }
    }
}

impl CaTask {
    fn text(&self) -> Text {
        match self {
            Self::Certificate { issued: None, .. } => {
                text!("次の鍵の証明書は、まだ発行されていません。", "her next key has no certificate yet")
            }
            Self::Certificate { issued: Some(_), .. } => text!(
                "次の鍵の証明書が届きました。登録してください。",
                "the certificate of her next key waits for its installation"
            ),
            Self::Unused { issued, .. } => {
                let serial = names_and_serial(issued.certificate.as_slice()).1;
                text!(
                    "証明書（シリアル番号 {serial}）は使われませんでした。この番号で加入者が見つからないことを確認してから、認証局で失効させてください。",
                    "certificate {serial} was never installed; check that a search for it finds nobody, and have the CA revoke it"
                )
            }
            Self::Revocation { serial, sent_at: None, .. } => text!(
                "証明書（シリアル番号 {serial}）の失効は、まだ認証局に届いていません。",
                "the CA has not taken the revocation of certificate {serial}"
            ),
            Self::Revocation { serial, sent_at: Some(_), .. } => text!(
                "証明書（シリアル番号 {serial}）の失効を認証局に送りました。CRL を待っています。",
                "the CA has taken the revocation of certificate {serial}, and its CRL is awaited"
            ),
        }
    }
}

impl CaProblem {
    #[must_use]
    pub fn text(&self) -> Text {
        match self {
            Self::OtherName => text!(
                "登録されている氏名か番号が、証明書とも本人の申請とも異なります。本人に申請してもらうか、元に戻してください。",
                "her name or number is not that of her certificate or of her application; have her apply, or change it back"
            ),
            Self::Licence => text!(
                "資格名簿で資格を確認できません。資格名簿を確認するか、本人に申請してもらってください。",
                "the register does not confirm her licence; check the register, or have her apply"
            ),
            Self::NoOrder => text!(
                "署名済みの指示が承認箱にありません。認証局に直接依頼してください。",
                "the inbox does not have the signed order, so an officer must ask the CA herself"
            ),
            Self::Failed(reason) => text!(
                "処理に失敗したため、再試行しています。続く場合は運用担当者に連絡してください。",
                "it failed, and is tried again: {reason}"
            ),
        }
    }
}
