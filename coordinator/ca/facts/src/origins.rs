//! The origin of RSA keys. The sites sign whether a key was generated, and only its proof shows that it was.

use std::collections::BTreeMap;

use warifu_api::retry::patiently;
use warifu_core::origin::{OriginError, verify_origin};
use warifu_protocol::cluster::revisions;
use warifu_protocol::directory::HolderRow;
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::generation::PROOFS_ASKED_MAX;
use warifu_protocol::{CredentialId, NodeId, Origin};
use warifu_threshold::Suite;

use crate::error::FactsError;
use crate::lookups::Fact;
use crate::sites::Sites;

/// What is known of the origin of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Provenance {
    /// A verified proof shows that these nodes generated the RSA key.
    Generated(Vec<NodeId>),
    /// The RSA key was dealt or imported.
    OnceWhole,
    /// The credential has no RSA key, or there are no facts.
    NotChecked,
}

/// A credential that is not falsely shown as having a generated key. Only [`Sites::check_origins`] makes one.
#[derive(Clone, Debug)]
pub struct CheckedKey {
    pub(crate) row: Fact<HolderRow>,
    pub provenance: Provenance,
}

impl CheckedKey {
    /// Refuses a key without a verified proof. A caller who ordered a generated key does not let the state waive that.
    pub fn require_generated(self) -> Result<Self, FactsError> {
        match self.provenance {
            Provenance::Generated(_) => Ok(self),
            Provenance::OnceWhole | Provenance::NotChecked => {
                Err(FactsError::NotGenerated { holder: self.row.holder.clone() })
            }
        }
    }
}

/// The result of verifying a proof; `Err(None)` if there is none.
type Verified = Result<Vec<NodeId>, Option<OriginError>>;

impl Sites {
    /// Verifies the proof of each RSA key that the sites do not sign as dealt or imported. Returns a result for each row.
    pub async fn check_origins(
        &self,
        rows: &[Fact<HolderRow>],
    ) -> Result<Vec<Result<CheckedKey, FactsError>>, FactsError> {
        let mut unproved = Vec::from_iter(rows.iter().filter(|row| is_rsa(row)));
        let questions = Vec::from_iter(unproved.iter().map(|row| Question::Origin(row.credential)));
        let answers = self.ask(&questions).await?;
        let mut origins = answers.as_deref().unwrap_or_default().iter();
        unproved.retain(|_| {
            !matches!(origins.next(), None | Some(Answer::Origin(Some(Origin::Dealt { .. } | Origin::Imported { .. }))))
        });
        let verified = self.verify_proofs(unproved).await?;
        let checked = |row: &Fact<HolderRow>| {
            let provenance = match verified.get(&row.credential) {
                Some(Ok(nodes)) => Provenance::Generated(nodes.clone()),
                Some(Err(Some(fault))) => {
                    return Err(FactsError::OriginFalse { holder: row.holder.clone(), fault: *fault });
                }
                Some(Err(None)) => return Err(FactsError::OriginMissing { holder: row.holder.clone() }),
                None if answers.is_some() && is_rsa(row) => Provenance::OnceWhole,
                None => Provenance::NotChecked,
            };
            Ok(CheckedKey { row: row.clone(), provenance })
        };
        Ok(rows.iter().map(checked).collect())
    }

    /// As [`Self::check_origins`], for one credential.
    pub async fn check_origin(&self, row: &Fact<HolderRow>) -> Result<CheckedKey, FactsError> {
        self.check_origins(std::slice::from_ref(row)).await?.swap_remove(0)
    }

    /// Asks each coordinator for the proofs that those before it did not have right.
    async fn verify_proofs(
        &self,
        mut open: Vec<&Fact<HolderRow>>,
    ) -> Result<BTreeMap<CredentialId, Verified>, FactsError> {
        let mut verified = BTreeMap::from_iter(open.iter().map(|row| (row.credential, Err(None))));
        let Some(trust) = self.trust().filter(|_| !open.is_empty()) else { return Ok(verified) };
        let revisions = revisions(&trust.genesis, trust.roster.orders()).expect("the roster chain is verified");
        let mut failure = None;
        for client in self.client().each() {
            for part in open.chunks(PROOFS_ASKED_MAX) {
                let asked = Vec::from_iter(part.iter().map(|row| row.credential));
                let Ok(proofs) =
                    patiently(|| client.origin_proofs(&asked)).await.map_err(|error| failure = Some(error))
                else {
                    break;
                };
                for row in part {
                    if let Some((proof, key)) =
                        proofs.iter().find(|proof| proof.credential == row.credential).zip(row.key)
                    {
                        let result = verify_origin(&revisions, proof, (row.credential, Some(&row.holder)), key);
                        verified.insert(row.credential, result.map_err(Some));
                    }
                }
            }
            open.retain(|row| verified[&row.credential].is_err());
        }
        let has_no_proof = verified.values().all(|result| *result == Err(None));
        failure.filter(|_| has_no_proof).map_or(Ok(verified), |error| Err(error.into()))
    }
}

fn is_rsa(row: &HolderRow) -> bool {
    row.suite.as_ref().is_some_and(|name| matches!(name.parse(), Ok(Suite::Rsa(_))))
}
