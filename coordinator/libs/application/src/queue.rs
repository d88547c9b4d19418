//! The registrar's open applications in the order of the work list, and those that have ended.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::CredentialId;

use crate::client::{RegistrarClient, RegistrarError};
use crate::dossier::DossierPage;

/// One page of the open applications. Unfinished refusals come first, then the applications of existing holders, then the
/// others. Within each group the stages take turns, so that a long queue for one stage hides no other.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Queue {
    pub page: DossierPage,
    /// The number of undecided applications on the other pages.
    pub other_undecided: u64,
    /// The credential of each decided application on the other pages.
    pub other_decided: Vec<CredentialId>,
}

impl RegistrarClient {
    /// Returns a page of the open applications. `after` is 0, or the `next` of the previous page.
    pub async fn queue(&self, after: i64) -> Result<Queue, RegistrarError> {
        Ok(self.0.get(&format!("/v1/queue?after={after}")).await?)
    }

    /// As [`Self::queue`], for the applications that are done or refused, the latest to be received first.
    pub async fn ended(&self, after: i64) -> Result<DossierPage, RegistrarError> {
        Ok(self.0.get(&format!("/v1/ended?after={after}")).await?)
    }
}
