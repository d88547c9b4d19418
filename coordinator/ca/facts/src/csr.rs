//! Certificate signing requests (CSRs) whose key and subject the sites have signed for.

use warifu_api::retry::patiently;
use warifu_api::{ApiClient, CsrAnswer};
use warifu_pki::{CertificateKey, verify_csr};
use warifu_protocol::directory::HolderRow;
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Blob, CredentialId, Sha256};
use warifu_threshold::rsa::PublicKey;

use crate::claims::Claim;
use crate::directory::CredentialRef;
use crate::error::{FactsError, Failure};
use crate::lookups::Fact;
use crate::origins::CheckedKey;
use crate::sites::{Sites, from_any};

impl Sites {
    /// Has the cluster sign a CSR, and returns it if it has this credential's key and subject. The proof of origin of
    /// a generated key is verified first.
    pub async fn csr(&self, row: &Fact<HolderRow>) -> Result<CsrAnswer, FactsError> {
        self.csr_for(&self.check_origin(row).await?).await
    }

    /// As [`Self::csr`], for a key whose origin was checked with others.
    pub async fn csr_for(&self, key: &CheckedKey) -> Result<CsrAnswer, FactsError> {
        from_any(self.client(), |one| verified(one, &key.row)).await.map_err(|failures| self.error(failures))
    }

    /// As [`Self::csr`], for the credential's next key.
    pub async fn next_csr(&self, row: &Fact<KeysRow>) -> Result<CsrAnswer, FactsError> {
        self.check_next_origin(row).await?;
        from_any(self.client(), |one| verified_next(one, row)).await.map_err(|failures| self.error(failures))
    }

    /// As [`Self::csr`], for a credential that is not looked up yet.
    pub async fn csr_of(&self, credential: CredentialId) -> Result<CsrAnswer, FactsError> {
        if let Some(row) = self.by_id(&[credential]).await?.get(&credential).filter(|row| row.key.is_some()) {
            return self.csr(row).await;
        }
        // This returns the nodes' own refusal, unless the key has become ready just now.
        self.client().csr(credential).await?;
        self.confirm(&[Claim::HasKey { credential, key: None }]).await?;
        self.csr(&self.credential(&CredentialRef::Credential(credential)).await?).await
    }
}

async fn verified(client: ApiClient, row: &HolderRow) -> Result<CsrAnswer, Failure> {
    let der = patiently(|| client.csr(row.credential)).await?.der;
    if !is_csr_of(der.as_slice(), row) {
        return Err(Failure::ForeignCsr);
    }
    Ok(answer(row.credential, der))
}

async fn verified_next(client: ApiClient, row: &KeysRow) -> Result<CsrAnswer, Failure> {
    let der = patiently(|| client.next_csr(row.holder.credential)).await?.der;
    if !is_next_csr_of(der.as_slice(), row) {
        return Err(Failure::ForeignCsr);
    }
    Ok(answer(row.holder.credential, der))
}

/// Encodes the PEM anew, because the coordinator's could hold another request.
fn answer(credential: CredentialId, der: Blob) -> CsrAnswer {
    let pem = pem::encode(&pem::Pem::new("CERTIFICATE REQUEST", der.as_slice()));
    CsrAnswer { credential, pem, der }
}

/// Returns true if the DER is a valid CSR with the key and subject of this credential, which has not ended.
#[must_use]
pub fn is_csr_of(der: &[u8], row: &HolderRow) -> bool {
    let is_alive = row.key.is_some() && !matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed);
    is_alive && verify_csr(der).is_ok_and(|(subject, key)| subject == row.subject && key_id(&key) == row.key)
}

/// As [`is_csr_of`], for the credential's next key.
#[must_use]
pub fn is_next_csr_of(der: &[u8], row: &KeysRow) -> bool {
    let key = row.keys.next.and_then(|next| next.generated).map(|generated| generated.key);
    is_csr_of(der, &HolderRow { key, ..row.holder.clone() })
}

/// Returns the identifier under which the cluster knows a key, if it can have such a key.
pub fn key_id(key: &CertificateKey) -> Option<Sha256> {
    match key {
        CertificateKey::Ed25519(key) => Some(Sha256::new(*key)),
        other => Some(Sha256::new(PublicKey::from_modulus(&other.rsa_modulus()?).ok()?.id().0)),
    }
}
