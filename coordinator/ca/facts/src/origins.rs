//! The origin of RSA keys. The sites sign whether a key was generated, and only its proof shows that it was.

use std::collections::BTreeMap;

use warifu_api::retry::patiently;
use warifu_core::origin::{OriginError, verify_origin};
use warifu_protocol::cluster::revisions;
use warifu_protocol::directory::HolderRow;
use warifu_protocol::facts::{Answer, Question};
use warifu_protocol::generation::PROOFS_ASKED_MAX;
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{CredentialId, NodeId, Origin, Sha256};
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
    /// The credential has no RSA key.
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

/// One key of a credential, whose proof is to be verified.
#[derive(Clone, Copy)]
struct Unproved<'a> {
    row: &'a HolderRow,
    handle: KeyHandle,
    key: Option<Sha256>,
}

impl Sites {
    /// Verifies the proof of each RSA key that the sites do not sign as dealt or imported. Returns a result for each row.
    pub async fn check_origins(
        &self,
        rows: &[Fact<HolderRow>],
    ) -> Result<Vec<Result<CheckedKey, FactsError>>, FactsError> {
        let mut unproved = Vec::from_iter(rows.iter().filter(|row| is_rsa(row)));
        let questions = Vec::from_iter(unproved.iter().map(|row| Question::Origin(row.credential)));
        let answers = self.ask(&questions).await?;
        let mut origins = answers.iter();
        unproved.retain(|_| {
            !matches!(origins.next(), None | Some(Answer::Origin(Some(Origin::Dealt { .. } | Origin::Imported { .. }))))
        });
        let verified = self.verify_keys_in_use(unproved).await?;
        let checked = |row: &Fact<HolderRow>| {
            let provenance = match verified.get(&row.credential) {
                Some(result) => Provenance::Generated(generators(row, result)?),
                None if is_rsa(row) => Provenance::OnceWhole,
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

    /// Verifies the proof of a credential's next key, and returns the nodes that generated it.
    pub async fn check_next_origin(&self, row: &Fact<KeysRow>) -> Result<Vec<NodeId>, FactsError> {
        let holder = &row.holder;
        let Some((handle, generated)) = row.keys.next.and_then(|next| Some((next.handle, next.generated?))) else {
            return Err(FactsError::NoNextKey { holder: holder.holder.clone() });
        };
        let verified = self.verify_proofs(vec![Unproved { row: holder, handle, key: Some(generated.key) }]).await?;
        generators(holder, &verified[&holder.credential])
    }

    /// Takes each key for its credential's first, and asks for its handle only if that fails.
    async fn verify_keys_in_use(
        &self,
        rows: Vec<&Fact<HolderRow>>,
    ) -> Result<BTreeMap<CredentialId, Verified>, FactsError> {
        let mut open =
            Vec::from_iter(rows.into_iter().map(|row| Unproved { row, handle: row.credential, key: row.key }));
        let first = self.verify_proofs(open.clone()).await;
        open.retain(|one| !first.as_ref().is_ok_and(|verified| verified[&one.handle].is_ok()));
        let credentials = Vec::from_iter(open.iter().map(|one| one.row.credential));
        let known = self.keys(&credentials).await?;
        for one in &mut open {
            if let Some(row) = known.get(&one.row.credential) {
                // The row may be from before the latest switch.
                let former = row.keys.former.iter().find(|former| Some(former.key) == one.key);
                one.handle = former.map_or(row.keys.in_use, |former| former.handle);
            }
        }
        if open.iter().all(|one| one.handle == one.row.credential) {
            return first;
        }
        let mut verified = first.unwrap_or_default();
        verified.extend(self.verify_proofs(open).await?);
        Ok(verified)
    }

    /// Asks each coordinator for the proofs that those before it did not have right. The results are by credential.
    async fn verify_proofs(&self, mut open: Vec<Unproved<'_>>) -> Result<BTreeMap<CredentialId, Verified>, FactsError> {
        let mut verified = BTreeMap::from_iter(open.iter().map(|one| (one.row.credential, Err(None))));
        let Some(trust) = self.trust().filter(|_| !open.is_empty()) else { return Ok(verified) };
        let revisions = revisions(&trust.genesis, trust.roster.orders()).expect("the roster chain is verified");
        let mut failure = None;
        for client in self.client().each() {
            for part in open.chunks(PROOFS_ASKED_MAX) {
                let asked = Vec::from_iter(part.iter().map(|one| one.handle));
                let Ok(proofs) =
                    patiently(|| client.origin_proofs(&asked)).await.map_err(|error| failure = Some(error))
                else {
                    break;
                };
                for Unproved { row, handle, key } in part {
                    if let Some((proof, key)) = proofs.iter().find(|proof| proof.credential == *handle).zip(*key) {
                        let result = verify_origin(&revisions, proof, (row.credential, Some(&row.holder)), key);
                        verified.insert(row.credential, result.map_err(Some));
                    }
                }
            }
            open.retain(|one| verified[&one.row.credential].is_err());
        }
        let has_no_proof = verified.values().all(|result| *result == Err(None));
        failure.filter(|_| has_no_proof).map_or(Ok(verified), |error| Err(error.into()))
    }
}

fn generators(row: &HolderRow, result: &Verified) -> Result<Vec<NodeId>, FactsError> {
    let holder = row.holder.clone();
    result.clone().map_err(|fault| match fault {
        Some(fault) => FactsError::OriginFalse { holder, fault },
        None => FactsError::OriginMissing { holder },
    })
}

fn is_rsa(row: &HolderRow) -> bool {
    row.suite.as_ref().is_some_and(|name| matches!(name.parse(), Ok(Suite::Rsa(_))))
}
