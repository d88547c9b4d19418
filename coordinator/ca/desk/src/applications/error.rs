//! The errors of an approval batch.

use warifu_application::{KeyTerms, RegistrarError, Stage};
use warifu_client::error::ErrorKind;
use warifu_client::keys::LocalKeyError;
use warifu_facts::applications::Obstacle;
use warifu_pages::{Explain, Text};
use warifu_protocol::{KeyRule, Name};

use crate::facts::FactsError;
use crate::orders::OrderError;

/// Applications cannot be decided or advanced.
#[derive(Debug, thiserror::Error)]
pub enum ApplicationError {
    #[error(transparent)]
    Registrar(#[from] RegistrarError),
    #[error(transparent)]
    Order(#[from] OrderError),
    #[error(transparent)]
    Facts(#[from] FactsError),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    /// An application with doubts was to be accepted without the officer's word.
    #[error("a person must check application {id} before it is accepted: {}", doubts.en)]
    CheckNeeded { id: String, doubts: Text },
    #[error("application {id} is {} already", if *stage == Stage::Withdrawal { "being withdrawn" } else { stage.word() })]
    Closed { id: String, stage: Stage },
    #[error("application {id} cannot be accepted: {reason}")]
    Blocked { id: String, reason: Obstacle },
    #[error(
        "application {id} matches no holder by her number alone: refuse it with a reason. If another person is enrolled \
         under the applicant's own licence, security officers must destroy that key before she applies again"
    )]
    NoOtherHolder { id: String },
    #[error(
        "the registrar asks for {stated}, which the cluster's key rule `{rule}` forbids: its operator must set an RSA \
         suite and `at_sites = true` in `[keys]`, and remove any `dealer` there"
    )]
    TermsForbidden { stated: KeyTerms, rule: KeyRule },
    #[error(
        "{dealer} may not approve keys, and so may not deal them: the registrar's operator must name a `dealer` who may \
         in `[keys]`, or replace that line by `at_sites = true`"
    )]
    Dealer { dealer: Name },
}

impl Explain for ApplicationError {
    fn japanese(&self) -> String {
        match self {
            Self::Registrar(error) => error.japanese(),
            Self::Order(error) => error.japanese(),
            Self::Facts(error) => error.japanese(),
            Self::CheckNeeded { id, doubts } => {
                format!("申請 {id} は、受理の前に人の確認が必要です（{}）。", doubts.ja)
            }
            Self::Closed { id, .. } => format!("申請 {id} は、すでに完了しているか、却下されています。"),
            Self::Blocked { id, reason } => format!("申請 {id} は受理できません。{}", reason.japanese()),
            Self::Key(error) => error.japanese(),
            Self::NoOtherHolder { id } => format!(
                "申請 {id} には、番号だけが同じ加入者はいません。理由を入力して却下してください。\
                 申請者の資格で別人が登録されている場合は、\
                 再申請の前にセキュリティ責任者がその鍵を廃棄してください。"
            ),
            Self::TermsForbidden { .. } => "登録局が求める鍵の作り方は、クラスターの規則で禁止されています。\
                 登録局の運用担当者に、[keys] の修正を依頼してください。"
                .to_owned(),
            Self::Dealer { dealer } => format!(
                "{dealer} は鍵を承認できないため、配布もできません。登録局の運用担当者に、[keys] の修正を依頼してください。"
            ),
        }
    }
}

impl ApplicationError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Registrar(error) => error.kind(),
            Self::Order(error) => error.kind(),
            Self::Facts(error) => error.kind(),
            Self::Key(_)
            | Self::Blocked { .. }
            | Self::TermsForbidden { .. }
            | Self::Dealer { .. }
            | Self::CheckNeeded { .. }
            | Self::NoOtherHolder { .. }
            | Self::Closed { .. } => ErrorKind::Refused,
        }
    }
}
