//! What the version of the log allows, as far as the sites have signed it.

use std::time::Duration;

use warifu_protocol::facts::Question;
use warifu_protocol::generation::GENERATION_SINCE;
use warifu_protocol::genesis::{FORMAT_LEGACY, FORMAT_STRICT};

use crate::sites::Sites;

/// The time for the log's version. The caller then does without it, and a stop goes out without its reason.
const VERSION_DEADLINE: Duration = Duration::from_secs(2);

impl Sites {
    /// Returns true if upgraded nodes generate RSA keys, and `None` if the sites do not say so at once.
    pub async fn is_generation_upgraded(&self) -> Option<bool> {
        self.log_has_reached(GENERATION_SINCE).await
    }

    /// Returns true if the log has reached this version, which is at most 6. The log of a new genesis begins there, so
    /// nobody is asked. Programs of 0.5.0 do not know the question.
    pub(crate) async fn log_has_reached(&self, version: u16) -> Option<bool> {
        if !matches!(self.trust()?.genesis.body().format, FORMAT_LEGACY | FORMAT_STRICT) {
            return Some(true);
        }
        let in_use: u16 =
            tokio::time::timeout(VERSION_DEADLINE, self.ask_briefly(Question::LogVersion)).await.ok()??;
        Some(in_use >= version)
    }
}
