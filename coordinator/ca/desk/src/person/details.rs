//! The one reading of a credential that `credential show` and a holder's page present.

use warifu_api::{ApiError, CredentialView};
use warifu_protocol::CredentialId;
use warifu_protocol::wire::CredentialState;

use super::record::PersonRecord;
use crate::directory::{CardStatus, HolderRow};
use crate::facts::Sites;
use crate::generation::OriginNote;
use crate::renewal::KeySummary;

/// A credential as a coordinator shows it, with what the sites sign of it. A part that they do not sign is unknown, and
/// hides no other.
#[derive(Debug)]
pub struct CredentialDetails {
    pub credential: CredentialView,
    pub origin: Option<OriginNote>,
    pub keys: KeySummary,
    /// All credentials of the holder.
    pub person: Option<PersonRecord>,
}

impl CredentialDetails {
    pub async fn of_credential(sites: &Sites, credential: CredentialId) -> Result<Self, ApiError> {
        let view = sites.client().credential(credential).await?;
        let person = PersonRecord::ask(sites, &view.holder).await;
        Ok(Self::of(sites, view, person).await)
    }

    /// Reads the credential of a row, or its holder's latest one if it is destroyed. Also returns the row of that one.
    pub async fn of_holder(sites: &Sites, named: HolderRow) -> Result<(Self, HolderRow), ApiError> {
        let person = PersonRecord::ask(sites, &named.holder).await;
        let latest = person.as_ref().and_then(|person| person.credentials.last()).map(|history| &history.keys.holder);
        let is_meant =
            |latest: &&HolderRow| named.state == CredentialState::Destroyed || latest.credential == named.credential;
        let row = latest.filter(is_meant).cloned().unwrap_or(named);
        let view = sites.client().credential(row.credential).await?;
        Ok((Self::of(sites, view, person).await, row))
    }

    async fn of(sites: &Sites, credential: CredentialView, person: Option<PersonRecord>) -> Self {
        let row = person.as_ref().and_then(|person| person.history_of(credential.credential)).map(|one| &one.keys);
        let (keys, origin) =
            tokio::join!(KeySummary::of(sites, credential.credential, row), OriginNote::of(&credential, sites));
        Self { credential, origin, keys, person }
    }

    /// Returns the validity of its cards, if the sites have signed it.
    #[must_use]
    pub fn cards(&self) -> &[CardStatus] {
        let history = self.person.as_ref().and_then(|person| person.history_of(self.credential.credential));
        history.map_or(&[], |history| &history.cards)
    }
}
