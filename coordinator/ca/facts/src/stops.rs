//! Facts about the reasons for stops, and about the marks of leaked keys.

use std::collections::BTreeMap;
use std::time::Duration;

use warifu_protocol::CredentialId;
use warifu_protocol::directory::HolderRow;
use warifu_protocol::facts::Question;
use warifu_protocol::genesis::{FORMAT_LEGACY, FORMAT_STRICT};
use warifu_protocol::stop_reason::{REASONS_SINCE, StopRecord};
use warifu_protocol::wire::CredentialState;

use crate::error::FactsError;
use crate::lookups::{Fact, facts};
use crate::sites::Sites;

/// The time for the log's version. A stop then goes out without its reason.
const VERSION_DEADLINE: Duration = Duration::from_secs(2);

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

    /// Returns true if the log takes stops with a reason, and `None` if the sites do not say so at once. The log of a new
    /// genesis always has, so nobody is asked.
    pub async fn takes_reasons(&self) -> Option<bool> {
        if !matches!(self.trust()?.genesis.body().format, FORMAT_LEGACY | FORMAT_STRICT) {
            return Some(true);
        }
        let version: u16 =
            tokio::time::timeout(VERSION_DEADLINE, self.ask_briefly(Question::LogVersion)).await.ok()??;
        Some(version >= REASONS_SINCE)
    }
}
