//! Facts about persons, and about what is owed to them.

use warifu_protocol::credential_history::{CredentialHistory, DuePage, DueQuery, DueRow, Duty};
use warifu_protocol::facts::Question;
use warifu_protocol::{CredentialId, Name, UnixMillis};

use crate::error::FactsError;
use crate::lookups::{Fact, facts};
use crate::sites::Sites;

/// A node answers no other fact while it reads a page, so a long list takes short ones.
const WHOLE_LIST_PAGE: u16 = 64;

type Facts<T> = Result<Vec<Fact<T>>, FactsError>;

impl Sites {
    /// Returns one page for each query. That takes one request if their limits add up to at most `HISTORIES_MAX`.
    pub async fn due(&self, queries: &[DueQuery]) -> Facts<DuePage> {
        self.ask_each(queries, Question::Due).await.map(facts)
    }

    /// Returns the whole list of a duty.
    pub async fn all_due(&self, duty: Duty, now: UnixMillis, horizon: UnixMillis) -> Facts<DueRow> {
        let (mut rows, mut after) = (Vec::new(), None);
        loop {
            let page: DuePage =
                self.ask_for(Question::Due(DueQuery { duty, now, horizon, after, limit: WHOLE_LIST_PAGE })).await?;
            rows.extend(page.rows.into_iter().map(Fact));
            after = page.next;
            if after.is_none() {
                return Ok(rows);
            }
        }
    }

    /// Returns the histories of those credentials that exist.
    pub async fn histories(&self, credentials: &[CredentialId]) -> Facts<CredentialHistory> {
        let found: Vec<Option<Box<CredentialHistory>>> =
            self.ask_each(credentials, Question::CredentialHistory).await?;
        Ok(found.into_iter().flatten().map(|history| Fact(*history)).collect())
    }

    /// Returns all credentials that a holder has had, the oldest first.
    pub async fn person(&self, holder: &Name) -> Facts<CredentialHistory> {
        let credentials: Vec<CredentialId> = self.ask_for(Question::CredentialsOf(holder.clone())).await?;
        self.histories(&credentials).await
    }
}
