//! Facts about persons, and about what is owed to them.

use warifu_protocol::credential_history::{CredentialHistory, DuePage, DueQuery, DueRow, Duty};
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::{CredentialId, Name, UnixMillis};

use crate::directory::DirectoryError;
use crate::error::FactsError;
use crate::lookups::Fact;
use crate::sites::Sites;

/// A node answers no other fact while it reads a page, so a long list takes short ones.
const WHOLE_LIST_PAGE: u16 = 64;

type Facts<T> = Result<Vec<Fact<T>>, FactsError>;

impl Sites {
    /// Returns one page for each query. That takes one request if their limits add up to at most `HISTORIES_MAX`.
    pub async fn due(&self, queries: &[DueQuery]) -> Facts<DuePage> {
        let page = |answer| if let Answer::Due(page) = answer { Some(Fact(page)) } else { None };
        self.typed(queries, Question::Due, page).await
    }

    /// Returns the whole list of a duty.
    pub async fn all_due(&self, duty: Duty, now: UnixMillis, horizon: UnixMillis) -> Facts<DueRow> {
        let (mut rows, mut after) = (Vec::new(), None);
        loop {
            let mut pages = self.due(&[DueQuery { duty, now, horizon, after, limit: WHOLE_LIST_PAGE }]).await?;
            let Fact(page) = pages.pop().ok_or(DirectoryError::Unexpected)?;
            rows.extend(page.rows.into_iter().map(Fact));
            after = page.next;
            if after.is_none() {
                return Ok(rows);
            }
        }
    }

    /// Returns the histories of those credentials that exist.
    pub async fn histories(&self, credentials: &[CredentialId]) -> Facts<CredentialHistory> {
        let history = |answer| if let Answer::CredentialHistory(history) = answer { Some(history) } else { None };
        let found = self.typed(credentials, Question::CredentialHistory, history).await?;
        Ok(found.into_iter().flatten().map(|history| Fact(*history)).collect())
    }

    /// Returns all credentials that a holder has had, the oldest first.
    pub async fn person(&self, holder: &Name) -> Facts<CredentialHistory> {
        let answers = self.ask(&[Question::CredentialsOf(holder.clone())]).await?;
        let [Answer::CredentialsOf(credentials)] = &answers[..] else { return Err(DirectoryError::Unexpected.into()) };
        self.histories(credentials).await
    }
}
