//! A holder's change of key at the desk of a local cluster.

use warifu_client::clock::now;
use warifu_desk::facts::Fact;
use warifu_desk::orders::{OrderError, await_next_keys};
use warifu_desk::renewal::installation;
use warifu_desk::{Request, Silent};
use warifu_pki::Certificate;
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::renewal::{KeyHandle, NextKeyOrder};
use warifu_protocol::{Blob, CredentialId, OrderCommand};
use warifu_threshold::rsa::KeySize;

use super::desk::ORDER_DEADLINE;
use super::error::LocalClusterError;
use super::local::LocalCluster;
use crate::pki::signing_validity;

impl LocalCluster {
    /// Returns a credential's keys, as the sites sign them.
    pub async fn keys_of(&self, credential: CredentialId) -> Result<Fact<KeysRow>, LocalClusterError> {
        let desk = self.desk(ORDER_DEADLINE);
        Ok(async { desk.sites()?.keys_of(credential).await }.await.map_err(OrderError::from)?)
    }

    /// Puts a next key into the queue.
    pub async fn order_next_key(
        &self,
        credential: CredentialId,
        size: KeySize,
    ) -> Result<NextKeyOrder, LocalClusterError> {
        let holder = self.keys_of(credential).await?.holder.holder.clone();
        let next = NextKeyOrder { credential, holder, key: KeyHandle::new(rand::random()) };
        self.carry_out(Request::NextKeys { keys: vec![next.clone()], size }, ORDER_DEADLINE).await?;
        Ok(next)
    }

    /// Waits until a next key is generated, and its proof of origin is verified.
    pub async fn await_next_key(&self, next: &NextKeyOrder) -> Result<(), LocalClusterError> {
        let desk = self.desk(ORDER_DEADLINE);
        let sites = desk.sites().map_err(OrderError::from)?;
        Ok(await_next_keys(sites, std::slice::from_ref(next), &Silent).await?)
    }

    /// Orders a next key, and waits for it.
    pub async fn next_key(&self, credential: CredentialId, size: KeySize) -> Result<NextKeyOrder, LocalClusterError> {
        let next = self.order_next_key(credential, size).await?;
        self.await_next_key(&next).await?;
        Ok(next)
    }

    /// Returns the DER of the next key's verified CSR.
    pub async fn next_csr(&self, credential: CredentialId) -> Result<Blob, LocalClusterError> {
        let row = self.keys_of(credential).await?;
        // The proof of origin is verified under the roster that ordered the key.
        let desk = Box::pin(self.desk(ORDER_DEADLINE).refreshed()).await.map_err(OrderError::from)?;
        Ok(async { desk.sites()?.next_csr(&row).await }.await.map_err(OrderError::from)?.der)
    }

    /// Installs a certificate, which switches the credential if it is for the next key. It waits for no backup.
    pub async fn install(
        &self,
        credential: CredentialId,
        certificate: Blob,
        intermediates: Vec<Blob>,
    ) -> Result<(), LocalClusterError> {
        let row = self.keys_of(credential).await?;
        let command = match Certificate::parse(certificate.as_slice()) {
            Ok(parsed) => installation(&row, &parsed, intermediates).map_err(OrderError::from)?,
            // The nodes say what is wrong with it.
            Err(_) => OrderCommand::InstallCertificate { credential, certificate, intermediates },
        };
        self.order(command, None).await.map(drop)
    }

    /// As [`Self::certify`], for the next key.
    pub async fn switch_key(&self, credential: CredentialId, roles: &[&str]) -> Result<(), LocalClusterError> {
        let csr = self.next_csr(credential).await?;
        let certificate = self.hpki.issue_named_certificate(csr.as_slice(), roles, None, signing_validity(now()))?;
        self.install(credential, Blob(certificate), Vec::from_iter(self.intermediate())).await
    }
}
