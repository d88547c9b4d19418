//! What a desk can read about notices.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_pages::Text;
use warifu_protocol::{Name, Note, Sha256, UnixMillis};

/// The address to which a holder's notices go.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct ContactAnswer {
    /// Unverified text from her latest application that was carried out and has one.
    pub contact: Option<Note>,
}

/// A notice for which the command has failed. The registrar goes on trying.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct UnsentNotice {
    pub id: String,
    /// As in the command's input.
    pub event: String,
    /// `officers`, `applicant` or `holder`.
    pub to: String,
    pub holder: Option<Name>,
    pub application: Option<Sha256>,
    pub contact: Option<Note>,
    /// The notice in Japanese.
    pub ja: String,
    /// The notice in English.
    pub en: String,
    pub queued_at: UnixMillis,
    /// The time at which the registrar gives it up.
    pub given_up_at: UnixMillis,
    /// The first failure of the command, with its output.
    pub problem: String,
}

impl UnsentNotice {
    #[must_use]
    pub fn text(&self) -> Text {
        Text::new(&self.ja, &self.en)
    }
}

/// A page of unsent notices, oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct UnsentNotices {
    /// False if the registrar has no command for notices, and so tells nobody anything.
    pub has_command: bool,
    pub notices: Vec<UnsentNotice>,
    /// The number on all pages.
    pub total: u64,
    /// The value of `after` for the next page.
    pub next: Option<i64>,
}
