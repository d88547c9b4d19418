//! The failure of a request or a job.

use axum::Extension;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use warifu_client::error::chain;
use warifu_pages::{Explain, Text, text};

/// The result of a handler.
pub(crate) type Reply = Result<Response, Failure>;

/// A failure in the officer's words. The libraries' errors convert to it.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) status: StatusCode,
    pub(crate) text: Text,
    /// The underlying error, in English.
    pub(crate) cause: Option<String>,
}

impl Failure {
    /// The officer's input is wrong.
    pub(crate) const fn input(text: Text) -> Self {
        Self { status: StatusCode::BAD_REQUEST, text, cause: None }
    }

    pub(crate) fn not_found() -> Self {
        let text = text!("このページは存在しません。", "This page does not exist.");
        Self { status: StatusCode::NOT_FOUND, text, cause: None }
    }

    /// An offer or a job has expired, or belongs to an earlier run of the console.
    pub(crate) fn gone() -> Self {
        let text = text!(
            "このページは期限切れです。現在の状態を確認してから、もう一度操作してください。",
            "This page has expired. Check the current state, then start again.",
        );
        Self { status: StatusCode::GONE, text, cause: None }
    }

    /// An error of another project's library.
    pub(crate) fn other(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        std::io::Error::other(error).into()
    }

    pub(crate) fn because(self, cause: &dyn std::error::Error) -> Self {
        Self { cause: Some(chain(cause)), ..self }
    }
}

impl<E: Explain> From<E> for Failure {
    fn from(error: E) -> Self {
        let text = Text::new(
            format!("処理を完了できませんでした。{}", error.japanese()),
            "The request could not be completed.",
        );
        Self { status: StatusCode::UNPROCESSABLE_ENTITY, text, cause: None }.because(&error)
    }
}

/// The router renders the page, because it knows the language.
impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (self.status, Extension(self)).into_response()
    }
}

#[cfg(test)]
mod tests {
    use warifu_api::{ApiError, Problem};
    use warifu_desk::batch::BatchError;
    use warifu_protocol::Refusal;

    use super::*;

    #[test]
    fn refusal_of_the_registrar_is_explained_in_japanese() {
        let problem = Problem::new(409, "licence-withdrawn", warifu_protocol::Fault::Request, "it is withdrawn");
        let failure = Failure::from(warifu_application::RegistrarError::Problem(Box::new(problem)));
        assert!(failure.text.ja.contains("取り消されている"), "{failure:?}");
    }

    #[test]
    fn refusal_of_the_cluster_is_explained_in_japanese() {
        let refused = ApiError::Problem(Box::new(Problem::from(&Refusal::CardRevoked)));
        let failure = Failure::from(BatchError::Order(refused.into()));
        assert!(failure.text.ja.contains("このカードは失効しています"), "{failure:?}");
        assert!(failure.cause.is_some_and(|cause| cause.contains("the card is revoked")));
    }
}
