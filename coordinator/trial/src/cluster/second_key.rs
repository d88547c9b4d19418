//! Holders' existing keys, in files as a CA stores them, for trying the import.

use std::path::Path;

use rcgen::{KeyPair, PKCS_RSA_SHA256, PublicKeyData as _, RsaKeySize, SigningKey as _};
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_PUBLIC, MODE_SECRET};
use warifu_pki::{CertificateKey, assemble_csr, render_csr};
use warifu_protocol::SubjectFields;

use super::error::LocalClusterError;
use super::local::LocalCluster;
use crate::pki::signing_validity;

impl LocalCluster {
    /// Generates an RSA-2048 key, has the trial CA certify it for a physician, and writes `HOLDER.pem` and
    /// `HOLDER.crt`. The key is stored nowhere else.
    ///
    /// # Errors
    /// [`LocalClusterError::SecondKey`], or [`LocalClusterError::File`] when the directory has such a key.
    pub fn deposit_second_key(&self, directory: &Path, holder: &str) -> Result<(), LocalClusterError> {
        let (key, certificate) = self.make_second_key(holder).map_err(LocalClusterError::SecondKey)?;
        files::write_new(&directory.join(format!("{holder}.pem")), key.as_bytes(), MODE_SECRET)?;
        Ok(files::write_new(&directory.join(format!("{holder}.crt")), &certificate, MODE_PUBLIC)?)
    }

    fn make_second_key(&self, holder: &str) -> Result<(String, Vec<u8>), Box<dyn std::error::Error + Send + Sync>> {
        let key = KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048)?;
        let subject = SubjectFields::new("JP", None, format!("TRIAL {holder}"), holder)?;
        let info = render_csr(&subject, &CertificateKey::parse_spki(&key.subject_public_key_info())?).info;
        let csr = assemble_csr(&info, &key.sign(&info)?)?;
        let certificate = self.hpki.issue_signing_certificate(&csr, &["Medical Doctor"], signing_validity(now()))?;
        let Some(ca) = self.intermediate() else { return Ok((key.serialize_pem(), certificate)) };
        let chain = [certificate, ca.0].map(|der| pem::Pem::new("CERTIFICATE", der));
        Ok((key.serialize_pem(), pem::encode_many(&chain).into_bytes()))
    }
}
