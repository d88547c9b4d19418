//! The HTTPS certificate of an invited coordinator or registrar.
//!
//! Its issuer is a CA that signs this one certificate, and whose key is then discarded. Clients trust the issuers of all
//! parties, so a key that could sign again would let one party pose as another.

use std::path::PathBuf;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
};
use warifu_client::files::{self, CERTIFICATES_BYTES_MAX, MODE_PUBLIC, MODE_SECRET};
use warifu_pages::Detail;
use warifu_protocol::{Blob, Name};
use zeroize::Zeroizing;

use crate::error::{InvitationError, SetupError};

/// Begins the file of an issuer that was generated here. The host follows.
const ISSUED_FOR: &str = "This CA has issued one certificate, for ";

/// The files of a party's HTTPS endpoint.
#[derive(Clone, Debug)]
pub struct HttpsFiles {
    pub key: PathBuf,
    pub certificate: PathBuf,
    /// The CAs with which clients verify the certificate.
    pub issuer: PathBuf,
}

impl HttpsFiles {
    /// Creates the certificate unless there is one, which may be from the party's own CA. It keeps a key that exists.
    ///
    /// # Errors
    /// [`SetupError::File`], or [`InvitationError::Keys`].
    pub fn create(&self, party: &Name, host: &str) -> Result<(), SetupError> {
        if self.certificate.exists() {
            return Ok(());
        }
        let failed = |error: rcgen::Error| InvitationError::Keys {
            directory: self.key.with_file_name("").display().to_string(),
            detail: Detail(error.to_string()),
        };
        if !self.key.exists() {
            let key = Zeroizing::new(KeyPair::generate().map_err(failed)?.serialize_pem());
            files::write_new(&self.key, key.as_bytes(), MODE_SECRET)?;
        }
        let key = files::read_secret_text(&self.key, "HTTPS key", CERTIFICATES_BYTES_MAX)?;
        let [issuer, certificate] = issue(party, host, &key).map_err(failed)?;
        // The certificate comes last, so that an interrupted run is repeated.
        files::replace(&self.issuer, format!("{ISSUED_FOR}{host}\n{issuer}").as_bytes(), MODE_PUBLIC)?;
        Ok(files::replace(&self.certificate, certificate.as_bytes(), MODE_PUBLIC)?)
    }

    /// Returns the certificates with which clients verify this endpoint.
    ///
    /// # Errors
    /// [`SetupError::File`], [`InvitationError::NoIssuer`] or [`InvitationError::OtherHost`].
    pub fn issuers(&self, host: &str) -> Result<Vec<Blob>, SetupError> {
        let file = self.certificate.display().to_string();
        if !self.issuer.exists() {
            return Err(InvitationError::NoIssuer { file, issuer: self.issuer.display().to_string() }.into());
        }
        let bytes = files::read(&self.issuer, "CA certificate", CERTIFICATES_BYTES_MAX)?;
        let text = String::from_utf8_lossy(&bytes);
        if text.lines().next().and_then(|line| line.strip_prefix(ISSUED_FOR)).is_some_and(|named| named != host) {
            return Err(InvitationError::OtherHost { file, host: host.to_owned() }.into());
        }
        Ok(files::read_certificates_der(&self.issuer)?.into_iter().map(Blob).collect())
    }
}

/// Returns the PEM of a new CA, and of its certificate for this key.
fn issue(party: &Name, host: &str, key: &str) -> Result<[String; 2], rcgen::Error> {
    let issuer_key = KeyPair::generate()?;
    let mut issuer = CertificateParams::default();
    issuer.distinguished_name.push(DnType::CommonName, "Warifu HTTPS CA");
    issuer.distinguished_name.push(DnType::OrganizationalUnitName, party.as_str());
    issuer.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    issuer.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let issuer_certificate = issuer.self_signed(&issuer_key)?;
    let mut own = CertificateParams::new([host.to_owned()])?;
    own.distinguished_name.push(DnType::CommonName, party.as_str());
    own.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    // Strict verifiers, such as Python's, refuse a certificate without it.
    own.use_authority_key_identifier_extension = true;
    let certificate = own.signed_by(&KeyPair::from_pem(key)?, &Issuer::new(issuer, issuer_key))?;
    Ok([issuer_certificate.pem(), certificate.pem()])
}

pub(crate) fn certificate_pem(der: &Blob) -> String {
    let line_feeds = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new("CERTIFICATE", der.as_slice()), line_feeds)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn https_key_outlasts_a_repetition_and_a_new_host() {
        let directory = tempfile::tempdir().expect("a directory");
        let [key, certificate, issuer] = ["key", "certificate", "issuer"].map(|name| directory.path().join(name));
        let https = HttpsFiles { key, certificate, issuer };
        let reply = |host| https.create(&warifu_testkit::name("c"), host).and_then(|()| https.issuers(host));
        let first = reply("a.example").expect("a new certificate");
        let key = fs::read(&https.key).expect("a key");
        assert_eq!(reply("a.example").expect("a repetition"), first);

        assert!(reply("b.example").expect_err("another host").to_string().contains("not a certificate for b.example"));
        fs::remove_file(&https.certificate).expect("removed");
        assert_ne!(reply("b.example").expect("a new certificate"), first);
        assert_eq!(fs::read(&https.key).expect("a key"), key);

        fs::remove_file(&https.issuer).expect("the certificate is now somebody else's");
        assert!(reply("b.example").expect_err("no issuer").to_string().contains("put its CA's certificate at"));
    }
}
