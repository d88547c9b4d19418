//! Facts about the reasons for stops, and about the marks of leaked keys.

use std::collections::BTreeMap;

use warifu_protocol::CredentialId;
use warifu_protocol::directory::HolderRow;
use warifu_protocol::facts::Question;
use warifu_protocol::stop_reason::{REASONS_SINCE, StopRecord};
use warifu_protocol::wire::CredentialState;

use crate::error::FactsError;
use crate::lookups::{Fact, facts};
use crate::sites::Sites;

impl Sites {
    /// Returns the reasons and marks of each credential.
    pub async fn stops(
        &self,
        credentials: &[CredentialId],
    ) -> Result<BTreeMap<CredentialId, Fact<StopRecord>>, FactsError> {
        let records = facts(self.ask_each(credentials, Question::Stops).await?);
        Ok(credentials.iter().copied().zip(records).collect())
    }

    /// Returns those of the credentials that are suspended, and whose key in use is marked as leaked.
    pub async fn with_leaked_key(&self, rows: &[&HolderRow]) -> Result<Vec<CredentialId>, FactsError> {
        let suspended = || rows.iter().filter(|row| row.state == CredentialState::Suspended);
        let stops = self.stops(&Vec::from_iter(suspended().map(|row| row.credential))).await?;
        let has_leaked = |row: &HolderRow| stops.get(&row.credential)?.marked_since(row.key).map(|_| row.credential);
        Ok(suspended().filter_map(|row| has_leaked(row)).collect())
    }

    /// Returns true if the log takes stops with a reason, and `None` if the sites do not say so at once.
    pub async fn takes_reasons(&self) -> Option<bool> {
        self.log_has_reached(REASONS_SINCE).await
    }
}
