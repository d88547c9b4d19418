//! The files of a registrar for a local cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use warifu_client::clock::now;
use warifu_client::connection::Connection;
use warifu_client::files::{self, MODE_PUBLIC, MODE_SECRET};
use warifu_pki::CertificateSerial;

use super::error::LocalClusterError;
use super::local::{LocalCluster, OcspCa};
use super::ports::free_addresses;
use super::setup::{APPLICANTS_CA_DIRECTORY, REGISTRAR_DIRECTORY};
use crate::pki::{JPKI_SIGNATURE_POLICY, TrialJpkiSignature, create_https, list_times, publish_crl};

/// A registrar that is configured but not started. The clinic is its portal, the CA's desk is its desk, and the trial CA
/// certifies. The sites generate the keys.
#[derive(Debug)]
pub struct TrialRegistrar {
    pub directory: PathBuf,
    pub config_file: PathBuf,
    /// The licence register.
    pub register_file: PathBuf,
    pub url: String,
    /// The CA of its HTTPS certificate.
    pub ca_file: PathBuf,
    /// The CA of the signature certificates that it trusts.
    pub issuer: TrialJpkiSignature,
}

/// The line of the settings that a responder replaces.
const CRLS_SETTING: &str = "crls = \"signature.crl\"\n";
const REQUEST_DEADLINE: Duration = Duration::from_secs(30);

impl TrialRegistrar {
    /// Writes the registrar's files into the cluster's directory. `register` is the licence register as CSV, and
    /// `program` is the `warifu` binary.
    pub fn create(cluster: &LocalCluster, program: &Path, register: &str) -> Result<Self, LocalClusterError> {
        let directory = cluster.directory().join(REGISTRAR_DIRECTORY);
        let address = free_addresses(1)?[0];
        let registrar = Self {
            config_file: directory.join("registrar.toml"),
            register_file: directory.join("licences.csv"),
            url: format!("https://{address}"),
            ca_file: directory.join("https-ca.pem"),
            issuer: TrialJpkiSignature::load(&directory.join(APPLICANTS_CA_DIRECTORY))?,
            directory,
        };
        let inside = |name: &str| registrar.directory.join(name);
        registrar.publish_crl(1, &[])?;
        create_https(&[address.ip().to_string()], &registrar.ca_file, &inside("https.pem"), &inside("https.key"))?;
        files::write_new(&registrar.register_file, register.as_bytes(), MODE_SECRET)?;
        let (portal, desk) = (cluster.identity(LocalCluster::CLIENT_CLINIC), cluster.identity(LocalCluster::CLIENT_CA));
        let quoted = |path: &Path| toml::Value::from(path.to_string_lossy().as_ref()).to_string();
        let mut config = format!(
            include_str!("registrar.toml"),
            address = address,
            url = cluster.url(),
            ca = quoted(&cluster.ca_file()),
            certificate = quoted(&desk.files.certificate),
            key = quoted(&desk.files.key),
            portal = portal.spki,
            desk = desk.spki,
            policy = JPKI_SIGNATURE_POLICY,
            program = quoted(program),
            chain = if cluster.intermediate().is_some() { r#""--chain", "# } else { "" },
        );
        if cluster.responder_address(OcspCa::Applicants).is_some() {
            config = config.replace(CRLS_SETTING, "");
        }
        for ca in [OcspCa::Applicants, OcspCa::Cards] {
            config.extend(cluster.responder_entry(ca)?.map(|responder| responder.to_string()));
        }
        files::write_new(&registrar.config_file, config.as_bytes(), MODE_PUBLIC)?;
        Ok(registrar)
    }

    /// Replaces the CRL of the signature certificates, from which their responder answers too.
    pub fn publish_crl(&self, number: u64, revoked: &[CertificateSerial]) -> Result<(), LocalClusterError> {
        let (from, until) = list_times(now());
        let crl = self.issuer.crl_at(None, number, revoked, from, until)?;
        publish_crl(&self.directory.join(APPLICANTS_CA_DIRECTORY), &crl)?;
        Ok(files::replace(&self.directory.join("signature.crl"), &crl, MODE_PUBLIC)?)
    }

    /// Returns the connection of one of the cluster's clients to the registrar.
    #[must_use]
    pub fn connection(&self, cluster: &LocalCluster, client: &str) -> Connection {
        cluster.identity(client).connection(&self.url, &self.ca_file, REQUEST_DEADLINE)
    }
}
