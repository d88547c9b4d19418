//! Facts about a credential's next and former keys.

use std::collections::BTreeMap;

use warifu_api::retry::patiently;
use warifu_protocol::directory::HolderRow;
use warifu_protocol::facts::Question;
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{CredentialId, KeyDestructionReceipt, NodeSigned, check_key_gone};

use crate::directory::DirectoryError;
use crate::error::FactsError;
use crate::lookups::Fact;
use crate::sites::Sites;

impl Fact<KeysRow> {
    #[must_use]
    pub fn holder_row(&self) -> Fact<HolderRow> {
        Fact(self.holder.clone())
    }
}

impl Sites {
    /// Returns the keys of those credentials that exist.
    pub async fn keys(
        &self,
        credentials: &[CredentialId],
    ) -> Result<BTreeMap<CredentialId, Fact<KeysRow>>, FactsError> {
        let rows: Vec<Option<Box<KeysRow>>> = self.ask_each(credentials, Question::Keys).await?;
        Ok(rows.into_iter().flatten().map(|row| (row.holder.credential, Fact(*row))).collect())
    }

    /// As [`Self::keys`], for one credential, which must exist.
    pub async fn keys_of(&self, credential: CredentialId) -> Result<Fact<KeysRow>, FactsError> {
        let row = self.keys(&[credential]).await?.remove(&credential);
        Ok(row.ok_or_else(|| DirectoryError::Unknown { id: credential.to_string() })?)
    }

    /// Returns the valid receipts for a former or cancelled key, at most one for each node of the present roster.
    pub async fn key_receipts(
        &self,
        credential: CredentialId,
        key: KeyHandle,
    ) -> Result<Vec<NodeSigned<KeyDestructionReceipt>>, FactsError> {
        let applied = self.applied_roster().await?;
        let roster = applied.cluster();
        let mut receipts = patiently(|| self.client().key_receipts(key)).await?;
        receipts.retain(|one| check_key_gone(roster.cluster, &roster.nodes, credential, key, one).is_ok());
        receipts.sort_by_key(|one| one.node);
        receipts.dedup_by_key(|one| one.node);
        Ok(receipts)
    }
}
